//! A proxy between two nodes that counts the connections they reset, and can reset connections
//! itself.

use super::{SOON, ms, serve};
use socket2::SockRef;
use std::{
    io::{ErrorKind, Read, Write},
    net::{Ipv4Addr, Shutdown, TcpStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

/// The interval at which a blocked read checks for a requested reset.
const POLL: Duration = ms(10);

/// Forwards connections to a local port.
pub(crate) struct Proxy {
    pub(crate) port: u16,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    open: Mutex<Vec<Arc<Pair>>>,
    forwarded: AtomicUsize,
    resets: AtomicUsize,
}

/// Both ends of an open connection.
struct Pair {
    ends: [TcpStream; 2],
    cut: AtomicBool,
    was_reset: AtomicBool,
}

impl Proxy {
    /// Starts a proxy for `target`, which need not listen yet.
    pub(crate) fn start(target: u16) -> Self {
        let shared = Arc::new(Shared::default());
        let for_threads = Arc::clone(&shared);
        let port = serve(move |caller| forward(caller, target, &for_threads));
        Self { port, shared }
    }

    /// The number of forwarded connections.
    pub(crate) fn forwarded(&self) -> usize {
        self.shared.forwarded.load(Ordering::SeqCst)
    }

    /// The number of connections that a node reset.
    pub(crate) fn resets(&self) -> usize {
        self.shared.resets.load(Ordering::SeqCst)
    }

    /// Resets all open connections on both sides and returns their number.
    pub(crate) fn cut(&self) -> usize {
        let pairs = std::mem::take(&mut *self.shared.open.lock().unwrap());
        let count = pairs.len();
        let deadline = Instant::now() + SOON;
        for pair in pairs {
            for end in &pair.ends {
                // With this option, closing sends a reset.
                SockRef::from(end).set_linger(Some(Duration::ZERO)).unwrap();
            }
            pair.cut.store(true, Ordering::SeqCst);
            while Arc::strong_count(&pair) > 1 {
                assert!(Instant::now() < deadline, "the connection is still in use");
                thread::sleep(ms(1));
            }
        }
        count
    }
}

fn forward(caller: TcpStream, target: u16, shared: &Shared) {
    let Ok(target_end) = TcpStream::connect((Ipv4Addr::LOCALHOST, target)) else {
        return close_cleanly(caller);
    };
    shared.forwarded.fetch_add(1, Ordering::SeqCst);
    for end in [&caller, &target_end] {
        end.set_nodelay(true).unwrap();
        end.set_read_timeout(Some(POLL)).unwrap();
    }
    let ends = [caller, target_end];
    let pair = Pair { ends, cut: AtomicBool::new(false), was_reset: AtomicBool::new(false) };
    let pair = Arc::new(pair);
    shared.open.lock().unwrap().push(Arc::clone(&pair));
    thread::scope(|scope| {
        scope.spawn(|| copy(&pair, 1, 0, shared));
        copy(&pair, 0, 1, shared);
    });
    shared.open.lock().unwrap().retain(|open| !Arc::ptr_eq(open, &pair));
}

/// Closes a connection without a reset, which would be attributed to the node.
fn close_cleanly(mut caller: TcpStream) {
    let _ = caller.shutdown(Shutdown::Write);
    let _ = caller.set_read_timeout(Some(SOON));
    let mut rest = [0; 1024];
    while matches!(caller.read(&mut rest), Ok(1..)) {}
}

/// Copies data until the end of the stream, and forwards the end.
fn copy(pair: &Pair, from: usize, to: usize, shared: &Shared) {
    let (mut from, mut to) = (&pair.ends[from], &pair.ends[to]);
    let mut buffer = vec![0; 64 << 10];
    while !pair.cut.load(Ordering::SeqCst) {
        let copied = match from.read(&mut buffer) {
            Ok(0) => {
                let _ = to.shutdown(Shutdown::Write);
                return;
            }
            Ok(length) => to.write_all(&buffer[..length]),
            Err(error) => Err(error),
        };
        match copied.map_err(|error| error.kind()) {
            Ok(()) | Err(ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted) => {}
            Err(kind) => {
                let reset = matches!(kind, ErrorKind::ConnectionReset | ErrorKind::BrokenPipe);
                if reset && !pair.was_reset.swap(true, Ordering::SeqCst) {
                    shared.resets.fetch_add(1, Ordering::SeqCst);
                }
                let _ = to.shutdown(Shutdown::Write);
                return;
            }
        }
    }
}
