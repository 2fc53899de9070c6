//! Starts the calls. Python has checked the types and ranges of their arguments.
//!
//! Everything that reads the environment runs here, in the thread of the caller. `os.environ` may change it at any time.

use crate::{
    answers, lock,
    stream::{Source, Stream},
    task::{News, Task},
    turns::Kind,
    worker::{self, Access},
};
use bytes::Bytes;
use pyo3::{exceptions::PyValueError, prelude::*, types::PyBytes};
use roundelay_client::{
    Audience, Client, Error, PublishBuilder, Version,
    address::socket_path,
    api::v1,
    binding::Line,
    enclosing::{ENCLOSING, Enclosing},
    fault::CallResult,
    link::Target,
};
use std::{
    path::{self, PathBuf},
    sync::Arc,
    time::Duration,
};

/// The agent, the lock and the fencing token of a block.
type Grant = (u64, String, u64);
/// The name of a stream, and the directory for its progress.
type Naming = (Option<String>, Option<PathBuf>);

/// The agent and the time limit of one call.
#[pyclass(frozen, module = "roundelay._native")]
pub(crate) struct Caller {
    target: Target,
    timeout: Option<Duration>,
}

/// The options of a change of a value.
#[derive(FromPyObject)]
struct Change(bool, Option<String>, bool);

#[pymethods]
impl Caller {
    /// Finds the agent, unless it is named. Raises `ValueError` if the settings are unusable.
    #[new]
    fn new(agent: Option<String>, timeout: Option<f64>) -> PyResult<Self> {
        let mut target = agent
            .map_or_else(Target::of_program, |it| Ok(Target::at(it)))
            .map_err(PyValueError::new_err)?;

        // The working directory may change before the next connection.
        if let Some(Ok(socket)) = socket_path(&target.address).map(path::absolute) {
            target.address = socket.to_string_lossy().into_owned();
        }
        Ok(Self { target, timeout: timeout.map(Duration::from_secs_f64) })
    }

    #[getter]
    fn address(&self) -> &str {
        &self.target.address
    }

    /// Requests a lock. The caller already holds the locks `held`.
    fn lock(&self, options: lock::Options, held: Vec<String>) -> PyResult<(Task, lock::Request)> {
        let Access { client, runner, .. } = self.access()?;
        let enclosing = enclosing(held, []);
        let news = Arc::<News>::default();

        let begun = ENCLOSING
            .sync_scope(Arc::clone(&enclosing), || client.request(options.into_request()?).begin());
        let (request, call) = lock::Request::new(async { begun?.await }, Arc::clone(&news));
        Ok((Task::spawn(runner, enclosing, news, call).detached(), request))
    }

    fn acquire(&self, options: lock::Options, held: Vec<String>) -> PyResult<Task> {
        let request = options.into_request();
        self.start(enclosing(held, []), |client| async move {
            Ok(answers::hold(client.request_detached(request?).await?))
        })
    }

    fn renew(&self, name: String, hold: String) -> PyResult<Task> {
        self.start(enclosing([], []), |client| async move {
            Ok(answers::hold(client.renew(&name, &hold).await?))
        })
    }

    fn release(&self, name: String, hold: String) -> PyResult<Task> {
        self.start(
            enclosing([], []),
            |client| async move { Ok(client.release(&name, &hold).await?) },
        )
    }

    fn break_lock(&self, name: &str, by: &str) -> PyResult<Task> {
        self.start(enclosing([], []), |client| {
            let call = client.break_lock(name).by(by);
            async { Ok(call.await?.into_iter().map(answers::holder).collect::<Vec<_>>()) }
        })
    }

    /// Reads the jobs, and whether they may be old. With a name, they have their histories.
    fn jobs(&self, name: String) -> PyResult<Task> {
        self.start_in_turn((Kind::Jobs, 0), enclosing([], []), |client, _| async move {
            let (jobs, may_be_old) = client.find_jobs(name).await?;
            Ok((jobs.into_iter().map(answers::job).collect::<Vec<_>>(), may_be_old))
        })
    }

