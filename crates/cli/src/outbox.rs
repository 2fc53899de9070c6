//! The texts that `gossip` and `multicast` send, and the commands that both programs have for them.

mod queue;

use crate::{
    generator::Generator,
    input::Command,
    output::Output,
    program::{Console, split_command},
};
use queue::Queue;
use std::{ops::ControlFlow, time::Duration};
use tokio::time::timeout;

/// How long typed texts may take to be sent when the program ends.
const LAST_TEXTS: Duration = Duration::from_millis(300);

/// The first line that a person reads after the start.
pub(crate) const HINT: &str = "type a text to send it to all nodes; help lists the commands";

/// The result of sending a text.
pub(crate) type Sent = anyhow::Result<()>;

/// Typed and generated texts on their way to the node.
pub(crate) struct Outbox {
    /// The number of texts that the node has accepted.
    pub(crate) accepted: u64,
    queue: Queue<Sent>,
    /// The word for a text: "rumor" or "message".
    noun: &'static str,
    /// Whether the program continues after the end of its input.
    stay: bool,
    /// Whether the input has ended, or a script has said `/quit`.
    ended: bool,
}

impl Outbox {
    /// Creates an outbox that passes its texts to `send`, one at a time.
    pub(crate) fn new<F: Future<Output = Sent> + Send + 'static>(
        noun: &'static str,
        stay: bool,
        generator: Generator,
        send: impl Fn(String) -> F + 'static,
    ) -> Self {
        Self { accepted: 0, queue: Queue::new(generator, send), noun, stay, ended: false }
    }

    /// The number of unsent texts.
    pub(crate) fn waiting(&self) -> usize {
        self.queue.waiting()
    }

    /// Whether a script has to wait with its next line.
    pub(crate) fn is_full(&self) -> bool {
        self.queue.is_full()
    }

    /// Whether the input has ended, and all its texts have been sent.
    pub(crate) fn is_done(&self, console: &Console) -> bool {
        self.ended && self.waiting() == 0 && !console.input.has_commands()
    }

    /// Sends the next text, and returns the result for [`Self::on_sent`]. Cancel safe.
    pub(crate) async fn sent(&mut self) -> Sent {
        self.queue.sent().await
    }

    /// Counts a sent text, or reports why it was not sent.
    pub(crate) async fn on_sent(&mut self, sent: Sent, output: &Output) {
        match sent {
            Ok(()) => self.accepted += 1,
            Err(error) => output.error(format!("not sent: {error}")).await,
        }
    }

    /// Handles texts and shared commands. Returns any other command for the program to handle, or `Break` if the
    /// program should exit now.
    pub(crate) async fn on_command(
        &mut self,
        command: Command,
        console: &Console,
    ) -> ControlFlow<(), Option<String>> {
        match command {
            Command::Line(line) => {
                return ControlFlow::Continue(self.on_line(line.trim(), console).await);
            }
            Command::Flawed(flaw) => {
                console.output.error(format!("{} not sent: {flaw}", self.noun)).await;
            }
            Command::Quit { at_once: true } => return ControlFlow::Break(()),
            Command::End if self.stay => {}
            // At a terminal, Ctrl-D means quit.
            Command::End if !console.input.is_script() => return ControlFlow::Break(()),
            Command::End | Command::Quit { at_once: false } => {
                self.queue.end();
                self.ended = true;
            }
        }
        ControlFlow::Continue(None)
    }

    /// Sends the remaining texts for a short time, because the program exits.
    pub(crate) async fn flush(&mut self, output: &Output) {
        self.queue.end();
        let _ = timeout(LAST_TEXTS, async {
            while self.waiting() > 0 {
                let sent = self.sent().await;
                self.on_sent(sent, output).await;
            }
        })
        .await;
    }

    /// Reports the texts that are lost because the program exits.
    pub(crate) async fn report_unsent(&self, output: &Output) {
        let (lost, noun) = (self.waiting(), self.noun);
        if lost > 0 {
            output
                .error(format!("the program ended before {lost} of your {noun}s were sent"))
                .await;
        }
    }

    async fn on_line(&mut self, line: &str, console: &Console) -> Option<String> {
        let output = &console.output;
        match split_command(line) {
            ("", _) => {}
            ("/send", "") => output.error("/send needs a text: /send TEXT").await,
            ("/send", text) => self.push(text.trim(), output).await,
            ("/generate", rate) => output.answer(self.queue.generate(rate.trim())).await,
            ("/stop", "") => output.answer(self.queue.stop()).await,
            ("help" | "?" | "/?", "") if !console.input.is_script() => return Some("/help".into()),
            (word, _) if word.starts_with('/') => return Some(line.into()),
            _ => self.push(line, output).await,
        }
        None
    }

    async fn push(&mut self, text: &str, output: &Output) {
        if let Err(reason) = self.queue.push(text) {
            output.error(reason).await;
        }
    }
}
