//! Relays between each pair of nodes, one per direction. They can block data, as if the network
//! lost every packet, or close connections like a restarted firewall.

use super::{Dir, Process, cluster::Network, serve};
use std::{
    io::{Read, Write},
    net::{Ipv4Addr, Shutdown, TcpStream},
    sync::{Arc, Condvar, Mutex},
    thread,
};

/// The relays between `ports.len()` nodes.
pub(crate) struct Relays {
    /// The port at which one node dials another one.
    ports: Vec<Vec<u16>>,
    /// The gate for everything that one node sends to another one, on any connection.
    gates: Vec<Vec<Arc<Gate>>>,
    /// The connections that one node opened to another one.
    open: Vec<Vec<Arc<Open>>>,
}

/// Both ends of each open connection.
type Open = Mutex<Vec<Arc<[TcpStream; 2]>>>;

/// Lets data pass or blocks it.
#[derive(Default)]
struct Gate {
    closed: Mutex<bool>,
    opened: Condvar,
}

impl Gate {
    fn set(&self, closed: bool) {
        *self.closed.lock().unwrap() = closed;
        self.opened.notify_all();
    }

    fn pass(&self) {
        drop(self.opened.wait_while(self.closed.lock().unwrap(), |closed| *closed).unwrap());
    }
}

impl Relays {
    /// Starts relays between nodes on these local ports.
    pub(crate) fn start(ports: &[u16]) -> Self {
        let gates: Vec<Vec<Arc<Gate>>> = matrix(ports.len(), |_, _| Arc::default());
        let open: Vec<Vec<Arc<Open>>> = matrix(ports.len(), |_, _| Arc::default());
        let ports = matrix(ports.len(), |from, to| {
            if from == to {
                return ports[to];
            }
            let (outbound, inbound) = (Arc::clone(&gates[from][to]), Arc::clone(&gates[to][from]));
            let open = Arc::clone(&open[from][to]);
            let relay = Relay { target: ports[to], outbound, inbound, open };
            serve(move |caller| relay.forward(caller))
        });
        Self { ports, gates, open }
    }
}

impl Network for Relays {
    fn address(&self, from: usize, to: usize) -> String {
        format!("127.0.0.1:{}", self.ports[from][to])
    }

    fn start(&self, dir: &Dir, _: usize, line: &str) -> Process {
        dir.start(line)
    }

    fn cut(&self, from: usize, to: usize, cut: bool) {
        self.gates[from][to].set(cut);
    }

    fn close(&self, from: usize, to: usize) {
        for connection in std::mem::take(&mut *self.open[from][to].lock().unwrap()) {
            for end in &*connection {
                let _ = end.shutdown(Shutdown::Both);
            }
        }
    }
}

impl Drop for Relays {
    fn drop(&mut self) {
        // Lets the threads exit.
        self.gates.iter().flatten().for_each(|gate| gate.set(false));
    }
}

fn matrix<T>(count: usize, cell: impl Fn(usize, usize) -> T) -> Vec<Vec<T>> {
    (0..count).map(|row| (0..count).map(|column| cell(row, column)).collect()).collect()
}

/// Forwards the connections that one node opens to another one.
#[derive(Clone)]
struct Relay {
    target: u16,
    outbound: Arc<Gate>,
    inbound: Arc<Gate>,
    open: Arc<Open>,
}

impl Relay {
    fn forward(&self, caller: TcpStream) {
        self.outbound.pass();
        let Ok(target) = TcpStream::connect((Ipv4Addr::LOCALHOST, self.target)) else { return };
        for end in [&caller, &target] {
            end.set_nodelay(true).unwrap();
        }
        let ends = Arc::new([caller, target]);
        self.open.lock().unwrap().push(Arc::clone(&ends));
        thread::scope(|scope| {
            scope.spawn(|| copy(&ends[1], &ends[0], &self.inbound));
            copy(&ends[0], &ends[1], &self.outbound);
        });
        self.open.lock().unwrap().retain(|open| !Arc::ptr_eq(open, &ends));
    }
}

/// Copies data until the end of the stream, and forwards the end.
fn copy(mut from: &TcpStream, mut to: &TcpStream, gate: &Gate) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        gate.pass();
        if to.write_all(&buffer[..length]).is_err() {
            break;
        }
    }
    gate.pass();
    let _ = to.shutdown(Shutdown::Write);
    // After a failed write, nothing more is read.
    let _ = from.shutdown(Shutdown::Read);
}
