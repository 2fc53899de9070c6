//! More clients than the limit of open files allows.

use crate::harness::{Group, PROGRAM, Process, calls, is_available, web};
use std::fs;
use tokio::runtime::Builder;
use tonic::Code;

const FILES: usize = 256;

#[test]
fn surplus_clients_leave_the_agent_its_files() {
    if !is_available("prlimit", "prlimit --version") {
        return;
    }
    let group = Group::new(1);
    let line = group.agent_line(0, "--data-dir $NAME --durable --output json");
    let mut agent =
        group.dir.start_other("prlimit", &format!("--nofile={FILES} '{PROGRAM}' {line}"));
    agent.wait_for("view");

    // The connections end with this runtime.
    Builder::new_current_thread().enable_all().build().unwrap().block_on(crowd(&group, &agent));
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
