//! A user at a real terminal (`script` of util-linux).

use super::{Dir, PROGRAM, SOON, is_available};
use std::{
    io::{Read, Write},
    process::{Child, ChildStdin, Command, Stdio},
    sync::mpsc::{Receiver, channel},
    thread,
    time::Instant,
};

/// Printed by the shell when the program has exited.
const ENDED: &str = "ended with";

/// Whether `script` can provide a terminal.
pub(crate) fn has_terminal() -> bool {
    is_available("script (util-linux)", "script --version")
}

/// A terminal that interprets the output like a real one.
pub(crate) struct Terminal {
    script: Child,
    keys: ChildStdin,
    bytes: Receiver<Vec<u8>>,
    pub(crate) parser: vt100::Parser,
    /// Everything that was printed, including control sequences.
    output: Vec<u8>,
    /// The length of the output when the last key was pressed.
    answered: usize,
}

impl Terminal {
    /// Runs a shell command on a terminal.
    pub(crate) fn spawn(dir: &Dir, command: &str) -> Self {
        let mut script = dir.command("script", "--quiet --return --flush --command");
        script.args([command, "/dev/null"]).env("TERM", "xterm").env("SHELL", "/bin/sh");
        let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (keys, mut stdout) = (script.stdin.take().unwrap(), script.stdout.take().unwrap());
        let (send, bytes) = channel();
        thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = stdout.read(&mut buffer)
                && send.send(buffer[..length].to_vec()).is_ok()
            {}
        });
        Self {
            script,
            keys,
            bytes,
            parser: vt100::Parser::default(),
            output: Vec::new(),
            answered: 0,
        }
    }

    /// Runs the program on a terminal with 80 columns and 24 rows, and then prints the terminal's
    /// settings.
    pub(crate) fn open(dir: &Dir, args: &str) -> Self {
        Self::open_with(dir, "", args)
    }

    /// Like [`Terminal::open`], with environment variables such as `NAME=value`.
    pub(crate) fn open_with(dir: &Dir, variables: &str, args: &str) -> Self {
        let command = format!(
            "stty rows 24 cols 80; tty; read go; {variables} {PROGRAM} {args}; echo {ENDED} $?; \
             stty -a | tr ' ' '\\n' | grep -xE -- '-?(icanon|echo|isig);?' | tr '\\n' ' '"
        );
        let mut terminal = Self::spawn(dir, &command);
        terminal.wait_text("/dev/pts/");
        terminal.press("\r");
        terminal
    }

    /// Starts a shell with job control, and types a command line of the program into it.
    pub(crate) fn in_shell(dir: &Dir, args: &str) -> Self {
        // The environment of the tests may ignore Ctrl-Z, which children inherit.
        let shell = "env --default-signal=TSTP,TTIN,TTOU HISTFILE= PS1='shell$ ' bash --norc";
        let mut terminal = Self::spawn(dir, &format!("stty rows 24 cols 80; exec {shell}"));
        terminal.answer("shell$ ", &format!("{PROGRAM} {args}\r"));
        terminal
    }

    /// Presses Ctrl-Z in a terminal of [`Terminal::in_shell`], and continues the program with `fg`.
    pub(crate) fn suspend_and_resume(&mut self) {
        self.press("\u{1a}");
        self.answer("Stopped", "");
        self.answer("shell$ ", "");
        let screen = self.parser.screen();
        assert!(!screen.alternate_screen() && !screen.hide_cursor(), "{}", shown(screen));

        self.press("printf '\\033[2J'; fg\r");
        self.answer("\u{1b}[2J", "");
    }

    pub(crate) fn press(&mut self, keys: &str) {
        if !keys.is_empty() {
            self.answered = self.output.len();
        }
        self.keys.write_all(keys.as_bytes()).unwrap();
    }

    /// Waits until the screen meets a condition.
    pub(crate) fn wait(&mut self, what: &str, is_shown: impl Fn(&vt100::Screen) -> bool) {
        self.read_until(what, |terminal| is_shown(terminal.parser.screen()));
    }

    pub(crate) fn wait_text(&mut self, text: &str) {
        self.wait(text, |screen| shown(screen).contains(text));
    }

    /// Waits until the program has printed this prompt since the last key, and then presses these keys.
    pub(crate) fn answer(&mut self, prompt: &str, keys: &str) {
        let start = self.answered;
        self.read_until(prompt, |it| String::from_utf8_lossy(&it.output[start..]).contains(prompt));
        self.press(keys);
    }

    /// Waits for the exit, expects this code, and returns the whole output.
    pub(crate) fn finish(mut self, code: i32) -> String {
        let deadline = Instant::now() + SOON;
        while self.read(deadline) {}
        let output = String::from_utf8_lossy(&self.output).into_owned();
        assert!(Instant::now() < deadline, "the program did not exit: {output}");
        assert_eq!(self.script.wait().unwrap().code(), Some(code), "{output}");
        output
    }

    /// Resizes a terminal that was created with [`Terminal::open`].
    pub(crate) fn resize(&mut self, rows: u16, columns: u16) {
        self.parser.set_size(rows.try_into().unwrap(), columns.try_into().unwrap());
        let output = String::from_utf8_lossy(&self.output);
        let device = output.lines().find(|line| line.starts_with("/dev")).unwrap().trim();
        let size = ["-F", device, "rows", &rows.to_string(), "cols", &columns.to_string()];
        assert!(Command::new("stty").args(size).status().unwrap().success());
    }

    /// Checks that the program exited cleanly and restored the terminal.
    pub(crate) fn expect_restored(mut self) {
        self.wait_text(&format!("{ENDED} 0"));
        self.wait_text("isig icanon echo");
        let screen = self.parser.screen();
        let modes = [screen.alternate_screen(), screen.bracketed_paste(), screen.hide_cursor()];
        assert_eq!(modes, [false; 3], "alternate screen, bracketed paste, hidden cursor");
    }

    fn read_until(&mut self, what: &str, done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + SOON;
        while !done(self) {
            assert!(self.read(deadline), "{what} did not appear:\n{}", shown(self.parser.screen()));
        }
    }

    /// Reads more output. Returns false at its end or at the deadline.
    fn read(&mut self, deadline: Instant) -> bool {
        let left = deadline.saturating_duration_since(Instant::now());
        let Ok(bytes) = self.bytes.recv_timeout(left) else { return false };
        self.parser.process(&bytes);
        self.output.extend(bytes);
        true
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
