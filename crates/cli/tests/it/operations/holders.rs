//! Messages and lists that say who holds a lock.

use super::{
    calls::{Client, connect, v1},
    trio::{Trio, UNTIL_GO, ends},
};
use crate::process::{PROGRAM, finish, has_terminal, terminal::Terminal, wait_until};
use futures_util::{StreamExt as _, stream};
use std::collections::BTreeSet;

#[test]
fn waits_and_refusals_name_the_holder() {
    let trio = Trio::start();
    let holder = trio.hold(1, &format!("lock x -- {UNTIL_GO}"));
    let waiter = trio.spawn(2, "lock x -- true");
    trio.wait_shown(0, "locks", "1 waiting");
    for flag in ["--try", "--timeout=0", "--timeout=100ms"] {
        // On a busy machine, a member can answer too late to be named.
        wait_until("a refusal with the holder", || {
            let ended = finish(trio.spawn(0, &format!("lock x {flag} -- true")), "");
            ended.code == Some(75)
                && ended.stderr.contains("held by web2 for ")
                && ended.stderr.contains("; 1 other client waits")
        });
    }
    let terminal = has_terminal().then(|| {
        let mut terminal =
            Terminal::open(&trio.dir, &format!("lock x --agent {} -- true", trio.address(1)));
        terminal.wait_text("waiting for the lock x: held by web2 for ");
        terminal
    });
    trio.expect(
        0,
        &format!("lock y -- '{PROGRAM}' lock z -- '{PROGRAM}' lock y --try -- true"),
        75,
        "the command that started this one holds",
    );
    trio.dir.write("go", "");
    ends(holder, 0, "");
    ends(waiter, 0, "");
    drop(terminal);
}

/// The locks are more than a page, and the members know different ones.
#[tokio::test]
async fn pipe_gets_all_locks() {
    const LOCKS: usize = 3300;
    let trio = Trio::start();
    let calls = [connect(trio.ports[0]).await, connect(trio.ports[1]).await];
    let used = stream::iter(0..LOCKS).for_each_concurrent(50, async |number| {
        let mut client = Client::new(calls[number % 2].clone(), &format!("lock{number}")).await;
        let ticket = client.granted().await;
        client.calls.unlock(v1::UnlockRequest { ticket, exit_code: None }).await.unwrap();
    });
    used.await;
    let first = v1::LocksRequest { after: Some(String::new()), own: true, lock: None };
    assert!(calls[0].clone().locks(first).await.unwrap().into_inner().more);
    wait_until("each lock once", || {
        let listed = finish(trio.spawn(2, "locks"), "").stdout;
        let names: BTreeSet<_> =
            listed.lines().filter_map(|line| Some(line.split_once(": free")?.0)).collect();
        (names.len(), listed.lines().count()) == (LOCKS, LOCKS)
    });
}
