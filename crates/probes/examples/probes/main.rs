//! The programs that `make bench` runs. A probe verifies its result, and prints one JSON object.
//!
//! `mesh`, `ring` and `redis` show what a machine can do without handling any failure. Each node is
//! a thread with its own connections on loopback. `roundelay` and `etcd` read and write values.
//! `publish` publishes messages with the Rust client.

mod agent;
mod callers;
mod etcd;
mod mesh;
mod publish;
mod redis;
mod ring;

use std::{
    env,
    error::Error,
    io::{self, Write as _},
    net::{TcpListener, TcpStream},
    process, thread,
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const USAGE: &str = "use: mesh NODES COUNT WINDOW | ring NODES COUNT | redis NODES COUNT ADDRESS \
    | roundelay|etcd CALLERS VALUES fill ADDRESS... \
    | roundelay|etcd CALLERS MILLISECONDS set|get|get-local|swap ADDRESS... \
    | publish all|each COUNT ADDRESS";

fn main() -> Result<()> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [probe, nodes, count, rest @ ..] = args.as_slice() else {
        return Err(USAGE.into());
    };

    if let ("publish", [address]) = (probe.as_str(), rest) {
        let result = publish::run(nodes, count.parse()?, address)?;
        return Ok(writeln!(io::stdout(), "{result}")?);
    }

    let nodes = nodes.parse()?;
    let count = count.parse()?;
    let nodes_min = if matches!(probe.as_str(), "roundelay" | "etcd") { 1 } else { 2 };
    if nodes < nodes_min || count == 0 {
        return Err("a probe needs at least two nodes or one caller, and a count above 0".into());
    }

    let result = match (probe.as_str(), rest) {
        ("mesh", [window]) => mesh::run(nodes, count, window.parse()?)?,
        ("ring", []) => ring::run(nodes, count)?,
        ("redis", [address]) => redis::run(nodes, count, address)?,
        ("roundelay", [work, addresses @ ..]) => {
            callers::run::<agent::Agent>(nodes, count, work, addresses)?
        }
        ("etcd", [work, addresses @ ..]) => {
            callers::run::<etcd::Etcd>(nodes, count, work, addresses)?
        }
        _ => return Err(USAGE.into()),
    };
    Ok(writeln!(io::stdout(), "{result}")?)
}

/// Returns both ends of a new connection.
fn connection() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let near = TcpStream::connect(listener.local_addr()?)?;
    let (far, _) = listener.accept()?;

    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    Ok((near, far))
}

/// Runs each node in a thread. An error ends the process, because the others would wait forever.
fn run_all<N: Send, T: Send>(nodes: &mut [N], run: impl Fn(&mut N) -> Result<T> + Sync) -> Vec<T> {
    let run_or_exit = |node| {
        run(node).unwrap_or_else(|error| {
            let _ = writeln!(io::stderr(), "{error}");
            process::exit(1)
        })
    };

    thread::scope(|scope| {
        let threads: Vec<_> = nodes.iter_mut().map(|it| scope.spawn(|| run_or_exit(it))).collect();
        threads.into_iter().map(|it| it.join().expect("a node does not panic")).collect()
    })
}
