//! A replicated map: all members apply the same changes in the same order, and so have the same map. A member that
//! has missed changes restores a snapshot.
//!
//! Run this in three terminals, each with another name as the first argument:
//!
//! ```text
//! cargo run -p roundelay --example replicated_map -- p1 p1=127.0.0.1:7001 p2=127.0.0.1:7002 p3=127.0.0.1:7003
//! ```
//!
//! `set KEY VALUE` and `remove KEY` change the map of all members, and `show` prints it. To see a snapshot, end one
//! program, change the map, and start the program again.

#![allow(clippy::disallowed_methods, reason = "an application uses the real machine")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "this is a program")]

use roundelay::{Delivered, Group, Limits, Node, NotReady, SendError};
use std::{cell::RefCell, collections::BTreeMap, env, error::Error, io, thread, time::Duration};
use tokio::sync::mpsc;

/// The state derived from the total order. Only ordered messages may change it.
#[derive(Default)]
struct Map {
    entries: BTreeMap<String, String>,
    /// Whether messages are missing. Then the map differs from those of other members.
    broken: bool,
}

impl Map {
    /// Applies a line of a message or a snapshot: `KEY VALUE` sets a value, and `KEY` removes it.
    fn apply(&mut self, line: &str) {
        match line.split_once(' ') {
            Some((key, value)) => drop(self.entries.insert(key.into(), value.into())),
            None => drop(self.entries.remove(line)),
        }
    }

    fn on_delivered(&mut self, delivered: Delivered) {
        match delivered {
            Delivered::Message(delivery) => {
                self.apply(&String::from_utf8_lossy(&delivery.payload));
            }
            Delivered::Snapshot(request) if !self.broken => {
                let lines = self.entries.iter().map(|(key, value)| format!("{key} {value}\n"));
                if let Err(error) = request.answer(lines.collect::<String>()) {
                    println!("{error}");
                }
            }
            Delivered::Restored { position, state } => {
                *self = Self::default();
                for line in String::from_utf8_lossy(&state).lines() {
                    self.apply(line);
                }
                println!("restored at {position}");
            }
            Delivered::Missed { from, to } => {
                self.broken = true;
                println!("messages {from} to {to} are missing, and nobody has the map");
            }
            // A new group begins, so the state of an earlier one is void.
            Delivered::View(installed) if installed.view.number == 1 => *self = Self::default(),
            // Another member may have a complete map.
            Delivered::Snapshot(_) | Delivered::View(_) => {}
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = env::args().skip(1);
    let name = args.next().ok_or("usage: replicated_map NAME NAME=HOST:PORT…")?;
    let peers: Vec<String> = args.collect();
    let peers: Vec<(&str, &str)> = peers.iter().filter_map(|peer| peer.split_once('=')).collect();

    let group = Group::of(peers.iter().map(|(name, _)| *name));
    // A small number, so that the example shows snapshots.
    let limits = Limits { history_messages_max: 10, ..Limits::default() };
    let mut builder = Node::builder(&name).group(group).limits(limits).snapshots(true);
    for (peer, address) in &peers {
        if *peer == name {
            builder = builder.listen(*address);
        }
        builder = builder.peer(*peer, *address);
    }

    let node = builder.start().await?;
    while let Err(reason) = node.wait_ready(Duration::from_secs(3)).await {
        if reason == NotReady::Stopped {
            return Err(reason.into());
        }
        eprintln!("{reason}");
    }

    let map = RefCell::default();
    // Both run at the same time, so the map stays current while a change waits to be sent.
    tokio::select! {
        () = follow(&node, &map) => return Err("the node has stopped".into()),
        ended = run_commands(&node, &map) => ended?,
    }

    node.leave().await;
    Ok(())
}

/// Applies the total order to the map, until the node stops.
async fn follow(node: &Node, map: &RefCell<Map>) {
    let mut deliveries = node.deliveries();
    while let Some(delivered) = deliveries.next().await {
        map.borrow_mut().on_delivered(delivered);
    }
}

/// Runs the commands on standard input, until it ends.
async fn run_commands(node: &Node, map: &RefCell<Map>) -> Result<(), SendError> {
    let multicast = node.multicast();
    let mut lines = lines();

    while let Some(line) = lines.recv().await {
        match line.split_once(' ').unwrap_or((&line, "")) {
            ("set", change) if change.contains(' ') => multicast.submit(change.to_owned()).await?,
            ("remove", key) if !key.contains(' ') => multicast.submit(key.to_owned()).await?,
            ("show", _) => println!("{:?}", map.borrow().entries),
            _ => println!("unknown command; use set KEY VALUE, remove KEY or show"),
        }
    }

    Ok(())
}

/// Reads lines from standard input.
fn lines() -> mpsc::Receiver<String> {
    let (send, lines) = mpsc::channel(16);
    thread::spawn(move || {
        io::stdin().lines().map_while(Result::ok).try_for_each(|line| send.blocking_send(line))
    });
    lines
}
