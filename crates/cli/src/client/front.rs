//! `roundelay lock` consists of two processes: the front, which the user sees, and the keeper,
//! which holds the lock and runs the command.
//!
//! While the command runs, the keeper has a session of its own. So it continues when Ctrl-Z stops
//! the front and the command, and can end the command in time. Orphaned descendants of the command
//! become children of the keeper. If one of the two processes is killed, the other one ends the
//! command and its descendants. Both hold the connection to the agent open until then, so the lock
//! cannot be granted to anyone else before.

use super::{guarded, voice::Voice};
use crate::{args::client::Lock, config, output::Output, program::own_program, shutdown::Shutdown};
use anyhow::Context as _;
use futures_util::{
    StreamExt as _,
    future::join,
    stream::{BoxStream, SelectAll, unfold},
};
use rustix::{
    io::{FdFlags, fcntl_setfd},
    net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
        SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
    },
    process::{Pid, Signal, WaitOptions, WaitStatus, getpgrp, kill_process, waitpid},
    termios::tcgetpgrp,
};
use signal_hook::low_level::emulate_default_handler;
use std::{
    env,
    ffi::{CStr, OsStr, OsString},
    fs::File,
    future::pending,
    io::{self, IoSlice, IoSliceMut, Read as _, Write as _},
    mem::MaybeUninit,
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::{
            ffi::{OsStrExt as _, OsStringExt as _},
            net::UnixStream as Pipe,
            process::CommandExt as _,
        },
    },
    process::{self, Command, ExitCode, Stdio},
    time::Duration,
};
use tokio::{
    io::Interest,
    net::UnixStream,
    signal::unix::{Signal as Heard, SignalKind, signal},
    time::timeout,
};

/// The name of the keeper's process. It differs from `roundelay` and does not contain the command,
/// so that `pkill` with either of them does not match the keeper.
const KEEPER: &CStr = c"lock-keeper";
/// The keeper sends this byte when it holds the lock, and again when it has released it. The front
/// sends it after the first one, when it forwards signals.
const READY: u8 = 0;
/// A process that does not answer within this time has been stopped, for instance by Ctrl-Z.
const STOPPED: Duration = Duration::from_secs(1);
/// Added to the number of a signal that the command received, too.
const TYPED: u8 = 0x80;

/// Whether this process is a keeper.
pub(crate) fn is_keeper() -> bool {
    env::args_os().next().is_some_and(|name| name.as_bytes() == KEEPER.to_bytes())
}

/// Starts the keeper and serves it until it exits.
pub(super) async fn run(args: Lock) -> anyhow::Result<ExitCode> {
    // A process that became this one by `exec` may have left children that have nothing to do with
    // the lock.
    let strangers = guarded::children();
    guarded::adopt();
    // Some supervisors ignore this signal. Without a handler, the exit status of a child would be
    // lost.
    let changes = signal(SignalKind::child())?;
    let signals = Signals::all()?;
    // A reader that is slow or absent must not delay anything.
    let output = Output::start(args.format, None, Shutdown::new());
    let line = config::command_line()?;
    let (link, its) = Pipe::pair()?;
    let keeper = start(its).context("cannot start a process")?;
    // An error means that the keeper has exited, which is handled below.
    let _ = introduce(&link, &line);
    link.set_nonblocking(true)?;
    let link = UnixStream::from_std(link)?;
    let (connection, status) =
        tokio::try_join!(attend(&link, signals, &output), end_of(keeper, changes))?;
    let complain = |text: String| {
        let line = Voice { format: args.format, is_watched: false }.error(&text);
        writeln!(output.log_writers()(), "{line}")
    };
    // Whoever terminates a whole job terminates both processes, in any order.
    let killer = status.terminating_signal().and_then(Signal::from_named_raw);
    let is_ended =
        [Signal::INT, Signal::QUIT, Signal::TERM, Signal::HUP].map(Some).contains(&killer);
    let code = if connection.is_some() {
        // All processes are asked to exit first, which may take long.
        let text = format!(
            "the process that held the lock {} was killed, so the command was killed, too",
            args.name
        );
        join(guarded::end_all(&strangers), async { complain(text) }).await.1?;
        args.lost_exit_code
    } else if killer.is_some() && !is_ended {
        complain(format!(
            "the process that waited for the lock {} was killed; the command was not run",
            args.name
        ))?;
        1
    } else {
        status.exit_status().and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
    };
    output.hurry();
    output.flush().await;
    if let Some(killer) = killer.filter(|_| connection.is_none() && is_ended) {
        end_by(killer);
    }
    Ok(ExitCode::from(code))
}

