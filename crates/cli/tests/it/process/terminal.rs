//! A user at a real terminal (`script` of util-linux).

use super::{Dir, PROGRAM, SOON};
use std::{
    io::{Read, Write},
    process::{Child, ChildStdin, Command, Stdio},
    sync::mpsc::{Receiver, RecvTimeoutError, channel},
    thread,
    time::Instant,
};

/// Printed by the shell when the program has exited.
const ENDED: &str = "ended with";

/// A terminal that interprets the output like a real one.
pub(crate) struct Terminal {
    script: Child,
    keys: ChildStdin,
    bytes: Receiver<Vec<u8>>,
    pub(crate) parser: vt100::Parser,
    /// The path of the terminal device.
    path: String,
}

impl Terminal {
    /// Runs the program on a terminal with 80 columns and 24 rows, and then prints the terminal's
    /// settings.
    pub(crate) fn open(dir: &Dir, args: &str) -> Self {
        let program = PROGRAM;
        let command = format!(
            "stty rows 24 cols 80; tty; read go; {program} {args}; echo {ENDED} $?; stty -a \
             | tr ' ' '\\n' | grep -xE -- '-?(icanon|echo|isig);?' | tr '\\n' ' '"
        );
        let (script, keys, bytes) = spawn(dir, &command);
        let parser = vt100::Parser::default();
        let mut terminal = Self { script, keys, bytes, parser, path: String::new() };
        terminal.wait("its terminal", |screen| screen.contents().contains("/dev/pts/"));
        let shown = terminal.parser.screen().contents();
        let path = shown.lines().find(|line| line.starts_with("/dev")).unwrap();
        path.trim().clone_into(&mut terminal.path);
        terminal.press("\r");
        terminal
    }

    pub(crate) fn press(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).unwrap();
    }

    /// Waits until the screen meets a condition.
    pub(crate) fn wait(&mut self, what: &str, shown: impl Fn(&vt100::Screen) -> bool) {
        let deadline = Instant::now() + SOON;
        while !shown(self.parser.screen()) {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.bytes.recv_timeout(left) {
                Ok(bytes) => self.parser.process(&bytes),
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                    let screen = self.parser.screen().contents();
                    panic!("{what} did not appear:\n{screen}");
                }
            }
        }
    }

    pub(crate) fn wait_text(&mut self, text: &str) {
        self.wait(text, |screen| shown(screen).contains(text));
    }

    pub(crate) fn resize(&mut self, rows: u16, columns: u16) {
        self.parser.set_size(rows.try_into().unwrap(), columns.try_into().unwrap());
        let (rows, columns) = (rows.to_string(), columns.to_string());
        let size = ["-F", &self.path, "rows", &rows, "cols", &columns];
        let status = Command::new("stty").args(size).status();
        assert!(status.unwrap().success());
    }

    /// Checks that the program exited cleanly and restored the terminal.
    pub(crate) fn expect_restored(mut self) {
        self.wait_text(&format!("{ENDED} 0"));
        self.wait_text("isig icanon echo");
        let screen = self.parser.screen();
        let left = (screen.alternate_screen(), screen.bracketed_paste(), screen.hide_cursor());
        assert_eq!(left, (false, false, false), "alternate screen, bracketed paste, hidden cursor");
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.script.kill();
        let _ = self.script.wait();
    }
}

/// The text on the screen without trailing blanks.
pub(crate) fn shown(screen: &vt100::Screen) -> String {
    let (_, columns) = screen.size();
    let rows = screen.rows(0, columns.get()).map(|row| row.trim_end().to_owned());
    rows.collect::<Vec<_>>().join("\n")
}

/// Runs a shell command on a terminal. Returns the process, the keyboard and the output.
pub(crate) fn spawn(dir: &Dir, command: &str) -> (Child, ChildStdin, Receiver<Vec<u8>>) {
    let mut script = Command::new("script");
    script.args(["--quiet", "--return", "--flush", "--command", command, "/dev/null"]);
    script
        .current_dir(dir.path())
        .env("TERM", "xterm")
        .env("SHELL", "/bin/sh")
        .env_remove("RUST_LOG");
    script.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::inherit());
    let mut script = script.spawn().unwrap();
    let (keys, mut stdout) = (script.stdin.take().unwrap(), script.stdout.take().unwrap());
    let (send, bytes) = channel();
    thread::spawn(move || {
        let mut read = [0; 4096];
        while let Ok(length @ 1..) = stdout.read(&mut read) {
            if send.send(read[..length].to_vec()).is_err() {
                return;
            }
        }
    });
    (script, keys, bytes)
}
