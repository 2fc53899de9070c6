//! The `roundelay` command.

mod args;
mod chat;
mod client;
mod config;
mod gossip;
mod input;
mod manual;
mod multicast;
mod outbox;
mod program;
mod screen;
mod terminal;
mod tokenring;
mod top;
mod words;

use args::{
    Cli, Command, Format, Program,
    client::{Client, Lock},
    sim::{SimCommand, TraceCommand},
};
use clap::{CommandFactory as _, Parser};
use input::Input;
use output::Output;
use program::Console;
use roundelay_agent::{
    api, boot, daemon as agent, failure, files, key, log, output, shutdown, web,
};
use roundelay_lab::{bench, demo, generator, maelstrom, sim};
use shutdown::Shutdown;
use std::{
    io::{self, IsTerminal},
    process::ExitCode,
};
use terminal::Terminal;

fn main() -> ExitCode {
    if client::is_keeper() {
        return end(perform(client::keep()));
    }
    let cli = match config::command_line() {
        Ok(line) => match Lock::parse(&line) {
            Some(lock) => Cli { command: Command::Client(Client::Lock(lock)) },
            None => Cli::parse_from(line),
        },
        Err(error) => return complain(&error.into()),
    };
    let cli = match cli.command {
        Command::Maelstrom(args) => return maelstrom::run(args),
        command => Cli { command },
    };
    let terminal = Terminal::find();
    // A command under a lock may use the terminal as it likes.
    let edits = !matches!(cli.command, Command::Client(_));
    let ended = perform(run(cli.command, &terminal));
    if edits {
        terminal.restore();
    }
    end(ended)
}

/// Runs the program on one thread.
fn perform(work: impl Future<Output = anyhow::Result<ExitCode>>) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(work);
    // A pending name lookup may take long, and its result is no longer needed.
    runtime.shutdown_background();
    ended
}

/// Returns the exit code, and prints the error if there is one.
fn end(ended: anyhow::Result<ExitCode>) -> ExitCode {
    match ended {
        Ok(_) if output::has_failed() => ExitCode::FAILURE,
        Ok(code) => code,
        Err(error) => complain(&error),
    }
}

/// Prints an error and returns its exit code.
fn complain(error: &anyhow::Error) -> ExitCode {
    log::complain(&failure::in_words(error));
    failure::exit_code(error)
}

/// Runs a command.
async fn run(command: Command, terminal: &Terminal) -> anyhow::Result<ExitCode> {
    log::set_format(match &command {
        Command::Program(Program::Agent(args)) => args.log_format,
        _ => None,
    })?;
    let program = match command {
        Command::Program(program) => program,
        Command::Demo(args) => return demonstrate(args, terminal).await,
        Command::Client(command) => {
            log::start(None, None)?;
            return Box::pin(client::run(command)).await;
        }
        Command::Chat(args) => return chat::run(args).await,
        Command::Top(args) => return top::run(args).await,
        Command::Key(args) => return key::run(&args),
        Command::Config(args) => return config::run(args).await,
        Command::Completions(args) => return Ok(manual::complete(&args)),
        Command::Man(args) => return manual::run(&args),
        Command::Maelstrom(_) => unreachable!("it never gets here"),
        Command::Sim(args) => return simulate(args.command, terminal).await,
        Command::Trace(args) => {
            let TraceCommand::Export(args) = args.command;
            return simulate(SimCommand::Export(args), terminal).await;
        }
        Command::Bench(args) => {
            let shutdown = Shutdown::new();
            shutdown.on_signals(terminal.exists())?;
            log::start(None, None)?;
            return bench::run(args, shutdown).await;
        }
    };
    let shutdown = Shutdown::new();
    shutdown.on_signals(terminal.exists())?;
    let format = match &program {
        Program::Agent(args) => args.output.format,
        Program::Tokenring(args) => args.shared.output.format,
        Program::Gossip(args) => args.shared.output.format,
        Program::Multicast(args) => args.shared.output.format,
        Program::DemoNode(_) => Format::Json,
    };
    let (input, printer) = match &program {
        Program::Agent(_) => (Input::none(), None),
        _ => Input::start(format, terminal),
    };
    let edited = printer.is_some();
    let output = Output::start(format, printer, shutdown.clone());
    let wanted = match &program {
        Program::Agent(args) => args.log.clone(),
        _ => None,
    };
    let level = log::start(wanted.as_deref(), edited.then(|| output.log_writers()))?;
    let console = Console { input, output: output.clone(), shutdown };
    let ended = match program {
        Program::Agent(args) => agent::run(args, console.context(), level, Cli::command()).await,
        Program::Tokenring(args) => tokenring::run(args, console).await,
        Program::Gossip(args) => gossip::run(args, console).await,
        Program::Multicast(args) => multicast::run(args, console).await,
        Program::DemoNode(args) => {
            let (context, mut input) = (console.context(), console.input);
            let next = async || match input.command("quit", false).await {
                input::Command::Line(line) => Some(line),
                _ => None,
            };
            demo::node::run(args, context, next).await
        }
    };
    let ended = ended.map(|()| ExitCode::SUCCESS);
    tell(ended, &output).await
}

async fn simulate(command: SimCommand, terminal: &Terminal) -> anyhow::Result<ExitCode> {
    let shutdown = Shutdown::new();
    shutdown.on_signals(terminal.exists())?;
    log::start(None, None)?;
    sim::run(command, shutdown).await
}

async fn demonstrate(args: args::Demo, terminal: &Terminal) -> anyhow::Result<ExitCode> {
    let shutdown = Shutdown::new();
    shutdown.on_signals(terminal.exists())?;
    let output = Output::start(args.output.format, None, shutdown.clone());
    log::start(None, None)?;
    let watched = terminal.exists() && io::stdout().is_terminal();
    let ended = demo::run(args, output.clone(), shutdown, watched).await;
    tell(ended, &output).await
}

/// Reports an error to programs that read only stdout, and waits until all output is written.
async fn tell(ended: anyhow::Result<ExitCode>, output: &Output) -> anyhow::Result<ExitCode> {
    if let Err(error) = &ended
        && !output.is_human()
    {
        output.error(format!("{error:#}")).await;
    }
    output.hurry();
    output.flush().await;
    ended
}
