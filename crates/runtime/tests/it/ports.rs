//! Ports for nodes whose address must be known before they start.
//!
//! A port that the system has chosen does not stay free: the next connection of any process can take it. So these
//! ports lie below the system's range. A test program claims a block of them by listening on the first one, which
//! keeps concurrent test programs apart.

use std::{
    net::{Ipv4Addr, TcpListener},
    ops::Range,
    sync::Mutex,
};

const PORTS: Range<u16> = 12_000..32_000;
const BLOCK: u16 = 100;

struct Claims {
    blocks: Vec<TcpListener>,
    unused: Range<u16>,
}

/// Returns free ports that no other test gets.
pub(crate) fn free_ports<const N: usize>() -> [u16; N] {
    static CLAIMS: Mutex<Claims> = Mutex::new(Claims { blocks: Vec::new(), unused: 0..0 });
    let mut claims = CLAIMS.lock().unwrap();
    [(); N].map(|()| claims.next())
}

impl Claims {
    fn next(&mut self) -> u16 {
        loop {
            if let Some(port) = self.unused.find(|port| is_free(*port)) {
                return port;
            }

            let claim = |port| Some((port, TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?));
            let (first, block) = PORTS.step_by(BLOCK.into()).find_map(claim).expect("a free block");
            self.blocks.push(block);
            self.unused = first + 1..first + BLOCK;
        }
    }
}

/// Binds without listening: a child that another thread is just starting inherits the socket for a moment, and a
/// listener would keep the port busy until then.
fn is_free(port: u16) -> bool {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()
}
