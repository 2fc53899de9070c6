//! The command lines of `chat`, `top`, `config`, `completions` and `man`.

use super::client::Call;
use clap::{Args, Subcommand};
use clap_complete::Shell;
use roundelay_program::args::{OutputArgs, path};
use std::path::PathBuf;

#[derive(Args)]
#[command(after_help = "\
In a terminal, PageUp shows earlier messages, Tab completes commands and names, and /help lists the \
commands. Ctrl-C, Ctrl-D or /quit exits.

With --plain, or without a terminal, each line of stdin is a message, and messages from others go to \
stdout. The command exits when stdin has ended and its messages are delivered; exit code 1 means that \
one is not confirmed.

Examples:
  roundelay chat
  roundelay chat --agent 127.0.0.1:7465
      use another agent on this machine, or a `roundelay multicast`
  uptime | roundelay chat
  roundelay deliveries --once
      save the conversation")]
pub(crate) struct Chat {
    /// Read and print plain lines in a terminal, too, for example for a screen reader
    #[arg(long)]
    pub(crate) plain: bool,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(after_help = "\
The screen shows what the local agent knows, updated every second. Press q to exit.

LOCKS are those that a member holds or held last. GRANTS/S is `-` until two updates have seen the lock \
held.

Examples:
  roundelay top
  roundelay top --once
      print the current state and exit; needs no terminal
  roundelay top --once --output json")]
pub(crate) struct Top {
    /// Print the current state and exit
    #[arg(long)]
    pub(crate) once: bool,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Subcommand)]
#[command(after_help = "Examples:\n  roundelay config show")]
pub(crate) enum Config {
    /// Print the settings that an agent would get from this shell, and their sources
    #[command(after_help = "\
Every flag of `roundelay agent` is a setting, except --dev. A flag on the command line overrides the environment, \
which overrides the file:

  --data-dir /var/lib/roundelay      ROUNDELAY_DATA_DIR=/var/lib/roundelay

  # roundelay.toml
  name = \"web1\"
  join = [\"web2\", \"web3\"]
  data-dir = \"/var/lib/roundelay\"

A setting also overrides those that it conflicts with: --insecure on the command line disables a key from the file.

The agent reads the file that --config or ROUNDELAY_CONFIG names, or else roundelay.toml in its working \
directory, or else /etc/roundelay/roundelay.toml. Paths in the file are relative to its directory.

Commands that talk to an agent read `agent` and the keys from the same file, but ignore a roundelay.toml \
in the working directory.

On SIGHUP, an agent without a terminal reads its settings again. It applies a new log level immediately, and lists the \
settings that need a restart. It notices new keys and certificates without a signal.

`roundelay config show` prints the settings of this shell with their sources. It asks no running agent, whose flags, \
environment and file may differ. Exit code 2 means that a setting is invalid. For a file, the error names the line and column.
A warning means that an agent would refuse these settings, unless its flags add what is missing.

Examples:
  roundelay config show
  roundelay config show --config new.toml      check new.toml before you use it")]
    Show {
        /// File to read instead of the default one
        #[arg(long, value_name = "FILE", value_parser = path())]
        config: Option<PathBuf>,

        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Args)]
#[command(after_help = "\
Examples:
  source <(roundelay completions bash)            in ~/.bashrc
  source <(roundelay completions zsh)             in ~/.zshrc, after compinit
  roundelay completions fish | source             in ~/.config/fish/config.fish

To install them for all users:
  roundelay completions bash > /usr/share/bash-completion/completions/roundelay
  roundelay completions zsh > /usr/share/zsh/site-functions/_roundelay
  roundelay completions fish > /etc/fish/completions/roundelay.fish")]
pub(crate) struct Completions {
    /// Shell to print the script for
    #[arg(value_enum, value_name = "SHELL")]
    pub(crate) shell: Shell,
}

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay man lock | man -l -
      read the page of `roundelay lock`
  roundelay man --dir /usr/local/share/man/man1
      install the pages of all commands")]
pub(crate) struct Manual {
    /// Command to print the page of [default: roundelay itself]
    #[arg(value_name = "COMMAND", conflicts_with = "dir")]
    pub(crate) command: Vec<String>,

    /// Write the pages of all commands to this directory, which is created if needed
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub(crate) dir: Option<PathBuf>,
}

/// The commands below `roundelay key`.
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  roundelay key generate")]
pub(crate) enum KeyCommand {
    /// Create a new group key
    #[command(after_help = "\
Examples:
  roundelay key generate
      write group.key, readable only by you
  scp group.key web2:
      copy it to every machine
  roundelay agent --listen 10.0.0.4 --group-key group.key

To replace the key of a running group, use a file that contains both keys. An agent presents the first \
key and trusts both, and reads the file again every ten seconds:
  1. cat group.key new.key > both.key    use both.key on every machine
  2. cat new.key group.key > both.key    when every machine has step 1
  3. new.key alone                       when every machine has step 2")]
    Generate {
        /// File to write; an existing file is never overwritten
        #[arg(value_name = "FILE", default_value = "group.key", value_parser = path())]
        file: PathBuf,
    },
}
