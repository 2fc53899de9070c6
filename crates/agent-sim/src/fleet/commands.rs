//! Programs that an operator runs on a machine.

use super::{Fleet, Request, agent};
use crate::{judge::Fact, millis, secs, trace, world::Process};
use roundelay::host::net::TcpStream;
use roundelay_client::{Client, api::v1, connection::Agent};
use std::{
    cell::RefCell,
    rc::Rc,
    sync::{Arc, mpsc},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::sleep,
};

const LOCAL_AGENT: &str = "127.0.0.1:7464";
/// A program that takes longer than this hangs.
const PROGRAM_MAX: Duration = secs(300);

/// A program in the background.
pub(crate) struct Program<T> {
    pub(crate) process: Arc<Process>,
    result: Rc<RefCell<Option<T>>>,
}

impl<T> Program<T> {
    pub(crate) fn is_running(&self) -> bool {
        self.process.ending().is_none()
    }
}

/// Connects to the agent of this machine as soon as it runs.
pub(crate) async fn connect() -> Client {
    loop {
        match Client::connect_to(LOCAL_AGENT).await {
            Ok(client) => return client,
            Err(_) => sleep(millis(300)).await,
        }
    }
}

/// Connects to the agent of this machine, for the calls that [`Client`] lacks.
pub(crate) async fn calls() -> anyhow::Result<roundelay_client::connection::Client> {
    Ok(Agent::reach(LOCAL_AGENT, None).await?.calls)
}

/// Requests a path from the agent of this machine, and returns the whole answer with its status line.
pub(crate) async fn http_get(path: &str) -> String {
    let mut stream = TcpStream::connect(LOCAL_AGENT).await.unwrap();
    let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();

    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

impl Fleet {
    pub(crate) fn spawn<T: 'static>(
        &mut self,
        at: usize,
        main: impl Future<Output = T> + 'static,
    ) -> Program<T> {
        let result = Rc::new(RefCell::new(None));
        let returned = Rc::clone(&result);

        let main = Box::pin(main);
        let process = self.world.spawn(&self.hosts[at].machine, "client", async move {
            returned.replace(Some(main.await));
            0
        });
        Program { process, result }
    }

    /// Waits for the result of a program.
    pub(crate) fn join<T>(&mut self, program: Program<T>) -> T {
        self.run_until(PROGRAM_MAX, |_| !program.is_running());
        program.result.take().expect("the program hangs, or was killed")
    }

    pub(crate) fn end<T>(&mut self, program: &Program<T>) {
        self.world.kill(&program.process);
    }

    /// Runs a program to its end.
    pub(crate) fn run<T: 'static>(
        &mut self,
        at: usize,
        main: impl Future<Output = T> + 'static,
    ) -> T {
        let program = self.spawn(at, main);
        self.join(program)
    }

    /// Starts a second agent on a machine, with the key of the fleet. Returns its lines, which the judge does not read.
    pub(crate) fn start_second_agent(
        &mut self,
        at: usize,
        flags: &[&str],
    ) -> mpsc::Receiver<String> {
        let mut flags: Vec<String> = flags.iter().map(ToString::to_string).collect();
        flags.push(format!("--data-dir={}/second", self.hosts[at].machine.dir.display()));
        flags.extend(self.key_flag());

        let (printed, lines) = mpsc::channel();
        self.world.spawn(&self.hosts[at].machine, "second", agent::main(flags, printed));
        lines
    }

    /// Runs a program that uses the Rust client.
    pub(crate) fn call<T: 'static>(
        &mut self,
        at: usize,
        work: impl AsyncFnOnce(Client) -> T + 'static,
    ) -> T {
        self.run(at, async { work(connect().await).await })
    }

    /// Starts `roundelay leave`.
    pub(crate) fn leave(&mut self, at: usize) -> Program<anyhow::Result<()>> {
        self.note(at, "leave");
        self.ask(at, Request::Leave);

        let program = self.spawn(at, async {
            let left = calls().await?.leave(v1::LeaveRequest {}).await.map(drop);
            trace::note(format!("leave: {:?}", left.as_ref().map_err(tonic::Status::message)));
            Ok(left?)
        });
        self.leaves.push(Arc::clone(&program.process));
        program
    }

    /// Starts `roundelay leave --drain LIMIT --keep-vote`.
    pub(crate) fn drain_and_stop(
        &mut self,
        at: usize,
        limit: Duration,
    ) -> Program<anyhow::Result<()>> {
        self.note(at, "leave --keep-vote");
        self.ask(at, Request::Stop);

        let request = v1::DrainRequest { limit_ms: limit.as_millis() as u64, keeps_vote: true };
        self.spawn(at, async move {
            let mut changes = calls().await?.drain(request).await?.into_inner();
            while changes.message().await?.is_some() {}
            Ok(())
        })
    }

    pub(crate) fn resize(&mut self, at: usize, size: u32) {
        let request = v1::ResizeRequest { size };
        self.run(at, async move { calls().await.unwrap().resize(request).await.unwrap() });
    }

    /// Runs `roundelay forget` on a machine.
    pub(crate) fn forget_member(&mut self, at: usize, dead: usize) -> anyhow::Result<()> {
        self.note(dead, "forget");
        self.judge.record(self.name(dead), Fact::Retired);

        let request = v1::ForgetRequest { member: self.name(dead).into() };
        self.run(at, async { Ok(calls().await?.forget(request).await.map(drop)?) })
    }

    /// Returns the problems and warnings of `roundelay doctor`.
    pub(crate) fn doctor(&mut self, at: usize) -> anyhow::Result<Vec<String>> {
        self.run(at, async {
            let diagnosis = calls().await?.diagnose(v1::DiagnoseRequest::default()).await?;

            let mut lines = Vec::new();
            for finding in diagnosis.into_inner().findings {
                if finding.severity() > v1::Severity::Good {
                    let line = format!("{}: {}", finding.subject, finding.text);
                    trace::note(format!("doctor: {line}"));
                    lines.push(line);
                }
            }
            Ok(lines)
        })
    }

    /// Returns the `force` line that `doctor` prints on a machine, and where to run it.
    pub(crate) fn advised_force(&mut self, at: usize) -> Option<(usize, v1::ForceRequest)> {
        let lines = self.doctor(at).ok()?;
        let (_, line) = lines.iter().find_map(|line| line.rsplit_once(": roundelay force"))?;

        let names = line.strip_prefix(" --dead ").and_then(|rest| rest.split(' ').next());
        let dead = names.into_iter().flat_map(|it| it.split(',')).map(String::from).collect();
        let request =
            v1::ForceRequest { dead, anyway: line.contains("--anyway"), ..<_>::default() };

        let is_named = |other: &usize| line.contains(&format!("(run it on {})", self.name(*other)));
        Some((self.present().into_iter().find(is_named).unwrap_or(at), request))
    }

    pub(crate) fn force(&mut self, at: usize, request: v1::ForceRequest) -> anyhow::Result<()> {
        self.note(at, "force");
        self.judge.record(self.name(at), Fact::Forced);

        self.run(at, async {
            let forced = calls().await?.force(request).await;
            forced.map(drop).map_err(|status| anyhow::anyhow!("{}", status.message()))
        })
    }
}