    fn set_paused(&self, job: String, paused: bool) -> PyResult<Task> {
        self.start_in_turn((Kind::Pause, 0), enclosing([], []), move |client, _| async move {
            if paused { client.pause(&job).await } else { client.resume(&job).await }
        })
    }

    fn members(&self) -> PyResult<Task> {
        self.start_in_turn((Kind::Members, 0), enclosing([], []), |client, _| async move {
            Ok(client.members().await?.into_iter().map(answers::member).collect::<Vec<_>>())
        })
    }

    fn send(&self, payload: &[u8], id: Option<String>) -> PyResult<Task> {
        let payload = Bytes::copy_from_slice(payload);
        self.start_in_turn((Kind::Send, payload.len()), enclosing([], []), |client, _| async move {
            let call = client.send(payload);
            if let Some(id) = id { call.id(&id) } else { call }.await.map(answers::sent)
        })
    }

    /// Publishes a message. The audience is a number of nodes, or 0 for all.
    fn publish(
        &self,
        topic: String,
        payload: &[u8],
        id: Option<String>,
        audience: Option<u64>,
    ) -> PyResult<Task> {
        let payload = Bytes::copy_from_slice(payload);
        self.start_in_turn(
            (Kind::Publish { audience }, payload.len()),
            enclosing([], []),
            move |client, _| write(client.publish(&topic, payload), id, audience),
        )
    }

    fn publish_all(
        &self,
        topic: String,
        payloads: Vec<Bound<'_, PyBytes>>,
        id: Option<String>,
    ) -> PyResult<Task> {
        let payloads: Vec<_> =
            payloads.iter().map(|it| Bytes::copy_from_slice(it.as_bytes())).collect();
        let turn = (Kind::Publish { audience: None }, payloads.iter().map(Bytes::len).sum());

        self.start_in_turn(turn, enclosing([], []), move |client, _| {
            let call = client.publish_all(&topic, payloads);
            if let Some(id) = id { call.id(&id) } else { call }.into_future()
        })
    }

    /// Sets a value, or removes it if there is no payload.
    fn change(
        &self,
        topic: String,
        payload: Option<&[u8]>,
        id: Option<String>,
        audience: Option<u64>,
        change: Change,
        grants: Vec<Grant>,
    ) -> PyResult<Task> {
        let Change(is_local, version, if_absent) = change;
        let version = version.map(|it| it.parse::<Version>()).transpose();
        let version = version.map_err(|error| PyValueError::new_err(error.to_string()))?;

        let payload = payload.map(Bytes::copy_from_slice);
        let turn = (Kind::Change { is_local, audience }, payload.as_ref().map_or(0, Bytes::len));

        self.start_in_turn(turn, enclosing([], grants), move |client, _| {
            let client = if is_local { client.local() } else { client };
            let call =
                payload.map_or_else(|| client.remove(&topic), |it| client.retain(&topic, it));
            let call = match version {
                Some(version) => call.if_version(version),
                None if if_absent => call.if_absent(),
                None => call,
            };
            write(call, id, audience)
        })
    }

    fn values(
        &self,
        topic: String,
        is_pattern: bool,
        is_local: bool,
        held: Vec<String>,
    ) -> PyResult<Task> {
        self.start_in_turn(
            (Kind::Read { is_local }, 0),
            enclosing(held, []),
            move |client, news| async move {
                let client = if is_local { client.local() } else { client };
                let (values, doubt) = client.find_values(&topic, is_pattern).await?;
                if let Some(doubt) = doubt {
                    news.add(Line::Warning(doubt.to_string()));
                }

                let to_tuple =
                    |it| answers::rumor(v1::Rumor { may_be_old: doubt.is_some(), ..it }, 0);
                Ok(values.into_iter().filter_map(|it| it.message).map(to_tuple).collect::<Vec<_>>())
            },
        )
    }

