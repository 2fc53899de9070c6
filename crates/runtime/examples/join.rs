//! Joins a group, greets it, and prints its members and their greetings.
//!
//! Run this in three terminals. The first program creates the group, and the others join it through any member:
//!
//! ```text
//! cargo run -p roundelay --example join -- p1 127.0.0.1:7001
//! cargo run -p roundelay --example join -- p2 127.0.0.1:7002 127.0.0.1:7001
//! cargo run -p roundelay --example join -- p3 127.0.0.1:7003 127.0.0.1:7001
//! ```
//!
//! Ctrl-C leaves the group. To start the first program again, give it the address of a member, too.

#![allow(clippy::print_stdout, reason = "this is a program")]

use roundelay::{Delivered, Group, Node};
use std::{env, error::Error, time::Duration};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [name, listen, members @ ..] = &args[..] else {
        return Err("usage: join NAME HOST:PORT [HOST:PORT]…".into());
    };

    let group = if members.is_empty() { Group::create() } else { Group::join(members) };
    let node = Node::builder(name).listen(listen).group(group).start().await?;
    node.wait_ready(Duration::from_secs(30)).await.map_err(|reason| reason.to_string())?;

    node.multicast().send(format!("hello from {name}")).await?;
    tokio::select! {
        () = print_deliveries(&node) => {}
        interrupted = tokio::signal::ctrl_c() => interrupted?,
    }

    node.leave().await;
    Ok(())
}

async fn print_deliveries(node: &Node) {
    let mut deliveries = node.deliveries();
    while let Some(delivered) = deliveries.next().await {
        match delivered {
            Delivered::Message(message) => {
                println!("{}: {}", message.position, String::from_utf8_lossy(&message.payload));
            }
            Delivered::View(installed) => {
                let names: Vec<_> =
                    installed.view.members.iter().map(|member| member.name.as_str()).collect();
                println!("members: {}", names.join(", "));
            }
            _ => {}
        }
    }
}
