//! A setting that all machines of a network share. Each of them can change it, and the newest change wins.
//!
//! Run this in any number of terminals. All but the first one need an address of the network:
//!
//! ```text
//! cargo run -p roundelay --example configuration -- p1 127.0.0.1:7001
//! cargo run -p roundelay --example configuration -- p2 127.0.0.1:7002 127.0.0.1:7001
//! ```
//!
//! To change the setting, type a new value. The other programs continue when one of them ends. Gossip forgets
//! rumors after ten minutes (or `$RETENTION_SECONDS`), so each node repeats the setting when it gets a new neighbor.

#![allow(clippy::disallowed_methods, reason = "an application uses the real machine")]
#![allow(clippy::print_stdout, reason = "this is a program")]

use roundelay::{Event, Gossip, Limits, Node, Rumor};
use std::{
    env,
    error::Error,
    io, thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::sync::mpsc;

const TOPIC: &str = "setting";

/// The time of the change, in milliseconds since 1970, and the value. The larger setting wins, so the order of
/// arrival does not matter.
type Setting = (u128, String);

fn parse(rumor: &Rumor) -> Option<Setting> {
    if rumor.topic.as_str() != TOPIC {
        return None;
    }

    let (time, text) = str::from_utf8(&rumor.payload).ok()?.split_once(' ')?;
    Some((time.parse().ok()?, text.to_owned()))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [name, listen, known @ ..] = &args[..] else {
        return Err("usage: configuration NAME HOST:PORT [HOST:PORT]…".into());
    };

    let mut limits = Limits::default();
    if let Ok(seconds) = env::var("RETENTION_SECONDS") {
        limits.retention_age = Duration::from_secs(seconds.parse()?);
    }

    let mut builder = Node::builder(name).listen(listen).gossip(Gossip::join(known)).limits(limits);
    // Subscribes before the start, because the setting may arrive immediately.
    let mut rumors = builder.subscribe_all();
    let mut events = builder.events();
    let node = builder.start().await?;

    let mut setting = Setting::default();
    let mut lines = lines();
    loop {
        let (time, value) = tokio::select! {
            // An error means that this program was too slow and has missed rumors.
            Some(received) = rumors.next() => {
                if let Ok(rumor) = received
                    && let Some(newer) = parse(&rumor)
                    && newer > setting
                {
                    println!("{}", newer.1);
                    setting = newer;
                }
                continue;
            }
            // A new neighbor may have started, or been cut off, after the last change was forgotten.
            Some(event) = events.next() => match event {
                Event::NeighborUp(_) | Event::Missed(_) if setting != Setting::default() => setting.clone(),
                _ => continue,
            },
            line = lines.recv() => {
                let Some(line) = line else { break };
                let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis();
                // The change wins even if the clock of this machine is behind.
                (now.max(setting.0 + 1), line)
            }
        };

        node.publish_to(TOPIC, format!("{time} {value}")).await?;
    }

    node.leave().await;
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
