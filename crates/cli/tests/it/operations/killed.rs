//! If `roundelay lock` is killed, its command ends, and the next client gets the lock at once.

use super::{
    Pair,
    calls::{Client, connect, v1},
};
use crate::process::{PROGRAM, Process, SOON, is_there, lives, signal};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    path::Path,
    thread,
    time::{Duration, Instant},
};
use tokio::time::timeout;

/// The time limit for both.
const PROMPT: Duration = Duration::from_millis(20);
/// The best round counts, because other load only adds to the time.
const ROUNDS: usize = 20;

#[tokio::test]
async fn killed_client_frees_its_lock() {
    let pair = Pair::start();
    let mut calls = connect(pair.ports[1]).await;
    let mut best = Duration::MAX;
    for _ in 0..ROUNDS {
        let args = ["lock", "nightly", "--agent", &pair.at(0), "--"];
        let script = ["sh", "-c", "echo $$; exec sleep 1000"];
        let mut holder = Process::start(&pair.dir, &[&args[..], &script].concat());
        let (_, command) = holder.line(Instant::now() + SOON).unwrap();
        let mut next = Client::new(calls.clone(), "nightly").await;
        let since = Instant::now();
        let id = Pid::from_raw(holder.id().cast_signed()).unwrap();
        kill_process(id, Signal::KILL).unwrap();
        let ticket = timeout(SOON, next.granted()).await.expect("the lock is never free");
        best = best.min(since.elapsed());
        assert!(!lives(&command), "the command goes on without the lock");
        calls.unlock(v1::UnlockRequest { ticket, exit_code: None }).await.unwrap();
    }
    println!("{best:?} from the death of a client to the next one");
    assert!(best <= PROMPT, "{best:?}");
    pair.leave();
}

/// The command of a lost lock and all of its descendants end before the next grant, whichever of
/// the two processes is killed, and whatever the command does with its inherited files.
#[test]
fn orphans_end_before_next_grant() {
    let pair = Pair::start();
    let lock = |index: usize, command: &[&str]| {
        let at = pair.at(index);
        Process::start(&pair.dir, &[&["lock", "nightly", "--agent", &at], command].concat())
    };
    let shell = ["--", "sh", "-c", "sleep 60 & echo $!; wait"];
    // The command closes all files, and its child has its own environment and session.
    let script = "import subprocess as s; \
                  p = s.Popen(['/bin/sleep', '60'], env={}, start_new_session=True); \
                  print(p.pid, flush=True); p.wait()";
    for command in [shell, ["--", "python3", "-c", script]] {
        for victim in ["front", "keeper"] {
            let mut holder = lock(0, &command);
            let pid = holder.line(Instant::now() + SOON).unwrap().1;
            match victim {
                "front" => holder.signal("KILL"),
                _ => signal(&holder.children()[0], "KILL"),
            }
            let mut next = lock(1, &["--", "echo", "mine"]);
            assert_eq!(next.line(Instant::now() + SOON).unwrap().1, "mine");
            assert!(!lives(&pid), "{pid} still runs without its {victim}");
            assert_eq!(next.wait_end(SOON).0, Some(0));
            let code = holder.wait_end(SOON).0;
            assert_eq!(code, Some(76).filter(|_| victim == "keeper"), "{}", holder.rest());
        }
    }
    pair.leave();
}

/// The process has a message to print, but its stderr is a full pipe.
#[test]
fn killed_client_ends_command_unread() {
    let pair = Pair::start();
    let fill = "mkfifo full; exec 3<>full; dd if=/dev/zero of=full bs=4096 oflag=nonblock 2>/dev/null; exec \"$@\" 2>&3";
    let at = pair.at(0);
    let lock = [PROGRAM, "lock", "nightly", "--agent", &at, "--", "sh", "-c"];
    let args = [&["-c", fill, "sh"], &lock[..], &["echo $$; exec sleep 1000"]].concat();
    let mut holder = Process::start_program(Path::new("sh"), &pair.dir, &args, &[]);
    let (_, command) = holder.line(Instant::now() + SOON).unwrap();
    signal(&holder.children()[0], "KILL");
    assert_eq!(holder.wait_end(SOON).0, Some(76));
    assert!(!lives(&command), "the command goes on without the lock");
    pair.leave();
}

#[test]
fn killed_waiter_exits_in_container() {
    let pair = Pair::start();
    let at = pair.at(0);
    let lock = ["lock", "nightly", "--agent", &at, "--"];
    let mut holder =
        Process::start(&pair.dir, &[&lock[..], &["sh", "-c", "echo; read line"]].concat());
    holder.line(Instant::now() + SOON).unwrap();
    let wait = [&lock[..], &["true"]].concat();
    let mut waiting = Process::start(&pair.dir, &wait);
    thread::sleep(Duration::from_millis(300));
    signal(&waiting.children()[0], "KILL");
    assert_eq!(waiting.wait_end(SOON).0, Some(1));
    assert_eq!(
        waiting.rest(),
        "error: the process that waited for the lock nightly was killed; the command was not run\n"
    );

    let first = ["--pid", "--fork", "--kill-child"];
    if is_there("unshare (for root)", "unshare", &[&first[..], &["true"]].concat()) {
        let args = [&first[..], &[PROGRAM], &wait].concat();
        let mut waiting = Process::start_program(Path::new("unshare"), &pair.dir, &args, &[]);
        thread::sleep(Duration::from_millis(300));
        signal(&waiting.children()[0], "TERM");
        assert_eq!(waiting.wait_end(SOON).0, Some(143));
    }
    holder.say("go on");
    assert_eq!(holder.wait_end(SOON).0, Some(0));
    pair.leave();
}
