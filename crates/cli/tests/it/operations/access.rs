//! Access to an agent at its local address, its network address and its socket.

mod metrics;
mod surplus;
mod users;

use crate::harness::{
    Ended, Group, PROGRAM, assert_contains, json_lines, unprivileged, wait_until, web,
};
use std::{
    fs::{self, Permissions},
    io::{Read as _, Write as _},
    net::TcpStream,
    os::unix::{fs::PermissionsExt as _, net::UnixListener},
};

const KEY: &str = "--group-key group.key";
const SOCKET_ONLY: &str =
    "--group-key group.key --data-dir $NAME --socket $NAME.sock --socket-only";

fn with_key(size: usize) -> Group {
    let group = Group::new(size);
    group.dir.run("key generate").ok();
    group
}

/// Runs a command with this address in `ROUNDELAY_AGENT`.
fn run_at(group: &Group, agent: &str, line: &str) -> Ended {
    group.dir.start_with(line, &[("ROUNDELAY_AGENT", agent)]).pipe("")
}

/// Publishes as the dashboard does, and returns the status line.
fn publish_over_http(address: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    let head = "POST /api/publish HTTP/1.1\r\nHost: localhost\r\nConnection: close";
    let request =
        format!("{head}\r\n{}\r\nContent-Length: 12\r\n\r\n{{\"text\":\"a\"}}", web::JSON);
    stream.write_all(request.as_bytes()).unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).unwrap();
    String::from_utf8_lossy(&status).into_owned()
}

fn mode(group: &Group, file: &str) -> u32 {
    fs::metadata(group.dir.join(file)).unwrap().permissions().mode() & 0o777
}

/// 127.0.0.2 stands for the network address. Its clients have a loopback source, as behind a proxy.
#[test]
fn network_address_needs_the_key() {
    let mut group = with_key(3);
    let network = [0, 1, 2].map(|index| format!("127.0.0.2:{}", group.ports[index]));
    let peer = format!("multicast peer --peers peer.txt {KEY} --no-generate --stay");
    group.dir.write("peer.txt", format!("peer 127.0.0.2 {}\n", group.ports[1]));
    group.start_line(0, &format!("agent --name $NAME --listen {} {KEY}", network[0]));
    group.start_line(1, &peer);

    for index in [0, 1] {
        group[index].wait_for("view");
        group.wait_ok(index, "status");
        assert_eq!(publish_over_http(&network[index]), "HTTP/1.1 403");
        assert_eq!(publish_over_http(&group.address(index)), "HTTP/1.1 200");
        run_at(&group, &network[index], "send a").reports(2, "requires the key of its group");
        run_at(&group, &network[index], &format!("send a {KEY}")).ok();
    }
    run_at(&group, &network[0], &format!("lock a {KEY} -- true")).ok();
    // At the local address, a key from the settings does not have to be readable.
    group.ok(0, "status --group-key missing.key");

    group.start_line(2, &format!("agent --name $NAME --listen {}", network[2])).wait_for("view");
    run_at(&group, &network[2], "send a").ok();
    run_at(&group, &network[2], &format!("send a {KEY}")).ok();
    group.stop();
}

#[test]
fn other_sites_cannot_read_metrics() {
    let mut group = Group::joined(1, "");
    let status =
        |headers: &[&str]| web::request(group.ports[0], "GET /metrics", headers, "").status;
    let foreign = "Host: rebound.example:7464";
    for browser in ["Accept-Language: en", "User-Agent: Mozilla/5.0"] {
        assert_eq!(status(&[foreign, browser]), 403);
        assert_eq!(status(&["Host: localhost:7464", browser]), 200);
    }
    assert_eq!(status(&[foreign, "User-Agent: Prometheus/3.0"]), 200);
    group.stop();
}

#[test]
fn commands_use_the_socket() {
    let mut group = with_key(3);
    (0..2).for_each(|index| group.join(index, SOCKET_ONLY));
    let observer = format!("{SOCKET_ONLY} --observer --join {}", group.address(0));
    group.start(2, &observer).wait_for("ready");
    assert_eq!(mode(&group, "web1.sock"), 0o600);

    for agent in ["web1.sock", "./web2.sock", "unix:web3.sock"] {
        wait_until(agent, || run_at(&group, agent, "send hello").code == Some(0));
        run_at(&group, agent, &format!("lock a -- '{PROGRAM}' lock b -- true")).ok();
        run_at(&group, agent, "top --once").prints(0, "web2");
        let locks = run_at(&group, agent, "locks --output json").json();
        assert!(locks["silent"].as_array().is_none_or(Vec::is_empty), "{locks}");
    }
    let findings = json_lines(&run_at(&group, "web1.sock", "doctor --output json").stdout);
    assert!(findings.iter().any(|it| it["of"] == "web2" && it["ok"] == true), "{findings:?}");
    group.dir.start("chat --plain --agent web1.sock").pipe("hi\n").prints(0, "hi");

    // The handler inherits the address, and answers through the socket.
    run_at(&group, "web1.sock", "publish news handled").ok();
    let handler = format!("subscribe news --last 1 --count 1 --exec '{PROGRAM}' --arg send");
    run_at(&group, "web1.sock", &handler).ok();
    run_at(&group, "web1.sock", "deliveries --from 1 --once").prints(0, "handled");

    // The lock of a killed client is free again.
    let mut holder = group.dir.start("lock a --agent web1.sock -- sh -c echo; read line");
    holder.line();
    holder.kill();
    run_at(&group, "web2.sock", "lock a -- true").ok();
    group.stop();
    run_at(&group, "web1.sock", "status").reports(3, "no agent at web1.sock (No such file");
}

