//! Keeps the position of a named subscription in a file.

use super::{
    Position,
    journal::{Journal, if_found},
    ledger::Ledger,
    position::decode,
};
use crate::{
    api::v1,
    connection::Misconfigured,
    explanation::Explanation,
    link::RETRY_DELAY,
    state_dir::{self, file_name},
};
use anyhow::Context as _;
use roundelay::file::{self, Staged};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs::{self, File, TryLockError},
    path::{Path, PathBuf},
};
use tokio::{sync::watch, time::sleep};

/// The longest name of a subscription, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// The place of a subscription, which only this process uses.
#[derive(Debug)]
pub struct Place {
    pub path: PathBuf,
    /// The position at the start. None for a new subscription.
    pub saved: Option<Position>,
    subject: String,
    pub(super) name: String,
    /// The position that was saved last, without its values.
    pub(super) committed: watch::Sender<Option<Position>>,
    /// The number of messages in a row whose handler has failed.
    pub(super) skipped: watch::Sender<u64>,
    /// The number of unfinished messages whose handler has failed.
    pub(super) failing: watch::Sender<u64>,
    ledger: Ledger,
    /// The topics whose versions may differ from the saved ones.
    changed: BTreeSet<String>,
    journal: Journal,
    _lock: File,
}

/// A position that is ready to be saved.
#[derive(Debug)]
pub struct Update(Position, Change);

#[derive(Debug)]
enum Change {
    Replace(Staged, Vec<u8>),
    Append(String),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Record {
    /// The command and its topic. The cursor skips other topics, so it must not be used for them.
    subject: String,
    position: Position,
}

impl Place {
    /// Each agent has a directory of its own, because machines may share a home directory.
    pub fn open(
        dir: Option<&Path>,
        agent: &str,
        name: &str,
        subject: &str,
    ) -> Result<Self, Misconfigured> {
        let dir = dir.map(Path::to_owned).or_else(state_dir::default).ok_or_else(|| {
            Misconfigured(Explanation::either(
                "--as needs a directory, and this user has no home; add --state-dir DIR",
                "a named stream needs a directory, and this user has no home; set `state_dir`",
            ))
        })?;
        check_expanded(&dir)?;

        let dir = dir.join("subscriptions").join(file_name(agent));
        // Several users may share the directory, so only the files are private.
        fs::create_dir_all(&dir).and_then(|()| file::sync_name(&dir)).map_err(|error| {
            let reason = Explanation::option("state-dir")
                .map(|it| format!("cannot create {}: {error}; choose another {it}", dir.display()));
            Misconfigured(reason.caused_by(error))
        })?;

        let path = dir.join(format!("{}.json", file_name(name)));
        let shown = path.display();
        let unusable = |error: std::io::Error| {
            let reason = format!("cannot use {shown}: {error}; check its permissions");
            Misconfigured(Explanation::from(reason).caused_by(error))
        };
        let lock = file::create(&path.with_extension("lock")).map_err(unusable)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => Misconfigured::new(format!(
                "another process uses the subscription {name}; stop it, or choose another name"
            )),
            TryLockError::Error(error) => unusable(error),
        })?;

        file::make_private(&path);
        let damaged = |error| {
            Misconfigured::new(format!(
                "{shown} is damaged ({error}); restore it, or remove it if the subscription may start anew"
            ))
        };
        let journal = Journal::new(path.with_extension("journal"));
        let content = if_found(fs::read(&path)).map_err(unusable)?;
        let record = content.map(|it| parse(&it, &journal)).transpose().map_err(damaged)?;

        if let Some(Record { subject, .. }) = record.as_ref().filter(|it| it.subject != subject) {
            return Err(Misconfigured::new(format!(
                "the name {name} belongs to `roundelay {subject}`; choose another name, or remove {shown} if \
                 that subscription is no longer needed"
            )));
        }

