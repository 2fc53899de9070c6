//! A client without access can waste a little of an agent's time and do nothing else.

use super::allow_files;
use crate::harness::{Group, Process, assert_within, secs};
use std::{
    io::{Read, Write},
    net::{Ipv4Addr, TcpStream},
    time::{Duration, Instant},
};

/// The start of a connection between agents.
const PREFACE: &[u8] = b"\x9dRNDL/1\n";
/// The number of silent connections.
const IDLE: usize = 10_000;
/// Other file descriptors that this process needs.
const OTHER_FILES: usize = 200;
/// The number of clients that never read.
const STALLED: usize = 8;
/// The number of messages, which exceeds all buffers on the way to a client.
const MESSAGES: usize = 150;
const MESSAGE_BYTES: usize = 100_000;
/// The time limit for a lock on a busy machine.
const PROMPT: Duration = secs(5);

/// Opens a connection and sends these bytes.
fn connect(port: u16, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    // An error is fine: the agent may close the connection or stop reading.
    stream.set_write_timeout(Some(PROMPT)).unwrap();
    let _ = stream.write_all(bytes);
    stream
}

/// Acquires a lock at both agents and returns the longer time.
fn lock(group: &Group) -> Duration {
    let locks = [0, 1].map(|agent| {
        let since = Instant::now();
        group.ok(agent, "lock nightly -- true");
        since.elapsed()
    });
    locks.into_iter().max().unwrap()
}

#[test]
fn unknown_clients_do_no_harm() {
    let mut group = Group::joined(2, "");
    let port = group.ports[0];
    lock(&group);
    let before = group[0].memory("VmRSS") / 1000;

    // Frames of 4 GiB, TLS, HTTP and noise in the wrong places, and endless requests.
    let tls = [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3];
    let endless = [b"GET / HTTP/1.1\r\nX: ".to_vec(), vec![b'x'; 1 << 20]].concat();
    let broken = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &[0xff; 1000]].concat();
    let garbage: [&[u8]; 8] = [
        &[PREFACE, &[0xff; 4]].concat(),
        &[PREFACE, &[0xff; 5000]].concat(),
        &[PREFACE, b"GET / HTTP/1.1\r\n\r\n"].concat(),
        &tls,
        &endless,
        &broken,
        b"SSH-2.0-OpenSSH_9.2\r\n",
        &vec![0; 100_000],
    ];
    let malformed: Vec<TcpStream> =
        (0..20).flat_map(|_| garbage).map(|bytes| connect(port, bytes)).collect();
    println!("a lock among {} malformed connections: {:?}", malformed.len(), lock(&group));

    let idle = allow_files(IDLE + OTHER_FILES).saturating_sub(OTHER_FILES).min(IDLE);
    let silent: Vec<TcpStream> = (0..idle).map(|_| connect(port, b"")).collect();
    assert_within(&format!("a lock among {idle} silent connections"), lock(&group), PROMPT);
    drop(silent);
    drop(malformed);
    // Refused connections appear in the metrics.
    let metrics = group.get(0, "/metrics");
    let refused = metrics.lines().filter(|line| line.starts_with("roundelay_refused_calls_total"));
    let refused = refused.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
    assert!(refused.sum::<u64>() >= 20, "{metrics}");

    // Nobody reads the output of these commands, so they stop reading, too.
    let stalled: Vec<Process> =
        (0..STALLED).map(|_| group.spawn(0, "deliveries --from 1")).collect();
    for client in &stalled {
        client.pause_reading(true);
    }
    let send = format!("send {}", "x".repeat(MESSAGE_BYTES));
    for _ in 0..MESSAGES {
        group.ok(1, &send);
    }
    assert_within("a lock among stalled readers", lock(&group), PROMPT);

    let peak = group[0].memory("VmHWM") / 1000;
    println!("{before} MB before, {peak} MB at the peak");
    assert!(peak < before + 150, "{before} MB before, {peak} MB at the peak");
    for agent in group.nodes.values_mut() {
        agent.drain();
        assert_eq!(agent.view().unwrap()["number"], 2, "the view has changed");
        let suspected = agent.all("peer").into_iter().filter(|event| event["state"] != "up");
        assert_eq!(suspected.count(), 0);
    }
    drop(stalled);
    // The remaining connections are closed.
    let mut last = connect(port, b"");
    group.stop();
    assert!(matches!(last.read(&mut [0; 10]), Ok(0) | Err(_)));
}
