//! A group splits while one agent is suspended, and becomes one again (V12).

use super::gone::{ask, start, start_forgetful, wait_view};
use crate::process::{Dir, Process, SOON, all_leave, free_ports};
use std::{
    fs,
    time::{Duration, Instant},
};

const LEASE: [&str; 2] = ["--lease", "1s"];

/// Starts a command that holds a lock until it is ended, and returns its fence.
fn hold(dir: &Dir, port: u16) -> (Process, u64) {
    let (agent, script) = (format!("127.0.0.1:{port}"), "echo $ROUNDELAY_FENCE; exec sleep 100");
    let mut lock = Process::start(dir, &["lock", "l", "--agent", &agent, "--", "sh", "-c", script]);
    let (_, fence) = lock.line(Instant::now() + SOON).unwrap();
    (lock, fence.trim().parse().unwrap())
}

/// Takes the lock on the younger side, and resumes the older one. Returns the report of the younger one.
fn reunite(dir: &Dir, older: &mut Process, younger: &mut Process, port: u16) -> String {
    let (mut holder, before) = hold(dir, port);
    older.signal("CONT");
    assert_ne!(holder.wait_end(SOON).0, Some(0));
    let report = younger.wait("its report", |event| event.to_string().contains("gave way"));
    wait_view(younger, 2);
    let (mut holder, after) = hold(dir, port);
    assert!(after > before, "{after} after {before}");
    holder.signal("TERM");
    holder.wait_end(SOON);
    report.to_string()
}

fn stop(agent: &mut Process) {
    agent.signal("TERM");
    all_leave([agent]);
}

#[test]
fn mistaken_force_is_undone() {
    let (dir, ports) = (Dir::new(), free_ports::<2>());
    dir.write("group.txt", format!("web1 127.0.0.1:{}\nweb2 127.0.0.1:{}\n", ports[0], ports[1]));
    let more = [LEASE, ["--join", "group.txt"]].concat();
    let mut agents = [0, 1].map(|i| start_forgetful(&dir, ["web1", "web2"][i], ports[i], &more));
    let [first, second] = &mut agents;
    wait_view(first, 2);
    wait_view(second, 2);
    first.signal("STOP");
    second.wait_for("quorum");
    let deadline = Instant::now() + SOON;
    while ask(&dir, ports[1], &["force", "--dead", "web1", "--anyway"]).code != Some(0) {
        assert!(Instant::now() < deadline, "force is refused");
        second.listen(Duration::from_millis(100));
    }
    reunite(&dir, first, second, ports[1]);
}

#[test]
fn old_copy_gives_way_and_keeps_its_data() {
    let (dir, ports) = (Dir::new(), free_ports::<2>());
    let [at_first, at_second] = ports.map(|port| format!("127.0.0.1:{port}"));
    let (record, backup) = (dir.path().join("web1/view.redb"), dir.path().join("backup"));
    let mut first = start(&dir, "web1", ports[0], &LEASE);
    wait_view(&mut first, 1);
    stop(&mut first);
    fs::copy(&record, &backup).unwrap();
    let mut first = start(&dir, "web1", ports[0], &LEASE);
    wait_view(&mut first, 1);
    let mut second = start(&dir, "web2", ports[1], &[LEASE, ["--join", &at_first]].concat());
    wait_view(&mut second, 2);
    assert_eq!(ask(&dir, ports[1], &["send", "kept"]).code, Some(0));
    stop(&mut first);
    wait_view(&mut second, 1);

    second.signal("STOP");
    fs::copy(&backup, &record).unwrap();
    let more = [&LEASE[..], &["--durable", "--join", &at_second]].concat();
    let mut first = start(&dir, "web1", ports[0], &more);
    wait_view(&mut first, 1);
    assert_eq!(ask(&dir, ports[0], &["send", "void"]).code, Some(0));
    let report = reunite(&dir, &mut second, &mut first, ports[0]);
    assert!(report.contains("web1/set-aside-1"), "{report}");
    let order = || ask(&dir, ports[0], &["deliveries", "--from", "1", "--once"]).stdout;
    assert_eq!(ask(&dir, ports[0], &["send", "later"]).code, Some(0));
    let joined = order();
    assert!(joined.contains("kept") && !joined.contains("void"), "{joined}");

    drop((first, second));
    let more = [&LEASE[..], &["--durable", "--data-dir", "web1/set-aside-1"]].concat();
    let mut aside = start_forgetful(&dir, "web1", ports[0], &more);
    wait_view(&mut aside, 1);
    assert_eq!(ask(&dir, ports[0], &["send", "later"]).code, Some(0));
    assert!(order().contains("void"));
}