        let saved = record.map(|record| record.position);
        let ledger = match &saved {
            Some(Position::Cursor(cursor)) => {
                Ledger::take_from(&mut decode(cursor).map_err(damaged)?)
            }
            _ => Ledger::default(),
        };
        Ok(Self {
            path,
            saved,
            subject: subject.to_owned(),
            name: name.to_owned(),
            committed: watch::Sender::default(),
            skipped: watch::Sender::default(),
            failing: watch::Sender::default(),
            ledger,
            changed: BTreeSet::new(),
            journal,
            _lock: lock,
        })
    }

    /// Waits for the handlers that a killed subscriber of this name has left. Their witnesses share the returned lock.
    pub async fn lock_handlers(&self, on_wait: impl Future<Output = ()>) -> anyhow::Result<File> {
        let path = self.path.with_extension("handlers");
        let failure = || format!("cannot use {}", path.display());
        let lock = file::create(&path).with_context(failure)?;

        let mut on_wait = Some(on_wait);
        loop {
            match lock.try_lock() {
                Ok(()) => return Ok(lock),
                Err(TryLockError::Error(error)) => return Err(error).with_context(failure),
                Err(TryLockError::WouldBlock) => match on_wait.take() {
                    Some(on_wait) => on_wait.await,
                    None => sleep(RETRY_DELAY).await,
                },
            }
        }
    }

    /// Notes that the subscriber is about to apply a rumor.
    pub fn begin(&mut self, rumor: &v1::Rumor) {
        if self.ledger.version(&rumor.topic).is_none() {
            self.note_change(rumor);
        }
        self.ledger.begin(rumor);
    }

    /// Notes that the subscriber has applied a rumor.
    pub fn finish(&mut self, rumor: &v1::Rumor) {
        self.ledger.finish(rumor);
        self.note_change(rumor);
    }

    /// Saves the values that have begun, at the previous position.
    pub fn save_values(&mut self) -> anyhow::Result<()> {
        let position = self.committed.borrow().clone().filter(|_| !self.changed.is_empty());
        let Some(position) = position else { return Ok(()) };

        let update = self.stage(position)?;
        self.commit(update)
    }

    pub fn has_saved(&self, position: &Position) -> bool {
        self.changed.is_empty() && self.committed.borrow().as_ref() == Some(position)
    }

    /// Prepares to save a position, together with the finished values.
    pub fn stage(&mut self, position: Position) -> anyhow::Result<Update> {
        let Position::Cursor(cursor) = &position else {
            return Ok(Update(position.clone(), self.replacement(position)?));
        };

        let mut cursor = decode(cursor)?;
        self.changed.extend(self.ledger.shorten(&mut cursor));
        let short = cursor.encode();

        let change = if self.journal.has_room() {
            Change::Append(self.journal.line(short.clone(), &self.changed, &self.ledger)?)
        } else {
            self.replacement(Position::Cursor(self.ledger.complete(cursor).encode()))?
        };
        Ok(Update(Position::Cursor(short), change))
    }

    pub fn commit(&mut self, Update(position, change): Update) -> anyhow::Result<()> {
        self.apply(change)?;
        self.changed.clear();
        self.committed.send_replace(Some(position));
        Ok(())
    }

    fn note_change(&mut self, rumor: &v1::Rumor) {
        if !rumor.version.is_empty() {
            self.changed.insert(rumor.topic.clone());
        }
    }

    fn replacement(&self, position: Position) -> anyhow::Result<Change> {
        let content = serde_json::to_vec(&Record { subject: self.subject.clone(), position })?;
        let staged = Staged::private(self.path.with_extension("new"), &self.path, &content);
        Ok(Change::Replace(staged.with_context(|| self.failure())?, content))
    }

    fn apply(&mut self, change: Change) -> anyhow::Result<()> {
        let applied = match change {
            Change::Replace(staged, content) => {
                staged.commit().and_then(|()| self.journal.clear(&content))
            }
            Change::Append(line) => self.journal.append(&line),
        };
        applied.with_context(|| self.failure())
    }

    /// Moves the journal into the file, which is then complete by itself.
    fn compact(&mut self) -> anyhow::Result<()> {
        let record = parse(&fs::read(&self.path)?, &self.journal)?;
        self.apply(self.replacement(record.position)?)
    }

    fn failure(&self) -> String {
        format!("cannot write {}", self.path.display())
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if self.journal.bytes > 0 {
            // After an error, the journal remains valid.
            let _ = self.compact();
        }
    }
}

/// Parses the name of a subscription.
pub fn subscription_name(text: &str) -> Result<String, String> {
    if (1..=NAME_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control) {
        return Ok(text.to_owned());
    }
    Err(format!("a name must have 1 to {NAME_BYTES_MAX} bytes and no control characters"))
}

