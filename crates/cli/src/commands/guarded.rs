//! Controls the command that runs under a lock, with all of its descendants.

use rustix::{
    io::Errno,
    process::{Pid, Signal, WaitOptions, getpid, kill_process, test_kill_process, wait, waitpid},
};
use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process,
    sync::{
        LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{process::Child, time::sleep};

/// The interval between searches for remaining descendants.
pub(super) const SCAN_INTERVAL: Duration = Duration::from_millis(5);

/// Makes this process the new parent of orphaned descendants, so that they can be found.
pub(super) fn adopt_orphans() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::set_child_subreaper(Some(getpid())) {
        tracing::debug!(target: "roundelay::client::guarded", %error, "cannot adopt processes that outlive their parents");
    }
}

/// Whether this signal was ignored when this process started, as with `nohup`. The command inherits
/// that.
pub(super) fn is_ignored(signal: Signal) -> bool {
    static MASK: LazyLock<u64> = LazyLock::new(|| {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or_default()
    });
    *MASK >> (signal.as_raw() - 1) & 1 == 1
}

/// Whether a process exists, and has not exited.
pub(super) fn is_running(id: Pid) -> bool {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok().filter(|_| has_own_proc());
    let is_zombie = stat.is_some_and(|stat| parse_stat(&stat).is_none());
    test_kill_process(id) != Err(Errno::SRCH) && !is_zombie
}

/// If `/proc` belongs to another namespace, its numbers mean other processes.
fn has_own_proc() -> bool {
    fs::read_link("/proc/self").is_ok_and(|own| own == Path::new(&process::id().to_string()))
}

/// The id of a child that has not exited.
fn pid(child: &Child) -> Option<Pid> {
    child.id().and_then(|id| Pid::from_raw(id.cast_signed()))
}

/// Sends a signal to the command only.
pub(super) fn signal_one(child: &Child, signal: Signal) {
    // An error means that the command has just exited.
    let _ = pid(child).map(|pid| kill_process(pid, signal));
}

/// Sends a signal to the command and all of its descendants.
pub(super) fn signal_all(child: &Child, signal: Signal) {
    signal_some(child, signal, |_| true);
}

/// Sends a signal to the command and its descendants, but only to those in this process group.
pub(super) fn signal_group(child: &Child, group: i32, signal: Signal) {
    signal_some(child, signal, |process| process.group == group);
}

fn signal_some(child: &Child, signal: Signal, wanted: impl Fn(&Process) -> bool) {
    let child = pid(child);
    let others = descendants(&[]).into_iter().filter(wanted).map(|process| process.id);
    // Includes the child even where the system does not list processes.
    for pid in child.into_iter().chain(others.filter(|pid| Some(*pid) != child)) {
        kill(pid, signal);
    }
}

fn kill(pid: Pid, signal: Signal) {
    // Any other error means that the process has just exited.
    if kill_process(pid, signal) == Err(Errno::PERM) {
        HAS_FOREIGN_PROCESS.store(true, Ordering::Relaxed);
    }
}

/// Kills all descendants of this process except the given children and their descendants.
pub(super) async fn kill_descendants(except: &[Pid]) {
    let mut pause = SCAN_INTERVAL;
    loop {
        let left = descendants(except);
        if is_childless() || left.is_empty() && !except.is_empty() {
            return;
        }
        for process in left {
            kill(process.id, Signal::KILL);
        }
        sleep(pause).await;
        // A process that is blocked in the kernel exits only when the kernel call returns.
        pause = (2 * pause).min(Duration::from_secs(1));
    }
}

/// Whether a descendant cannot be stopped because it runs as another user.
pub(super) fn has_foreign_process() -> bool {
    HAS_FOREIGN_PROCESS.load(Ordering::Relaxed)
}

static HAS_FOREIGN_PROCESS: AtomicBool = AtomicBool::new(false);

/// Reaps exited children, and returns whether none remain. After [`adopt_orphans`], this covers all
/// descendants.
pub(super) fn is_childless() -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some(_)) => {}
            Ok(None) => return false,
            Err(_) => return true,
        }
    }
}

/// Reaps exited orphans that this process adopted, which would otherwise remain as zombies. The
/// exit status of the command itself stays available in its [`Child`].
pub(super) fn reap_orphans(child: &Child) {
    for adopted in children_of(getpid()).into_iter().filter(|id| Some(*id) != pid(child)) {
        // An error means that it was not a child of this process.
        let _ = waitpid(Some(adopted), WaitOptions::NOHANG);
    }
}

