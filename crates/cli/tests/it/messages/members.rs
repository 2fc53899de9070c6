//! The member list shows what the agent can know.

use super::{Fleet, end, until};

#[test]
fn dead_observer_is_shown_until_it_is_forgotten() {
    let mut fleet = Fleet::new(2, 1);
    let script = "echo $ROUNDELAY_MEMBER $ROUNDELAY_MEMBER_STATE $ROUNDELAY_MEMBER_ADDRESS >>log";
    let _watcher = fleet.handle(0, "members --watch", script);
    let at = fleet.at(2);
    let handled = |fleet: &Fleet, state| {
        until(state, || fleet.read("log").contains(&format!("web2 {state} {at}\n")));
    };
    handled(&fleet, "up");
    end(&mut fleet.agents[2], "KILL");
    handled(&fleet, "down");
    let line = format!("web2 is down, observer, at {at}");
    until(&line, || fleet.ok(0, "members", "").contains(&line));
    let doctor = fleet.run(0, "doctor", "");
    assert!(doctor.code == Some(1) && doctor.stdout.contains(&at), "{}", doctor.stdout);
    fleet.ok(0, "forget web2", "");
    handled(&fleet, "left");
    assert!(!fleet.run(0, "doctor", "").stdout.contains("web2"));
}

#[test]
fn member_that_hears_nobody_shows_nobody_as_up() {
    let fleet = Fleet::new(1, 2);
    let up = || fleet.ok(0, "members", "").matches("is up").count();
    until("all nodes", || up() == 3);
    fleet.agents[1..].iter().for_each(|agent| agent.signal("STOP"));
    until("the silence", || up() == 1);
    fleet.agents[1..].iter().for_each(|agent| agent.signal("CONT"));
    until("their return", || up() == 3);
}
