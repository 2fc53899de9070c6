//! `roundelay maelstrom`: a node for the public test bench Maelstrom.
//!
//! Maelstrom starts this program once per node and simulates the network. It passes one JSON object
//! per line between nodes and clients. The core runs as it does over TCP, with the same frames.

mod message;
mod server;
mod workload;

use crate::args::maelstrom::Maelstrom;
use roundelay::Time;
use roundelay_program::output::Stdout;
use server::Server;
use std::{
    io::{self, BufRead as _, BufWriter, Read as _, Write},
    process::ExitCode,
    sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    thread,
    time::{Duration, Instant},
};

/// The longest line in bytes: a frame with the largest messages.
const LINE_BYTES_MAX: usize = 64 << 20;
/// Maximum number of lines in a batch, and of lines that are read ahead.
const BATCH: usize = 256;
/// How long to wait for input if no timer is set.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

/// Runs a node until its input ends.
pub fn run(args: Maelstrom) -> anyhow::Result<ExitCode> {
    let (sender, lines) = sync_channel(BATCH);
    // The thread ends with the process at the latest.
    thread::spawn(move || read(&sender));
    roundelay_program::log::start(None, None)?;
    match serve(Server::new(args), &lines, BufWriter::new(Stdout::lock())) {
        // A broken pipe means that the test bench has exited.
        Err(error) if !is_broken_pipe(&error) => Err(error),
        _ => Ok(ExitCode::SUCCESS),
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|e| e.kind() == io::ErrorKind::BrokenPipe)
}

/// Passes on the lines of standard input.
fn read(lines: &SyncSender<io::Result<Vec<u8>>>) {
    let mut input = io::stdin().lock();
    loop {
        let mut line = Vec::new();
        let read = match input.by_ref().take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut line) {
            Ok(0) => return,
            Ok(LINE_BYTES_MAX) => Err(io::Error::other("a line is longer than 64 MiB")),
            Ok(_) => Ok(line),
            Err(error) => Err(error),
        };
        let failed = read.is_err();
        if lines.send(read).is_err() || failed {
            return;
        }
    }
}

/// Handles input in batches and writes the answers.
fn serve(
    mut server: Server,
    lines: &Receiver<io::Result<Vec<u8>>>,
    mut out: impl Write,
) -> anyhow::Result<()> {
    let start = Instant::now();
    let now = || Time::ZERO + start.elapsed();
    loop {
        let wait = server.deadline().map_or(IDLE_TIMEOUT, |deadline| deadline.since(now()));
        let first = match lines.recv_timeout(wait) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        };
        for line in first.into_iter().chain(lines.try_iter()).take(BATCH) {
            server.receive(now(), &line?)?;
        }
        for message in server.end_batch(now())? {
            serde_json::to_writer(&mut out, &message).map_err(io::Error::from)?;
            out.write_all(b"\n")?;
        }
        out.flush()?;
    }
}
