//! Sends the typed and generated texts of `gossip` and `multicast`, one at a time.

use crate::{
    args,
    classic::{Console, split_command},
    input::Command,
};
use futures_util::future::{BoxFuture, FutureExt};
use roundelay_program::{generator::Generator, node::maybe, output::Output};
use std::{collections::VecDeque, ops::ControlFlow, time::Duration};
use tokio::time::timeout;

/// Maximum number of queued texts.
const QUEUED_MAX: usize = 1024;
/// The generator pauses at this queue length, to leave room for typed texts.
const GENERATED_MAX: usize = 256;
/// The time limit for sending the queued texts when the program exits.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(300);

pub(crate) const HINT: &str = "type a text to send it to all peers; help lists the commands";

/// The result of sending a text.
pub(crate) type Sent = anyhow::Result<()>;

/// Typed and generated texts on their way to the node.
pub(crate) struct Outbox {
    /// The number of texts that the node has accepted.
    pub(crate) accepted: u64,
    send: Box<dyn Fn(String) -> BoxFuture<'static, Sent>>,
    sending: Option<BoxFuture<'static, Sent>>,
    queue: VecDeque<String>,
    generator: Generator,
    /// The word for a text: "rumor" or "message".
    noun: &'static str,
    /// Whether the program continues after the end of its input.
    stay: bool,
    /// Whether the input has ended, or a script has sent `/quit`.
    ended: bool,
    /// Whether the input has ended, and the program stays.
    is_staying: bool,
}

