//! A TCP proxy that counts resets, and can block, close or reset its connections. The tests of the
//! program include this file, too.

#![allow(dead_code, reason = "each test program uses a part of it")]

use socket2::SockRef;
use std::{
    io::{self, ErrorKind, Read as _, Write as _},
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc, Condvar, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    thread,
    time::Duration,
};

/// Forwards connections to a local port.
pub(crate) struct Proxy {
    pub(crate) port: u16,
    shared: Arc<Shared>,
}

/// The direction of data in a connection. The value is the index of the end that sends it.
#[derive(Clone, Copy)]
pub(crate) enum Direction {
    ToTarget = 0,
    ToCaller = 1,
}

#[derive(Default)]
struct Shared {
    target: Mutex<Option<u16>>,
    open: Mutex<Vec<Arc<Connection>>>,
    forwarded: AtomicUsize,
    resets: AtomicUsize,
    /// Whether each direction is blocked.
    blocked: Mutex<[bool; 2]>,
    unblocked: Condvar,
}

struct Connection {
    /// The sockets to the caller and to the target.
    ends: [TcpStream; 2],
    is_resetting: AtomicBool,
}

impl Proxy {
    /// Starts a proxy that closes all connections until it has a target.
    pub(crate) fn start() -> Self {
        let shared = Arc::new(Shared::default());
        let for_threads = Arc::clone(&shared);
        Self { port: serve(move |caller| for_threads.forward(caller)), shared }
    }

    /// Starts a proxy for a port, which need not be open yet.
    pub(crate) fn to(target: u16) -> Self {
        let proxy = Self::start();
        proxy.forward_to(target);
        proxy
    }

    pub(crate) fn forward_to(&self, target: u16) {
        *self.shared.target.lock().unwrap() = Some(target);
    }

    pub(crate) fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }

    /// The number of connections that have reached the target.
    pub(crate) fn forwarded(&self) -> usize {
        self.shared.forwarded.load(SeqCst)
    }

    /// The number of these connections that have not ended yet.
    pub(crate) fn open(&self) -> usize {
        self.shared.open.lock().unwrap().len()
    }

    /// How often the proxy has noticed a reset by a caller or by the target.
    pub(crate) fn resets(&self) -> usize {
        self.shared.resets.load(SeqCst)
    }

    /// Holds back or releases everything in one direction, including the start and the end of
    /// connections, as if the network lost every packet.
    pub(crate) fn block(&self, direction: Direction, is_blocked: bool) {
        self.shared.blocked.lock().unwrap()[direction as usize] = is_blocked;
        self.shared.unblocked.notify_all();
    }

    pub(crate) fn block_both(&self, is_blocked: bool) {
        self.block(Direction::ToTarget, is_blocked);
        self.block(Direction::ToCaller, is_blocked);
    }

    /// Closes all connections on both sides, even if they are blocked.
    pub(crate) fn close(&self) {
        for end in self.shared.open.lock().unwrap().iter().flat_map(|connection| &connection.ends) {
            let _ = end.shutdown(Shutdown::Both);
        }
    }

    /// Resets all connections on both sides.
    pub(crate) fn reset(&self) {
        for connection in self.shared.open.lock().unwrap().iter() {
            connection.is_resetting.store(true, SeqCst);
            for end in &connection.ends {
                // With this option, closing the socket sends a reset.
                SockRef::from(end).set_linger(Some(Duration::ZERO)).unwrap();
                // Wakes the thread that reads from it, and sends nothing.
                let _ = end.shutdown(Shutdown::Read);
            }
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // Lets the threads of the connections exit.
        self.block_both(false);
    }
}

/// Listens on a new loopback port until the tests end, and serves each connection in a thread.
pub(crate) fn serve(handler: impl Fn(TcpStream) + Clone + Send + 'static) -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();

    thread::spawn(move || {
        for connection in listener.incoming().map_while(Result::ok) {
            let handler = handler.clone();
            thread::spawn(move || handler(connection));
        }
    });

    port
}

/// Connects to a local port on behalf of a caller. Neither socket delays small writes.
pub(crate) fn dial(caller: &TcpStream, port: u16) -> Option<TcpStream> {
    let target = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok()?;
    caller.set_nodelay(true).and(target.set_nodelay(true)).unwrap();
    Some(target)
}

impl Shared {
    fn forward(&self, mut caller: TcpStream) {
        self.wait_unblocked(Direction::ToTarget);
        let port = *self.target.lock().unwrap();
        let Some(target) = port.and_then(|port| dial(&caller, port)) else {
            // Closing with unread data would send a reset, which the caller would report.
            let _ = caller.shutdown(Shutdown::Write);
            let _ = io::copy(&mut caller, &mut io::sink());
            return;
        };

        let connection =
            Arc::new(Connection { ends: [caller, target], is_resetting: false.into() });
        self.open.lock().unwrap().push(Arc::clone(&connection));
        self.forwarded.fetch_add(1, SeqCst);

        thread::scope(|scope| {
            scope.spawn(|| self.copy(&connection, Direction::ToCaller));
            self.copy(&connection, Direction::ToTarget);
        });

        // A reset may have arrived after the last read.
        for error in connection.ends.iter().filter_map(|end| end.take_error().unwrap()) {
            self.count_reset(&error);
        }
        self.open.lock().unwrap().retain(|open| !Arc::ptr_eq(open, &connection));
    }

    /// Forwards all data in one direction, and then the end of the stream.
    fn copy(&self, connection: &Connection, direction: Direction) {
        let sender = direction as usize;
        let mut from = &connection.ends[sender];
        let mut to = &connection.ends[1 - sender];
        let mut buffer = vec![0; 64 << 10];

        loop {
            let read = from.read(&mut buffer);
            self.wait_unblocked(direction);
            if connection.is_resetting.load(SeqCst) {
                return;
            }

            match read.and_then(|length| to.write_all(&buffer[..length]).map(|()| length)) {
                Ok(1..) => continue,
                Ok(0) => {}
                Err(error) => self.count_reset(&error),
            }

            let _ = to.shutdown(Shutdown::Write);
            return;
        }
    }

    fn wait_unblocked(&self, direction: Direction) {
        let is_blocked = |blocked: &mut [bool; 2]| blocked[direction as usize];
        drop(self.unblocked.wait_while(self.blocked.lock().unwrap(), is_blocked).unwrap());
    }

    fn count_reset(&self, error: &io::Error) {
        use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset};
        if matches!(error.kind(), ConnectionReset | BrokenPipe | ConnectionAborted) {
            self.resets.fetch_add(1, SeqCst);
        }
    }
}
