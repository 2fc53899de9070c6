//! DNS and TCP as a process sees them: ordered bytes that arrive late, or not at all.

mod end;
mod sockets;

pub(super) use sockets::{connect, listen};

use crate::{dice::Dice, trace};
use end::{End, Segment};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io::{self, ErrorKind},
    mem,
    net::{IpAddr, SocketAddr},
    ops::Range,
    task::Waker,
    time::Duration,
};

/// The first port that a caller gets, and the number of such ports.
const CALLER_PORTS: usize = 30_000;

/// The process that has a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) host: IpAddr,
    pub(super) process: usize,
}

pub(crate) struct Network {
    names: BTreeMap<String, Vec<IpAddr>>,
    pub(crate) dns_delay: Option<Duration>,
    switched_on: BTreeSet<IpAddr>,
    /// The pairs of machines that cannot reach each other.
    cuts: BTreeSet<(IpAddr, IpAddr)>,
    /// The machines whose calls a firewall drops. They can still be called.
    barred_callers: BTreeSet<IpAddr>,
    /// The share of the packets from and to each machine that get lost, in percent.
    losses: BTreeMap<IpAddr, usize>,
    /// The time for one byte on each new connection from a machine to another one.
    byte_times: BTreeMap<IpAddr, Duration>,
    /// The latency between a distant machine and all others.
    distances: BTreeMap<IpAddr, Duration>,
    /// The stalls of open connections, each with the lossy machine and its peer. The fleet takes them after each step.
    pub(crate) stalls: Vec<([IpAddr; 2], Range<Duration>)>,
    latency: Duration,
    dice: Dice,
    /// All ports and all ends of connections that have ever been open. Their indexes identify them.
    ports: Vec<Port>,
    ends: Vec<End>,
    /// The ends that have segments under way.
    busy: Vec<usize>,
}

struct Port {
    owner: Owner,
    address: SocketAddr,
    is_open: bool,
    backlog: VecDeque<usize>,
    acceptor: Option<Waker>,
}

impl Owner {
    pub(super) fn source_ip(self, target: SocketAddr) -> IpAddr {
        if target.ip().is_loopback() { target.ip() } else { self.host }
    }
}

impl Network {
    pub(super) fn new(dice: Dice, latency: Duration) -> Self {
        Self {
            names: BTreeMap::new(),
            dns_delay: None,
            switched_on: BTreeSet::new(),
            cuts: BTreeSet::new(),
            barred_callers: BTreeSet::new(),
            losses: BTreeMap::new(),
            byte_times: BTreeMap::new(),
            distances: BTreeMap::new(),
            stalls: Vec::new(),
            latency,
            dice,
            ports: Vec::new(),
            ends: Vec::new(),
            busy: Vec::new(),
        }
    }

    pub(crate) fn set_name(&mut self, name: &str, addresses: Vec<IpAddr>) {
        self.names.insert(name.into(), addresses);
    }

    pub(crate) fn cut(&mut self, one: IpAddr, other: IpAddr) {
        self.cuts.extend([(one, other), (other, one)]);
    }

    pub(crate) fn bar_calls(&mut self, host: IpAddr) {
        self.barred_callers.insert(host);
    }

    /// Sets the latency of the present and later connections between a machine and all others.
    pub(crate) fn move_away(&mut self, host: IpAddr, latency: Duration) {
        self.distances.insert(host, latency);
        for end in &mut self.ends {
            if (end.owner.host == host) != (end.remote_host() == host) {
                end.latency = latency;
            }
        }
    }

    /// Limits the rate of each connection that a machine has to other machines now.
    pub(crate) fn throttle(&mut self, host: IpAddr, bytes_per_second: u32) {
        for end in &mut self.ends {
            if end.owner.host == host && end.remote_host() != host {
                end.byte_time = Duration::from_secs(1) / bytes_per_second;
            }
        }
    }

    /// Like [`Self::throttle`], for the connections that begin later.
    pub(crate) fn throttle_new(&mut self, host: IpAddr, bytes_per_second: u32) {
        self.byte_times.insert(host, Duration::from_secs(1) / bytes_per_second);
    }

