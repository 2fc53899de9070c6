//! Sends typed and generated texts one after the other.

use crate::{args, generator::Generator, program::maybe};
use futures_util::future::{BoxFuture, FutureExt};
use std::collections::VecDeque;

/// The most texts that may wait. Then typing and generating pause.
const TEXTS_MAX: usize = 1024;
/// Generated texts leave room for typed ones.
const GENERATED_MAX: usize = 256;

/// Sends a text. The future completes when the next text may be sent.
type Send<T> = Box<dyn Fn(String) -> BoxFuture<'static, T>>;

/// A queue of texts, and the text that is being sent.
pub(super) struct Queue<T> {
    send: Send<T>,
    generator: Generator,
    texts: VecDeque<String>,
    sending: Option<BoxFuture<'static, T>>,
}

impl<T> Queue<T> {
    /// Creates a queue that sends with `send`.
    pub(super) fn new<F>(generator: Generator, send: impl Fn(String) -> F + 'static) -> Self
    where
        F: Future<Output = T> + std::marker::Send + 'static,
    {
        let send: Send<T> = Box::new(move |text| send(text).boxed());
        Self { send, generator, texts: VecDeque::new(), sending: None }
    }

    /// Waits until a text was sent, and returns the result. Dropping the future loses nothing.
    pub(super) async fn sent(&mut self) -> T {
        loop {
            if self.sending.is_none() {
                self.sending = self.texts.pop_front().map(&self.send);
            }
            let room = self.texts.len() < GENERATED_MAX;
            tokio::select! {
                outcome = maybe(&mut self.sending) => return outcome,
                text = self.generator.next(), if room => self.texts.push_back(text),
            }
        }
    }

    /// Adds a typed text, unless the queue is full.
    pub(super) fn push(&mut self, text: &str) -> Result<(), String> {
        if self.is_full() {
            return Err(format!(
                "{TEXTS_MAX} texts are already waiting; wait until the other nodes are connected"
            ));
        }
        self.texts.push_back(text.to_owned());
        Ok(())
    }

    /// Whether the queue accepts no more texts.
    pub(super) fn is_full(&self) -> bool {
        self.texts.len() >= TEXTS_MAX
    }

    /// The number of unsent texts.
    pub(super) fn waiting(&self) -> usize {
        self.texts.len() + usize::from(self.sending.is_some())
    }

    /// Stops generating texts.
    pub(super) fn end(&mut self) {
        self.generator.stop();
    }

    /// Handles `/generate RATE` and returns the answer.
    pub(super) fn generate(&mut self, rate: &str) -> Result<String, String> {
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
    pub(super) fn stop(&mut self) -> Result<String, String> {
        if self.generator.stop() {
            Ok("stopped generating".into())
        } else {
            Err("nothing is being generated; /generate RATE starts it".into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        sync::{Arc, Mutex},
        time::Duration,
    };

    #[tokio::test(start_paused = true)]
    async fn texts_are_sent_in_order() {
        let sent = Arc::new(Mutex::new(Vec::new()));
        let record = Arc::clone(&sent);
        let mut queue = Queue::new(Generator::new(None), move |text| {
            let record = Arc::clone(&record);
            async move {
                tokio::time::sleep(Duration::from_secs(1)).await;
                record.lock().unwrap().push(text);
            }
        });
        for text in ["a", "b", "c"] {
            queue.push(text).unwrap();
        }
        queue.sent().await;
        // Dropping the future loses nothing.
        let short = Duration::from_millis(500);
        assert!(tokio::time::timeout(short, queue.sent()).await.is_err());
        assert_eq!(queue.waiting(), 2);
        queue.sent().await;
        queue.sent().await;
        assert_eq!(
            (queue.waiting(), &**sent.lock().unwrap()),
            (0, &["a", "b", "c"].map(String::from)[..])
        );
    }

    #[tokio::test(start_paused = true)]
    async fn typed_texts_come_first() {
        let mut queue = Queue::new(Generator::new(Some(1000.0)), |_| std::future::pending::<()>());
        let wait = Duration::from_secs(10);
        assert!(tokio::time::timeout(wait, queue.sent()).await.is_err());
        assert_eq!(queue.waiting(), GENERATED_MAX + 1);
        for _ in GENERATED_MAX..TEXTS_MAX {
            queue.push("typed").unwrap();
        }
        assert!(queue.push("typed").is_err());
        assert!(queue.stop().is_ok() && queue.stop().is_err());
        assert!(queue.generate("0").is_err() && queue.generate("2").is_ok());
    }
}