/// The descendants of this process, including those of a program that became this one by `exec`.
pub(super) fn descendant_ids() -> Vec<Pid> {
    descendants(&[]).into_iter().map(|process| process.id).collect()
}

/// Names a descendant of this process for people, such as `gpg-agent (process 4711)`.
pub(super) fn name_descendant() -> Option<String> {
    let id = *descendant_ids().first()?;
    let name = fs::read_to_string(format!("/proc/{id}/comm")).unwrap_or_default();
    Some(format!("{} (process {id})", name.replace(char::is_control, "")))
}

/// The process group of this process, or 0 if it is unknown or belongs to another namespace.
pub(super) fn own_group() -> i32 {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    parse_stat(&stat).map_or(0, |(_, group)| group)
}

/// A running process.
struct Process {
    id: Pid,
    group: i32,
}

/// All running descendants of this process except the given children and their descendants. Parents
/// come first, so that they cannot continue after one of their children was ended.
fn descendants(except: &[Pid]) -> Vec<Process> {
    if !has_own_proc() {
        return Vec::new();
    }
    // Reading the whole process table is slow on busy machines, so it is done only where the kernel
    // does not list children.
    let mut all = (!Path::new("/proc/thread-self/children").exists()).then(all_processes);
    let mut children = |parent: Pid| match &mut all {
        Some(all) => all.remove(&parent.as_raw_pid()).unwrap_or_default(),
        None => {
            children_of(parent).into_iter().filter_map(|id| Some(read_process(id)?.1)).collect()
        }
    };
    let mut found = Vec::<Process>::new();
    let mut next = 0;
    let mut parent = getpid();
    loop {
        found.extend(children(parent).into_iter().filter(|process| !except.contains(&process.id)));
        let Some(process) = found.get(next) else { return found };
        parent = process.id;
        next += 1;
    }
}

/// The children of a process, including zombies, as listed by each of its threads.
fn children_of(parent: Pid) -> Vec<Pid> {
    children_in(Path::new(&format!("/proc/{parent}/task")))
}

fn children_in(tasks: &Path) -> Vec<Pid> {
    let threads = fs::read_dir(tasks).into_iter().flatten().flatten();
    let lists = threads.map(|thread| fs::read_to_string(thread.path().join("children")));
    // The list of a thread that has just exited is gone, but the other threads may have children.
    let lists: Vec<String> = lists.flatten().collect();
    let ids = lists.iter().flat_map(|list| list.split_whitespace());
    ids.filter_map(|id| Pid::from_raw(id.parse().ok()?)).collect()
}

/// All running processes of this machine by parent.
fn all_processes() -> BTreeMap<i32, Vec<Process>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let id = entry.file_name().to_str().and_then(|name| name.parse().ok());
        if let Some((parent, process)) = id.and_then(Pid::from_raw).and_then(read_process) {
            all.entry(parent).or_default().push(process);
        }
    }
    all
}

/// A running process with its parent.
fn read_process(id: Pid) -> Option<(i32, Process)> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    let (parent, group) = parse_stat(&stat)?;
    Some((parent, Process { id, group }))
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
        let tasks = std::env::temp_dir().join(format!("roundelay-tasks-{}", process::id()));
        // Every other thread has no list, so that one of them comes early in any order.
        for thread in 1..=40 {
            let dir = tasks.join(thread.to_string());
            fs::create_dir_all(&dir).unwrap();
            if thread % 2 == 0 {
                fs::write(dir.join("children"), format!("{thread} ")).unwrap();
            }
        }

        let children = children_in(&tasks);
        fs::remove_dir_all(tasks).unwrap();
        assert_eq!(children.len(), 20);
    }

    /// Checks both ways to find them: the kernel's lists of children, and the process table.
    #[cfg(target_os = "linux")]
    #[test]
    fn descendants_are_found() {
        let mut child = process::Command::new("sleep").arg("60").spawn().unwrap();
        let id = Pid::from_child(&child);
        let own = getpid();
        let all = all_processes().remove(&own.as_raw_pid()).unwrap_or_default();
        let ways = [children_of(own).contains(&id), all.iter().any(|process| process.id == id)];
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(ways, [true, true]);
    }
}
