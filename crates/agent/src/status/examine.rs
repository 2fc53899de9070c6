//! The checks of `roundelay doctor` that only the agent can run, because only it has access to its
//! data directory and keys.

use crate::group::{
    GroupState,
    recovery::{ASKED_AT_ONCE, Inquiry, last_view},
};
use crate::messages::Messages;
use futures_util::future::OptionFuture;
use roundelay::{
    Credentials, FailedLink, Name, Node, StorageError,
    host::{disk, thread::spawn_blocking},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::v1;
use roundelay_program::args::Keys;
use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

/// The file that tests the disk. Its name is fixed, so that leftovers do not accumulate.
const PROBE: &str = "doctor.probe";
/// The time limit for the disk when metrics are read.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);
/// The time limit for the test of the disk.
const PROBE_TIMEOUT: Duration = Duration::from_secs(8);

pub(crate) struct Examiner {
    pub(crate) node: Node,
    pub(crate) group: Arc<GroupState>,
    pub(crate) messages: Arc<Messages>,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) keys: Keys,
    pub(crate) lease_ms: Option<u64>,
    /// Two tests of the disk would remove each other's file, and each would block a thread on a disk that hangs.
    pub(crate) disk_turn: Arc<Mutex<()>>,
}

impl Examiner {
    /// Checks the disk, the certificate and the links, and reports what the agent remembers of its group.
    pub(crate) async fn examine(&self) -> v1::ExamineResponse {
        let is_changing = self.node.brief_status().await.change.is_some_and(|it| it.wedged);
        self.add_group(self.examine_machine().await, is_changing).await.0
    }

    /// Runs the checks that ask no other agent.
    pub(crate) async fn examine_machine(&self) -> v1::ExamineResponse {
        let failed = self.node.failed_links().into_iter().filter(|link| link.peer.is_some());
        let convert = |FailedLink { peer, address, reason, is_refused }| v1::FailedLink {
            peer: peer.unwrap_or_default(),
            address,
            reason,
            refused: is_refused,
        };
        let failed_links = failed.chain(self.group.refusing_members()).map(convert).collect();

        let disk = OptionFuture::from(self.data_dir.as_deref().map(|dir| self.test_disk(dir)));
        let (disk, certificate) = tokio::join!(disk, self.read_certificate());
        let future_topics = self.messages.rumors.future_topics();
        v1::ExamineResponse {
            future_topics,
            unfit: super::fitness::unfitness(&self.node),
            disk,
            certificate,
            failed_links,
            lease_ms: self.lease_ms,
            ..<_>::default()
        }
    }

    /// Adds the last members. If the group may need a recovery, it asks the other agents for them and for their data.
    /// Also returns an agent that knows more, and cannot be asked.
    pub(crate) async fn add_group(
        &self,
        machine: v1::ExamineResponse,
        is_changing: bool,
    ) -> (v1::ExamineResponse, Option<String>) {
        let own = last_view(&self.node).await;

        // One member and the witness are a majority, but may be unable to finish a change.
        let may_be_stuck = is_changing && !own.witness.is_empty();
        if self.group.has(Need::Majority) && !may_be_stuck {
            let is_member = self.node.view().is_some();
            let examined = v1::ExamineResponse {
                last_members: own.members,
                witness: own.witness,
                blank: !is_member,
                recovers: is_member,
                ..machine
            };
            return (examined, None);
        }

        let inquiry = Inquiry::run(&self.node, ASKED_AT_ONCE).await;
        let better_informed = inquiry.better_informed();
        let examined = v1::ExamineResponse {
            blank: own.stored == 0 || own.stored < inquiry.last.view,
            recovers: inquiry.has_member(),
            has_former_data: inquiry.has_only_former_data(),
            needs_anyway: inquiry.needs_choice(),
            witness_is_ahead: inquiry.is_witness_ahead(&self.node).await,
            blank_members: inquiry.blank_members(),
            last_members: inquiry.last.members,
            witness: inquiry.last.witness,
            ..machine
        };
        (examined, better_informed)
    }

