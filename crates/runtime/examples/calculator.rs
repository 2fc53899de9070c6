//! A calculator that only the holder of the lock may use, and peers that use it at random times.
//!
//! Start the calculator, then each peer in a terminal of its own, with another name first:
//!
//! ```text
//! cargo run -p roundelay --example calculator -- serve 127.0.0.1:9000
//! cargo run -p roundelay --example calculator -- p1 127.0.0.1:9000 p1=127.0.0.1:7001 p2=127.0.0.1:7002
//! ```

#![allow(clippy::disallowed_methods, reason = "an application uses the real machine")]
#![allow(clippy::print_stdout, reason = "this is a program")]

use roundelay::{Group, LockName, Node};
use std::{
    env,
    error::Error,
    hash::{BuildHasher as _, RandomState},
    io::{self, BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex, Weak},
    thread,
    time::Duration,
};

/// The average number of requests per second and peer.
const RATE: f64 = 2.0;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = env::args().skip(1).collect();
    match &*args {
        [serve, address] if serve == "serve" => Ok(calculate(&TcpListener::bind(address)?)?),
        [name, calculator, peers @ ..] if !peers.is_empty() => ask(name, calculator, peers).await,
        _ => Err("usage: calculator serve HOST:PORT, or calculator NAME HOST:PORT NAME=HOST:PORT…"
            .into()),
    }
}

/// Serves each peer on a thread of its own.
fn calculate(listener: &TcpListener) -> io::Result<()> {
    // A new group counts from 1 again. So the largest fencing token is forgotten when the last peer is gone.
    let mut shared = Weak::new();

    for stream in listener.incoming() {
        let stream = stream?;
        let largest: Arc<Mutex<u64>> = shared.upgrade().unwrap_or_default();
        shared = Arc::downgrade(&largest);

        thread::spawn(move || {
            for request in BufReader::new(&stream).lines() {
                let answer = answer(&request?, &mut largest.lock().expect("no thread panics"));
                writeln!(&stream, "{}", answer.as_deref().unwrap_or("write FENCE A SIGN B"))?;
            }
            io::Result::Ok(())
        });
    }

    Ok(())
}

/// Answers a request of the form `FENCE A SIGN B`. A smaller fencing token than before comes from a peer that
/// has lost the lock.
fn answer(request: &str, largest: &mut u64) -> Option<String> {
    let [fence, a, sign, b] = request.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let fence: u64 = fence.parse().ok()?;
    let a: f64 = a.parse().ok()?;
    let b: f64 = b.parse().ok()?;

    if fence < *largest {
        return Some(format!("refused: fence {largest} was here before"));
    }
    *largest = fence;

    let result = match sign {
        "+" => a + b,
        "-" => a - b,
        "*" => a * b,
        _ => a / b,
    };
    Some(result.to_string())
}

/// Joins the group, and sends requests while it holds the lock.
async fn ask(name: &str, calculator: &str, peers: &[String]) -> Result<(), Box<dyn Error>> {
    let peers: Vec<(&str, &str)> = peers.iter().filter_map(|peer| peer.split_once('=')).collect();
    let mut builder = Node::builder(name).group(Group::of(peers.iter().map(|(name, _)| *name)));
    for (peer, address) in &peers {
        if *peer == name {
            builder = builder.listen(*address);
        }
        builder = builder.peer(*peer, *address);
    }

    let stream = TcpStream::connect(calculator)?;
    let mut answers = BufReader::new(&stream).lines();

    let node = builder.start().await?;
    node.wait_installed().await;

    loop {
        // The gaps of a Poisson process are exponentially distributed.
        let uniform = f64::from(1 + random(1000)) / 1000.0;
        tokio::time::sleep(Duration::from_secs_f64(uniform.ln().abs() / RATE)).await;

        let guard = node.lock(LockName::default_lock()).await?;
        let sign = ["+", "-", "*", "/"][random(4) as usize];
        let question = format!("{} {sign} {}", random(10), 1 + random(9));

        writeln!(&stream, "{} {question}", guard.fence())?;
        let answer = answers.next().ok_or("the calculator has ended")??;
        println!("fence {}: {question} = {answer}", guard.fence());
        guard.release().await;
    }
}

/// Returns a random number below `end`. The standard library gets its seeds from the system.
fn random(end: u32) -> u32 {
    RandomState::new().hash_one(0) as u32 % end
}
