//! The holds of this machine, and their copy in the data directory for the next instance of the agent.
//!
//! No client waits for this file, so it may be late, old or missing. That is safe, because each record stays true: an id
//! is never used again, and a client that has stopped does not start again.

use crate::os::Boot;
use roundelay::{
    file::{self, LOCAL_HOLDS},
    holds::HoldId,
    host::thread::spawn_blocking,
};
use roundelay_agent_core::attempt::HoldIds;
use roundelay_program::log::TARGET;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{
    sync::{Mutex, watch},
    time::sleep,
};

/// The pause after each write, so that many short holds cause few writes.
const PAUSE: Duration = Duration::from_millis(500);

pub(crate) struct HoldFile {
    path: Option<PathBuf>,
    boot: Option<Boot>,
    records: watch::Sender<BTreeMap<u64, Record>>,
    /// The fencing tokens of the records whose clients have worked, and then stopped.
    ended: watch::Sender<BTreeMap<u64, u64>>,
    /// Has seen the records that are saved. It is locked during a write.
    saved: Mutex<watch::Receiver<BTreeMap<u64, Record>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) lock: String,
    pub(super) state: State,
}

/// The state of a record only advances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    /// The client of this request may work, with this fencing token.
    Held { request: u64, fence: u64 },
    /// The client has stopped, and waits for the release.
    Releasing,
    /// No client uses this hold, nor those with so many further ids.
    Abandoned { further: u32 },
}

#[derive(Default, Serialize, Deserialize)]
struct Content {
    boot: Option<Boot>,
    holds: BTreeMap<u64, Record>,
}

impl HoldFile {
    /// Reads the records of the previous instance, if there is a data directory.
    pub(crate) fn open(dir: Option<&Path>, boot: Option<Boot>) -> Self {
        let path = dir.map(|dir| dir.join(LOCAL_HOLDS));
        let mut content = path.as_deref().map(read).unwrap_or_default();

        match (&content.boot, &boot) {
            (then, now) if then == now => {}
            // No command outlasts a boot.
            (Some(then), Some(now)) if then.machine == now.machine => {
                for record in content.holds.values_mut() {
                    record.state = record.state.max(State::Releasing);
                }
            }
            // The directory has moved, and the commands may still run where it was.
            _ => content.holds.retain(|_, record| record.state >= State::Releasing),
        }

        let (records, saved) = watch::channel(content.holds);
        Self { path, boot, records, ended: <_>::default(), saved: Mutex::new(saved) }
    }

    pub(super) fn set(&self, id: HoldId, record: Record) {
        self.records.send_modify(|records| {
            let state = record.state;
            let known = records.entry(id.0).or_insert(record);
            if let State::Held { fence, .. } = known.state
                && state >= State::Releasing
            {
                self.ended.send_modify(|ended| _ = ended.insert(id.0, fence));
            }
            known.state = known.state.max(state);
        });
    }

    pub(super) fn remove_if(&self, id: HoldId, is_done: impl FnOnce(State) -> bool) {
        let is_removed = self.records.send_if_modified(|records| {
            records.get(&id.0).is_some_and(|record| is_done(record.state))
                && records.remove(&id.0).is_some()
        });
        if is_removed {
            self.ended.send_modify(|ended| _ = ended.remove(&id.0));
        }
    }

    /// The locks and fencing tokens of the holds that wait for their release after their clients have stopped.
    pub(super) fn ended(&self) -> BTreeSet<(String, u64)> {
        let records = self.records.borrow();
        let ended = self.ended.borrow();
        ended
            .iter()
            .filter_map(|(id, fence)| Some((records.get(id)?.lock.clone(), *fence)))
            .collect()
    }

    pub(super) fn all(&self) -> Vec<(HoldId, Record)> {
        self.records.borrow().iter().map(|(id, record)| (HoldId(*id), record.clone())).collect()
    }

    /// Returns the abandoned holds with their locks.
    pub(super) fn abandoned(&self) -> Vec<(String, HoldIds)> {
        let abandoned = |(first, Record { lock, state })| match state {
            State::Abandoned { further } => Some((lock, HoldIds { first, further })),
            State::Held { .. } | State::Releasing => None,
        };
        self.all().into_iter().filter_map(abandoned).collect()
    }

    /// Saves the records after each change. Never returns.
    pub(super) async fn run(&self) {
        let mut changes = self.records.subscribe();
        loop {
            self.save().await;
            sleep(PAUSE).await;
            changes.changed().await.expect("`self` holds the sender");
        }
    }

    /// Saves the records if they have changed.
    pub(super) async fn save(&self) {
        let Some(path) = self.path.clone() else { return };
        let mut saved = self.saved.lock().await;
        if !saved.has_changed().unwrap_or_default() {
            return;
        }

        let content = Content { boot: self.boot.clone(), holds: saved.borrow_and_update().clone() };
        let write = move || file::replace(&path, &serde_json::to_vec(&content)?);
        if let Ok(Err(error)) = spawn_blocking(write).await {
            tracing::warn!(target: TARGET, %error, "cannot save {LOCAL_HOLDS}; check the data directory");
        }
    }
}

fn read(path: &Path) -> Content {
    file::make_private(path);
    let read = fs::read(path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));

    read.unwrap_or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::warn!(target: TARGET, %error, "cannot read {LOCAL_HOLDS}; locks that no command resumes will expire");
        }
        Content::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{env, process};

    const HELD: State = State::Held { request: 1, fence: 2 };
    const ABANDONED: State = State::Abandoned { further: 3 };

    #[tokio::test]
    async fn only_a_boot_of_the_same_machine_ends_its_commands() {
        let dir = env::temp_dir().join(format!("roundelay-hold-file-{}", process::id()));
        fs::create_dir_all(&dir).unwrap();
        let boot = |machine: &str, id: &str| Some(Boot { machine: machine.into(), id: id.into() });
        let states = |boot| -> Vec<State> {
            HoldFile::open(Some(&dir), boot)
                .all()
                .into_iter()
                .map(|(_, record)| record.state)
                .collect()
        };

        let file = HoldFile::open(Some(&dir), boot("web1", "first"));
        for (id, state) in [(1, HELD), (2, ABANDONED), (2, HELD)] {
            file.set(HoldId(id), Record { lock: "backup".into(), state });
        }
        file.save().await;

        assert_eq!(states(boot("web1", "first")), [HELD, ABANDONED]);
        assert_eq!(states(boot("web1", "second")), [State::Releasing, ABANDONED]);
        assert_eq!(states(boot("web2", "second")), [ABANDONED]);
        assert_eq!(states(None), [ABANDONED]);

        fs::write(dir.join(LOCAL_HOLDS), "{").unwrap();
        assert_eq!(states(boot("web1", "second")), []);
        fs::remove_dir_all(dir).unwrap();
    }
}
