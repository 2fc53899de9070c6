//! `roundelay lock` consists of two processes: the front, which the user sees, and the keeper,
//! which holds the lock and runs the command.
//!
//! While the command runs, the keeper has a session of its own. So it continues when Ctrl-Z stops
//! the front and the command, and can end the command in time. Orphaned descendants of the command
//! become children of the keeper. If one of the two processes is killed, the other one ends the
//! command and its descendants. Both hold the connection to the agent open until then, so the lock
//! cannot be granted to anyone else before.

use super::{guarded, reporter::Reporter};
use crate::{
    args::{
        self,
        client::{Client, Lock},
    },
    exit::{self, catch},
    os,
};
use anyhow::Context as _;
use futures_util::{FutureExt as _, StreamExt as _, future::join, stream::BoxStream};
use roundelay_program::{Shutdown, args::Format, os::own_program, output::Output};
use rustix::{
    io::{FdFlags, fcntl_setfd},
    net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
        SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
    },
    process::{Pid, Signal, WaitOptions, WaitStatus, getpgrp, kill_process, waitpid},
    termios::tcgetpgrp,
};
use std::{
    cell::Cell,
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
    signal::unix::{Signal as Listener, SignalKind, signal},
    task::yield_now,
    time::timeout,
};

/// The name of the keeper's process. It differs from `roundelay` and does not contain the command,
/// so that `pkill` with either of them does not match the keeper.
const KEEPER: &CStr = c"lock-keeper";
/// The keeper sends this byte when it holds the lock, and again when it has released it. The front
/// answers the first one with the same byte, once it forwards signals.
const READY: u8 = 0;
/// A process that does not answer within this time has been stopped, for instance by Ctrl-Z.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// This bit marks a signal that the command has received, too.
const FROM_TERMINAL: u8 = 0x80;

/// The signals that the front forwards to the command. All but [`USER_SIGNALS`] ask it to exit.
pub(super) const FORWARDED_SIGNALS: [Signal; 6] =
    [Signal::INT, Signal::QUIT, Signal::TERM, Signal::HUP, Signal::USR1, Signal::USR2];
pub(super) const USER_SIGNALS: [Signal; 2] = [Signal::USR1, Signal::USR2];

/// Whether this process is a keeper.
pub(crate) fn is_keeper() -> bool {
    env::args_os().next().is_some_and(|name| name.as_bytes() == KEEPER.to_bytes())
}

/// The end of one call.
pub(super) struct Ended {
    pub(super) code: u8,
    /// Whether the keeper has had the lock, so that the code may be that of the command.
    pub(super) has_held: bool,
}

/// Prints to stderr on another thread, because a reader that is slow or absent must not delay anything.
struct Messages {
    output: Output,
    lines: Box<dyn io::Write>,
    has_any: bool,
}

impl Messages {
    fn new(format: Format) -> Self {
        let output = Output::start(format, None, Shutdown::new());
        Self { lines: output.log_writers()(), output, has_any: false }
    }

    fn print(&mut self, text: &[u8]) -> io::Result<()> {
        self.has_any |= !text.is_empty();
        self.lines.write_all(text)
    }

    /// Most calls print nothing, and need not wait for the other thread.
    async fn flush(&self) {
        if self.has_any {
            self.output.flush().await;
        }
    }

    /// Waits for the reader, now that the lock is released. A failure does not wait long, nor does a
    /// call that the next one follows.
    async fn finish(&self, code: u8, repeats: bool) -> anyhow::Result<()> {
        if code != 0 || repeats {
            self.output.stop().request();
        }
        if self.has_any {
            let _ = exit::finish(Ok(ExitCode::from(code)), &self.output, None).await?;
        }
        Ok(())
    }
}

/// Starts a keeper with this command line, and serves it until it exits.
pub(super) async fn call(args: &Lock, line: &[OsString]) -> anyhow::Result<Ended> {
    let stdin = io::stdin();
    let stdout = io::stdout();
    let stderr = io::stderr();
    call_with(args, line, [stdin.as_fd(), stdout.as_fd(), stderr.as_fd()], &Cell::new(false)).await
}

