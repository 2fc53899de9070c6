//! Finds descendants with `ps`, on systems where a process cannot adopt orphans.
//!
//! An orphan becomes a child of process 1, so its parent no longer shows where it came from. It still counts as a
//! descendant if one of these holds:
//!
//! * An earlier search has found it.
//! * Its environment has the mark of the command.
//! * It is new, and in the process group of the command. macOS may hide the environment of its own programs.
//!
//! So a process escapes if it leaves the group, loses its parent before a search, and does not show the mark.

use super::{Process, Processes, reap_children};
use roundelay_client::boot;
use rustix::{
    io::Errno,
    process::{Pid, Signal, getpgrp, getpid, test_kill_process},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    env, io,
    os::unix::process::CommandExt as _,
    process::{Command, Stdio},
    sync::{LazyLock, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// The marks of all locks that a process runs under, with the innermost one last.
const MARKS: &str = "_ROUNDELAY_MARKS";
/// The flag that makes `ps` print the environment after the arguments.
const WITH_ENVIRONMENT: &str = if cfg!(target_os = "macos") { "-E" } else { "e" };
/// A search is not repeated within this time only to learn that a known descendant still runs.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Portable;

/// The id of a process with its start time, because ids are used again.
type Identity = (i32, String);

/// A line of `ps`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Row {
    identity: Identity,
    parent: i32,
    group: i32,
    /// The arguments and the environment.
    text: String,
}

#[derive(Default)]
struct Tracker {
    mark: Option<String>,
    /// The process group of the command, and the processes that had it before the command.
    group: Option<(i32, BTreeSet<Identity>)>,
    /// The result of the last search, and its time.
    found: Vec<Row>,
    searched: Option<Instant>,
    /// The children that have nothing to do with the command.
    except: Vec<Pid>,
}

fn tracker() -> MutexGuard<'static, Tracker> {
    static TRACKER: LazyLock<Mutex<Tracker>> = LazyLock::new(Mutex::default);
    TRACKER.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Processes for Portable {
    fn mark(&self, command: &mut Command) {
        let mark = format!("[{}-{}]", getpid(), boot::now().as_nanos());
        command.env(MARKS, env::var(MARKS).unwrap_or_default() + &mark);
        tracker().mark = Some(mark);
    }

    fn track_descendants(&self) -> io::Result<()> {
        let group = self.own_group();
        let earlier = list()?.into_iter().filter(|row| row.group == group).map(|row| row.identity);

        let mut tracker = tracker();
        tracker.group = Some((group, earlier.collect()));
        // A keeper has inherited its mark from the front.
        tracker.mark = tracker.mark.take().or_else(|| {
            let marks = env::var(MARKS).ok()?;
            Some(marks[marks.rfind('[')?..].to_owned())
        });
        Ok(())
    }

    fn descendants(&self, except: &[Pid]) -> Vec<Process> {
        let mut tracker = tracker();
        tracker.except = except.to_vec();

        // Without a new list, the last one is the best guess.
        let _ = tracker.search();
        drop(tracker);
        self.known_descendants()
    }

    fn known_descendants(&self) -> Vec<Process> {
        let process =
            |row: &Row| Some(Process { id: Pid::from_raw(row.identity.0)?, group: row.group });
        tracker().found.iter().filter_map(process).collect()
    }

    fn is_childless(&self) -> bool {
        reap_children();
        let mut tracker = tracker();

        let is_recent = tracker.searched.is_some_and(|time| time.elapsed() < SEARCH_INTERVAL);
        let mut known = tracker.found.iter().filter_map(|row| Pid::from_raw(row.identity.0));
        if is_recent && known.any(|id| self.is_running(id)) {
            return false;
        }

        // One search can miss a process that forks and exits meanwhile. If one fails, the lock stays for now.
        (0..2).all(|_| tracker.search().is_ok() && tracker.found.is_empty())
    }

    fn name_of(&self, descendant: Pid) -> String {
        let tracker = tracker();
        let row = tracker.found.iter().find(|row| row.identity.0 == descendant.as_raw_pid());
        let program = row.and_then(|row| row.text.split(' ').next()?.rsplit('/').next());
        program.unwrap_or_default().to_owned()
    }

    fn own_group(&self) -> i32 {
        getpgrp().as_raw_pid()
    }

    fn is_running(&self, id: Pid) -> bool {
        test_kill_process(id) != Err(Errno::SRCH)
    }

    fn is_ignored(&self, signal: Signal) -> bool {
        // `nohup` ignores the first of these signals. Shells ignore the other two in background jobs.
        static HANGUP: LazyLock<bool> = LazyLock::new(|| shell_survives("HUP"));
        static INTERRUPT: LazyLock<bool> = LazyLock::new(|| shell_survives("INT"));

        match signal {
            Signal::HUP => *HANGUP,
            Signal::INT | Signal::QUIT => *INTERRUPT,
            _ => false,
        }
    }
}

impl Tracker {
    fn search(&mut self) -> io::Result<()> {
        self.found = self.select(list()?, getpid().as_raw_pid());
        self.searched = Some(Instant::now());
        Ok(())
    }

    /// Returns the descendants of the process `own` among these rows, with parents before their children.
    fn select(&self, mut rows: Vec<Row>, own: i32) -> Vec<Row> {
        let is_excepted =
            |row: &Row| self.except.iter().any(|id| id.as_raw_pid() == row.identity.0);
        rows.retain(|row| row.identity.0 != own && !is_excepted(row));

        let others = self.users_of_other_locks(&rows);
        let is_claimed = |row: &&Row| {
            row.parent == own
                || self.has_mark(row)
                || self.is_likely_descendant(row) && !others.contains(&row.identity.0)
        };

        let claimed: BTreeSet<i32> =
            rows.iter().filter(is_claimed).map(|row| row.identity.0).collect();
        let is_root =
            |row: &mut Row| claimed.contains(&row.identity.0) && !claimed.contains(&row.parent);

        let mut found: Vec<Row> = rows.extract_if(.., is_root).collect();
        let mut next = 0;
        while let Some(parent) = found.get(next).map(|row| row.identity.0) {
            found.extend(rows.extract_if(.., |row| row.parent == parent));
            next += 1;
        }
        found
    }

    fn has_mark(&self, row: &Row) -> bool {
        self.mark.as_ref().is_some_and(|mark| row.text.contains(mark))
    }

    /// Whether a process was found before, or is a new orphan in the group of the command.
    fn is_likely_descendant(&self, row: &Row) -> bool {
        let is_known = self.found.iter().any(|known| known.identity == row.identity);
        let is_new = |(group, earlier): &(i32, BTreeSet<Identity>)| {
            row.group == *group && !earlier.contains(&row.identity)
        };

        is_known || row.parent == 1 && self.group.as_ref().is_some_and(is_new)
    }

    /// Returns the processes that have only the marks of other locks, and their ancestors. They may be waiting for this
    /// lock, so it must not wait for them.
    fn users_of_other_locks(&self, rows: &[Row]) -> BTreeSet<i32> {
        let parents: BTreeMap<i32, i32> =
            rows.iter().map(|row| (row.identity.0, row.parent)).collect();
        let mut users = BTreeSet::new();

        for row in rows.iter().filter(|row| row.text.contains(MARKS) && !self.has_mark(row)) {
            let mut next = Some(row.identity.0);
            while let Some(id) = next.filter(|id| users.insert(*id)) {
                next = parents.get(&id).copied();
            }
        }
        users
    }
}

/// Lists the running processes, except the one that makes the list.
fn list() -> io::Result<Vec<Row>> {
    let columns = ["pid=", "ppid=", "pgid=", "stat=", "lstart=", "command="];
    let mut ps = Command::new("/bin/ps");
    ps.args(["-A", "-ww", WITH_ENVIRONMENT]).args(columns.iter().flat_map(|column| ["-o", column]));

    // In a group of its own, it does not get the signals of the terminal.
    ps.process_group(0);
    let ps = ps
        .env_clear()
        .env("TZ", "UTC0")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn();
    let ps = ps.map_err(|error| io::Error::new(error.kind(), format!("/bin/ps: {error}")))?;

    let id = ps.id().cast_signed();
    let output = ps.wait_with_output()?;
    let rows: Vec<Row> =
        String::from_utf8_lossy(&output.stdout).lines().filter_map(parse_row).collect();

    if !output.status.success() || !rows.iter().any(|row| row.identity.0 == getpid().as_raw_pid()) {
        return Err(io::Error::other("/bin/ps does not list the processes"));
    }
    Ok(rows.into_iter().filter(|row| row.identity.0 != id).collect())
}

/// Parses a line like `12 7 11 S+ Mon Dec 28 09:30:00 2026 sleep 60`. Returns `None` for a zombie.
fn parse_row(line: &str) -> Option<Row> {
    const WORDS_OF_TIME: usize = 5;

    let mut words = line.split_whitespace();
    let mut number = || words.next()?.parse::<i32>().ok();
    let (id, parent, group) = (number()?, number()?, number()?);

    words.next().filter(|state| !state.starts_with('Z'))?;
    let started = words.by_ref().take(WORDS_OF_TIME).collect::<Vec<_>>().join(" ");
    let text = words.collect::<Vec<_>>().join(" ");
    Some(Row { identity: (id, started), parent, group, text })
}

/// Whether a child inherits that this signal is ignored. Reading that directly needs unsafe code.
fn shell_survives(signal: &str) -> bool {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("kill -{signal} $$")]).env_clear().stdin(Stdio::null());
    shell.status().is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: i32 = 10;

    fn rows(table: &[(i32, i32, i32, &str)]) -> Vec<Row> {
        let line = |(id, parent, group, text): &(i32, i32, i32, &str)| {
            format!("  {id} {parent} {group} S+   Mon Dec  7 09:30:00 2026     {text}")
        };
        table.iter().map(|row| parse_row(&line(row)).unwrap()).collect()
    }

    fn ids(rows: &[Row]) -> Vec<i32> {
        rows.iter().map(|row| row.identity.0).collect()
    }

    #[test]
    fn zombies_and_other_lines_are_skipped() {
        assert_eq!(parse_row("12 7 11 Z Mon Dec 28 09:30:00 2026 <defunct>"), None);
        assert_eq!(parse_row("the second line of an argument"), None);
    }

    #[test]
    fn orphans_are_recognized() {
        let earlier =
            rows(&[(4, 1, 5, "older orphan")]).into_iter().map(|row| row.identity).collect();
        let tracker =
            Tracker { mark: Some("[9-1]".into()), group: Some((5, earlier)), ..Tracker::default() };

        let table = rows(&[
            (4, 1, 5, "older orphan"),
            (6, 5, 5, "next command of the pipeline"),
            (OWN, 9, OWN, "lock-keeper _ROUNDELAY_MARKS=[9-1]"),
            (12, 11, 12, "grandchild without environment"),
            (11, OWN, 5, "command"),
            (13, 1, 13, "daemon _ROUNDELAY_MARKS=[2-7][9-1]"),
            (14, 1, 5, "orphan with a hidden environment"),
            (15, 1, 5, "orphan of another lock _ROUNDELAY_MARKS=[3-3]"),
            (16, 1, 16, "unrelated daemon"),
            (17, 1, 5, "orphan that waits for a lock"),
            (18, 17, 5, "lock-keeper _ROUNDELAY_MARKS=[17-4]"),
        ]);
        assert_eq!(ids(&tracker.select(table, OWN)), [11, 13, 14, 12]);
    }

    #[test]
    fn known_process_stays_known_until_its_id_is_used_again() {
        let tracker = Tracker { found: rows(&[(12, 11, 12, "child")]), ..Tracker::default() };
        let mut table = rows(&[(12, 1, 12, "child")]);
        assert_eq!(ids(&tracker.select(table.clone(), OWN)), [12]);

        table[0].identity.1 = "Tue Dec 8 11:00:00 2026".into();
        assert_eq!(tracker.select(table, OWN), []);
    }
}