#[test]
fn socket_only_agent_treats_local_processes_as_strangers() {
    let mut group = with_key(2);
    group.join(0, SOCKET_ONLY);
    let socket = group.dir.join("web1.sock");
    let remedy = format!("only at its socket; set ROUNDELAY_AGENT={}", socket.display());
    for line in ["status", "publish a b", "send", "subscribe", "lock a -- true", "leave", "doctor"]
    {
        group.run(0, line).reports(2, &remedy);
    }
    group.run(0, "status --group-key missing.key").reports(2, &remedy);
    assert_eq!(publish_over_http(&group.address(0)), "HTTP/1.1 403");
    for (path, status) in [("/", 403), ("/api/feed", 403), ("/api/group", 403), ("/livez", 200)] {
        assert_eq!(web::get(group.ports[0], path).status, status, "{path}");
    }
    wait_until("readiness", || web::get(group.ports[0], "/readyz").status == 200);
    assert_eq!(web::get(group.ports[0], "/metrics").status, 200);
    let mut keyless =
        group.dir.start(&group.agent_line(1, &format!("--join {}", group.address(0))));
    keyless.wait_text("the caller uses no key");
    group.ok(0, &format!("send hello {KEY}"));

    fs::set_permissions(&socket, Permissions::from_mode(0o000)).unwrap();
    if let Some(unprivileged) = unprivileged() {
        let line = format!("{unprivileged} '{PROGRAM}' status --agent web1.sock");
        let denied = group.dir.start_other("env", &line).pipe("");
        denied.reports(2, "permission denied for the socket web1.sock");
    }
    group.stop();
}

#[test]
fn settings_lead_commands_to_the_socket() {
    let mut group = with_key(1);
    fs::create_dir(group.dir.join("etc")).unwrap();
    group
        .dir
        .write("etc/a.toml", "socket = \"run/agent\"\nsocket-mode = 660\nsocket-only = true\n");
    group.dir.write("etc/b.toml", "agent = \"run/agent\"\n");
    group.join(0, &format!("{KEY} --config etc/a.toml"));
    assert_eq!(mode(&group, "etc/run/agent"), 0o660);

    for file in ["etc/a.toml", "etc/b.toml"] {
        let run = |line| group.dir.start_with(line, &[("ROUNDELAY_CONFIG", file)]).pipe("");
        run("status").prints(0, "web1");
        run("lock a -- true").ok();
        run("config show").prints(0, "./etc/run/agent");
    }
    // A flag must not switch the protection off silently.
    let insecure = group.agent_line(1, "--config etc/a.toml --insecure");
    group.dir.run(&insecure).is_refused("--socket-only needs a key");
    group.stop();
}

#[test]
fn socket_replaces_only_its_own_remains() {
    let mut group = Group::new(2);
    group.join(0, "--data-dir $NAME --socket a.sock");
    group.kill(&[0]);
    run_at(&group, "a.sock", "status").reports(3, "no agent at a.sock (Connection refused");
    group.join(0, "--data-dir $NAME --socket a.sock");
    group.ok(0, "status");

    group.dir.write("notes", "important");
    let _other = UnixListener::bind(group.dir.join("other")).unwrap();
    let refused =
        |flags: &str, reason| group.dir.run(&group.agent_line(1, flags)).is_refused(reason);
    refused("--socket a.sock", "the socket is in use");
    refused("--socket other", "the socket is in use");
    refused("--socket notes", "exists and is not a socket");
    refused("--socket web1", "this is a directory");
    refused(&format!("--socket {}", "a".repeat(120)), "the path is too long");
    refused("--socket b.sock --socket-only", "--socket-only needs a key");
    assert_eq!(group.dir.read("notes"), "important");
    assert_contains(&run_at(&group, "a.sock", "status").ok(), "web1");

    // The running agent still owns the path.
    fs::remove_file(group.dir.join("a.sock")).unwrap();
    refused("--socket a.sock", "the socket is in use");
    group.stop();
}

#[test]
fn socket_survives_a_restart_to_rejoin() {
    let mut group = Group::joined(2, "");
    group.kill(&[0]);
    group[1].find_quorum("lost");
    group.ok(1, "force --dead web1");

    // The agent finds that the group has continued without it, and replaces its process.
    group.start(0, "--data-dir $NAME --socket a.sock").wait_count("ready", 2);
    group.wait_view();
    run_at(&group, "a.sock", "send hello").ok();
    group.stop();
}
