//! Checks and measures the grants of all members.

use crate::{
    bench::{Latency, histogram, micros, mix, per},
    node_name,
};
use anyhow::ensure;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range};

/// One grant. Its times are nanoseconds of the machine's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Grant {
    pub(super) fence: u64,
    pub(super) client: u16,
    pub(super) requested: u64,
    pub(super) granted: u64,
    /// The start of the release.
    pub(super) released: u64,
}

/// The encoded size of a grant: five numbers.
const BYTES: usize = 40;

pub(super) fn encode(grants: &[Grant]) -> Bytes {
    let numbers = |grant: &Grant| {
        [grant.fence, grant.client.into(), grant.requested, grant.granted, grant.released]
    };
    grants.iter().flat_map(numbers).flat_map(u64::to_le_bytes).collect()
}

pub(super) fn decode(bytes: &[u8]) -> anyhow::Result<Vec<Grant>> {
    ensure!(bytes.len().is_multiple_of(BYTES), "a message is incomplete");
    let grant = |numbers: &[[u8; 8]; 5]| {
        let [fence, client, requested, granted, released] = numbers.map(u64::from_le_bytes);
        Grant { fence, client: client as u16, requested, granted, released }
    };
    Ok(bytes.as_chunks().0.as_chunks().0.iter().map(grant).collect())
}

/// A client: the index of its node, and its number there.
type Client = (usize, u16);

/// The grants of all members, in the order of their fences.
#[derive(Default)]
pub(super) struct History {
    grants: BTreeMap<u64, (Client, Grant)>,
    pub(super) violations: Vec<String>,
}

/// The figures of a span of time. All members must agree on them.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Measured {
    grants: u64,
    /// Includes the warm-up.
    pub(super) all_grants: u64,
    pub(super) rate: f64,
    pub(super) fairness: f64,
    pub(super) handoffs_pct: f64,
    #[serde(flatten)]
    pub(super) handoff: Latency,
    pub(super) wait_p50us: f64,
    pub(super) wait_p99us: f64,
    pub(super) wait_p999us: f64,
}

impl History {
    pub(super) fn add(&mut self, node: usize, grants: Vec<Grant>) {
        for grant in grants {
            let client = (node, grant.client);
            if let Some((other, _)) = self.grants.insert(grant.fence, (client, grant)) {
                let node = node_name(node);
                let other = node_name(other.0);
                let fence = grant.fence;
                self.violations.push(format!("{node} and {other} both got the fence {fence}"));
            }
        }
    }

    /// Checks all grants, and measures those of the given span.
    pub(super) fn measure(&mut self, counted: &Range<u64>) -> Measured {
        let mut waits = histogram();
        let mut handoffs = histogram();
        let mut counts: BTreeMap<Client, u64> = BTreeMap::new();
        let mut last: Option<(Client, Grant)> = None;
        for (client, grant) in self.grants.values() {
            counts.entry(*client).or_default();
            let fence_before = last.map_or(0, |(_, last)| last.fence);
            if grant.fence != fence_before + 1 {
                self.violations.push(format!("the fence {} follows {fence_before}", grant.fence));
            }
            let free_since = last.map_or(0, |(_, last)| last.released);
            if let Some(((holder, _), _)) = last
                && grant.granted < free_since
            {
                let node = node_name(client.0);
                let holder = node_name(holder);
                let fence = grant.fence;
                let text =
                    format!("{node} got the lock (fence {fence}) before {holder} released it");
                self.violations.push(text);
            }
            if counted.contains(&grant.granted) {
                *counts.entry(*client).or_default() += 1;
                waits.saturating_record(grant.granted - grant.requested);
                if last.is_some_and(|(owner, _)| owner != *client) {
                    handoffs.saturating_record(grant.granted.saturating_sub(free_since));
                }
            }
            last = Some((*client, *grant));
        }
        let fewest = counts.values().min().copied().unwrap_or(0);
        let most = counts.values().max().copied().unwrap_or(0);
        Measured {
            grants: waits.len(),
            all_grants: self.grants.len() as u64,
            rate: per(waits.len(), (counted.end - counted.start) as f64 / 1e9),
            fairness: per(fewest, most as f64),
            handoffs_pct: 100.0 * per(handoffs.len(), waits.len() as f64),
            handoff: Latency::of(&handoffs),
            wait_p50us: micros(&waits, 0.5),
            wait_p99us: micros(&waits, 0.99),
            wait_p999us: micros(&waits, 0.999),
        }
    }

    /// A hash of fences and clients. Equal histories have equal hashes.
    pub(super) fn hash(&self) -> String {
        let values = self.grants.iter().map(|(fence, ((node, client), _))| {
            fence ^ ((*node as u64) << 48) ^ (u64::from(*client) << 32)
        });
        format!("{:016x}", values.fold(0, mix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(fence: u64, granted: u64, released: u64) -> Grant {
        Grant { fence, client: 0, requested: granted - 5, granted, released }
    }

    fn history(grants: &[(usize, Grant)]) -> History {
        let mut history = History::default();
        for &(node, grant) in grants {
            history.add(node, vec![grant]);
        }
        history
    }

    #[test]
    fn hand_off_starts_at_release() {
        let mut history =
            history(&[(0, grant(1, 10, 20)), (0, grant(2, 21, 30)), (1, grant(3, 37, 40))]);
        let measured = history.measure(&(0..100));
        assert_eq!((measured.grants, measured.handoffs_pct.round() as u64), (3, 33));
        assert!((measured.handoff.p999us - 0.007).abs() < 1e-9);
        assert!((measured.fairness - 0.5).abs() < 1e-9);
        assert!(history.violations.is_empty());
    }

    #[test]
    fn violations_are_found() {
        let found = |second| {
            let mut history = history(&[(0, grant(1, 10, 20)), (1, second)]);
            history.measure(&(0..100));
            history.violations.join("; ")
        };
        assert!(found(grant(2, 19, 25)).contains("before n1 released"));
        assert!(found(grant(3, 21, 25)).contains("the fence 3 follows 1"));
        assert!(found(grant(1, 21, 25)).contains("both got the fence 1"));
        assert!(found(grant(2, 20, 25)).is_empty());
    }

    #[test]
    fn grants_are_encoded_losslessly() {
        let grants = [grant(1, 10, 20), Grant { client: 999, ..grant(u64::MAX, 21, 30) }];
        assert_eq!(decode(&encode(&grants)).unwrap(), grants);
        assert!(decode(&encode(&grants)[1..]).is_err());
    }

    #[test]
    fn hash_depends_on_holders() {
        let hash =
            |[a, b]: [usize; 2]| history(&[(a, grant(1, 10, 20)), (b, grant(2, 30, 40))]).hash();
        assert_eq!(hash([0, 1]), hash([0, 1]));
        assert_ne!(hash([0, 1]), hash([1, 0]));
    }
}
