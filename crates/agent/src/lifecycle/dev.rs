//! The port of `roundelay agent --dev`.

use crate::args::Agent;
use anyhow::Context as _;
use roundelay::host::net::Port;
use std::net::Ipv4Addr;

/// Opens a free loopback port for `--dev`, unless `--listen` names one, and enters its address into the flags.
pub(super) fn take_free_port(args: &mut Agent) -> anyhow::Result<Option<Port>> {
    if !args.dev || args.listen.is_some() {
        return Ok(None);
    }

    let port = Port::open((Ipv4Addr::LOCALHOST, 0).into())
        .context("cannot listen on 127.0.0.1; add --listen with an address of this machine")?;
    args.listen = Some(port.local_addr()?.to_string());
    Ok(Some(port))
}
