//! More clients than the limit of open files allows.

use crate::harness::{Group, PROGRAM, Process, assert_contains, calls, is_available, signal, web};
use std::fs;
use tokio::runtime::{Builder, Runtime};
use tonic::{Code, Streaming};

const FILES: usize = 256;
/// More holders than the connections that an agent with so few files always keeps free.
const HOLDERS: usize = 16;

fn new_runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

fn start(group: &Group) -> Process {
    let line = group.agent_line(0, "--data-dir $NAME --output json");
    let mut agent =
        group.dir.start_other("prlimit", &format!("--nofile={FILES} '{PROGRAM}' {line}"));
    agent.wait_for("view");
    agent
}

#[test]
fn surplus_clients_leave_the_agent_its_files() {
    if !is_available("prlimit", "prlimit --version") {
        return;
    }
    let group = Group::new(1);
    let mut agent = start(&group);

    // The connections end with this runtime.
    new_runtime().block_on(crowd(&group, &agent));
    group.wait_ok(0, "status");
    agent.stop();
}

async fn crowd(group: &Group, agent: &Process) {
    let mut first = calls::connect(group.ports[0]).await;
    let mut holder = calls::Client::new(first.clone(), "service").await;
    holder.granted().await;

    let mut clients = Vec::new();
    let refusal = loop {
        assert!(clients.len() < FILES - 100, "the agent gives all descriptors to its clients");
        let mut client = calls::connect(group.ports[0]).await;
        match client.status(calls::v1::StatusRequest::default()).await {
            Ok(_) => clients.push(client),
            Err(refusal) => break refusal,
        }
    };
    assert_eq!(refusal.code(), Code::Unavailable);
    group
        .run(0, "status")
        .reports(1, "its limit of 256 open files allows; stop some of its clients");

    // Those that ignore the refusal get no descriptors either.
    for _ in 0..FILES {
        clients.push(calls::connect(group.ports[0]).await);
        tokio::task::yield_now().await;
    }
    let open = fs::read_dir(format!("/proc/{}/fd", agent.id())).unwrap().count();
    assert!(open < FILES - 32, "{open} open files");

    let message = calls::v1::SendRequest { payload: "saved".into(), ..<_>::default() };
    first.send(message).await.unwrap();
    holder.release().await;
    assert_eq!(web::get(group.ports[0], "/livez").status, 200);
}

#[test]
fn waiters_leave_room_for_holders() {
    if !is_available("prlimit", "prlimit --version") {
        return;
    }
    let group = Group::new(1);
    let mut agent = start(&group);
    let mut holders: Vec<_> =
        (0..HOLDERS).map(|number| group.hold(0, &format!("service{number} --ttl 1h"))).collect();
    let script = format!("read line; '{PROGRAM}' send done && '{PROGRAM}' lock inner -- true");
    group.dir.write("work.sh", format!("echo; {script}"));
    let mut worker = group.spawn(0, "lock work -- sh work.sh");
    worker.line();

    // The connections stay open while this runtime lasts.
    let runtime = new_runtime();
    let waiters = runtime.block_on(wait_until_refused(&group));
    worker.release();

    // The waiters return before the holders do. A front that runs would continue its keeper.
    let paused: Vec<_> = holders.iter().flat_map(|it| [it.id().to_string(), it.child()]).collect();
    for process in &paused {
        signal(process, "STOP");
    }
    agent.kill();
    drop(waiters);
    agent = start(&group);
    let waiters = runtime.block_on(wait_until_refused(&group));

    new_runtime().block_on(async {
        let mut others = Vec::new();
        for _ in 0..=HOLDERS {
            let mut client = calls::connect(group.ports[0]).await;
            client.status(calls::v1::StatusRequest::default()).await.unwrap();
            others.push(client);
        }
    });

    paused.iter().rev().for_each(|process| signal(process, "CONT"));
    holders.iter_mut().for_each(Process::release);
    drop((waiters, runtime));
    agent.stop();
}

/// Requests a held lock on new connections, until the agent refuses that.
async fn wait_until_refused(group: &Group) -> Vec<(calls::Calls, Streaming<calls::v1::LockEvent>)> {
    let request = calls::v1::LockRequest { lock: "service0".into(), ..<_>::default() };
    let mut waiters = Vec::new();

    loop {
        let mut client = calls::connect(group.ports[0]).await;
        match client.lock(request.clone()).await {
            Ok(events) => waiters.push((client, events.into_inner())),
            Err(refusal) => {
                assert_eq!(refusal.code(), Code::Unavailable);
                assert_contains(refusal.message(), "for holders of locks and short calls");
                return waiters;
            }
        }
    }
}
