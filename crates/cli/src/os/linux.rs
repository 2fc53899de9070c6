//! Finds descendants in `/proc`. This process adopts their orphans, so none can escape.
//!
//! In a container, `/proc` may belong to an outer namespace. Its numbers, here called entries, then differ from the
//! ids that this process has to use.

use super::{Process, Processes, reap_children};
use rustix::{
    io::Errno,
    process::{
        Pid, Signal, WaitId, WaitIdOptions, WaitOptions, getpid, set_child_subreaper,
        test_kill_process, waitid, waitpid,
    },
};
use std::{collections::BTreeMap, fs, io, path::Path, sync::LazyLock};

pub(super) struct Linux;

/// The name of a directory in `/proc`.
type Entry = i32;

impl Processes for Linux {
    fn track_descendants(&self) -> io::Result<()> {
        if own_entry().and_then(id_of) != Some(getpid()) {
            return Err(io::Error::other(
                "/proc does not show this process; mount one for this namespace",
            ));
        }

        // Emulators of other processors may not know this call. Their users see the warning.
        if let Err(error) = set_child_subreaper(Some(getpid())) {
            tracing::warn!(%error, "a process that outlives its parent cannot be stopped when the lock is lost");
        }
        Ok(())
    }

    fn descendants(&self, except: &[Pid]) -> Vec<Process> {
        // One system call answers the common case, without any lookup in `/proc`.
        let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        if matches!(waitid(WaitId::All, peek), Err(Errno::CHILD)) {
            return Vec::new();
        }

        descendant_entries(except).into_iter().map(|(_, process)| process).collect()
    }

    fn is_childless(&self) -> bool {
        reap_children()
    }

    fn reap_orphans(&self, except: Option<Pid>) {
        let children = own_entry().map_or_default(children_of);
        for adopted in children.into_iter().filter_map(id_of).filter(|id| Some(*id) != except) {
            // An error means that it was not a child of this process.
            let _ = waitpid(Some(adopted), WaitOptions::NOHANG);
        }
    }

    fn name_of(&self, descendant: Pid) -> String {
        let found =
            descendant_entries(&[]).into_iter().find(|(_, process)| process.id == descendant);
        found.and_then(|(entry, _)| read(&format!("/proc/{entry}/comm"))).unwrap_or_default()
    }

    fn own_group(&self) -> i32 {
        own_entry().and_then(read_stat).map_or(0, |(_, group)| group)
    }

    fn is_running(&self, id: Pid) -> bool {
        let stat = read(&format!("/proc/{id}/stat")).filter(|_| *DEPTH == 0);
        let is_zombie = stat.is_some_and(|stat| parse_stat(&stat).is_none());
        test_kill_process(id) != Err(Errno::SRCH) && !is_zombie
    }

    fn is_ignored(&self, signal: Signal) -> bool {
        static MASK: LazyLock<u64> = LazyLock::new(|| {
            let mask = status_field("self", "SigIgn:");
            mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or_default()
        });
        *MASK >> (signal.as_raw() - 1) & 1 == 1
    }
}

/// The number of namespaces between that of `/proc` and that of this process.
static DEPTH: LazyLock<usize> = LazyLock::new(|| {
    let is_own = own_entry() == Some(getpid().as_raw_pid());
    let ids = || status_field("self", "NSpid:").map_or(1, |ids| ids.split_whitespace().count());
    if is_own { 0 } else { ids().saturating_sub(1) }
});

fn own_entry() -> Option<Entry> {
    fs::read_link("/proc/self").ok()?.to_str()?.parse().ok()
}

fn id_of(entry: Entry) -> Option<Pid> {
    if *DEPTH == 0 {
        return Pid::from_raw(entry);
    }

    let ids = status_field(&entry.to_string(), "NSpid:")?;
    Pid::from_raw(ids.split_whitespace().nth(*DEPTH)?.parse().ok()?)
}

/// The name of a process may be any bytes.
fn read(path: &str) -> Option<String> {
    Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned())
}

fn status_field(entry: &str, name: &str) -> Option<String> {
    let status = read(&format!("/proc/{entry}/status"))?;
    status.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned)
}