fn parse(content: &[u8], journal: &Journal) -> anyhow::Result<Record> {
    let mut record: Record = serde_json::from_slice(content)?;
    if let Position::Cursor(cursor) = &mut record.position {
        *cursor = journal.replay(content, cursor)?;
    }
    Ok(record)
}

/// Refuses a `~` that no shell has expanded, unless an earlier version has created that directory.
fn check_expanded(dir: &Path) -> Result<(), Misconfigured> {
    let first = Path::new(dir.iter().next().unwrap_or_default());
    if first.to_string_lossy().starts_with('~') && !first.exists() {
        let reason = "begins with a ~ that no shell has expanded; write the full path";
        return Err(Misconfigured::new(format!("{} {reason}", dir.display())));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        api::{
            cursor::{Cursor, version_bytes},
            random_id,
        },
        history::{Fingerprint, Group, OrderPosition},
    };
    use roundelay_fuzz::check;
    use std::{env, path::Component};

    #[test]
    fn journal_survives_a_crash_and_ends_with_its_subscriber() {
        let dir = env::temp_dir().join(format!("roundelay-place-{}", random_id()));
        let open = || Place::open(Some(&dir), "web1", "app", "subscribe").unwrap();
        let save = |place: &mut Place, topics: std::ops::Range<u32>, removed| {
            for topic in topics.map(|it| it.to_string()) {
                place.finish(&v1::Rumor {
                    topic,
                    version: version_bytes(7),
                    removed,
                    ..<_>::default()
                });
            }
            let update = place.stage(Position::Cursor(Cursor::default().encode())).unwrap();
            place.commit(update).unwrap();
        };
        let count = |place: &Place| place.ledger.complete(Cursor::default()).topics.len();

        let mut place = open();
        let path = place.path.clone();
        let journal = path.with_extension("journal");
        save(&mut place, 0..500, false);
        let content = fs::read(&path).unwrap();
        save(&mut place, 0..100, true);
        let lines = fs::read_to_string(&journal).unwrap();

        drop(place);
        assert!(!journal.exists());
        assert_eq!(count(&open()), 400);

        fs::write(&path, &content).unwrap();
        fs::write(&journal, lines + "{torn").unwrap();
        assert_eq!(count(&open()), 400);

        fs::write(&path, [&content, &b" "[..]].concat()).unwrap();
        assert_eq!(count(&open()), 500, "another version has written the place");
        fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn fuzz_places_survive_encoding() {
        check(2_000, |random| {
            let position = match random.below(2) {
                0 => Position::Cursor(random.corrupt(b"any bytes").into()),
                _ => Position::Order(OrderPosition {
                    group: Group::new(random.number(), random.number(), random.number()),
                    next: random.number(),
                    fingerprint: (random.below(2) == 0)
                        .then(|| Fingerprint { position: random.number(), checksum: 7 }),
                }),
            };
            let record = Record {
                subject: random.text(6, &["subscribe", " ", "'", "\"", "\\", "ü", "\n"]),
                position,
            };
            let decode = |bytes: &[u8]| serde_json::from_slice::<Record>(bytes).ok();
            let encode = |record: &Record| serde_json::to_vec(record).unwrap();

            let bytes = encode(&record);
            assert_eq!(decode(&bytes).as_ref(), Some(&record));
            assert_eq!(decode(&bytes[..random.below(bytes.len())]), None, "a part is no place");
            if let Some(damaged) = decode(&random.corrupt(&bytes)) {
                assert_eq!(decode(&encode(&damaged)), Some(damaged));
            }
        });
    }

    #[test]
    fn fuzz_each_name_has_its_own_file() {
        let pieces = ["a", ".", "/", "%", "2F", "2E", "25"];
        check(2_000, |random| {
            let name = random.text(4, &pieces) + random.pick(&pieces);
            let file = file_name(&name);
            assert!(Path::new(&file).components().eq([Component::Normal(file.as_ref())]), "{name}");
            assert_eq!(file.replace("%2E", ".").replace("%2F", "/").replace("%25", "%"), name);
        });
    }

    #[test]
    fn names_stay_inside_the_directory() {
        let names = ["web.1", "..", "/a", "%2Fa"].map(file_name);
        assert_eq!(names, ["web.1", "%2E.", "%2Fa", "%252Fa"]);
    }
}
