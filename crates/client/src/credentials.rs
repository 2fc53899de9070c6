//! Replaces the credentials of the library in a build without TLS.

use roundelay::host::net::TcpStream;
use std::{future::Ready, io};

/// This type has no values, because a program calls only the agent of its own machine.
#[derive(Clone, Debug)]
pub enum Credentials {}

impl Credentials {
    pub(crate) fn call_over(&self, _: TcpStream, _: &[u8]) -> Ready<io::Result<TcpStream>> {
        match *self {}
    }
}
