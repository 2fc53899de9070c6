//! The content to send: an argument, a file, or the lines of standard input.

use crate::input::{
    InvalidLine,
    batches::{self, Batch},
};
use bytes::Bytes;
use roundelay_program::{Usage, output::Output};
use std::{
    fs::File,
    io::{self, IsTerminal as _, Read},
    path::PathBuf,
};
use tokio::{sync::mpsc, task::spawn_blocking};

/// The lines of standard input.
pub(super) struct Lines {
    batches: mpsc::Receiver<Batch>,
    /// Set if the next line is invalid.
    invalid: Option<InvalidLine>,
    /// The number of the last line that was read.
    pub(super) read: u64,
}

impl Lines {
    pub(super) async fn start(output: &Output) -> Self {
        if io::stdin().is_terminal() {
            output.stderr_line("type one message per line; Ctrl-D ends the input").await;
        }
        Self { batches: batches::start(), invalid: None, read: 0 }
    }

    /// The next lines, or `None` after the last one. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Bytes>>, Usage> {
        if let Some(reason) = self.invalid {
            return Err(Usage(format!(
                "line {}: {reason}; this line and the following ones were not sent. `--file -` sends any input as \
                 one message",
                self.read + 1
            )));
        }

        let Some(Batch { lines, invalid }) = self.batches.recv().await else { return Ok(None) };
        self.read += lines.len() as u64;
        self.invalid = invalid;
        Ok(Some(lines))
    }
}

/// Reads a file of at most `limit` bytes. The path `-` stands for standard input.
pub(super) async fn read_file(path: PathBuf, limit: usize) -> anyhow::Result<Bytes> {
    let is_stdin = path.as_os_str() == "-";
    let name = if is_stdin { "the input".into() } else { path.display().to_string() };
    let read = spawn_blocking(move || {
        let file: Box<dyn Read> =
            if is_stdin { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
        let mut content = Vec::new();
        file.take(limit as u64 + 1).read_to_end(&mut content).map(|_| content)
    });
    let content =
        read.await?.map_err(|error| Usage(format!("cannot read {name}: {error}; check --file")))?;
    let reason = "the limit for this kind of message; compress or split it";
    let too_large = Usage(format!("{name} is larger than {} MiB, {reason}", limit >> 20));
    anyhow::ensure!(content.len() <= limit, too_large);
    Ok(content.into())
}
