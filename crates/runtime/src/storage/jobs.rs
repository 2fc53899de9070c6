//! Keeps the records of jobs in the data directory, for a restart of all members.
//!
//! A thread writes the file after each change. A lost record merely lets its job run once more.

use super::{
    checksum::{seal, unseal},
    saver::Saver,
};
use crate::{
    file,
    wire::{
        jobs::{from_jobs, to_jobs},
        v1,
    },
};
use prost::Message as _;
use roundelay_core::scheduler::{Job, Message};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

pub(super) const FILE: &str = "jobs";

/// The file of a running node. Dropping it waits until the last change is written.
pub(crate) struct JobFile {
    path: PathBuf,
    saver: Saver<Message>,
}

impl JobFile {
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        let path = dir.join(FILE);
        let what = format!("the job records in {}", path.display());

        let target = path.clone();
        let saver = Saver::start(what, move |records| file::replace(&target, &encode(records)))?;
        Ok(Self { path, saver })
    }

    /// Reads the records of an earlier instance.
    pub(crate) fn load(&self) -> Vec<Arc<Job>> {
        let records = match fs::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Vec::new(),
            bytes => bytes.ok().and_then(|bytes| decode(&bytes)),
        };

        records.unwrap_or_else(|| {
            let path = self.path.display();
            tracing::warn!("cannot read the job records in {path}; those of the other members will replace them");
            Vec::new()
        })
    }

    /// Replaces the file in the background.
    pub(crate) fn save(&self, records: Vec<Arc<Job>>) {
        self.saver.save(message(records));
    }
}

/// The file contains the same message that members use to exchange records.
fn message(records: Vec<Arc<Job>>) -> Message {
    Message::new(0, 0, false, records)
}

fn encode(message: &Message) -> Vec<u8> {
    seal(&from_jobs(message))
}

fn decode(bytes: &[u8]) -> Option<Vec<Arc<Job>>> {
    let jobs = v1::Jobs::decode(unseal(bytes)?).ok()?;
    let message = to_jobs(jobs).ok()?;
    Some(message.jobs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::tests::random::check;
    use roundelay_core::{jobs::Record, tokenring::LockName};

    #[test]
    fn fuzz_damaged_file_yields_no_other_records() {
        check(1_000, |random| {
            let records = random.jobs().jobs;
            let bytes = encode(&message(records.clone()));
            assert_eq!(decode(&bytes).as_ref(), Some(&records));

            // An empty list lets the records of the other members take over, as no file does.
            let found = decode(&random.corrupt(&bytes)).unwrap_or_default();
            assert!(found.is_empty() || found == records, "{found:?}");
        });
    }

    #[test]
    fn fuzz_accepted_records_can_be_saved_again() {
        check(1_000, |random| {
            let bytes = encode(&message(random.jobs().jobs));
            let body = random.corrupt(unseal(&bytes).unwrap());
            let resealed = [&crc32fast::hash(&body).to_be_bytes()[..], &body].concat();

            if let Some(records) = decode(&resealed) {
                assert_eq!(decode(&encode(&message(records.clone()))), Some(records));
            }
        });
    }

    #[test]
    fn last_change_is_saved_and_damage_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let record = |forgotten| Record { forgotten, ..Record::new(LockName::default_lock()) };
        let records = |forgotten| vec![Arc::new(Job::from(record(forgotten)))];

        let file = JobFile::open(dir.path()).unwrap();
        for number in 1..=100 {
            file.save(records(number));
        }
        drop(file);

        let file = JobFile::open(dir.path()).unwrap();
        assert_eq!(file.load(), records(100));

        let mut bytes = fs::read(&file.path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&file.path, bytes).unwrap();
        assert_eq!(file.load(), []);
    }
}
