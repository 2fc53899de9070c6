//! Keeps a peer apart from those that run another program or have another list, and names them.
//!
//! Such a peer gets no link. So it counts as absent, and the class can start without it.

use super::{Listing, names_difference};
use roundelay::{Name, Profile};
use roundelay_program::{files::Peers, output::first_names};
use std::{
    collections::BTreeMap,
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// Peers dial again every two seconds. One that has been silent for this long has ended.
const MEMORY: Duration = Duration::from_secs(8);
const STRANGERS_MAX: usize = 256;

/// The program and the list of this peer.
#[derive(Debug)]
pub(crate) struct Exercise {
    program: &'static str,
    /// The names that all peers have to list, or none if their lists may differ.
    list: Vec<String>,
    strangers: Mutex<BTreeMap<String, Stranger>>,
}

#[derive(Debug)]
struct Stranger {
    mismatch: Mismatch,
    seen: Instant,
    is_reported: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Mismatch {
    Program(String),
    /// Says how the list differs.
    List(String),
}

impl Exercise {
    /// A program that works with different lists.
    pub(crate) fn new(program: &'static str) -> Self {
        Self { program, list: Vec::new(), strangers: Mutex::default() }
    }

    /// A program that creates a group from its list. A group in a data directory outlasts changes of the list.
    pub(crate) fn of_group(program: &'static str, peers: &Peers, has_data_dir: bool) -> Self {
        let list = if has_data_dir { Vec::new() } else { Listing::of(peers).names() };
        Self { list, ..Self::new(program) }
    }

    /// Says in a few words why this peer gets no link.
    pub(super) fn remark(&self, name: &str) -> Option<String> {
        Some(match &self.strangers().get(name)?.mismatch {
            Mismatch::Program(program) => format!("runs {program}"),
            Mismatch::List(_) => "other file".into(),
        })
    }

    /// Describes the mismatches since the last call. Peers with the same one share a sentence.
    pub(super) fn news(&self) -> Vec<String> {
        let mut strangers = self.strangers();
        strangers.retain(|_, it| !it.is_reported || it.seen.elapsed() < MEMORY);

        let mut news = BTreeMap::<&Mismatch, Vec<&str>>::new();
        for (name, stranger) in strangers.iter_mut() {
            if !mem::replace(&mut stranger.is_reported, true) {
                news.entry(&stranger.mismatch).or_default().push(name);
            }
        }
        news.iter().map(|(mismatch, names)| self.describe(mismatch, names)).collect()
    }

    fn describe(&self, mismatch: &Mismatch, names: &[&str]) -> String {
        let (runs, has) = if names.len() == 1 { ("runs", "has") } else { ("run", "have") };
        let names = first_names(names);
        let own = self.program;

        match mismatch {
            Mismatch::Program(other) => format!(
                "{names} {runs} {other}, but this peer runs {own}; restart the wrong side with the other program"
            ),
            Mismatch::List(how) => format!(
                "{names} {has} a different file: {how}; correct the wrong file, and restart its peer"
            ),
        }
    }

    /// Reads the first line of a profile. Later versions may add lines.
    fn compare(&self, profile: &str) -> Option<Mismatch> {
        let mut words = profile.lines().next()?.split(' ').map(str::to_owned);
        let program = words.next()?;
        if program != self.program {
            return Some(Mismatch::Program(program));
        }

        let list: Vec<String> = words.collect();
        if list.is_empty() || self.list.is_empty() {
            return None;
        }
        names_difference(&self.list, &list).map(Mismatch::List)
    }

    fn strangers(&self) -> MutexGuard<'_, BTreeMap<String, Stranger>> {
        self.strangers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Profile for Exercise {
    fn text(&self) -> String {
        format!("{} {}", self.program, self.list.join(" ")).trim_end().into()
    }

    fn accepts(&self, peer: &Name, text: &str) -> bool {
        let mut strangers = self.strangers();
        let before = strangers.remove(peer.as_str());
        let Some(mismatch) = self.compare(text) else { return true };

        if strangers.len() < STRANGERS_MAX {
            let is_reported = before.is_some_and(|it| it.is_reported && it.mismatch == mismatch);
            strangers
                .insert(peer.to_string(), Stranger { mismatch, seen: Instant::now(), is_reported });
        }
        false
    }
}

#[test]
fn mismatch_is_reported_once_and_ends_with_a_restart() {
    let ring = Exercise::of_group("tokenring", &Peers::parse("a h 1\nb h 2").unwrap(), false);
    let accepts = |name, text| ring.accepts(&Name::new(name).unwrap(), text);

    assert!(!accepts("b", "gossip") && !accepts("c", "gossip"));
    assert!(ring.news().concat().starts_with("b, c run gossip, but this peer runs tokenring"));
    assert!(!accepts("b", "gossip") && ring.news().is_empty());

    assert!(!accepts("b", "tokenring b a") && ring.news()[0].contains("another order"));
    assert!(accepts("b", "tokenring a b\nlater") && accepts("b", "tokenring"));
    assert_eq!(ring.remark("b"), None);
}