/// Terminates this process by a signal. After Ctrl-C, a shell ends its script only if the program
/// that it waits for was terminated in this way.
pub(super) fn end_by(signal: Signal) -> ! {
    // The kernel does not terminate the first process of a container by an unhandled signal.
    if process::id() != 1 {
        // Returns only if the signal is unknown.
        let _ = emulate_default_handler(signal.as_raw());
    }
    process::exit(128 + signal.as_raw())
}

/// Starts the keeper. One end of the link also serves as its output, since the terminal may soon
/// belong to another session.
fn start(link: Pipe) -> io::Result<Pid> {
    let link = OwnedFd::from(link);
    let keeper = Command::new(own_program()?)
        .arg0(OsStr::from_bytes(KEEPER.to_bytes()))
        .args(["of", &process::id().to_string()])
        .stdin(link.try_clone()?)
        .stdout(Stdio::null())
        .stderr(link)
        .spawn()?;
    Ok(Pid::from_child(&keeper))
}

/// Sends the keeper its arguments and the streams of the command.
fn introduce(mut link: &Pipe, line: &[OsString]) -> anyhow::Result<()> {
    let line = line.iter().map(|word| word.as_bytes()).collect::<Vec<_>>().join(&0);
    let length = u32::try_from(line.len())?.to_ne_bytes();
    let (stdin, stdout, stderr) = (io::stdin(), io::stdout(), io::stderr());
    let streams = [stdin.as_fd(), stdout.as_fd(), stderr.as_fd()];
    send(link, &length, &streams)?;
    Ok(link.write_all(&line)?)
}

/// Prints the messages of the keeper, and forwards signals while the keeper holds the lock. Before
/// that, signals act on this process as on any other program. If the keeper exits without releasing
/// the lock, returns the connection to the agent that holds the lock.
async fn attend(
    link: &UnixStream,
    mut signals: Signals,
    output: &Output,
) -> anyhow::Result<Option<OwnedFd>> {
    let (mut connection, mut said) = (None, output.log_writers()());
    let mut bytes = [0; 4096];
    loop {
        let heard = tokio::select! {
            biased;
            signal = signals.next() => {
                if connection.is_none() {
                    end_by(signal);
                }
                // An error means that the keeper has just exited.
                let typed = if is_typed(signal) { TYPED } else { 0 };
                let _ = link.try_write(&[signal.as_raw().cast_unsigned() as u8 | typed]);
                continue;
            }
            heard = link.async_io(Interest::READABLE, || receive(link, &mut bytes)) => heard,
        };
        // An exit without reading the last signals is an error here.
        let (length, mut files) = heard.unwrap_or_default();
        if length == 0 {
            return Ok(connection);
        }
        let mut text = bytes[..length].to_vec();
        text.retain(|byte| *byte != READY);
        said.write_all(&text)?;
        if let Some(file) = files.pop() {
            connection = Some(file);
            // Everything printed so far should appear before the output of the command.
            let _ = timeout(STOPPED / 2, output.flush()).await;
            let _ = link.try_write(&[READY]);
        } else if text.len() < length {
            connection = None;
        }
    }
}

/// Whether the terminal sent this signal to the whole foreground group, and so also to the command.
fn is_typed(signal: Signal) -> bool {
    let in_front = || {
        let terminal = File::open("/dev/tty").ok()?;
        Some(tcgetpgrp(terminal).ok()? == getpgrp())
    };
    [Signal::INT, Signal::QUIT].contains(&signal) && in_front().unwrap_or_default()
}

/// Waits for a child to exit. A stopped child is resumed at once, because otherwise nobody would
/// end the command in time.
async fn end_of(child: Pid, mut changes: Heard) -> anyhow::Result<WaitStatus> {
    loop {
        match waitpid(Some(child), WaitOptions::NOHANG | WaitOptions::UNTRACED)? {
            Some((_, status)) if status.stopped() => kill_process(child, Signal::CONT)?,
            Some((_, status)) => return Ok(status),
            None => drop(changes.recv().await),
        }
    }
}

/// A stream of signals.
struct Signals(SelectAll<BoxStream<'static, Signal>>);

impl Signals {
    /// The signals that are forwarded to the command. From now on, they have no other effect on
    /// this process.
    fn all() -> io::Result<Self> {
        Self::of(&[
            Signal::INT,
            Signal::QUIT,
            Signal::TERM,
            Signal::HUP,
            Signal::USR1,
            Signal::USR2,
        ])
    }

    /// Ignored signals stay ignored.
    fn of(wanted: &[Signal]) -> io::Result<Self> {
        let mut all = SelectAll::new();
        for one in wanted.iter().copied().filter(|one| !guarded::is_ignored(*one)) {
            let signals = signal(SignalKind::from_raw(one.as_raw()))?;
            let heard = unfold(signals, move |mut signals| async move {
                signals.recv().await.map(|()| (one, signals))
            });
            all.push(heard.boxed());
        }
        Ok(Self(all))
    }

    async fn next(&mut self) -> Signal {
        match self.0.next().await {
            Some(signal) => signal,
            None => pending().await,
        }
    }
}

/// The keeper's connection to the front.
pub(super) struct Front {
    link: UnixStream,
    is_gone: bool,
    /// The first signal that asked the command to exit.
    stop: Option<Signal>,
}

/// A message of the front.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Word {
    /// The front forwards signals from now on.
    Ready,
    /// The front received this signal. If `typed` is set, the command received it, too.
    Signal { signal: Signal, typed: bool },
    /// The front was killed.
    Gone,
}