impl Outbox {
    /// Creates an outbox that passes its texts to `send`.
    pub(crate) fn new<F: Future<Output = Sent> + Send + 'static>(
        noun: &'static str,
        stay: bool,
        generator: Generator,
        send: impl Fn(String) -> F + 'static,
    ) -> Self {
        let send = Box::new(move |text| send(text).boxed());
        let queue = VecDeque::new();
        Self {
            accepted: 0,
            send,
            sending: None,
            queue,
            generator,
            noun,
            stay,
            ended: false,
            is_staying: false,
        }
    }

    /// The number of unsent texts.
    pub(crate) fn waiting(&self) -> usize {
        self.queue.len() + usize::from(self.sending.is_some())
    }

    pub(crate) fn is_full(&self) -> bool {
        self.queue.len() >= QUEUED_MAX
    }

    /// Whether the input has ended, and all its texts have been sent. A program that stays only
    /// prints from then on, so its reader may end it.
    pub(crate) fn is_done(&self, console: &Console) -> bool {
        let is_idle = self.waiting() == 0 && !console.input.has_commands();
        if is_idle && self.is_staying {
            console.output.stop_when_closed();
        }
        is_idle && self.ended
    }

    /// Sends the next text, and returns the result for [`Self::on_sent`]. Cancel safe.
    pub(crate) async fn sent(&mut self) -> Sent {
        loop {
            if self.sending.is_none() {
                self.sending = self.queue.pop_front().map(&self.send);
            }
            let has_room = self.queue.len() < GENERATED_MAX;
            tokio::select! {
                sent = maybe(&mut self.sending) => return sent,
                text = self.generator.next(), if has_room => self.queue.push_back(text),
            }
        }
    }

    /// Counts a sent text, or reports why it was not sent.
    pub(crate) async fn on_sent(&mut self, sent: Sent, output: &Output) {
        match sent {
            Ok(()) => self.accepted += 1,
            Err(error) => output.error(format!("not sent: {error}")).await,
        }
    }

    /// Handles texts and the commands that both programs have. Returns any other command, or
    /// `Break` if the program should exit now.
    pub(crate) async fn on_command(
        &mut self,
        command: Command,
        console: &Console,
    ) -> ControlFlow<(), Option<String>> {
        match command {
            Command::Line(line) => {
                return ControlFlow::Continue(self.on_line(line.trim(), console).await);
            }
            Command::Invalid(reason) => {
                console.output.error(format!("{} not sent: {reason}", self.noun)).await;
            }
            Command::Quit { at_once: true } => return ControlFlow::Break(()),
            Command::End if self.stay => self.is_staying = true,
            // At a terminal, Ctrl-D means quit.
            Command::End if !console.input.is_script() => return ControlFlow::Break(()),
            Command::End | Command::Quit { at_once: false } => {
                self.generator.stop();
                self.ended = true;
            }
        }
        ControlFlow::Continue(None)
    }

    /// Sends the remaining texts for a short time, because the program exits.
    pub(crate) async fn flush(&mut self, output: &Output) {
        self.generator.stop();
        let _ = timeout(FLUSH_TIMEOUT, async {
            while self.waiting() > 0 {
                let sent = self.sent().await;
                self.on_sent(sent, output).await;
            }
        })
        .await;
    }

    /// Reports the texts that are lost because the program exits.
    pub(crate) async fn report_unsent(&self, output: &Output) {
        let lost = self.waiting();
        let noun = self.noun;
        if lost > 0 {
            let text = format!("the program ended before {lost} of your {noun}s were sent");
            output.error(text).await;
        }
    }

    async fn on_line(&mut self, line: &str, console: &Console) -> Option<String> {
        let output = &console.output;
        match split_command(line) {
            ("", _) => {}
            ("/send", text) if !text.is_empty() => self.on_text(text.trim(), output).await,
            ("/generate", rate) => output.answer(self.generate(rate.trim())).await,
            ("/stop", "") => output.answer(self.stop()).await,
            ("help" | "?" | "/?", "") if !console.input.is_script() => return Some("/help".into()),
            (word, _) if word.starts_with('/') => return Some(line.into()),
            _ => self.on_text(line, output).await,
        }
        None
    }

    async fn on_text(&mut self, text: &str, output: &Output) {
        if let Err(reason) = self.push(text) {
            output.error(reason).await;
        }
    }

    fn push(&mut self, text: &str) -> Result<(), String> {
        if self.is_full() {
            let remedy = "wait until the other peers are connected";
            return Err(format!("{QUEUED_MAX} texts are already waiting; {remedy}"));
        }
        self.queue.push_back(text.to_owned());
        Ok(())
    }

    /// Handles `/generate RATE` and returns the answer.
    fn generate(&mut self, rate: &str) -> Result<String, String> {
        if rate.is_empty() {
            return Err("/generate needs a rate, in messages per second: /generate 5".into());
        }
        let number = args::rate(rate).map_err(|reason| format!("/generate: {reason}"))?;
        self.generator.start(number);
        // `1/30` is easier to read than `0.03333`.
        let shown = if rate.contains('/') { rate.to_owned() } else { number.to_string() };
        Ok(format!("generating {shown} per second; /stop ends it"))
    }

    /// Handles `/stop` and returns the answer.
    fn stop(&mut self) -> Result<String, String> {
        let idle = "nothing is being generated; /generate RATE starts it";
        if self.generator.stop() { Ok("stopped generating".into()) } else { Err(idle.into()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::generator::Texts;

    #[tokio::test(start_paused = true)]
    async fn texts_are_sent_in_order() {
        // The error returns the text.
        let mut outbox =
            Outbox::new("rumor", false, Generator::new(None, Texts::Plain), async |text| {
                tokio::time::sleep(Duration::from_secs(1)).await;
                anyhow::bail!(text)
            });
        outbox.queue.extend(["a", "b", "c"].map(String::from));
        for (text, waiting) in [("a", 3), ("b", 2), ("c", 1)] {
            // Cancelling loses nothing.
            assert!(timeout(Duration::from_millis(500), outbox.sent()).await.is_err());
            assert_eq!(outbox.waiting(), waiting);
            assert_eq!(outbox.sent().await.unwrap_err().to_string(), text);
        }
        assert_eq!(outbox.waiting(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn generator_leaves_room_for_typing() {
        let generator = Generator::new(Some(1000.0), Texts::Plain);
        let mut outbox = Outbox::new("rumor", false, generator, |_| std::future::pending());
        assert!(timeout(Duration::from_secs(10), outbox.sent()).await.is_err());
        assert_eq!(outbox.waiting(), GENERATED_MAX + 1);
        for _ in GENERATED_MAX..QUEUED_MAX {
            outbox.push("typed").unwrap();
        }
        assert!(outbox.push("typed").is_err());
        assert!(outbox.stop().is_ok() && outbox.stop().is_err());
        assert!(outbox.generate("0").is_err() && outbox.generate("2").is_ok());
    }
}
