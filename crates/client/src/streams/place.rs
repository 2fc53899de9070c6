//! Keeps the position of a named subscription in a file.

use super::{
    Position, Progress,
    inbox::Step,
    journal::{Journal, if_found},
    ledger::Ledger,
    position::decode,
    predecessor::{self, Candidate, Contact},
};
use crate::{
    api::v1,
    explanation::Explanation,
    fault::{CallError, CallResult, WorkError as _, other},
    forks::Private,
    link::{Link, Policy, RETRY_DELAY},
    state_dir::file_name,
};
use roundelay::{
    file::{self, Staged},
    host::thread::spawn_blocking,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs::{self, File, TryLockError},
    io::ErrorKind,
    mem::take,
    path::{Path, PathBuf},
};
use tokio::{sync::watch, time::sleep};

/// The longest name of a subscription, in bytes.
const NAME_BYTES_MAX: usize = 64;
/// The extension of a place whose progress has gone to another agent.
const MOVED: &str = "moved";

/// The place of a subscription, which only this process uses.
#[derive(Debug)]
pub struct Place {
    pub path: PathBuf,
    /// The position at the start. None for a new subscription.
    pub saved: Option<Position>,
    /// The replaced agent whose progress this place has just taken over.
    pub predecessor: Option<String>,
    subject: String,
    contact: Option<Contact>,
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
    lock: Private<File>,
}

/// Says when a saved position has to survive a power failure. It always survives a crash of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    Now,
    /// With the next save that needs it.
    Later,
}

/// A position that is ready to be saved.
#[derive(Debug)]
pub struct Update(Position, Change);

#[derive(Debug)]
enum Change {
    Replace(Staged, Vec<u8>),
    Append(String, Durability),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Record {
    /// The command and its topic. The cursor skips other topics, so it must not be used for them.
    subject: String,
    position: Position,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    contact: Option<Contact>,
}

impl Place {
    /// Opens the place at the agent of a link. A new one takes over the progress at an agent that was replaced.
    pub async fn find(
        link: &mut Link,
        dir: Option<PathBuf>,
        name: String,
        subject: String,
    ) -> CallResult<Self> {
        let status = link.repeat(Policy::Prompt, Link::local_status).await?;
        let contact = Some(Contact::of(link, &status));

        let open = move || {
            let place = Self::open(dir.as_deref(), &status.node, &name, &subject)?;
            let candidates = if place.saved.is_none() { place.candidates() } else { Vec::new() };
            CallResult::Ok((place, candidates))
        };
        let (mut place, candidates) = spawn_blocking(open).await??;
        place.contact = contact;

        match Box::pin(predecessor::choose(link, candidates, &place.path)).await? {
            Some(chosen) => spawn_blocking(move || place.take_over(chosen).map(|()| place)).await?,
            None => place.unless_moved(),
        }
    }

    /// Each agent has a directory of its own, because machines may share a home directory.
    fn open(dir: Option<&Path>, agent: &str, name: &str, subject: &str) -> CallResult<Self> {
        let dir = dir.ok_or_else(|| {
            CallError::misconfigured(Explanation::either(
                "--as needs a directory, and this user has no home; add --state-dir DIR",
                "a named stream needs a directory, and this user has no home; set `state_dir`",
            ))
        })?;
        check_expanded(dir)?;

        let dir = dir.join("subscriptions").join(file_name(agent));
        // Several users may share the directory, so only the files are private.
        fs::create_dir_all(&dir).and_then(|()| file::sync_name(&dir)).map_err(|error| {
            let reason = Explanation::option("state-dir")
                .map(|it| format!("cannot create {}: {error}; choose another {it}", dir.display()));
            CallError::misconfigured(reason.caused_by(error))
        })?;

        Self::open_file(dir.join(format!("{}.json", file_name(name))), name, subject)
    }

