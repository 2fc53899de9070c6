//! Other users of the agent's machine. Only root can become them.

use super::{KEY, with_key};
use crate::{
    harness::{
        Dir, Ended, Group, PROGRAM, Process, assert_contains, is_available, wait_until, web,
    },
    lecture::serve_by_program,
};

const OWNER: u32 = 54320;
const STRANGER: u32 = 54321;
const REMEDY: &str = "to start the agent with --allow-user 54321";

fn has_other_users() -> bool {
    is_available("another user (for root)", &format!("{} true", become_user(STRANGER)))
        && is_available("curl", "curl --version")
}

/// The words that run a command as this user. It keeps access to files, because the program may be in a private home.
fn become_user(id: u32) -> String {
    let files = "--inh-caps +dac_override --ambient-caps +dac_override";
    format!("setpriv --reuid {id} --regid {id} --clear-groups {files}")
}

fn start_as(dir: &Dir, id: u32, line: &str) -> Process {
    dir.start_other("env", &format!("{} {line}", become_user(id)))
}

/// Runs a command for the first agent.
fn run_as(group: &Group, id: u32, line: &str) -> Ended {
    let line = format!("env ROUNDELAY_AGENT={} '{PROGRAM}' {line}", group.address(0));
    start_as(&group.dir, id, &line).pipe("")
}

/// Returns the body of a page, followed by the status code.
fn fetch_as(dir: &Dir, id: u32, port: u16, path: &str) -> String {
    let curl = "curl --silent --noproxy * --max-time 30 --write-out %{http_code}";
    start_as(dir, id, &format!("{curl} http://127.0.0.1:{port}{path}"))
        .pipe("")
        .stdout
        .trim_end()
        .into()
}

fn agent_as(group: &Group, id: u32, index: usize, flags: &str) -> Process {
    let line = group.agent_line(index, &format!("--data-dir $NAME {flags}"));
    start_as(&group.dir, id, &format!("'{PROGRAM}' {line}"))
}

#[test]
fn other_user_gets_only_the_health_checks() {
    if !has_other_users() {
        return;
    }
    let mut group = with_key(1);
    group.join(0, &format!("{KEY} --data-dir $NAME"));
    group.wait_ok(0, "set password secret");

    for line in ["get password", "set password changed", "lock a -- true", "status", "leave"] {
        run_as(&group, STRANGER, line)
            .reports(2, "does not serve the local user 54321")
            .reports(2, REMEDY);
    }
    assert_contains(&group.ok(0, "get password"), "secret");

    let fetch = |path| fetch_as(&group.dir, STRANGER, group.ports[0], path);
    for path in ["/", "/api/feed", "/api/picture", "/api/send", "/api/introduction", "/metrics"] {
        assert_contains(&fetch(path), &format!("{REMEDY}\n403"));
    }
    assert_eq!(fetch("/livez"), "alive\n200");
    wait_until("readiness", || fetch("/readyz") == "ready\n200");

    run_as(&group, STRANGER, &format!("get password {KEY}")).prints(0, "secret");
    group.stop();
}

/// In a user namespace, that user stands for all users outside of it.
#[test]
fn refusal_does_not_advise_to_admit_nobody() {
    if !has_other_users() {
        return;
    }
    let group = Group::joined(1, "");

    let refusal = run_as(&group, 65534, "status").reports(2, "--socket").stderr;
    assert!(!refusal.contains("--allow-user") && !refusal.contains("Unix group"), "{refusal}");
}

#[test]
fn unix_group_and_allowed_users_are_served() {
    if !has_other_users() || !is_available("a mount namespace (for root)", "unshare --mount true") {
        return;
    }
    let group = Group::new(1);
    let users = [
        ("stranger", STRANGER, STRANGER),
        ("listed", 54322, 54322),
        ("primary", 54323, OWNER),
        ("sidecar", 54324, 54324),
    ];
    let entries = users.map(|(name, id, group)| format!("{name}:x:{id}:{group}::/:/bin/sh\n"));
    group.dir.write("passwd", entries.concat());
    group.dir.write("group", format!("agents:x:{OWNER}:listed\n"));

    // Only the agent sees this user database.
    let mounts = "mount --bind passwd /etc/passwd && mount --bind group /etc/group";
    let line = group.agent_line(0, "--data-dir $NAME --allow-user sidecar,54325 --output json");
    let script = format!("{mounts} && exec {} '{PROGRAM}' {line}", become_user(OWNER));
    let mut agent = group.dir.start_other("unshare", &format!("--mount sh -c {script}"));
    agent.wait_for("view");

    for id in [0, OWNER, 54322, 54323, 54324, 54325] {
        run_as(&group, id, "status").prints(0, "web1");
    }
    run_as(&group, STRANGER, "status").reports(2, "add stranger to the Unix group agents");

    group.dir.write("group", format!("agents:x:{OWNER}:listed,stranger\n"));
    run_as(&group, STRANGER, "status").prints(0, "web1");
    agent.stop();
}

#[test]
fn unknown_name_of_a_user_is_refused() {
    let group = Group::new(1);
    let line = group.agent_line(0, "--data-dir $NAME --allow-user no-such-user");
    group.dir.run(&line).is_refused("this machine has no user no-such-user");
}

#[test]
fn agent_of_another_user_cannot_join_without_a_key() {
    if !has_other_users() {
        return;
    }
    let mut group = Group::new(2);
    group.join(0, "--data-dir $NAME");

    let join = format!("--join {}", group.address(0));
    let mut other = agent_as(&group, STRANGER, 1, &join);
    other.wait_text(REMEDY);
    assert_eq!(group.json(0, "members")["members"].as_array().unwrap().len(), 1);

    group.stop();
    group.start(0, "--data-dir $NAME --allow-user 54321").wait_view_size(2);
}

#[test]
fn agent_does_not_join_that_of_another_user() {
    if !has_other_users() {
        return;
    }
    let group = Group::new(2);
    let mut other = agent_as(&group, STRANGER, 1, "--output json");
    other.wait_for("view");

    let line = group.agent_line(0, &format!("--data-dir $NAME --join {}", group.address(1)));
    assert_contains(&group.dir.start(&line).wait_text(REMEDY), "this agent refuses the link");
}

#[test]
fn pages_of_other_programs_follow_the_same_rule() {
    if !has_other_users() {
        return;
    }
    let (dir, [port]) = Dir::listing(["peer"]);
    let mut peer = dir.start_node("multicast peer --peers machines.txt --no-generate --stay");
    let mut demo = dir.start("demo --nodes 2 --for 1h");
    let demo_port = web::port_of(demo.line().trim_end_matches("#ring"));
    let (_lecture, address) = serve_by_program(&dir, "");
    let lecture_port = web::port_of(&address);

    for port in [port, demo_port, lecture_port] {
        let page = fetch_as(&dir, STRANGER, port, "/");
        assert!(page.contains("the local user 54321") && page.ends_with("403"), "{page}");
        assert_eq!(web::get(port, "/").status, 200);
    }
    peer.stop();
}
