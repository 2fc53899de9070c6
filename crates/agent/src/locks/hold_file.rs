//! Saves the table of this machine's holds in the data directory, for the next instance of the agent. The file also has
//! the releases that have left processes behind.
//!
//! No client waits for this file, so it may be late, old or missing. That is safe, because each record stays true: an id
//! is never used again, and a client that has stopped does not start again.

use super::{
    endings::{Ending, Endings},
    local_holds::{LocalHolds, Record, State},
};
use crate::os::Boot;
use roundelay::{
    file::{self, LOCAL_HOLDS},
    holds::HoldId,
    host::thread::spawn_blocking,
};
use roundelay_program::log::TARGET;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{Mutex, watch},
    time::sleep,
};

/// The pause after each write, so that many short holds cause few writes.
const PAUSE: Duration = Duration::from_millis(500);

pub(crate) struct HoldFile {
    pub(crate) holds: Arc<LocalHolds>,
    pub(crate) endings: Arc<Endings>,
    path: Option<PathBuf>,
    boot: Option<Boot>,
    /// Has seen the changes that are saved. It is locked during a write.
    saved: Mutex<watch::Receiver<()>>,
}

#[derive(Default, Serialize, Deserialize)]
struct Content {
    boot: Option<Boot>,
    holds: BTreeMap<u64, Record>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    released: Vec<Ending>,
}

impl HoldFile {
    /// Creates the table, with the holds of the previous instance, if there is a data directory.
    pub(crate) fn open(dir: Option<&Path>, boot: Option<Boot>) -> Self {
        let path = dir.map(|dir| dir.join(LOCAL_HOLDS));
        let content = path.as_deref().map_or_default(read);

        // No process outlasts a boot.
        let endings = Arc::<Endings>::default();
        if content.boot == boot {
            content.released.iter().for_each(|ending| endings.add_lasting(ending.clone()));
        }

        let holds = Arc::<LocalHolds>::default();
        let saved = Mutex::new(holds.watch_records());
        for (id, record) in content.records_for(boot.as_ref()) {
            holds.restore(HoldId(id), record);
        }
        Self { holds, endings, path, boot, saved }
    }

    /// Notes a release that the next instance of the agent has to know, too.
    pub(super) fn add_lasting(&self, ending: Ending) {
        self.endings.add_lasting(ending);
        self.holds.request_save();
    }

    /// Saves the records after each change, and repeats a write that has failed. Never returns.
    pub(super) async fn run(&self) {
        let mut changes = self.holds.watch_records();
        let mut was_failing = false;
        loop {
            let result = self.try_save().await;
            if let Some(error) = result.as_ref().err().filter(|_| !was_failing) {
                warn_unsaved(error);
            }
            was_failing = result.is_err();

            sleep(PAUSE).await;
            if !was_failing {
                changes.changed().await.expect("the table holds the sender");
            }
        }
    }

    /// Saves the records if they have changed.
    pub(super) async fn save(&self) {
        if let Err(error) = self.try_save().await {
            warn_unsaved(&error);
        }
    }

    async fn try_save(&self) -> io::Result<()> {
        let Some(path) = self.path.clone() else { return Ok(()) };
        let mut saved = self.saved.lock().await;
        if !saved.has_changed().unwrap_or_default() {
            return Ok(());
        }

        saved.mark_unchanged();
        let content = Content {
            boot: self.boot.clone(),
            holds: self.holds.records(),
            released: self.endings.lasting(),
        };
        let write = move || file::replace(&path, &serde_json::to_vec(&content)?);
        spawn_blocking(write).await.unwrap_or(Ok(())).inspect_err(|_| saved.mark_changed())
    }
}

fn warn_unsaved(error: &io::Error) {
    tracing::warn!(target: TARGET, %error, "cannot save {LOCAL_HOLDS}; check the data directory");
}

impl Content {
    /// Returns the records as they apply to an agent in this boot.
    fn records_for(mut self, boot: Option<&Boot>) -> BTreeMap<u64, Record> {
        match (self.boot.as_ref(), boot) {
            (then, now) if then == now => {}
            // No command outlasts a boot.
            (Some(then), Some(now)) if then.machine == now.machine => {
                for record in self.holds.values_mut() {
                    record.state = record.state.max(State::Releasing);
                }
            }
            // The directory has moved, and the commands may still run where it was.
            _ => self.holds.retain(|_, record| record.state >= State::Releasing),
        }
        self.holds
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

    const HELD: State = State::Held { request: 1, fence: 2 };
    const ABANDONED: State = State::Abandoned { further: 3 };

    #[tokio::test]
    async fn only_a_boot_of_the_same_machine_ends_its_commands() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let boot = |machine: &str, id: &str| Some(Boot { machine: machine.into(), id: id.into() });
        let states = |boot: Option<Boot>| -> Vec<State> {
            let records = read(&dir.join(LOCAL_HOLDS)).records_for(boot.as_ref());
            records.values().map(|record| record.state).collect()
        };

        let file = HoldFile::open(Some(dir), boot("web1", "first"));
        for (id, state) in [(1, HELD), (2, ABANDONED), (2, HELD)] {
            file.holds.advance(HoldId(id), "backup", state);
        }
        file.save().await;

        assert_eq!(states(boot("web1", "first")), [HELD, ABANDONED]);
        assert_eq!(states(boot("web1", "second")), [State::Releasing, ABANDONED]);
        assert_eq!(states(boot("web2", "second")), [ABANDONED]);
        assert_eq!(states(None), [ABANDONED]);

        fs::write(dir.join(LOCAL_HOLDS), "{").unwrap();
        assert_eq!(states(boot("web1", "second")), []);
    }
}