    fn open_file(path: PathBuf, name: &str, subject: &str) -> CallResult<Self> {
        let shown = path.display();
        let unusable = |error: std::io::Error| {
            let reason = format!("cannot use {shown}: {error}; check its permissions");
            CallError::misconfigured(Explanation::from(reason).caused_by(error))
        };
        let lock =
            Private::open(|| file::create(&path.with_extension("lock"))).map_err(unusable)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                let user = Explanation::either("process", "stream or process");
                CallError::misconfigured(user.map(|it| {
                    format!(
                        "another {it} uses the subscription {name}; stop it, or choose another name"
                    )
                }))
            }
            TryLockError::Error(error) => unusable(error),
        })?;

        file::make_private(&path);
        let damaged = |error| {
            CallError::misconfigured(format!(
                "{shown} is damaged ({error}); restore it, or remove it if the subscription may start anew"
            ))
        };
        let journal = Journal::new(path.with_extension("journal"));
        let content = if_found(fs::read(&path)).map_err(unusable)?;
        let record = content.map(|it| parse(&it, &journal)).transpose().map_err(damaged)?;

        if let Some(Record { subject, .. }) = record.as_ref().filter(|it| it.subject != subject) {
            return Err(CallError::misconfigured(format!(
                "the name {name} belongs to `roundelay {subject}`; choose another name, or remove {shown} if \
                 that subscription is no longer needed"
            )));
        }

        let (saved, contact) = record.map_or((None, None), |it| (Some(it.position), it.contact));
        let ledger = match &saved {
            Some(Position::Cursor(cursor)) => {
                Ledger::take_from(&mut decode(cursor).map_err(damaged)?)
            }
            _ => Ledger::default(),
        };
        Ok(Self {
            path,
            saved,
            predecessor: None,
            subject: subject.to_owned(),
            contact,
            name: name.to_owned(),
            committed: watch::Sender::default(),
            skipped: watch::Sender::default(),
            failing: watch::Sender::default(),
            ledger,
            changed: BTreeSet::new(),
            journal,
            lock,
        })
    }

    /// Waits for the handlers that a killed subscriber of this name has left. Their witnesses share the returned lock.
    pub async fn lock_handlers(&self, on_wait: impl Future<Output = ()>) -> CallResult<File> {
        let path = self.path.with_extension("handlers");
        let failure = |error| failure("use", &path, error);
        let lock = file::create(&path).map_err(failure)?;

        let mut on_wait = Some(on_wait);
        loop {
            match lock.try_lock() {
                Ok(()) => return Ok(lock),
                Err(TryLockError::Error(error)) => return Err(failure(error)),
                Err(TryLockError::WouldBlock) => match on_wait.take() {
                    Some(on_wait) => on_wait.await,
                    None => sleep(RETRY_DELAY).await,
                },
            }
        }
    }

    /// Notes that the subscriber is about to apply a rumor.
    fn begin(&mut self, rumor: &v1::Rumor) {
        if self.ledger.version(&rumor.topic).is_none() {
            self.note_change(rumor);
        }
        self.ledger.begin(rumor);
    }

    /// Notes that the subscriber has applied a rumor.
    fn finish(&mut self, rumor: &v1::Rumor) {
        self.ledger.finish(rumor);
        self.note_change(rumor);
    }

    /// Notes the progress of an inbox. Returns the position to [save](Self::save), unless that would change nothing.
    pub fn advance(&mut self, progress: Progress, durability: Durability) -> Option<Position> {
        for step in &progress.steps {
            match step {
                Step::Begin(value) => self.begin(value),
                Step::Finish(value) => self.finish(value),
            }
        }

        let needs_sync = durability == Durability::Now && self.journal.lacks_sync;
        if progress.position.is_none() && self.changed.is_empty() && !needs_sync {
            return None;
        }

        let earlier = || self.committed.borrow().clone().or_else(|| self.saved.clone());
        let position = progress.position.or_else(earlier)?;
        (needs_sync || !self.has_saved(&position)).then_some(position)
    }

    pub fn save(&mut self, position: Position, durability: Durability) -> CallResult<()> {
        let update = self.stage_for(position, durability)?;
        self.commit(update)
    }

    fn has_saved(&self, position: &Position) -> bool {
        self.changed.is_empty() && self.committed.borrow().as_ref() == Some(position)
    }

    /// Prepares to save a position, together with the finished values.
    pub fn stage(&mut self, position: Position) -> CallResult<Update> {
        self.stage_for(position, Durability::Now)
    }

    fn stage_for(&mut self, position: Position, durability: Durability) -> CallResult<Update> {
        let Position::Cursor(cursor) = &position else {
            return Ok(Update(position.clone(), self.replacement(position)?));
        };

        let mut cursor = decode(cursor)?;
        self.changed.extend(self.ledger.shorten(&mut cursor));
        let short = cursor.encode();

        let change = if self.journal.has_room(durability) {
            let line = self.journal.line(short.clone(), &self.changed, &self.ledger)?;
            Change::Append(line, durability)
        } else {
            self.replacement(Position::Cursor(self.ledger.complete(cursor).encode()))?
        };
        Ok(Update(Position::Cursor(short), change))
    }

    pub fn commit(&mut self, Update(position, change): Update) -> CallResult<()> {
        self.apply(change)?;
        self.changed.clear();
        self.committed.send_replace(Some(position));
        Ok(())
    }

    /// Returns the places of this name and subject at other agents. A damaged one may be among them.
    fn candidates(&self) -> Vec<Candidate> {
        let agents = self.path.ancestors().nth(2).and_then(|dir| fs::read_dir(dir).ok());
        let candidate = |agent: fs::DirEntry| {
            let path = agent.path().join(self.path.file_name()?);
            let record = match fs::read(&path).map_err(|error| error.kind()) {
                // The files of other users are private.
                Err(
                    ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied,
                ) => {
                    return None;
                }
                content => content.ok().and_then(|it| serde_json::from_slice::<Record>(&it).ok()),
            };

            let fits = record.as_ref().is_none_or(|it| it.subject == self.subject);
            let agent = agent.file_name().to_string_lossy().into_owned();
            fits.then(|| Candidate { agent, path, contact: record.and_then(|it| it.contact) })
        };

        let mut all: Vec<_> =
            agents.into_iter().flatten().flatten().filter_map(candidate).collect();
        all.sort_by(|one, other| one.agent.cmp(&other.agent));
        all
    }

    /// Moves the progress here. The former file stays under another name, in case its agent returns with a reader of its own.
    fn take_over(&mut self, Candidate { agent, path, .. }: Candidate) -> CallResult<()> {
        let mut former = Self::open_file(path, &self.name, &self.subject)?;
        let source = former.path.clone();
        let failure = |error| failure("move", &source, error);

        let handlers = if_found(File::open(former.path.with_extension("handlers")));
        if handlers.map_err(failure)?.is_some_and(|it| it.try_lock().is_err()) {
            let reason = "are still running; try again when they have ended";
            return Err(CallError::misconfigured(format!("handlers of {} {reason}", self.name)));
        }

        let position = former.saved.take().ok_or_else(|| failure(ErrorKind::NotFound.into()))?;
        former.apply(former.replacement(position.clone())?)?;
        self.apply(self.replacement(position.clone())?)?;

        file::rename(&former.path, &former.path.with_extension(MOVED))
            .and_then(|()| if_found(fs::remove_file(self.path.with_extension(MOVED))))
            .map_err(failure)?;

        self.saved = Some(position);
        self.ledger = take(&mut former.ledger);
        self.predecessor = Some(agent);
        Ok(())
    }

    /// Refuses to start over if a reader at another agent has taken the progress.
    fn unless_moved(self) -> CallResult<Self> {
        let moved = self.path.with_extension(MOVED);
        if self.saved.is_some() || !moved.exists() {
            return Ok(self);
        }

        Err(CallError::misconfigured(format!(
            "a reader at another agent has taken over the subscription {}; to continue here from where it was then, \
             rename {} to {}, or remove that file to start over",
            self.name,
            moved.display(),
            self.path.display()
        )))
    }

    fn note_change(&mut self, rumor: &v1::Rumor) {
        if !rumor.version.is_empty() {
            self.changed.insert(rumor.topic.clone());
        }
    }

    fn replacement(&self, position: Position) -> CallResult<Change> {
        let record =
            Record { subject: self.subject.clone(), position, contact: self.contact.clone() };
        let content = serde_json::to_vec(&record).map_err(other)?;
        let staged = Staged::private(self.path.with_extension("new"), &self.path, &content);
        Ok(Change::Replace(staged.map_err(|error| failure("write", &self.path, error))?, content))
    }

    fn apply(&mut self, change: Change) -> CallResult<()> {
        let applied = match change {
            Change::Replace(staged, content) => {
                staged.commit().and_then(|()| self.journal.clear(&content))
            }
            Change::Append(line, durability) => self.journal.append(&line, durability),
        };
        applied.map_err(|error| failure("write", &self.path, error))
    }

    /// Moves the journal into the file, which is then complete by itself.
    fn compact(&mut self) -> CallResult<()> {
        let record = parse(&fs::read(&self.path)?, &self.journal)?;
        self.apply(self.replacement(record.position)?)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if self.journal.bytes > 0 {
            // After an error, the journal remains valid.
            let _ = self.compact();
        }

        // A child may have got the file just before it is closed.
        let _ = self.lock.unlock();
    }
}

