//! Orders messages of 64 bytes by Lamport clocks, over a connection between each pair of nodes.
//!
//! A node delivers a message once the clocks of all others have reached its time. Each message
//! carries the clock of its sender. A node that has nothing to send reports its clock alone.

use crate::{Result, connection, run_all};
use mio::{Events, Interest, Poll, Token, net::TcpStream};
use std::{
    collections::{BTreeMap, VecDeque},
    io::{ErrorKind, Read as _, Write as _},
    num::NonZeroU32,
    time::{Duration, Instant},
};

const PAYLOAD: [u8; 64] = [b'x'; 64];
/// A frame begins with a time, a sequence number and the length of its payload, in 4 bytes each.
const HEADER: usize = 12;

/// Lets each node send `count` messages, of which at most `window` are not yet delivered.
pub(crate) fn run(nodes: u32, count: u32, window: NonZeroU32) -> Result<String> {
    let size = nodes as usize;
    let mut mesh = (0..size).map(|me| Node::new(me, size)).collect::<Result<Vec<_>>>()?;
    for one in 0..size {
        for other in 0..one {
            let (near, far) = connection()?;
            mesh[one].add_link(other, near)?;
            mesh[other].add_link(one, far)?;
        }
    }

    let started = Instant::now();
    run_all(&mut mesh, |node| node.run(count, window.get()));
    if mesh.iter().any(|node| node.hash != mesh[0].hash) {
        return Err("the nodes disagree on the order".into());
    }

    let ended = mesh.iter().map(|node| node.last_delivery).fold(started, Instant::max);
    let rate = f64::from(nodes * count) / (ended - started).as_secs_f64();
    let latency = mesh.iter().map(|node| node.latencies).sum::<Duration>() / (nodes * count);
    Ok(format!(r#"{{"rate":{rate},"mean_us":{}}}"#, latency.as_micros()))
}

struct Message {
    time: u32,
    sequence: u32,
    payload: Vec<u8>,
}

/// The state of one sender at a node, which may be the node itself.
#[derive(Default)]
struct Sender {
    /// The time of its last frame. All of its further messages have a later one.
    clock: u32,
    waiting: VecDeque<Message>,
    delivered: u32,
}

struct Link {
    stream: TcpStream,
    input: Vec<u8>,
    output: Vec<u8>,
}

struct Node {
    me: usize,
    poll: Poll,
    links: BTreeMap<usize, Link>,
    senders: Vec<Sender>,
    clock: u32,
    /// Depends on the order of all deliveries.
    hash: usize,
    /// When each undelivered message of this node was sent. `roundelay bench` times each one, too.
    in_flight: VecDeque<Instant>,
    latencies: Duration,
    last_delivery: Instant,
}

impl Node {
    fn new(me: usize, size: usize) -> Result<Self> {
        Ok(Self {
            me,
            poll: Poll::new()?,
            links: BTreeMap::new(),
            senders: (0..size).map(|_| Sender::default()).collect(),
            clock: 0,
            hash: 0,
            in_flight: VecDeque::new(),
            latencies: Duration::ZERO,
            last_delivery: Instant::now(),
        })
    }

    fn add_link(&mut self, peer: usize, stream: std::net::TcpStream) -> Result<()> {
        stream.set_nonblocking(true)?;
        let mut stream = TcpStream::from_std(stream);
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.poll.registry().register(&mut stream, Token(peer), interest)?;

        self.links.insert(peer, Link { stream, input: Vec::new(), output: Vec::new() });
        Ok(())
    }

    fn run(&mut self, count: u32, window: u32) -> Result<()> {
        let mut events = Events::with_capacity(self.links.len());
        let mut buffer = vec![0; 1 << 18];
        let mut sent = 0;

        loop {
            while sent < count.min(self.senders[self.me].delivered + window) {
                self.send(sent);
                sent += 1;
            }
            if self.senders[self.me].clock < self.clock {
                self.broadcast(0, &[]);
            }
            self.links.values_mut().try_for_each(Link::flush)?;

            let is_flushed = self.links.values().all(|link| link.output.is_empty());
            if is_flushed && self.senders.iter().all(|sender| sender.delivered == count) {
                return Ok(());
            }

            match self.poll.poll(&mut events, None) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                result => result?,
            }
            for event in &events {
                self.receive(event.token().0, &mut buffer)?;
            }
            self.deliver()?;
        }
    }

    fn send(&mut self, sequence: u32) {
        self.clock += 1;
        self.in_flight.push_back(Instant::now());
        self.broadcast(sequence, &PAYLOAD);

        let message = Message { time: self.clock, sequence, payload: PAYLOAD.to_vec() };
        self.senders[self.me].waiting.push_back(message);
    }

    fn broadcast(&mut self, sequence: u32, payload: &[u8]) {
        let header = [self.clock, sequence, payload.len() as u32].map(u32::to_le_bytes);
        for link in self.links.values_mut() {
            link.output.extend_from_slice(header.as_flattened());
            link.output.extend_from_slice(payload);
        }
        self.senders[self.me].clock = self.clock;
    }

    fn receive(&mut self, peer: usize, buffer: &mut [u8]) -> Result<()> {
        let sender = &mut self.senders[peer];
        let link = self.links.get_mut(&peer).expect("each token belongs to a link");
        link.fill(buffer)?;

        let mut used = 0;
        while let Some(message) = decode(&link.input[used..]) {
            used += HEADER + message.payload.len();
            sender.clock = message.time;
            if !message.payload.is_empty() {
                sender.waiting.push_back(message);
            }
        }

        link.input.drain(..used);
        self.clock = self.clock.max(sender.clock);
        Ok(())
    }

    fn deliver(&mut self) -> Result<()> {
        let clocks = self.links.keys().map(|&peer| self.senders[peer].clock);
        let reached = clocks.fold(self.clock, u32::min);

        while let Some((from, message)) = self.take_earliest(reached) {
            let sender = &mut self.senders[from];
            if message.sequence != sender.delivered || message.payload != PAYLOAD {
                return Err("a message is missing, repeated or altered".into());
            }
            sender.delivered += 1;
            self.hash = self.hash.wrapping_mul(1_000_003).wrapping_add(from + 1);

            self.last_delivery = Instant::now();
            if let Some(sent) = self.in_flight.pop_front_if(|_| from == self.me) {
                self.latencies += self.last_delivery - sent;
            }
        }
        Ok(())
    }

    /// Removes the next message of the total order, unless its time is later than `reached`.
    fn take_earliest(&mut self, reached: u32) -> Option<(usize, Message)> {
        let senders = self.senders.iter().enumerate();
        let times = senders.filter_map(|(from, it)| Some((it.waiting.front()?.time, from)));
        let (_, from) = times.min().filter(|&(time, _)| time <= reached)?;
        Some((from, self.senders[from].waiting.pop_front()?))
    }
}

impl Link {
    /// Reads all that has arrived. A short read shows that, which saves a system call.
    fn fill(&mut self, buffer: &mut [u8]) -> Result<()> {
        loop {
            let length = match self.stream.read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
                result => result?,
            };

            self.input.extend_from_slice(&buffer[..length]);
            if length < buffer.len() {
                return Ok(());
            }
        }
    }

    fn flush(&mut self) -> Result<()> {
        while !self.output.is_empty() {
            let length = match self.stream.write(&self.output) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                result => result?,
            };
            self.output.drain(..length);
        }
        Ok(())
    }
}

/// Returns the first frame, if it is complete.
fn decode(bytes: &[u8]) -> Option<Message> {
    let (words, _) = bytes.as_chunks();
    let [time, sequence, length] = words.first_chunk()?.map(u32::from_le_bytes);
    let payload = bytes[HEADER..].get(..length as usize)?.to_vec();
    Some(Message { time, sequence, payload })
}
