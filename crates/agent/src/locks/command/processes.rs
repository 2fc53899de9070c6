//! Finds the processes of a command in `/proc`. Other systems than Linux show none.

use roundelay_client::presence::{MARKS, pid_namespace};
use rustix::{
    io::Errno,
    process::{Pid, Signal, getpid, kill_process, test_kill_process},
};
use std::fs;

/// The positions of fields in `/proc/PID/stat`, counted from the one after the name.
const STATE: usize = 0;
const PARENT: usize = 1;
const THREADS: usize = 17;
const START_TIME: usize = 19;

/// A running process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    id: Pid,
    /// Ids are used again, but not within the same clock tick.
    started: u64,
}

struct Row {
    process: Process,
    parent: i32,
}

/// Returns the processes that have the mark or are `known`, and their descendants. Parents come before their children.
pub(super) fn find(mark: Option<&str>, known: &[Process]) -> Vec<Process> {
    let mut rows = table();
    let is_wanted = |row: &mut Row| {
        known.contains(&row.process) || mark.is_some_and(|mark| has_mark(row.process.id, mark))
    };
    let mut found: Vec<Process> = rows.extract_if(.., is_wanted).map(|row| row.process).collect();

    let mut next = 0;
    while let Some(parent) = found.get(next).map(|process| process.id.as_raw_pid()) {
        found.extend(rows.extract_if(.., |row| row.parent == parent).map(|row| row.process));
        next += 1;
    }

    found.sort_by_key(|process| (process.started, process.id.as_raw_pid()));
    found
}

/// Returns the children of the process that has this id in this namespace, if that is the one of the agent.
pub(super) fn children_of(id: u32, namespace: u64) -> Vec<Process> {
    let parent = i32::try_from(id).ok().and_then(Pid::from_raw);
    let parent = parent.filter(|_| pid_namespace() == Some(namespace));
    parent.into_iter().flat_map(children).filter_map(read_row).map(|row| row.process).collect()
}

/// Returns whether this user may signal these processes and their children. `/proc` may hide the children of other users.
pub(super) fn may_signal_all(processes: &[Process]) -> bool {
    let mut ids = processes.iter().flat_map(|it| children(it.id).into_iter().chain([it.id]));
    ids.all(|id| test_kill_process(id) != Err(Errno::PERM))
}

pub(super) fn signal(processes: &[Process], signal: Signal) {
    for process in processes {
        // An error means that it has just exited.
        let _ = kill_process(process.id, signal);
    }
}

/// Lists the running processes, except this one.
fn table() -> Vec<Row> {
    // In the `/proc` of an outer namespace, the numbers would name other processes than those that a signal reaches.
    let own = getpid();
    if !fs::read_link("/proc/self").is_ok_and(|link| link.as_os_str() == own.to_string().as_str()) {
        return Vec::new();
    }

    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|entry| parse_id(entry.file_name().to_str()?));
    ids.filter(|id| *id != own).filter_map(read_row).collect()
}

fn read_row(id: Pid) -> Option<Row> {
    let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
    parse_row(id, &String::from_utf8_lossy(&stat))
}

/// Returns None for a zombie. The name before the fields may contain parentheses and spaces.
fn parse_row(id: Pid, stat: &str) -> Option<Row> {
    let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
    let started = fields.get(START_TIME)?.parse().ok()?;
    let parent = fields[PARENT].parse().ok()?;

    // The state is that of the main thread, which may exit before the others.
    let has_exited = matches!(fields[STATE], "Z" | "X") && matches!(fields[THREADS], "0" | "1");
    (!has_exited).then_some(Row { process: Process { id, started }, parent })
}

/// Only root can read the environment of another user, or of a setuid program.
fn has_mark(id: Pid, mark: &str) -> bool {
    let environment = fs::read(format!("/proc/{id}/environ")).unwrap_or_default();
    let mut variables = environment.split(|byte| *byte == 0);

    let marks = variables.find_map(|it| it.strip_prefix(MARKS.as_bytes())?.strip_prefix(b"="));
    marks.is_some_and(|marks| String::from_utf8_lossy(marks).contains(mark))
}

fn children(parent: Pid) -> Vec<Pid> {
    let threads = fs::read_dir(format!("/proc/{parent}/task")).into_iter().flatten().flatten();
    let lists: String = threads
        .filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok())
        .collect();
    lists.split_whitespace().filter_map(parse_id).collect()
}

fn parse_id(text: &str) -> Option<Pid> {
    Pid::from_raw(text.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_without_threads_has_exited() {
        let parse = |state, threads| {
            let stat =
                format!("12 (a) b) {state} 7 11 12 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0 99 0");
            parse_row(Pid::INIT, &stat).map(|row| (row.parent, row.process.started))
        };

        assert_eq!(parse("S", 1), Some((7, 99)));
        assert_eq!(parse("Z", 2), Some((7, 99)));
        assert_eq!(parse("Z", 1), None);
    }
}
