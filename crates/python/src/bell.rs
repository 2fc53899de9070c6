//! A pipe that becomes readable when a task has news. Python waits for it in any way that it likes.

use crate::{locked, process::Local};
use pyo3::prelude::*;
use roundelay_client::forks::Private;
use std::{
    collections::BTreeSet,
    io::{self, PipeReader, PipeWriter, Read as _, Write as _},
    mem::take,
    os::fd::{AsFd, AsRawFd as _, RawFd},
    sync::{Arc, Mutex},
};

/// Collects the tokens of the watchers that have news.
#[pyclass(frozen, module = "roundelay._native")]
pub(crate) struct Bell(pub(crate) Local<Arc<Pipe>>);

/// The pipe has one byte while there are tokens, so neither end ever blocks.
pub(crate) struct Pipe {
    /// In a forked child, this is always readable. A wait that continues there then ends with an error.
    reader: Private<PipeReader>,
    writer: PipeWriter,
    tokens: Mutex<BTreeSet<u64>>,
}

#[pymethods]
impl Bell {
    #[new]
    fn new() -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        let reader = Private::new(reader, |it| Some(it.as_fd()));
        Ok(Self(Local::new(Arc::new(Pipe { reader, writer, tokens: Mutex::default() }))))
    }

    fn fileno(&self) -> PyResult<RawFd> {
        Ok(self.0.get()?.reader.as_raw_fd())
    }

    /// Returns the tokens, and makes the pipe empty.
    fn take(&self) -> PyResult<Vec<u64>> {
        let pipe = self.0.get()?;
        let mut tokens = locked(&pipe.tokens);

        if !tokens.is_empty() {
            (&*pipe.reader).read_exact(&mut [0])?;
        }
        Ok(take(&mut *tokens).into_iter().collect())
    }
}

impl Pipe {
    pub(crate) fn ring(&self, token: u64) {
        let mut tokens = locked(&self.tokens);

        // This fails only if the program has closed all descriptors. `take` must not block then.
        if !tokens.is_empty() || (&self.writer).write_all(&[0]).is_ok() {
            tokens.insert(token);
        }
    }
}