    #[expect(clippy::too_many_arguments, reason = "they are those of the public function")]
    fn subscribe(
        &self,
        topics: Vec<String>,
        exact: bool,
        fifo: bool,
        once: bool,
        last: Option<u64>,
        since: Option<f64>,
        naming: Naming,
    ) -> PyResult<(Task, Stream)> {
        self.open(|client| {
            let mut call =
                topics.iter().fold(client.subscribe_to_all(), |call, topic| call.topic(topic));
            call = if exact { call.exact() } else { call };
            call = if fifo { call.fifo() } else { call };
            call = if once { call.once() } else { call };
            call = if let Some(count) = last { call.last(count) } else { call };
            call =
                if let Some(age) = since { call.since(Duration::from_secs_f64(age)) } else { call };

            let (name, dir) = naming;
            call = if let Some(name) = name { call.name(&name) } else { call };
            Source::Published(if let Some(dir) = dir { call.state_dir(dir) } else { call })
        })
    }

    fn deliveries(
        &self,
        start: Option<u64>,
        once: bool,
        naming: Naming,
    ) -> PyResult<(Task, Stream)> {
        self.open(|client| {
            let mut call = client.deliveries();
            call = if let Some(start) = start { call.start(start) } else { call };
            call = if once { call.once() } else { call };

            let (name, dir) = naming;
            call = if let Some(name) = name { call.name(&name) } else { call };
            Source::Ordered(if let Some(dir) = dir { call.state_dir(dir) } else { call })
        })
    }
}

impl Caller {
    fn access(&self) -> PyResult<Access> {
        let mut access = worker::access(&self.target)?;
        if let Some(timeout) = self.timeout {
            access.client = access.client.with_timeout(timeout);
        }
        Ok(access)
    }

    fn start<T, F>(
        &self,
        enclosing: Arc<Enclosing>,
        call: impl FnOnce(Client) -> F,
    ) -> PyResult<Task>
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
        F: Future<Output = CallResult<T>> + Send + 'static,
    {
        let Access { client, runner, .. } = self.access()?;
        Ok(Task::spawn(runner, enclosing, Arc::default(), call(client)))
    }

    /// Like [`Self::start`], for a call of this kind and size. The function runs on the native thread.
    fn start_in_turn<T, F>(
        &self,
        turn: (Kind, usize),
        enclosing: Arc<Enclosing>,
        call: impl FnOnce(Client, Arc<News>) -> F + Send + 'static,
    ) -> PyResult<Task>
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let Access { client, turns, runner } = self.access()?;
        let timeout = self.timeout;
        let news = Arc::<News>::default();

        let log = Arc::clone(&news);
        let call =
            async move { turns.run(turn, client, timeout, |client| call(client, log)).await };
        Ok(Task::spawn(runner, enclosing, news, call))
    }

    fn open(&self, source: impl FnOnce(Client) -> Source) -> PyResult<(Task, Stream)> {
        let Access { client, runner, .. } = self.access()?;
        let news = Arc::<News>::default();

        let (stream, call) = Stream::new(source(client), Arc::clone(&news));
        Ok((Task::spawn(runner, enclosing([], []), news, call).detached(), stream))
    }
}

/// Adds the locks of the caller's blocks to those of the environment.
fn enclosing(
    held: impl IntoIterator<Item = String>,
    grants: impl IntoIterator<Item = Grant>,
) -> Arc<Enclosing> {
    let mut enclosing = Enclosing::of_process();
    enclosing.locks.extend(held);

    for (agent, lock, fence) in grants {
        enclosing.locks.push(lock.clone());
        enclosing.add_grant(v1::Grant { agent, lock, fence });
    }
    Arc::new(enclosing)
}

async fn write(
    mut call: PublishBuilder,
    id: Option<String>,
    audience: Option<u64>,
) -> Result<answers::Receipt, Error> {
    if let Some(id) = id {
        call = call.id(&id);
    }
    if let Some(nodes) = audience {
        call = call.wait(if nodes == 0 { Audience::All } else { Audience::Nodes(nodes) });
    }
    call.await.map(answers::published)
}
