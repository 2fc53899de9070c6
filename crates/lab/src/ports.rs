//! Loopback addresses for child processes that must know each other before they start.

use anyhow::Context as _;
use std::{
    io,
    net::{Ipv4Addr, TcpListener, TcpStream},
};

/// Finds free addresses, and reserves them for about a minute.
pub(crate) fn free_addresses(count: usize) -> anyhow::Result<Vec<String>> {
    (0..count).map(|_| reserve()).collect::<Result<_, _>>().context("there are no free ports")
}

/// Leaves a port in the state `TIME_WAIT`. The system then gives it only to a program that asks for it by number.
fn reserve() -> io::Result<String> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    let _client = TcpStream::connect(address)?;
    drop(listener.accept()?);
    Ok(address.to_string())
}