/// Parses the name of a subscription.
pub fn subscription_name(text: &str) -> Result<String, String> {
    if (1..=NAME_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control) {
        return Ok(text.to_owned());
    }
    Err(format!("a name must have 1 to {NAME_BYTES_MAX} bytes and no control characters"))
}

fn failure(verb: &str, path: &Path, error: std::io::Error) -> CallError {
    CallError::from(error).after(format!("cannot {verb} {}", path.display()))
}

fn parse(content: &[u8], journal: &Journal) -> CallResult<Record> {
    let mut record: Record = serde_json::from_slice(content).map_err(other)?;
    if let Position::Cursor(cursor) = &mut record.position {
        *cursor = journal.replay(content, cursor)?;
    }
    Ok(record)
}

/// Refuses a `~` that no shell has expanded, unless an earlier version has created that directory.
fn check_expanded(dir: &Path) -> CallResult<()> {
    let first = Path::new(dir.iter().next().unwrap_or_default());
    if first.to_string_lossy().starts_with('~') && !first.exists() {
        let reason = "begins with a ~ that no shell has expanded; write the full path";
        return Err(CallError::misconfigured(format!("{} {reason}", dir.display())));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        api::cursor::{Cursor, version_bytes},
        history::{Fingerprint, Group, OrderPosition},
    };
    use roundelay_fuzz::check;
    use std::path::Component;

    #[test]
    fn journal_survives_a_crash_and_ends_with_its_subscriber() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Place::open(Some(dir.path()), "web1", "app", "subscribe").unwrap();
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
    }

    #[test]
    fn agent_whose_progress_was_taken_over_does_not_start_anew() {
        let dir = tempfile::tempdir().unwrap();
        let open = |agent, subject| Place::open(Some(dir.path()), agent, "app", subject).unwrap();
        let position = Position::Cursor(Cursor::default().encode());

        for (agent, subject) in [("web1", "subscribe"), ("web2", "subscribe 'other'")] {
            let mut place = open(agent, subject);
            let update = place.stage(position.clone()).unwrap();
            place.commit(update).unwrap();
        }

        let mut successor = open("web3", "subscribe");
        let [candidate] = successor.candidates().try_into().unwrap();
        successor.take_over(candidate).unwrap();
        drop(successor);

        assert_eq!(open("web3", "subscribe").saved, Some(position));
        assert!(open("web1", "subscribe").unless_moved().is_err());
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
                contact: None,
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
