//! The progress of a run: displays it at a terminal, and detects stalls.

use super::table::number;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::{
    io::{self, IsTerminal},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{RecvTimeoutError, Sender, channel},
    },
    thread,
    time::{Duration, Instant},
};

/// The interval between updates of the display.
const DRAW_INTERVAL: Duration = Duration::from_millis(200);
/// A run counts as stuck after this time without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A shared counter. Updating it costs one store.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress(Arc<AtomicU64>);

impl Progress {
    pub(super) fn set(&self, done: u64) {
        self.0.store(done, Ordering::Relaxed);
    }

    pub(super) fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Completes when the counter has not changed for a long time.
    pub(super) async fn stalled(&self) {
        let mut last = self.0.load(Ordering::Relaxed);
        loop {
            tokio::time::sleep(STALL_TIMEOUT).await;
            let now = self.0.load(Ordering::Relaxed);
            if now == last {
                return;
            }
            last = now;
        }
    }

    /// Displays a line on stderr, if that is a terminal, until the result is dropped.
    pub(super) fn show(&self, unit: &'static str, total: Option<u64>) -> Option<Display> {
        if !io::stderr().is_terminal() {
            return None;
        }
        let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr());
        let template = match total {
            Some(_) => "{bar:24} {human_pos} of {human_len} {msg}, {eta} left",
            None => "{spinner} {human_pos} {msg}, {elapsed}",
        };
        bar.set_style(ProgressStyle::with_template(template).expect("the template is valid"));
        let (stop, stopped) = channel::<()>();
        let progress = self.clone();
        let draw = move || {
            let since = Instant::now();
            while stopped.recv_timeout(DRAW_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let done = progress.0.load(Ordering::Relaxed);
                let rate = number(done as f64 / since.elapsed().as_secs_f64());
                bar.set_message(format!("{unit}, {rate}/s"));
                bar.set_position(done);
                bar.tick();
            }
            bar.finish_and_clear();
        };
        // On a thread of its own, because a terminal can be slow.
        Some(Display { stop, thread: Some(thread::spawn(draw)) })
    }
}

/// A progress line that is removed when this value is dropped.
pub(super) struct Display {
    stop: Sender<()>,
    thread: Option<thread::JoinHandle<()>>,
}

impl Drop for Display {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        // Otherwise the line could appear after the result.
        let _ = self.thread.take().map(thread::JoinHandle::join);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stall_is_detected() {
        let progress = Progress::default();
        let since = tokio::time::Instant::now();
        let steps = async {
            for _ in 0..10 {
                tokio::time::sleep(STALL_TIMEOUT / 2).await;
                progress.add();
            }
        };
        tokio::join!(progress.stalled(), steps);
        assert!(since.elapsed() > STALL_TIMEOUT * 5);
    }
}