/// The standard input, output and error of the command.
pub(super) type Streams = [OwnedFd; 3];

impl Front {
    /// Receives the arguments from the front.
    pub(super) fn meet() -> anyhow::Result<(Self, Lock, Streams)> {
        const ALONE: &str = "this command is internal to `roundelay lock`";
        // Signals to a whole service or job are meant for the front and the command. They have no
        // effect on this process.
        Signals::all()?;
        Signals::of(&[Signal::TSTP, Signal::TTIN, Signal::TTOU])?;
        #[cfg(target_os = "linux")]
        rustix::thread::set_name(KEEPER)?;
        let mut link = Pipe::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut length = [0; 4];
        let (_, streams) = receive(&link, &mut length).context(ALONE)?;
        let streams = streams.try_into().ok().context(ALONE)?;
        let mut line = vec![0; u32::from_ne_bytes(length) as usize];
        link.read_exact(&mut line)?;
        let words = line.split(|byte| *byte == 0).map(|word| OsString::from_vec(word.to_vec()));
        let args = Lock::parse(&words.collect::<Vec<_>>()).context(ALONE)?;
        // The output of this process uses the same link, which must not block while the front is
        // stopped.
        link.set_nonblocking(true)?;
        let link = UnixStream::from_std(link)?;
        Ok((Self { link, is_gone: false, stop: None }, args, streams))
    }

    /// Tells the front that this connection holds the lock, and waits until the front forwards
    /// signals. Returns the answer, or `None` if the front is stopped.
    pub(super) async fn prepare(&mut self, connection: impl AsFd) -> Option<Word> {
        // An error means that the front has exited.
        let _ = send(&self.link, &[READY], &[connection.as_fd()]);
        timeout(STOPPED, self.next()).await.ok()
    }

    /// Returns the signal that asked the command to exit, if there was one. A service manager signals all processes at
    /// once, so the command may have exited before the front has reported it. The front answers after that report.
    pub(super) async fn stop_signal(&mut self, connection: impl AsFd) -> Option<Signal> {
        if self.stop.is_none() {
            self.prepare(connection).await;
        }
        self.stop
    }

    /// Tells the front that the lock was released and that no process remains.
    pub(super) fn dismiss(&self) {
        // An error means that the front has exited.
        let _ = self.link.try_write(&[READY]);
    }

    /// The next message. After the front has exited, this never completes.
    pub(super) async fn next(&mut self) -> Word {
        if self.is_gone {
            return pending().await;
        }
        let mut byte = [0];
        let heard = self.link.async_io(Interest::READABLE, || receive(&self.link, &mut byte));
        let heard = heard.await.is_ok_and(|(length, _)| length > 0);
        match Signal::from_named_raw((byte[0] & !TYPED).into()) {
            Some(signal) if heard => {
                if ![Signal::USR1, Signal::USR2].contains(&signal) {
                    self.stop.get_or_insert(signal);
                }
                Word::Signal { signal, typed: byte[0] & TYPED != 0 }
            }
            None if heard => Word::Ready,
            _ => {
                self.is_gone = true;
                Word::Gone
            }
        }
    }
}

/// Sends bytes together with file descriptors.
fn send(link: impl AsFd, bytes: &[u8], files: &[BorrowedFd<'_>]) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut more = SendAncillaryBuffer::new(&mut space);
    more.push(SendAncillaryMessage::ScmRights(files));
    sendmsg(link, &[IoSlice::new(bytes)], &mut more, SendFlags::empty())?;
    Ok(())
}

/// Receives bytes together with file descriptors. Returns the number of bytes.
fn receive(link: impl AsFd, bytes: &mut [u8]) -> io::Result<(usize, Vec<OwnedFd>)> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut more = RecvAncillaryBuffer::new(&mut space);
    let came = recvmsg(link, &mut [IoSliceMut::new(bytes)], &mut more, RecvFlags::empty())?;
    let files = more.drain().filter_map(|message| match message {
        RecvAncillaryMessage::ScmRights(files) => Some(files),
        _ => None,
    });
    let files: Vec<OwnedFd> = files.flatten().collect();
    for file in &files {
        fcntl_setfd(file, FdFlags::CLOEXEC)?;
    }
    Ok((came.bytes, files))
}
