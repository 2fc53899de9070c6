//! A resource that checks fencing tokens: a file that rejects writes of clients that have lost their lock.
//!
//! Run this in three terminals, each with another name as the first argument:
//!
//! ```text
//! cargo run -p roundelay --example fenced_resource -- p1 account p1=127.0.0.1:7001 p2=127.0.0.1:7002 p3=127.0.0.1:7003
//! ```
//!
//! `lock` acquires the lock, `write TEXT` writes to the file with the last fencing token, and `unlock` releases the
//! lock. To see a rejected write, suspend the holder with Ctrl-Z for longer than its lease, acquire the lock and write
//! in another terminal, then continue the first program with `fg`. It prints `lost`, and cannot write.
//!
//! A new group counts its fencing tokens from 1 again, so delete the file `account` before a second run.

#![allow(clippy::disallowed_methods, reason = "an application uses the real machine")]
#![allow(clippy::print_stdout, reason = "this is a program")]

use roundelay::{Group, Guard, LockName, Node};
use std::{
    env,
    error::Error,
    fs::File,
    io::{self, Read as _, Seek as _, Write as _},
    path::PathBuf,
    thread,
    time::Duration,
};
use tokio::sync::mpsc;

/// The protected resource: a file that starts with the largest fencing token of all writers.
///
/// The resource has to check the token together with the write. A check by the client would be useless, because
/// the client may be suspended between its check and its write.
struct Resource(PathBuf);

impl Resource {
    /// Writes `text`. Returns the larger fencing token if there was one.
    fn write(&self, fence: u64, text: &str) -> io::Result<Result<(), u64>> {
        let mut file =
            File::options().read(true).write(true).create(true).truncate(false).open(&self.0)?;
        file.lock()?;

        let mut content = String::new();
        file.read_to_string(&mut content)?;
        let largest = content.lines().next().and_then(|line| line.parse().ok()).unwrap_or(0);
        if fence < largest {
            return Ok(Err(largest));
        }

        file.rewind()?;
        file.set_len(0)?;
        write!(file, "{fence}\n{text}\n")?;
        file.sync_all()?;
        Ok(Ok(()))
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [name, path, peers @ ..] = &args[..] else {
        return Err("usage: fenced_resource NAME FILE NAME=HOST:PORT…".into());
    };
    let resource = Resource(path.into());

    let peers: Vec<(&str, &str)> = peers.iter().filter_map(|peer| peer.split_once('=')).collect();
    let group = Group::of(peers.iter().map(|(name, _)| *name)).lease(Duration::from_secs(1));

    let mut builder = Node::builder(name).group(group);
    for (peer, address) in &peers {
        if *peer == name {
            builder = builder.listen(*address);
        }
        builder = builder.peer(*peer, *address);
    }

    let node = builder.start().await?;
    node.wait_installed().await;
    println!("ready");

    let mut lines = lines();
    let mut guard: Option<Guard> = None;
    let mut fence = 0;
    loop {
        let line = tokio::select! {
            biased;
            why = lost(guard.as_ref()) => {
                println!("lost: {why}");
                guard = None;
                continue;
            }
            line = lines.recv() => line,
        };

        match line.as_deref().map(|line| line.split_once(' ').unwrap_or((line, ""))) {
            None => break,
            Some(("lock", _)) => {
                let granted = node.lock(LockName::default_lock()).await?;
                fence = granted.fence();
                println!("mine, with fence {fence}");
                guard = Some(granted);
            }
            // Uses the last fencing token, valid or not. The resource checks it.
            Some(("write", text)) => match resource.write(fence, text)? {
                Ok(()) => println!("written with fence {fence}"),
                Err(larger) => println!("refused: fence {fence}, and {larger} has written"),
            },
            Some(("unlock", _)) => {
                if let Some(guard) = guard.take() {
                    guard.release().await;
                }
            }
            Some(_) => println!("lock, write TEXT or unlock?"),
        }
    }

    // Dropped before the node leaves, so that others get the lock immediately.
    drop(guard);
    node.leave().await;
    Ok(())
}

/// Waits until the guard is lost, or forever without a guard.
async fn lost(guard: Option<&Guard>) -> String {
    match guard {
        Some(guard) => guard.lost().await.to_string(),
        None => std::future::pending().await,
    }
}

/// Reads lines from standard input.
fn lines() -> mpsc::Receiver<String> {
    let (send, lines) = mpsc::channel(16);
    thread::spawn(move || {
        io::stdin().lines().map_while(Result::ok).try_for_each(|line| send.blocking_send(line))
    });
    lines
}
