//! `SECURITY.md` lists exactly the calls that a served local user can make without the key.

use crate::harness::{Group, calls::probe};
use std::collections::BTreeMap;
use tonic::Code;

const SECURITY: &str = include_str!("../../../../../SECURITY.md");

/// The names in the last column of the table, sorted.
fn documented_calls() -> Vec<&'static str> {
    let mut sections = SECURITY.split("\n## ");
    let section = sections.find(|it| it.starts_with("Local users without the key\n")).unwrap();
    let rows = section.lines().skip_while(|line| !line.starts_with('|'));
    let cells = rows.map_while(|row| row.rsplit('|').nth(1));

    let mut names: Vec<_> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    names.sort_unstable();
    names
}

/// The names of all calls of an agent, with their services.
fn all_calls() -> BTreeMap<String, String> {
    let dirs =
        ["client", "agent"].map(|it| format!("{}/../{it}/proto", env!("CARGO_MANIFEST_DIR")));
    let files = protox::compile(["client.proto", "peer.proto"], dirs).unwrap().file;

    let mut calls = BTreeMap::new();
    for file in &files {
        for service in &file.service {
            let path = format!("{}.{}", file.package(), service.name());
            calls.extend(service.method.iter().map(|call| (call.name().to_owned(), path.clone())));
        }
    }
    calls
}

/// The calls that an agent with a key and these flags admits at 127.0.0.1. They have no message, and so no effect.
async fn admitted_calls(flags: &str) -> Vec<String> {
    let mut group = Group::new(1);
    group.dir.run("key generate").ok();
    group.join(0, &format!("--group-key group.key --data-dir $NAME {flags}"));

    let mut admitted = Vec::new();
    for (name, service) in all_calls() {
        let code = probe(group.ports[0], &service, &name).await.map(|status| status.code());
        assert_ne!(code, Some(Code::Unimplemented), "{name}");
        if code != Some(Code::PermissionDenied) {
            admitted.push(name);
        }
    }
    group.kill(&[0]);
    admitted
}

#[tokio::test]
async fn documented_calls_need_no_key() {
    assert_eq!(admitted_calls("").await, documented_calls());
}

#[tokio::test]
async fn socket_only_agent_admits_no_call() {
    assert_eq!(admitted_calls("--socket a.sock --socket-only").await, [""; 0]);
}
