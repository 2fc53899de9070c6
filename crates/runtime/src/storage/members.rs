//! Remembers the members of the group, in two text files of the data directory.
//!
//! `members.txt` has a line `name host:port` for each other member, which operators may edit.
//! `names.txt` has the names of current and recent members, because a delivery contains only a hash
//! of its sender's name. Both files are only hints for the next start, so invalid lines are
//! skipped.

use super::{StorageError, dir_check::DirCheck, file};
use crate::bounded_queue::DriverWaker;
use roundelay_core::Name;
use std::{
    collections::BTreeSet,
    fs, io,
    path::Path,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};
use tokio::sync::oneshot;

const ADDRESSES: &str = "members.txt";
const NAMES: &str = "names.txt";
/// The maximum number of saved addresses. No group has this many members.
const ADDRESSES_MAX: usize = 256;
/// The maximum number of names to read. A node never saves this many.
const NAMES_READ_MAX: usize = 1 << 16;
/// How often the thread checks whether the data directory is still there.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The name of a member and its address, `host:port`.
pub(crate) type Contact = (Name, String);

/// What a node knows about the members of its group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Roster {
    /// The names and addresses of the other members.
    pub(crate) contacts: Vec<Contact>,
    /// The names of members and former members.
    pub(crate) names: BTreeSet<Name>,
}

/// The files of a running node. A thread writes them, because a disk may be slow, and also checks whether the
/// data directory is still there.
pub(crate) struct Members {
    known: Roster,
    changes: mpsc::Sender<Roster>,
    lost: oneshot::Receiver<StorageError>,
}

impl Members {
    /// Reads the files of an earlier instance, and starts the thread. If the directory is lost, the thread wakes
    /// the driver.
    pub(crate) fn open(dir: &Path, dir_check: DirCheck, driver: DriverWaker) -> io::Result<Self> {
        let (known, dir) = (load(dir), dir.to_owned());
        let (changes, next) = mpsc::channel();
        let (report, lost) = oneshot::channel();
        thread::Builder::new().name("roundelay-members".into()).spawn(move || {
            while let Ok(()) = save_next(&dir, &next) {
                if dir_check.check().is_ok() {
                    continue;
                }
                // Gives the operator a moment to move the directory back.
                thread::sleep(CHECK_INTERVAL);
                if let Err(error) = dir_check.check() {
                    // The send fails if the node has stopped.
                    drop(report.send(error));
                    return driver.wake();
                }
            }
        })?;
        Ok(Self { known, changes, lost })
    }

    /// Returns the error once the data directory has been lost.
    pub(crate) fn take_lost(&mut self) -> Option<StorageError> {
        self.lost.try_recv().ok()
    }

    pub(crate) fn known(&self) -> &Roster {
        &self.known
    }

    /// Replaces the files, if anything has changed.
    pub(crate) fn save(&mut self, known: Roster) {
        if known != self.known {
            // If the thread has ended, the files stay as they are.
            let _ = self.changes.send(known.clone());
            self.known = known;
        }
    }
}

/// Waits up to `CHECK_INTERVAL` for a change, and saves it. Returns an error when the node has stopped.
fn save_next(dir: &Path, changes: &mpsc::Receiver<Roster>) -> Result<(), RecvTimeoutError> {
    let known = match changes.recv_timeout(CHECK_INTERVAL) {
        Ok(known) => changes.try_iter().last().unwrap_or(known),
        Err(RecvTimeoutError::Timeout) => return Ok(()),
        Err(stopped) => return Err(stopped),
    };
    if let Err(error) = save(dir, &known) {
        let dir = dir.display();
        tracing::warn!(%error, "cannot save the addresses of the other members in {dir}");
    }
    Ok(())
}

fn load(dir: &Path) -> Roster {
    let read = |file| fs::read_to_string(dir.join(file)).unwrap_or_default();
    let (addresses, names) = (read(ADDRESSES), read(NAMES));
    let lines = addresses.lines().filter(|line| !line.trim_start().starts_with('#'));
    let names = names.lines().filter_map(|line| Name::new(line).ok());
    Roster {
        contacts: lines.filter_map(parse_contact).take(ADDRESSES_MAX).collect(),
        names: names.take(NAMES_READ_MAX).collect(),
    }
}

fn parse_contact(line: &str) -> Option<Contact> {
    let (name, address) = line.trim().split_once([' ', '\t'])?;
    let address = address.trim();
    let is_address = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    Some((Name::new(name).ok()?, address.to_owned())).filter(|_| is_address)
}

fn save(dir: &Path, known: &Roster) -> io::Result<()> {
    let contacts = known.contacts.iter().take(ADDRESSES_MAX);
    replace(dir, ADDRESSES, contacts.map(|(name, address)| format!("{name} {address}")))?;
    replace(dir, NAMES, known.names.iter().map(ToString::to_string))
}

/// Replaces a file with these lines as a whole.
fn replace(dir: &Path, name: &str, lines: impl Iterator<Item = String>) -> io::Result<()> {
    let text: String = lines.map(|line| line + "\n").collect();
    file::replace(&dir.join(name), text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::name;

    #[test]
    fn unreadable_lines_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(load(dir.path()), Roster::default());
        let contacts = [("web1", "10.0.0.4:7464"), ("web2", "[::1]:7")];
        let known = Roster {
            contacts: contacts.map(|(member, address)| (name(member), address.to_owned())).into(),
            names: ["web1", "web3"].map(name).into(),
        };
        save(dir.path(), &known).unwrap();
        assert_eq!(load(dir.path()), known);
        fs::write(dir.path().join(ADDRESSES), "web1\n\nweb2  h:x\n# web3 h:1\nweb4\th:1 \n")
            .unwrap();
        fs::write(dir.path().join(NAMES), "\nweb 3\nweb5").unwrap();
        let known =
            Roster { contacts: vec![(name("web4"), "h:1".into())], names: [name("web5")].into() };
        assert_eq!(load(dir.path()), known);
    }
}