/// Like [`call`], for a command with these streams. Sets `has_held` before the command can start.
pub(super) async fn call_with(
    args: &Lock,
    line: &[OsString],
    streams: [BorrowedFd<'_>; 3],
    has_held: &Cell<bool>,
) -> anyhow::Result<Ended> {
    // Some supervisors ignore SIGCHLD. Without a handler, the keeper's exit status would be lost.
    let changes = signal(SignalKind::child())?;
    // Children from before an `exec` have nothing to do with the lock.
    let unrelated = guarded::descendant_ids();
    // Before Linux 4.11, this applies only to children that start later.
    guarded::track_descendants()?;

    // The system loads the keeper while this process prepares itself. The keeper does nothing
    // before it has its arguments, and exits if the link closes instead.
    let (link, keeper_end) = Pipe::pair()?;
    let keeper = spawn_keeper(keeper_end).context("cannot start a process")?;
    let signals = catch(&FORWARDED_SIGNALS)?;
    let mut messages = Messages::new(args.format);

    // An error means that the keeper has exited, which is handled below.
    let _ = send_arguments(&link, line, streams);
    link.set_nonblocking(true)?;
    let link = UnixStream::from_std(link)?;

    let served = serve_keeper(&link, signals, &mut messages, has_held);
    let (connection, status) = tokio::try_join!(served, wait_for_exit(keeper, changes))?;

    // A killed keeper may have left half a line.
    messages.lines = messages.output.log_writers()();
    let mut print_error = |text: String| {
        let line = Reporter { format: args.format, is_terminal: false }.format_error(&text);
        messages.print(format!("{line}\n").as_bytes())
    };
    // A signal to the whole job terminates both processes, in any order.
    let killer = status.terminating_signal().and_then(Signal::from_named_raw);
    let is_terminated =
        killer.is_some_and(|it| FORWARDED_SIGNALS.contains(&it) && !USER_SIGNALS.contains(&it));
    let name = &args.name;
    let code = if connection.is_some() {
        // The kill starts before the message is printed, and may take long.
        let text = format!(
            "the process that held the lock {name} was killed, so the command was killed, too"
        );
        join(guarded::kill_descendants(&unrelated), async { print_error(text) }).await.1?;
        args.lost_exit_code
    } else if killer.is_some() && !is_terminated {
        let outcome = if has_held.get() { "may have run" } else { "was not run" };
        print_error(format!(
            "the process that waited for the lock {name} was killed; the command {outcome}"
        ))?;
        1
    } else {
        status.exit_status().and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
    };
    messages.finish(code, args.job.repeat && !args.job.now).await?;
    if let Some(killer) = killer.filter(|_| connection.is_none() && is_terminated) {
        exit::by_signal(killer);
    }
    Ok(Ended { code, has_held: has_held.get() })
}

/// Starts the keeper. One end of the link also serves as its output, since the terminal may soon
/// belong to another session.
fn spawn_keeper(link: Pipe) -> io::Result<Pid> {
    let link = OwnedFd::from(link);
    let mut command = Command::new(own_program()?);
    os::processes().mark(&mut command);

    let keeper = command
        .arg0(OsStr::from_bytes(KEEPER.to_bytes()))
        .args(["of", &process::id().to_string()])
        .stdin(link.try_clone()?)
        .stdout(Stdio::null())
        .stderr(link)
        .spawn()?;
    Ok(Pid::from_child(&keeper))
}

/// Sends a child its [`Arguments`].
pub(super) fn send_arguments(
    mut link: &Pipe,
    line: &[OsString],
    streams: [BorrowedFd<'_>; 3],
) -> anyhow::Result<()> {
    let line = line.iter().map(|word| word.as_bytes()).collect::<Vec<_>>().join(&0);
    let length = u32::try_from(line.len())?.to_ne_bytes();
    send(link, &length, &streams)?;
    Ok(link.write_all(&line)?)
}

/// Prints the messages of the keeper, and forwards signals while the keeper holds the lock. Before
/// that, signals act on this process as on any other program. If the keeper exits without releasing
/// the lock, returns the descriptors that keep its connection to the agent open.
async fn serve_keeper(
    link: &UnixStream,
    mut signals: BoxStream<'static, Signal>,
    messages: &mut Messages,
    has_held: &Cell<bool>,
) -> anyhow::Result<Option<Vec<OwnedFd>>> {
    let mut connection = None;
    let mut bytes = [0; 4096];
    loop {
        let received = tokio::select! {
            biased;
            Some(signal) = signals.next() => {
                if connection.is_none() {
                    exit::by_signal(signal);
                }
                forward(signal, link, messages);
                continue;
            }
            received = link.async_io(Interest::READABLE, || receive(link, &mut bytes)) => received,
        };

        // A signal may have ended the command before the runtime has reported it here. It still belongs to the command,
        // so it has to be handled before the keeper's message about that end.
        if connection.is_some() {
            yield_now().await;
            while let Some(Some(signal)) = signals.next().now_or_never() {
                forward(signal, link, messages);
            }
        }

        // The read fails if the keeper has exited without reading the last signals.
        let (length, files) = received.unwrap_or_default();
        if length == 0 {
            return Ok(connection);
        }
        let mut text = bytes[..length].to_vec();
        text.retain(|byte| *byte != READY);
        messages.print(&text)?;
        if !files.is_empty() {
            connection = Some(files);
            has_held.set(true);
            // Everything printed so far should appear before the output of the command.
            let _ = timeout(REPLY_TIMEOUT / 2, messages.flush()).await;
            let _ = link.try_write(&[READY]);
        } else if text.len() < length {
            connection = None;
        }
    }
}

/// Tells the keeper of a signal.
fn forward(signal: Signal, link: &UnixStream, messages: &Messages) {
    if !USER_SIGNALS.contains(&signal) {
        messages.output.stop().request();
    }

    let from_terminal = if is_from_terminal(signal) { FROM_TERMINAL } else { 0 };
    // An error means that the keeper has just exited.
    let _ = link.try_write(&[signal.as_raw().cast_unsigned() as u8 | from_terminal]);
}

/// Whether the terminal sent this signal to the whole foreground group, and so also to the command.
fn is_from_terminal(signal: Signal) -> bool {
    let in_foreground = || {
        let terminal = File::open("/dev/tty").ok()?;
        Some(tcgetpgrp(terminal).ok()? == getpgrp())
    };
    [Signal::INT, Signal::QUIT].contains(&signal) && in_foreground().unwrap_or_default()
}

/// Waits for a child to exit. A stopped child is resumed at once, because otherwise nobody would
/// end the command in time.
async fn wait_for_exit(child: Pid, mut changes: Listener) -> anyhow::Result<WaitStatus> {
    loop {
        match waitpid(Some(child), WaitOptions::NOHANG | WaitOptions::UNTRACED)? {
            Some((_, status)) if status.stopped() => kill_process(child, Signal::CONT)?,
            Some((_, status)) => return Ok(status),
            None => drop(changes.recv().await),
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

/// A message from the front to the keeper.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FrontEvent {
    /// The front forwards signals from now on.
    Ready,
    /// The front has received this signal. The terminal also sends its signals to the command.
    Signal { signal: Signal, from_terminal: bool },
    /// The front was killed.
    Gone,
}

/// The standard input, output and error of the command.
pub(super) type Streams = [OwnedFd; 3];

/// The call that a process gets from its parent, over the link that is its standard input.
pub(super) struct Arguments {
    pub(super) link: UnixStream,
    pub(super) line: Vec<OsString>,
    pub(super) args: Lock,
    pub(super) streams: Streams,
}

impl Arguments {
    pub(super) fn receive() -> anyhow::Result<Self> {
        const INTERNAL: &str = "this command is internal to `roundelay lock`";
        let mut link = Pipe::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut length = [0; 4];
        let (_, streams) = receive(&link, &mut length).context(INTERNAL)?;
        let streams: Streams = streams.try_into().ok().context(INTERNAL)?;

        let mut bytes = vec![0_u8; u32::from_ne_bytes(length) as usize];
        link.read_exact(&mut bytes)?;
        let words = bytes.split(|byte| *byte == 0).map(|word| OsString::from_vec(word.to_vec()));
        let line: Vec<OsString> = words.collect();
        let parsed = args::parser::parse(&line);
        let Ok(args::Command::Client(Client::Lock(args))) = parsed else { anyhow::bail!(INTERNAL) };

        // The keeper's output shares the link, and must not block while the front is stopped.
        link.set_nonblocking(true)?;
        Ok(Self { link: UnixStream::from_std(link)?, line, args, streams })
    }
}

impl Front {
    /// Receives the arguments from the front.
    pub(super) fn connect() -> anyhow::Result<(Self, Lock, Streams)> {
        // Signals to a whole service or job are meant for the front and the command. They have no
        // effect on this process.
        drop(catch(&FORWARDED_SIGNALS)?);
        drop(catch(&[Signal::TSTP, Signal::TTIN, Signal::TTOU])?);
        os::set_process_name(KEEPER)?;

        let Arguments { link, args, streams, .. } = Arguments::receive()?;
        Ok((Self { link, is_gone: false, stop: None }, args, streams))
    }

    /// Tells the front that these descriptors hold the lock, and waits until the front forwards
    /// signals. Returns the answer, or `None` if the front is stopped.
    pub(super) async fn prepare(&mut self, connection: &[BorrowedFd<'_>]) -> Option<FrontEvent> {
        // An error means that the front has exited.
        let _ = send(&self.link, &[READY], connection);
        timeout(REPLY_TIMEOUT, self.next()).await.ok()
    }

    /// Returns the signal that asked the command to exit, if any. A service manager signals all
    /// processes at once, so the command may exit first. The front replies after it has reported
    /// its signals.
    pub(super) async fn stop_signal(&mut self, connection: &[BorrowedFd<'_>]) -> Option<Signal> {
        if self.stop.is_none() {
            self.prepare(connection).await;
        }
        self.stop
    }

    /// Waits until a signal has asked the command to exit, or the front has exited.
    pub(super) async fn stopped(&mut self) {
        while self.stop.is_none() && !self.is_gone {
            self.next().await;
        }
    }

    /// Tells the front that no process remains. From now on, signals act on the front itself.
    pub(super) fn confirm_release(&self) {
        // An error means that the front has exited.
        let _ = self.link.try_write(&[READY]);
    }

    /// The next message. After the front has exited, this never completes.
    pub(super) async fn next(&mut self) -> FrontEvent {
        if self.is_gone {
            return pending().await;
        }
        let mut byte = [0];
        let received = self.link.async_io(Interest::READABLE, || receive(&self.link, &mut byte));
        let received = received.await.is_ok_and(|(length, _)| length > 0);
        match Signal::from_named_raw((byte[0] & !FROM_TERMINAL).into()) {
            Some(signal) if received => {
                if !USER_SIGNALS.contains(&signal) {
                    self.stop.get_or_insert(signal);
                }
                FrontEvent::Signal { signal, from_terminal: byte[0] & FROM_TERMINAL != 0 }
            }
            None if received => FrontEvent::Ready,
            _ => {
                self.is_gone = true;
                FrontEvent::Gone
            }
        }
    }
}

/// Sends bytes together with file descriptors.
pub(super) fn send(link: impl AsFd, bytes: &[u8], files: &[BorrowedFd<'_>]) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    ancillary.push(SendAncillaryMessage::ScmRights(files));
    sendmsg(link, &[IoSlice::new(bytes)], &mut ancillary, SendFlags::empty())?;
    Ok(())
}

/// Receives bytes together with file descriptors. Returns the number of bytes.
pub(super) fn receive(link: impl AsFd, bytes: &mut [u8]) -> io::Result<(usize, Vec<OwnedFd>)> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    let message = recvmsg(link, &mut [IoSliceMut::new(bytes)], &mut ancillary, RecvFlags::empty())?;
    let files = ancillary.drain().filter_map(|message| match message {
        RecvAncillaryMessage::ScmRights(files) => Some(files),
        _ => None,
    });
    let files: Vec<OwnedFd> = files.flatten().collect();
    for file in &files {
        fcntl_setfd(file, FdFlags::CLOEXEC)?;
    }
    Ok((message.bytes, files))
}
