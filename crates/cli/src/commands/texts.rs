//! The content to send: an argument, a file, or the lines of standard input.

use crate::input::Input;
use bytes::Bytes;
use roundelay_program::{Usage, output::Output};
use std::{
    fs::File,
    io::{self, Read},
    path::PathBuf,
};
use tokio::task::spawn_blocking;

/// The lines of standard input.
pub(super) struct Lines {
    input: Input,
    /// The number of the last line that was read.
    pub(super) read: u64,
}

impl Lines {
    pub(super) async fn start(output: &Output) -> Self {
        // Without a line editor, which would interfere with the printed output.
        let input = Input::plain();
        if !input.is_script() {
            output.stderr_line("type one message per line; Ctrl-D ends the input").await;
        }
        Self { input, read: 0 }
    }

    /// The next line, or `None` after the last one. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Usage> {
        let Some(line) = self.input.line().await else { return Ok(None) };
        let text = line.map_err(|reason| {
            Usage(format!(
                "line {}: {reason}; this line and the following ones were not sent. `--file -` sends any input as \
                 one message",
                self.read + 1
            ))
        })?;
        self.read += 1;
        Ok(Some(text.into()))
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