fn descendant_entries(except: &[Pid]) -> Vec<(Entry, Process)> {
    // Reading the whole process table is slow on busy machines, so it is done only where the kernel
    // does not list children.
    let mut all = (!Path::new("/proc/thread-self/children").exists()).then(all_children);
    let mut children = |parent: Entry| match &mut all {
        Some(all) => all.remove(&parent).unwrap_or_default(),
        None => children_of(parent),
    };
    let describe = |entry| Some((entry, Process { id: id_of(entry)?, group: read_stat(entry)?.1 }));

    let mut found: Vec<(Entry, Process)> = Vec::new();
    let mut next = 0;
    let mut parent = own_entry();
    while let Some(entry) = parent {
        let running = children(entry).into_iter().filter_map(describe);
        found.extend(running.filter(|(_, process)| !except.contains(&process.id)));

        parent = found.get(next).map(|(entry, _)| *entry);
        next += 1;
    }
    found
}

/// The children of a process, including zombies, as listed by each of its threads.
fn children_of(parent: Entry) -> Vec<Entry> {
    children_in(Path::new(&format!("/proc/{parent}/task")))
}

fn children_in(tasks: &Path) -> Vec<Entry> {
    let threads = fs::read_dir(tasks).into_iter().flatten().flatten();
    let lists = threads.map(|thread| fs::read_to_string(thread.path().join("children")));

    // The list of a thread that has just exited is gone, but the other threads may have children.
    let lists: Vec<String> = lists.flatten().collect();
    let entries = lists.iter().flat_map(|list| list.split_whitespace());
    entries.filter_map(|entry| entry.parse().ok()).collect()
}

/// All running processes of this machine by parent.
fn all_children() -> BTreeMap<Entry, Vec<Entry>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for directory in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let entry = directory.file_name().to_str().and_then(|name| name.parse().ok());
        if let Some((entry, (parent, _))) = entry.zip(entry.and_then(read_stat)) {
            all.entry(parent).or_default().push(entry);
        }
    }
    all
}

fn read_stat(entry: Entry) -> Option<(Entry, i32)> {
    parse_stat(&read(&format!("/proc/{entry}/stat"))?)
}

/// Parses the parent and the group of a running process from `/proc/PID/stat`. The format is
/// "pid (name) state parent group …", and the name may contain parentheses and spaces.
fn parse_stat(stat: &str) -> Option<(i32, i32)> {
    /// The position of the number of threads after the name.
    const THREADS: usize = 17;
    let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
    let number = |at: usize| fields.get(at)?.parse::<i32>().ok();

    // The state is that of the main thread, which may exit before the others.
    let has_exited =
        matches!(fields[0], "Z" | "X") && number(THREADS).is_none_or(|threads| threads <= 1);
    number(1).zip(number(2)).filter(|_| !has_exited)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process;

    #[test]
    fn process_table_is_parsed() {
        assert_eq!(parse_stat("12 (a) b) S 7 11 12 0"), Some((7, 11)));
        assert_eq!(parse_stat("12 (a) Z 7 11 12 0"), None);
        assert_eq!(parse_stat("nonsense"), None);
    }

    #[test]
    fn process_outlives_its_main_thread() {
        let stat = |threads| format!("12 (a) Z 7 11 12 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0");
        assert_eq!([parse_stat(&stat(1)), parse_stat(&stat(2))], [None, Some((7, 11))]);
    }

    #[test]
    fn exited_thread_hides_no_children() {
        let tasks = tempfile::tempdir().unwrap();
        // Every other thread has no list, so that one of them comes early in any order.
        for thread in 1..=40 {
            let dir = tasks.path().join(thread.to_string());
            fs::create_dir_all(&dir).unwrap();
            if thread % 2 == 0 {
                fs::write(dir.join("children"), format!("{thread} ")).unwrap();
            }
        }

        assert_eq!(children_in(tasks.path()).len(), 20);
    }

    /// Checks both ways to find them: the kernel's lists of children, and the process table.
    #[test]
    fn descendants_are_found() {
        let mut child = process::Command::new("sleep").arg("60").spawn().unwrap();
        let id = child.id().cast_signed();
        let own = own_entry().unwrap();
        let all = all_children().remove(&own).unwrap_or_default();
        let ways = [children_of(own).contains(&id), all.contains(&id)];
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(ways, [true, true]);
    }
}
