//! Chooses where an agent keeps its data.

use super::{identity::is_on_loopback, predecessor};
use crate::args::{Agent, is_file};
use roundelay::{Name, file, remembers_group};
use roundelay_client::{
    address::{Address, DEFAULT_PORT, Host},
    state_dir,
};
use roundelay_program::{
    Usage,
    args::state_dir_variable,
    output::{Output, shell_word},
};
use rustix::fs::{Access, access};
use std::{
    io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

const REMEDIES: &str = "add --data-dir DIR with a directory that this user may write, or --in-memory if the agent \
                        may forget everything at a restart";

/// This empty file marks a default directory that an agent has created on loopback.
const LOOPBACK_MARK: &str = "loopback";

/// Completes the storage flags, and touches no file. Returns the data directory if it is the default one.
pub(super) fn choose(args: &mut Agent) -> Result<Option<PathBuf>, Usage> {
    if args.in_memory || args.dev {
        args.durable = false;
        return Ok(None);
    }
    if args.data_dir.is_some() {
        return Ok(None);
    }

    let state = state_dir_variable()?.or_else(state_dir::default).ok_or_else(|| {
        Usage(format!("the agent needs a data directory, and this user has no home; {REMEDIES}"))
    })?;

    args.data_dir = Some(state.join("agents").join(own_part(args)));
    Ok(args.data_dir.clone())
}

/// Like [`choose`], for an agent that starts. Fails if it could not write its default directory.
pub(super) async fn prepare(args: &mut Agent, output: &Output) -> Result<Option<PathBuf>, Usage> {
    let Some(mut dir) = choose(args)? else { return Ok(None) };

    // An agent keeps its data if `--name` only states the name that it had before.
    let former = dir.with_file_name(port_part(args));
    let name = args.name.as_deref().and_then(|name| Name::new(name).ok());
    if let Some(name) = name.filter(|_| !dir.exists() && former.exists()) {
        predecessor::wait(&former, output).await?;
        if remembers_group(&former, &name).unwrap_or(false) {
            dir = former;
        }
    }

    let is_local = is_local(args);
    if !is_local {
        refuse_trial(&dir)?;
    }
    create(&dir, is_local)?;
    args.data_dir = Some(dir.clone());
    Ok(Some(dir))
}

/// A group on loopback needs no `init`, so it may be a forgotten first try. On a network, it would grant the locks of the
/// real group whenever that is out of reach.
fn refuse_trial(dir: &Path) -> Result<(), Usage> {
    if !dir.join(LOOPBACK_MARK).exists() {
        return Ok(());
    }

    let shown = dir.display().to_string();
    Err(Usage(format!(
        "the data directory {shown} is from an agent on loopback, perhaps from a first try, and this agent is on a \
         network. If you do not need its group, remove that directory. To continue that group, add --data-dir {}",
        shell_word(&shown)
    )))
}

fn create(dir: &Path, is_local: bool) -> Result<(), Usage> {
    let needs_mark = is_local && !dir.exists();
    let prepare = || -> io::Result<()> {
        file::create_dir(dir)?;
        access(dir, Access::WRITE_OK)?;
        if needs_mark { file::replace(&dir.join(LOOPBACK_MARK), b"") } else { Ok(()) }
    };

    prepare().map_err(|error| {
        Usage(format!("cannot write the data directory {}: {error}; {REMEDIES}", dir.display()))
    })
}

/// Whether the flags alone show that only this machine can reach the agent.
fn is_local(args: &Agent) -> bool {
    if args.listen.is_none() && args.join.iter().any(|target| is_file(target)) {
        // The file has the address. Without a key or --insecure, a node listens only on loopback.
        return !args.security.insecure && args.security.keys.credentials().is_none();
    }
    is_on_loopback(args, &listen_address(args))
}

fn listen_address(args: &Agent) -> Address {
    let listen = args.listen.as_deref().and_then(|text| Address::parse(text).ok());
    listen.unwrap_or(Address { host: Host::Ip(Ipv4Addr::LOCALHOST.into()), port: DEFAULT_PORT })
}

/// Tells the agents of one user apart: by `--name`, or else by their port. The host name is no part of it, because an
/// agent would silently start without its data when that changes.
fn own_part(args: &Agent) -> String {
    args.name.as_deref().map_or_else(|| port_part(args), state_dir::file_name)
}

fn port_part(args: &Agent) -> String {
    format!("port-{}", listen_address(args).port)
}
