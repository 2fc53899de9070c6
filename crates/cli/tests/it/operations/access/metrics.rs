//! What other machines can read without the key. 127.0.0.2 stands for the network address.

use super::{KEY, with_key};
use crate::harness::{Group, assert_contains};
use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
};

fn network_address(group: &Group, index: usize) -> String {
    format!("127.0.0.2:{}", group.ports[index])
}

/// Starts an agent that finds the first two by DNS.
fn start(group: &mut Group, index: usize, flags: &str) {
    let names = [0, 1].map(|index| format!("dns:{}", network_address(group, index))).join(",");
    let listen = network_address(group, index);
    let line = format!("agent --name $NAME --data-dir $NAME --listen {listen} --join {names}");

    group.start_line(index, &format!("{line} --expect 2 {flags}"));
    group.wait_ok(index, "status");
}

/// Returns the whole answer to a caller without the key.
fn fetch(group: &Group, index: usize, path: &str) -> String {
    let mut stream = TcpStream::connect(network_address(group, index)).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();

    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[track_caller]
fn assert_is_closed(group: &Group, index: usize) {
    for path in ["/metrics", "/metrics?findings=off"] {
        assert_contains(&fetch(group, index, path), "start the agent with --public-metrics");
    }
    assert_contains(&fetch(group, index, "/api/introduction"), "HTTP/1.1 403");
    assert_contains(&fetch(group, index, "/livez"), "HTTP/1.1 200");
}

#[test]
fn metrics_need_the_key_or_the_setting() {
    let mut group = with_key(2);
    start(&mut group, 0, KEY);
    assert_is_closed(&group, 0);
    assert_contains(&fetch(&group, 0, "/readyz"), "\r\n\r\nnot ready; ");

    // The agents identify each other under the key, before their nodes run and afterwards.
    start(&mut group, 1, &format!("{KEY} --public-metrics"));
    group.wait_view();
    group.wait_output(1, "doctor", "web1: reachable");

    assert_is_closed(&group, 0);
    assert_contains(&group.get(0, "/metrics"), "roundelay_agent_info");
    assert_contains(&fetch(&group, 1, "/metrics"), "roundelay_agent_info");
    assert_contains(&fetch(&group, 1, "/api/introduction"), "HTTP/1.1 403");
    group.stop();
}

#[test]
fn waiting_agent_names_the_one_with_another_key() {
    let mut group = with_key(2);
    group.dir.run("key generate other.key").ok();
    start(&mut group, 0, KEY);
    start(&mut group, 1, "--group-key other.key");

    let cause = format!("{}: it has a different key", network_address(&group, 1));
    group.wait_output(0, "doctor", &cause);
    group.stop();
}
