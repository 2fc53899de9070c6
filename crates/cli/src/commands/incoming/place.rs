//! The file in which a named subscription keeps its position.

use super::batch::Position;
use anyhow::Context as _;
use roundelay::file::{self, Staged};
use roundelay_client::link::RETRY_DELAY;
use roundelay_program::{Usage, output::Output};
use serde::{Deserialize, Serialize};
use std::{
    env,
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};
use tokio::time::sleep;

/// The place of a subscription, which only this process uses.
pub(super) struct Place {
    pub(super) path: PathBuf,
    /// The position at the start. None for a new subscription.
    pub(super) saved: Option<Position>,
    subject: String,
    _lock: File,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Record {
    /// The command and its topic. The cursor skips other topics, so it must not be used for them.
    subject: String,
    position: Position,
}

impl Place {
    /// Each agent has a directory of its own, because machines may share a home directory.
    pub(super) fn open(
        dir: Option<&Path>,
        agent: &str,
        name: &str,
        subject: &str,
    ) -> Result<Self, Usage> {
        let dir = dir.map(Path::to_owned).or_else(default_dir).ok_or_else(|| {
            Usage("--as needs a directory, and this user has no home; add --state-dir DIR".into())
        })?;
        let dir = dir.join("subscriptions").join(file_name(agent));
        // Several users may share the directory, so only the files are private.
        fs::create_dir_all(&dir).and_then(|()| file::sync_name(&dir)).map_err(|error| {
            Usage(format!("cannot create {}: {error}; choose another --state-dir", dir.display()))
        })?;

        let path = dir.join(format!("{}.json", file_name(name)));
        let shown = path.display();
        let unusable = |error| Usage(format!("cannot use {shown}: {error}; check its permissions"));
        let lock = file::create(&path.with_extension("lock")).map_err(unusable)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => Usage(format!(
                "another process uses the subscription {name}; stop it, or choose another name"
            )),
            TryLockError::Error(error) => unusable(error),
        })?;

        file::make_private(&path);
        let record: Option<Record> = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            read => Some(serde_json::from_slice(&read.map_err(unusable)?).map_err(|error| {
                Usage(format!(
                    "{shown} is damaged ({error}); restore it, or remove it if the subscription may start anew"
                ))
            })?),
        };
        if let Some(Record { subject, .. }) = record.as_ref().filter(|it| it.subject != subject) {
            return Err(Usage(format!(
                "the name {name} belongs to `roundelay {subject}`; choose another name, or remove {shown} if \
                 that subscription is no longer needed"
            )));
        }
        let saved = record.map(|record| record.position);
        Ok(Self { path, saved, subject: subject.to_owned(), _lock: lock })
    }

    /// Waits for the handlers that a killed subscriber of this name has left. Their witnesses share the returned lock.
    pub(super) async fn lock_handlers(&self, output: &Output) -> anyhow::Result<File> {
        let path = self.path.with_extension("handlers");
        let failure = || format!("cannot use {}", path.display());
        let lock = file::create(&path).with_context(failure)?;

        let mut is_explained = false;
        loop {
            match lock.try_lock() {
                Ok(()) => return Ok(lock),
                Err(TryLockError::Error(error)) => return Err(error).with_context(failure),
                Err(TryLockError::WouldBlock) if is_explained => sleep(RETRY_DELAY).await,
                Err(TryLockError::WouldBlock) => {
                    is_explained = true;
                    output.stderr_line("waiting for the handlers of the previous subscriber").await;
                }
            }
        }
    }

    pub(super) fn stage(&self, position: Position) -> anyhow::Result<Staged> {
        let record = serde_json::to_vec(&Record { subject: self.subject.clone(), position })?;
        let staged = Staged::private(self.path.with_extension("new"), &self.path, &record);
        staged.with_context(|| self.failure())
    }

    pub(super) fn commit(&self, staged: Staged) -> anyhow::Result<()> {
        staged.commit().with_context(|| self.failure())
    }

    fn failure(&self) -> String {
        format!("cannot write {}", self.path.display())
    }
}

/// Reads the position that was saved last, if there is one.
pub(super) fn read_position(path: &Path) -> Option<Position> {
    serde_json::from_slice::<Record>(&fs::read(path).ok()?).ok().map(|record| record.position)
}

/// The state directory of a systemd service, or that of the user.
fn default_dir() -> Option<PathBuf> {
    let variable = |name| env::split_paths(&env::var_os(name)?).find(|path| path.is_absolute());
    let user = variable("XDG_STATE_HOME").or_else(|| Some(env::home_dir()?.join(".local/state")));
    variable("STATE_DIRECTORY").or_else(|| Some(user?.join("roundelay")))
}

/// Escapes the characters that have a meaning in a path.
fn file_name(name: &str) -> String {
    let name = name.replace('%', "%25").replace('/', "%2F");
    name.strip_prefix('.').map_or_else(|| name.clone(), |rest| format!("%2E{rest}"))
}

#[cfg(test)]
mod tests {
    use super::{
        super::batch::{Group, Landmark},
        *,
    };
    use roundelay_fuzz::check;
    use std::path::Component;

    #[test]
    fn fuzz_places_survive_encoding() {
        check(2_000, |random| {
            let position = match random.below(2) {
                0 => Position::Cursor(random.corrupt(b"any bytes").into()),
                _ => Position::Order {
                    group: Group { id: random.number(), epoch: random.number() },
                    next: random.number(),
                    landmark: (random.below(2) == 0)
                        .then(|| Landmark { position: random.number(), checksum: 7 }),
                },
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