    pub(crate) fn lose_packets(&mut self, host: IpAddr, percent: usize) {
        self.losses.insert(host, percent);
    }

    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
        self.barred_callers.clear();
        self.losses.clear();
        self.byte_times.clear();
        self.ends.iter_mut().for_each(|end| end.byte_time = Duration::ZERO);
    }

    pub(super) fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = address.parse() {
            return Ok(vec![address]);
        }

        let (name, port) = address.rsplit_once(':').ok_or(ErrorKind::InvalidInput)?;
        let port = port.parse().map_err(io::Error::other)?;
        let ips = self.names.get(name).filter(|ips| !ips.is_empty()).ok_or(ErrorKind::NotFound)?;
        Ok(ips.iter().map(|ip| SocketAddr::new(*ip, port)).collect())
    }

    /// Returns whether the machine was off.
    pub(super) fn switch_on(&mut self, host: IpAddr) -> bool {
        self.switched_on.insert(host)
    }

    pub(super) fn switch_off(&mut self, host: IpAddr) {
        self.switched_on.remove(&host);
        for end in self.ends.iter_mut().filter(|end| end.owner.host == host) {
            end.fail(ErrorKind::NotConnected);
        }
    }

    pub(super) fn close_all(&mut self, owner: Owner) {
        for id in 0..self.ports.len() {
            if self.ports[id].owner == owner {
                self.close_port(id);
            }
        }
        for id in 0..self.ends.len() {
            if self.ends[id].owner == owner {
                self.change(id, End::close);
            }
        }
    }

    /// Delivers the segments that are due.
    pub(super) fn step(&mut self) {
        let now = trace::now();
        if now.subsec_nanos() == 0 {
            for id in 0..self.ends.len() {
                if self.ends[id].needs_probe(now) {
                    self.change(id, |end| end.send(Segment::Probe));
                }
            }
        }

        // The order in which a process has closed its sockets must have no effect.
        let mut busy = mem::take(&mut self.busy);
        busy.sort_unstable();
        busy.dedup();

        for id in busy {
            // TCP repeats all that is due together, so one draw decides for all of it.
            if self.ends[id].is_due(now)
                && let Some(link) = self.draw_loss(id)
            {
                let stall = self.ends[id].lose_packet();
                self.stalls.extend(stall.map(|time| (link, time)));
            }

            while self.ends[id].is_due(now) && self.transmit(id) {}
            if self.ends[id].is_sending() {
                self.busy.push(id);
            }
        }
    }

    /// Returns the machine that loses the next packet of an end, if any does, and its peer.
    fn draw_loss(&mut self, id: usize) -> Option<[IpAddr; 2]> {
        let [one, other] = [self.ends[id].owner.host, self.ends[id].remote_host()];
        if one == other {
            return None;
        }

        let mut loses = |percent: &usize| self.dice.below(100) < *percent;
        [[one, other], [other, one]]
            .into_iter()
            .find(|[host, _]| self.losses.get(host).is_some_and(&mut loses))
    }

    /// Tries to deliver the next segment of an end. Returns false if that has to wait.
    fn transmit(&mut self, id: usize) -> bool {
        let end = &self.ends[id];
        let route = (end.owner.host, end.remote_host());
        let is_call = end.peer.is_none() && route.0 != route.1;
        let is_barred = is_call && self.barred_callers.contains(&route.0);
        if is_barred || self.cuts.contains(&route) || !self.switched_on.contains(&route.1) {
            self.ends[id].back_off();
            return false;
        }
        if end.peer.is_some_and(|peer| self.ends[peer].is_full()) {
            return false;
        }

        let segment = self.ends[id].take_segment();
        match self.ends[id].peer {
            Some(peer) => self.change(peer, |peer| peer.receive(segment)),
            None => self.answer(id),
        }
        true
    }

    /// Accepts or refuses the first segment of a caller.
    fn answer(&mut self, caller: usize) {
        let End { local, remote, latency, .. } = self.ends[caller];
        let Some(port) = self.find_port(self.ends[caller].remote_host(), remote) else {
            return self.ends[caller].fail(ErrorKind::ConnectionRefused);
        };

        let callee = self.add_end(End::new(self.ports[port].owner, remote, local, latency));
        self.ends[callee].peer = Some(caller);
        self.ends[caller].peer = Some(callee);

        self.ports[port].backlog.push_back(callee);
        wake(&mut self.ports[port].acceptor);
    }

    fn call(&mut self, owner: Owner, remote: SocketAddr) -> usize {
        let port = (CALLER_PORTS + self.ends.len() % CALLER_PORTS) as u16;
        let local = SocketAddr::new(owner.source_ip(remote), port);

        let distance = [local.ip(), remote.ip()].iter().find_map(|ip| self.distances.get(ip));
        let latency = match distance {
            _ if local.ip() == remote.ip() => Duration::ZERO,
            Some(distance) => *distance,
            None => self.dice.up_to(self.latency),
        };
        self.add_end(End::new(owner, local, remote, latency))
    }

    fn add_end(&mut self, mut end: End) -> usize {
        if end.remote_host() != end.owner.host {
            end.byte_time = self.byte_times.get(&end.owner.host).copied().unwrap_or_default();
        }

        let id = self.ends.len();
        self.ends.push(end);
        self.change(id, |end| end.send(Segment::Open));
        id
    }

    /// Changes an end, which may send segments.
    fn change<T>(&mut self, id: usize, change: impl FnOnce(&mut End) -> T) -> T {
        let was_sending = self.ends[id].is_sending();
        let result = change(&mut self.ends[id]);

        if !was_sending && self.ends[id].is_sending() {
            self.busy.push(id);
        }
        result
    }

    fn open_port(&mut self, owner: Owner, address: SocketAddr) -> io::Result<usize> {
        let ip = address.ip();
        if ip.is_ipv6() || !(ip == owner.host || ip.is_loopback() || ip.is_unspecified()) {
            return Err(ErrorKind::AddrNotAvailable.into());
        }
        if self.find_port(owner.host, address).is_some() {
            return Err(ErrorKind::AddrInUse.into());
        }

        let backlog = VecDeque::new();
        self.ports.push(Port { owner, address, is_open: true, backlog, acceptor: None });
        Ok(self.ports.len() - 1)
    }

    fn close_port(&mut self, id: usize) {
        self.ports[id].is_open = false;
        for waiting in mem::take(&mut self.ports[id].backlog) {
            self.change(waiting, End::close);
        }
    }

    fn find_port(&self, host: IpAddr, address: SocketAddr) -> Option<usize> {
        self.ports.iter().position(|port| {
            let has_ip = port.address.ip().is_unspecified() || port.address.ip() == address.ip();
            let has_number = port.address.port() == address.port();
            port.is_open && port.owner.host == host && has_ip && has_number
        })
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}