    /// Tests the disk on another thread, because this one serves all clients.
    async fn test_disk(&self, dir: &Path) -> v1::Disk {
        let node = self.node.clone();
        let path = dir.to_owned();
        let test = async {
            let turn = Arc::clone(&self.disk_turn).lock_owned().await;
            let began = Instant::now();
            spawn_blocking(move || {
                let _turn = turn;
                disk(&path, node.check_data_dir().map_err(cause), began)
            })
            .await
        };

        timeout(PROBE_TIMEOUT, test).await.ok().and_then(Result::ok).unwrap_or_else(|| v1::Disk {
            directory: dir.display().to_string(),
            problem: format!(
                "the disk has not answered for {PROBE_TIMEOUT:?}; check the disk and its mount"
            ),
            ..<_>::default()
        })
    }

    async fn read_certificate(&self) -> Option<v1::Certificate> {
        let files = self.keys.credentials()?;
        let node = self.node.clone();

        let read = spawn_blocking(move || v1::Certificate {
            in_use: node.credentials().map(|used| Box::new(certificate(&used, node.name()))),
            ..certificate(&files, node.name())
        });
        read.await.ok()
    }
}

/// The free bytes in the data directory. None without one, or if the disk does not respond.
pub(crate) async fn free_bytes(data_dir: Option<PathBuf>) -> Option<u64> {
    let dir = data_dir?;
    let space = spawn_blocking(move || disk::free_bytes(&dir).ok());
    timeout(DISK_TIMEOUT, space).await.ok()?.ok()?
}

/// Examines a data directory that no node has opened yet, and creates it if necessary.
pub(crate) fn unused_disk(dir: &Path) -> v1::Disk {
    // Two tests at once would remove each other's file.
    static TURN: std::sync::Mutex<()> = std::sync::Mutex::new(());
    let _turn = TURN.lock();

    disk(dir, roundelay::file::create_dir(dir), Instant::now())
}

fn disk(dir: &Path, files: io::Result<()>, began: Instant) -> v1::Disk {
    let directory = dir.display().to_string();
    match files.and_then(|()| probe(dir, began)) {
        Ok((took, free_bytes)) => v1::Disk {
            directory,
            sync_us: took.as_micros() as u64,
            free_bytes,
            set_aside: damaged_files(dir),
            ..<_>::default()
        },
        // The agent has no free bytes there, whatever is left for root or beyond a quota.
        Err(error) if disk::is_full(&error) => v1::Disk { directory, ..v1::Disk::default() },
        Err(error) => v1::Disk { directory, problem: error.to_string(), ..v1::Disk::default() },
    }
}

fn damaged_files(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let damaged =
        entries.filter(|it| it.path().extension().is_some_and(|it| it == roundelay::file::DAMAGED));
    damaged.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Removes the name of the directory from an error, because the finding has it already.
fn cause(error: StorageError) -> io::Error {
    match error {
        StorageError::Io { source, .. } => source,
        error => io::Error::other(error),
    }
}

/// Measures how long a small durable write takes, and the free bytes.
fn probe(dir: &Path, began: Instant) -> io::Result<(Duration, u64)> {
    let path = dir.join(PROBE);
    let mut file = File::create(&path)?;
    let written = file.write_all(&[0; 4096]).and_then(|()| disk::sync_all(&file));
    let took = began.elapsed();

    let removed = fs::remove_file(&path);
    written.and(removed)?;
    Ok((took, disk::free_bytes(dir)?))
}

pub(crate) fn certificate(credentials: &Credentials, name: &Name) -> v1::Certificate {
    let seconds =
        |time: SystemTime| time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    match credentials.validity(name) {
        Ok(None) => v1::Certificate::default(),
        Ok(Some((from, until))) => v1::Certificate {
            valid_from: seconds(from),
            valid_until: seconds(until),
            ..<_>::default()
        },
        Err(error) => v1::Certificate { problem: error.to_string(), ..<_>::default() },
    }
}
