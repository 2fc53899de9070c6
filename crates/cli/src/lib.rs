//! The `roundelay` command.

mod args;
mod chat;
mod classic;
mod commands;
mod config;
mod exit;
mod failure;
mod gossip;
mod input;
mod key;
mod manual;
mod multicast;
mod names;
mod os;
mod outbox;
mod report;
mod screen;
mod terminal;
mod tokenring;
mod top;

use args::{Cli, Command, Program, tools::Config};
use clap::CommandFactory as _;
use classic::Console;
use config::Settings;
use input::{Cancelled, Input};
use report::Answer;
use roundelay_lab::{
    args::sim::{SimCommand, TraceCommand},
    bench, demo, maelstrom, sim,
};
use roundelay_program::{
    Shutdown,
    args::Format,
    log,
    output::{self, Output},
};
use std::{
    ffi::OsString,
    io::{self, IsTerminal},
    process::ExitCode,
};
use terminal::Terminal;
use tokio::time::Instant;

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    match start() {
        Ok(_) if output::has_failed() => ExitCode::FAILURE,
        Ok(code) => code,
        Err(error) => {
            let code = failure::exit_code(&error);
            // The reader of stderr may be slow, too.
            exit::on_signal(code);
            log::print_error(&failure::error_text(&error));
            code.into()
        }
    }
}

/// Parses the command line and runs the command.
fn start() -> anyhow::Result<ExitCode> {
    if commands::is_keeper() {
        return block_on(commands::run_keeper());
    }
    if commands::is_caller() {
        return block_on(commands::run_caller());
    }
    if commands::is_witness() {
        return commands::run_witness();
    }

    let (mut command, line) = args::parser::parse_own()?;
    if let Command::Program(Program::Agent(args)) = &mut command
        && args.dev
    {
        // Without these flags, the log would follow the environment.
        args.log.get_or_insert_with(|| "warn".into());
        args.log_format.get_or_insert(Format::Human);
    }
    if let Command::Maelstrom(args) = command {
        return maelstrom::run(args);
    }
    let terminal = Terminal::find();
    // A command under a lock may change the terminal settings as it likes.
    let restore = !matches!(command, Command::Client(_));
    let ended = block_on(run(command, &line, &terminal));
    if restore {
        terminal.restore();
    }
    ended
}

/// Runs a future on a single-threaded runtime.
fn block_on(work: impl Future<Output = anyhow::Result<ExitCode>>) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(work);
    // A pending name lookup may take long, and its result is no longer needed.
    runtime.shutdown_background();
    ended
}

async fn run(command: Command, line: &[OsString], terminal: &Terminal) -> anyhow::Result<ExitCode> {
    log::set_format(match &command {
        Command::Program(Program::Agent(args)) => args.log_format,
        _ => None,
    })?;
    let prepare = || {
        let shutdown = Shutdown::on_signals(terminal.exists())?;
        log::start(None, None)?;
        anyhow::Ok(shutdown)
    };
    match command {
        Command::Program(program) => run_program(program, terminal).await,
        Command::Client(command) => {
            log::start(None, None)?;
            config::warn_of_command_variables();
            Box::pin(commands::run(command, line)).await
        }
        Command::Chat(args) => chat::run(args).await,
        Command::Top(args) => top::run(args).await,
        Command::Key(args) => key::run(&args),
        Command::Config(command) => show_config(command).await,
        Command::Completions(args) => Ok(manual::complete(&args)),
        Command::Man(args) => manual::run(&args),
        Command::Maelstrom(_) => unreachable!("it runs without a runtime"),
        Command::Sim(args) => sim::run(args, prepare()?).await,
        Command::Trace(TraceCommand::Export(args)) => {
            sim::run(SimCommand::Export(args), prepare()?).await
        }
        Command::Bench(args) => bench::run(args, prepare()?).await,
        Command::Demo(args) => {
            let shutdown = prepare()?;
            let output = Output::start(args.output.format, None, shutdown.clone());
            let at_terminal = terminal.exists() && io::stdout().is_terminal();
            let ended = demo::run(args, output.clone(), shutdown, at_terminal).await;
            exit::finish(ended, &output, None).await
        }
    }
}

/// Shows the settings of the agent, and where each one comes from.
async fn show_config(Config::Show { config, output }: Config) -> anyhow::Result<ExitCode> {
    let output = Output::start(output.format, None, Shutdown::new());
    let ended = match config::show(&Cli::command(), config) {
        Ok(Settings { file, list, flaw, agent_flags }) => {
            output.report(Answer::Settings { file, settings: list }).await;
            config::warn_of_agent_variables();

            // The command line of the agent may add what is missing, so this is no error.
            if flaw.is_none()
                && let Some(reason) = config::refusal(agent_flags).await
            {
                let warning = "warning: an agent with only these settings would not start";
                output.stderr_line(format!("{warning}: {reason}")).await;
            }
            flaw.map_or(Ok(ExitCode::SUCCESS), |flaw| Err(flaw.into()))
        }
        Err(error) => Err(error.into()),
    };
    exit::finish(ended, &output, None).await
}

/// Runs a program that has a node of its own.
async fn run_program(program: Program, terminal: &Terminal) -> anyhow::Result<ExitCode> {
    let shutdown = Shutdown::on_signals(terminal.exists())?;
    let (format, log_filter) = match &program {
        Program::Agent(args) => (args.output.format, args.log.as_deref()),
        Program::Tokenring(args) => (args.shared.output.format, None),
        Program::Gossip(args) => (args.shared.output.format, None),
        Program::Multicast(args) => (args.shared.output.format, None),
        Program::DemoNode(_) => (Format::Json, None),
    };
    let (input, printer) = match &program {
        Program::Agent(_) => (Input::none(), None),
        _ => Input::start(format, terminal),
    };
    let has_editor = printer.is_some();
    let output = Output::start(format, printer, shutdown.clone());
    let level = log::start(log_filter, has_editor.then(|| output.log_writers()))?;
    let has_other_work = match &program {
        Program::Agent(_) => true,
        Program::Gossip(_) | Program::Multicast(_) => input.is_script(),
        Program::Tokenring(_) | Program::DemoNode(_) => false,
    };
    if !has_other_work {
        output.stop_when_closed();
    }

    let console = Console::new(input, output.clone(), shutdown);
    let ended = match program {
        Program::Agent(args) => {
            if !args.dev {
                config::warn_of_agent_variables();
            }
            let read_settings = || config::values(&Cli::command());
            roundelay_agent::run(args, console.context(), level, read_settings).await
        }
        Program::Tokenring(args) => tokenring::run(args, console).await,
        Program::Gossip(args) => gossip::run(args, console).await,
        Program::Multicast(args) => multicast::run(args, console).await,
        Program::DemoNode(args) => {
            let context = console.context();
            let mut input = console.input;
            let next = async || match input.command("quit", false).await {
                input::Command::Line(line) => Some(line),
                _ => None,
            };
            demo::node::run(args, context, level, next).await
        }
    };
    let ended = ended.or_else(|error| error.downcast().map(|Cancelled| ()));

    if has_editor {
        // The editor may hold a line back until its next prompt, which never comes.
        output.stop().request();
    }
    // A node that has failed must exit, so that its supervisor can restart it.
    exit::finish(ended.map(|()| ExitCode::SUCCESS), &output, Some(Instant::now())).await
}
