//! Keeps the records of jobs in the data directory, for a restart of all members.
//!
//! A thread writes the file after each change. A lost record merely lets its job run once more.

use super::file;
use crate::{
    sync::lock,
    wire::{
        jobs::{from_jobs, to_jobs},
        v1,
    },
};
use prost::Message as _;
use roundelay_core::jobs::{Message, Record};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
};

const FILE: &str = "jobs";

/// The file of a running node. Dropping it waits until the last change is written.
pub(crate) struct JobFile {
    path: PathBuf,
    /// The records that no thread has begun to write.
    unwritten: Arc<Mutex<Option<Vec<Record>>>>,
    writer: Option<JoinHandle<()>>,
}

impl JobFile {
    pub(crate) fn new(dir: &Path) -> Self {
        Self { path: dir.join(FILE), unwritten: Arc::default(), writer: None }
    }

    /// Reads the records of an earlier instance.
    pub(crate) fn load(&self) -> Vec<Record> {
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

    /// Replaces the file on another thread, because a disk may be slow.
    pub(crate) fn save(&mut self, records: Vec<Record>) {
        // A thread that has not taken the previous records yet writes these instead.
        let mut unwritten = lock(&self.unwritten);
        if unwritten.replace(records).is_some() && self.writer.is_some() {
            return;
        }
        let (path, unwritten, earlier) =
            (self.path.clone(), Arc::clone(&self.unwritten), self.writer.take());
        let writer = thread::Builder::new().name("roundelay-jobs".into()).spawn(move || {
            earlier.map(JoinHandle::join);
            let records = lock(&unwritten).take();
            if let Some(Err(error)) = records.map(|records| write(&path, records)) {
                tracing::warn!(%error, "cannot save the job records in {}", path.display());
            }
        });
        self.writer =
            writer.inspect_err(|error| tracing::warn!(%error, "cannot save the job records")).ok();
    }
}

impl Drop for JobFile {
    fn drop(&mut self) {
        self.writer.take().map(JoinHandle::join);
    }
}

fn decode(bytes: &[u8]) -> Option<Vec<Record>> {
    Some(to_jobs(v1::Jobs::decode(file::unseal(bytes)?).ok()?).ok()?.records)
}

fn write(path: &Path, records: Vec<Record>) -> io::Result<()> {
    let message = Message { view: 0, exchange: 0, is_reply: false, records };
    file::replace(path, &file::seal(&from_jobs(&message)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_core::tokenring::LockName;

    #[test]
    fn last_change_is_saved_and_damage_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let records =
            |forgotten| vec![Record { forgotten, ..Record::new(LockName::default_lock()) }];
        let mut file = JobFile::new(dir.path());
        (1..=100).for_each(|number| file.save(records(number)));
        drop(file);
        let file = JobFile::new(dir.path());
        assert_eq!(file.load(), records(100));
        let mut bytes = fs::read(&file.path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&file.path, bytes).unwrap();
        assert_eq!(file.load(), []);
    }
}
