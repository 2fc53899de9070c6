//! The time, packets and messages that nodes use.

use crate::machine;
use crate::os;
use roundelay::Node;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// A reading of the counters, or the difference between two readings.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Cost {
    /// The processor time of the process, in microseconds.
    pub(super) cpu_us: u64,
    /// The packets that the devices of the network namespace sent.
    pub(super) packets: u64,
    pub(super) bytes: u64,
    pub(super) lock_messages: u64,
    pub(super) clock_messages: u64,
    /// The time on the machine's monotonic clock.
    #[serde(skip)]
    pub(super) secs: f64,
    /// Copies of rumors that were sent.
    #[serde(skip)]
    pub(super) copies: u64,
    /// Other gossip messages that were sent.
    #[serde(skip)]
    pub(super) control: u64,
}

impl Cost {
    /// Reads what these nodes of this process have used so far.
    pub(super) fn read(nodes: &[Node], devices: Devices) -> Self {
        let secs = machine::now_ns() as f64 / 1e9;
        let cpu_us = machine::cpu_time().as_micros() as u64;
        let (bytes, packets) = devices.sent(&os::network_counters());
        let mut cost = Self { cpu_us, packets, bytes, secs, ..Self::default() };
        for traffic in nodes.iter().map(Node::traffic) {
            cost.lock_messages += traffic.lock;
            cost.clock_messages += traffic.order_clocks;
            cost.copies += traffic.rumors;
            cost.control += traffic.gossip_control;
        }
        cost
    }

    /// The difference to an earlier reading.
    pub(super) fn since(self, before: Self) -> Self {
        Self {
            cpu_us: self.cpu_us - before.cpu_us,
            packets: self.packets.saturating_sub(before.packets),
            bytes: self.bytes.saturating_sub(before.bytes),
            lock_messages: self.lock_messages - before.lock_messages,
            clock_messages: self.clock_messages - before.clock_messages,
            secs: self.secs - before.secs,
            copies: self.copies - before.copies,
            control: self.control - before.control,
        }
    }

    /// Adds up the costs of the members of a group. Meaningful only if all ran on this machine.
    pub(super) fn total(in_process: bool, costs: impl Iterator<Item = Self>) -> Self {
        costs.fold(Self::default(), |sum, cost| Self {
            // All threads share the clock of the process.
            cpu_us: if in_process { sum.cpu_us.max(cost.cpu_us) } else { sum.cpu_us + cost.cpu_us },
            // All members share the same network devices.
            packets: sum.packets.max(cost.packets),
            bytes: sum.bytes.max(cost.bytes),
            lock_messages: sum.lock_messages + cost.lock_messages,
            clock_messages: sum.clock_messages + cost.clock_messages,
            ..sum
        })
    }
}

/// The network devices that carry the packets of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Devices {
    Loopback,
    Others,
}

impl Devices {
    /// The devices for `HOST:PORT`.
    pub(super) fn of(address: &str) -> Self {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
        let local = ip.map_or(host == "localhost", |ip| ip.is_loopback());
        if local { Self::Loopback } else { Self::Others }
    }

    /// The bytes and packets that these devices have sent, or zeros if the table lacks them.
    fn sent(self, table: &str) -> (u64, u64) {
        let mut bytes = 0;
        let mut packets = 0;
        for (name, columns) in table.lines().filter_map(|line| line.split_once(':')) {
            if (name.trim() == "lo") == (self == Self::Loopback) {
                // The first eight columns count received packets.
                let mut sent = columns.split_whitespace().skip(8).map_while(|it| it.parse().ok());
                bytes += sent.next().unwrap_or(0);
                packets += sent.next().unwrap_or(0);
            }
        }
        (bytes, packets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop
    lo:     100       2    0    0    0     0          0         0      300       4    0    0
  eth0:    1000      20    0    0    0     0          0         0     3000      40    0    0
  eth1:       1       1    0    0    0     0          0         0        5       6    0    0
";

    #[test]
    fn device_counters_are_summed() {
        assert_eq!(Devices::Loopback.sent(TABLE), (300, 4));
        assert_eq!(Devices::Others.sent(TABLE), (3005, 46));
        assert_eq!(Devices::Others.sent(""), (0, 0));
        for local in ["127.0.0.1:1", "127.7.0.1:1", "[::1]:1", "localhost:1"] {
            assert_eq!(Devices::of(local), Devices::Loopback, "{local}");
        }
        for other in ["10.77.0.1:7900", "host:1", "[fe80::1]:1"] {
            assert_eq!(Devices::of(other), Devices::Others, "{other}");
        }
    }
}
