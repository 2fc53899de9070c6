//! The commands that use an agent.

mod admin;
pub(crate) mod calls;
mod cron;
pub(crate) mod doctor;
mod first_process;
mod force;
mod forget;
mod front;
mod get;
mod guarded;
mod holds;
mod incoming;
mod init;
mod job_call;
pub(crate) mod jobs;
mod lock;
mod lock_request;
mod outgoing;
mod program;
mod repeat;
mod reporter;
mod resize;
mod same_agent;
mod show;
mod texts;
mod times;
mod unlock;

pub(crate) use cron::caller::{is_caller, run_caller};
pub(crate) use front::is_keeper;
pub(crate) use incoming::witness::{is_witness, run_witness};
pub(crate) use lock::run_keeper;

use crate::args::client::Client;
use std::{ffi::OsString, process::ExitCode};

/// Runs a command, which was parsed from `line`.
pub(crate) async fn run(command: Client, line: &[OsString]) -> anyhow::Result<ExitCode> {
    match command {
        Client::Lock(args) if args.job.repeat && !args.job.now => repeat::run(args, line).await,
        Client::Lock(args) if !args.command.is_empty() => {
            Ok(front::call(&args, line).await?.code.into())
        }
        _ if first_process::is_current() => first_process::run().await,
        Client::Lock(args) => holds::without_command(args).await,
        Client::Unlock(args) => unlock::run(args).await,
        Client::Holds(args) => holds::show(args).await,
        Client::Publish(args) => outgoing::publish(args).await,
        Client::Get(args) => get::run(args).await,
        Client::Set(args) => outgoing::set(args).await,
        Client::Send(args) => outgoing::send(args).await,
        Client::Subscribe(args) => incoming::subscribe(args).await,
        Client::Deliveries(args) => incoming::deliveries(args).await,
        Client::Members(args) if args.handle.program().is_some() => incoming::members(args).await,
        Client::Members(args) => admin::members(args).await,
        Client::Status(args) => admin::status(args).await,
        Client::Locks(args) => admin::locks(args).await,
        Client::Jobs(args) => jobs::run(args).await,
        Client::Cron(args) => cron::run(args).await,
        Client::Init(args) => init::run(args).await,
        Client::Leave(args) => admin::leave(args).await,
        Client::Force(args) => force::run(args).await,
        Client::Join(args) => admin::join(args).await,
        Client::Resize(args) => resize::run(args).await,
        Client::Forget(args) => forget::run(args).await,
        Client::Doctor(args) => doctor::run(args).await,
    }
}
