//! Elects a leader: the member that holds a lock. If it leaves, dies or is cut off, another member takes over.
//!
//! Run this in three terminals. The first program creates the group, and the others join it through any member:
//!
//! ```text
//! cargo run -p roundelay --example leader_election -- p1 127.0.0.1:7001
//! cargo run -p roundelay --example leader_election -- p2 127.0.0.1:7002 127.0.0.1:7001
//! cargo run -p roundelay --example leader_election -- p3 127.0.0.1:7003 127.0.0.1:7001
//! ```
//!
//! Ctrl-C leaves the group. To start the first program again, give it the address of a member, too.

#![allow(clippy::print_stdout, reason = "this is a program")]

use roundelay::{Group, LockError, Node};
use std::{env, error::Error, time::Duration};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [name, listen, members @ ..] = &args[..] else {
        return Err("usage: leader_election NAME HOST:PORT [HOST:PORT]…".into());
    };

    let group = if members.is_empty() { Group::create() } else { Group::join(members) };
    let node = Node::builder(name).listen(listen).group(group).start().await?;
    node.wait_ready(Duration::from_secs(30)).await.map_err(|reason| reason.to_string())?;

    tokio::select! {
        ended = campaign(&node) => ended?,
        ended = print_leaders(&node) => ended?,
        interrupted = tokio::signal::ctrl_c() => interrupted?,
    }

    node.leave().await;
    Ok(())
}

/// Leads whenever this member holds the lock.
async fn campaign(node: &Node) -> Result<(), LockError> {
    loop {
        println!("standing by");
        let guard = node.lock("leader").await?;
        tokio::select! {
            // After a pause of the process, the loss has to be noticed before any further work.
            biased;
            reason = guard.lost() => println!("no longer the leader: {reason}"),
            () = lead(guard.fence()) => {}
        }
    }
}

/// Follows the leader, for example to forward requests to it. Only the guard proves that a member leads.
async fn print_leaders(node: &Node) -> Result<(), LockError> {
    let mut changes = node.watch_holders("leader")?;
    while let Some(holders) = changes.next().await {
        if let Some(leader) = holders.newest() {
            println!("the leader is {}", leader.member);
        }
    }

    Ok(())
}

/// Does the work of the leader. Each leader has a larger term, so a resource can reject late writes of earlier ones.
async fn lead(term: u64) {
    loop {
        println!("leading in term {term}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
