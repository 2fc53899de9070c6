//! Chooses where an agent keeps its data.

use crate::args::Agent;
use roundelay::{Name, file, remembers_group};
use roundelay_client::{
    address::{Address, DEFAULT_PORT},
    state_dir,
};
use roundelay_program::{Usage, args::state_dir_variable};
use rustix::fs::{Access, access};
use std::{
    io,
    path::{Path, PathBuf},
};

const REMEDIES: &str = "add --data-dir DIR with a directory that this user may write, or --in-memory if the agent \
                        may forget everything at a restart";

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
pub(super) fn prepare(args: &mut Agent) -> Result<Option<PathBuf>, Usage> {
    let Some(mut dir) = choose(args)? else { return Ok(None) };

    // An agent keeps its data if `--name` only states the name that it had before.
    let former = dir.with_file_name(port_part(args));
    let name = args.name.as_deref().and_then(|name| Name::new(name).ok());
    let owns_former = |name| former.exists() && remembers_group(&former, &name).unwrap_or(false);
    if !dir.exists() && name.is_some_and(owns_former) {
        dir = former;
    }

    create(&dir)?;
    args.data_dir = Some(dir.clone());
    Ok(Some(dir))
}

fn create(dir: &Path) -> Result<(), Usage> {
    let is_writable = |()| access(dir, Access::WRITE_OK).map_err(io::Error::from);

    file::create_dir(dir).and_then(is_writable).map_err(|error| {
        Usage(format!("cannot write the data directory {}: {error}; {REMEDIES}", dir.display()))
    })
}

/// Tells the agents of one user apart: by `--name`, or else by their port. The host name is no part of it, because an
/// agent would silently start without its data when that changes.
fn own_part(args: &Agent) -> String {
    args.name.as_deref().map_or_else(|| port_part(args), state_dir::file_name)
}

fn port_part(args: &Agent) -> String {
    let listen = args.listen.as_deref().and_then(|text| Address::parse(text).ok());
    format!("port-{}", listen.map_or(DEFAULT_PORT, |address| address.port))
}
