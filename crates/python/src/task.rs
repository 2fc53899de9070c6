//! A call that runs on the native thread, with its log and its outcome.

use crate::{
    bell::{Bell, Pipe},
    failure::{self, Failure},
    locked,
    process::Local,
    worker::Runner,
};
use pyo3::{IntoPyObjectExt as _, prelude::*};
use roundelay_client::{
    binding::{LOG, Line, Log},
    enclosing::{ENCLOSING, Enclosing},
    fault::{CallResult, Fault},
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{task::AbortHandle, time::sleep};

/// A line of the log waits this long for a caller, before it wakes the watchers in the background.
const LOG_DELAY: Duration = Duration::from_millis(200);

/// Converts a result. Only a thread of Python may do that.
type Answer = Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>;

/// Python's handle of a call.
#[pyclass(frozen, module = "roundelay._native")]
pub(crate) struct Task(Local<Running>);

struct Running {
    news: Arc<News>,
    /// None if the call has another way to end.
    abort: Option<AbortHandle>,
}

/// The state that a call shares with those who wait for it.
#[derive(Default)]
pub(crate) struct News(Mutex<State>);

#[derive(Default)]
struct State {
    watchers: BTreeMap<u64, Watcher>,
    log: VecDeque<Line>,
    outcome: Option<CallResult<Option<Answer>>>,
}

struct Watcher {
    bell: Arc<Pipe>,
    /// Whether it wants only the end of the call, and the lines that nobody else takes.
    is_in_background: bool,
}

/// Ends the waits for a call that has panicked or was cancelled.
struct Ending(Arc<News>);

impl Task {
    /// Starts a call, which ends when the task is dropped.
    pub(crate) fn spawn<T>(
        runner: Runner,
        enclosing: Arc<Enclosing>,
        news: Arc<News>,
        call: impl Future<Output = CallResult<T>> + Send + 'static,
    ) -> Self
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        let ending = Ending(Arc::clone(&news));
        let call = LOG.scope(news.log(), ENCLOSING.scope(enclosing, Box::pin(call)));

        let abort = runner.spawn(call, move |outcome| {
            let to_answer =
                |value: T| Some(Box::new(|py: Python<'_>| value.into_py_any(py)) as Answer);
            locked(&ending.0.0).outcome = Some(outcome.map(to_answer));
            drop(ending);
        });
        Self(Local::new(Running { news, abort: Some(abort) }))
    }

    /// Returns a task that neither `cancel` nor a drop ends.
    pub(crate) fn detached(mut self) -> Self {
        if let Some(running) = self.0.own_mut() {
            running.abort = None;
        }
        self
    }

    fn read<T>(&self, read: impl FnOnce(&mut State) -> T) -> PyResult<T> {
        Ok(read(&mut locked(&self.0.get()?.news.0)))
    }
}

#[pymethods]
impl Task {
    /// Rings the bell with this token at each change.
    #[pyo3(signature = (bell, token, is_in_background = false))]
    fn watch(&self, bell: &Bell, token: u64, is_in_background: bool) -> PyResult<()> {
        let bell = Arc::clone(bell.0.get()?);
        self.read(|state| drop(state.watchers.insert(token, Watcher { bell, is_in_background })))
    }

    fn unwatch(&self, token: u64) {
        drop(self.read(|state| state.watchers.remove(&token)));
    }

    fn is_inherited(&self) -> bool {
        self.0.own().is_none()
    }

    fn is_done(&self) -> PyResult<bool> {
        self.read(|state| state.outcome.is_some())
    }

    /// Whether the call is done, or has a line for the log.
    fn has_news(&self) -> PyResult<bool> {
        self.read(|state| state.outcome.is_some() || !state.log.is_empty())
    }

    /// Takes the next line of the log, with its kind.
    fn next_line(&self) -> PyResult<Option<(&'static str, String)>> {
        Ok(self.read(|state| state.log.pop_front())?.map(|line| match line {
            Line::Warning(text) => ("warning", text),
            Line::Outage(text) => ("outage", text),
            Line::Return(text) => ("return", text),
        }))
    }

    fn failure(&self) -> PyResult<Option<Failure>> {
        let error = self.read(|state| state.outcome.as_ref()?.as_ref().err().cloned())?;
        Ok(error.as_ref().map(failure::describe))
    }

    /// Takes the result of a call that has succeeded.
    fn result(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        let answer = self.read(|state| state.outcome.as_mut()?.as_mut().ok()?.take())?;
        answer.map(|convert| convert(py)).transpose()
    }

    fn cancel(&self) {
        if let Some(running) = self.0.own() {
            running.cancel();
        }
    }
}

impl Running {
    fn cancel(&self) {
        if let Some(abort) = &self.abort {
            abort.abort();
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.cancel();
    }
}

impl News {
    /// Wakes the callers that wait for a change.
    pub(crate) fn announce(&self) {
        locked(&self.0).ring(|watcher| !watcher.is_in_background);
    }

    /// Adds a line to the log. Only the native thread may call this.
    pub(crate) fn add(self: &Arc<Self>, line: Line) {
        locked(&self.0).log.push_back(line);
        self.announce();

        let news = Arc::clone(self);
        tokio::spawn(async move {
            sleep(LOG_DELAY).await;
            let state = locked(&news.0);
            state.ring(|_| !state.log.is_empty());
        });
    }

    fn log(self: &Arc<Self>) -> Log {
        let news = Arc::clone(self);
        Arc::new(move |line| news.add(line))
    }
}

impl State {
    fn ring(&self, wants: impl Fn(&Watcher) -> bool) {
        for (token, watcher) in self.watchers.iter().filter(|(_, watcher)| wants(watcher)) {
            watcher.bell.ring(*token);
        }
    }
}

impl Drop for Ending {
    fn drop(&mut self) {
        let mut state = locked(&self.0.0);
        state.outcome.get_or_insert_with(|| {
            Err(Fault::Other.because("the call has ended without an answer"))
        });
        state.ring(|_| true);
    }
}
