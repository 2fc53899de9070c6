//! A timer that wakes its thread only once.
//!
//! A timer of Tokio wakes it twice: first to move the deadline into a finer level of its wheel. Most of the cost of an
//! idle node is wake-ups, so Linux uses a timer of the kernel.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::time::{Instant, Sleep, sleep_until};

#[cfg(target_os = "linux")]
use {
    rustix::time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
        timerfd_settime,
    },
    std::time::Duration,
    tokio::{
        io::{AsyncRead as _, ReadBuf},
        net::unix::pipe,
    },
};

pub(crate) enum Timer {
    #[cfg(target_os = "linux")]
    Kernel(KernelTimer),
    Tokio(Pin<Box<Sleep>>),
}

impl Timer {
    #[allow(clippy::unnecessary_wraps, reason = "this can fail on Linux")]
    pub(crate) fn new() -> io::Result<Self> {
        return_if_simulated!(_ => Ok(Self::of_tokio()));

        cfg_select! {
            target_os = "linux" => KernelTimer::new().map(Self::Kernel),
            _ => Ok(Self::of_tokio()),
        }
    }

    /// Replaces the deadline.
    pub(crate) fn set(&mut self, deadline: Instant) {
        match self {
            #[cfg(target_os = "linux")]
            Self::Kernel(timer) => timer.set(deadline),
            Self::Tokio(timer) => timer.as_mut().reset(deadline),
        }
    }

    /// Polls for the deadline. After that, set the timer before polling it again.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Kernel(timer) => timer.poll(cx),
            Self::Tokio(timer) => timer.as_mut().poll(cx),
        }
    }

    #[allow(dead_code, reason = "on Linux, only a simulation uses it")]
    fn of_tokio() -> Self {
        Self::Tokio(Box::pin(sleep_until(Instant::now())))
    }
}

/// A timer of the kernel. Like those of Tokio, it stops while the machine is suspended.
///
/// Its descriptor is read like a pipe, because Tokio has no safe way to register other kinds.
#[cfg(target_os = "linux")]
pub(crate) struct KernelTimer(pipe::Receiver);

#[cfg(target_os = "linux")]
impl KernelTimer {
    /// The timer fires this much later, so that deadlines that are close together share a wake-up. The delay is
    /// thus never zero, which would stop the timer.
    const SLACK: Duration = Duration::from_millis(1);

    fn new() -> io::Result<Self> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        pipe::Receiver::from_owned_fd_unchecked(timer).map(Self)
    }

    fn set(&mut self, deadline: Instant) {
        let delay = deadline.saturating_duration_since(Instant::now()) + Self::SLACK;
        let it_value = delay.try_into().expect("the delay until an `Instant` fits");
        let once = Itimerspec { it_interval: Timespec::default(), it_value };

        timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &once).expect("the delay is valid");
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // An expiry has eight bytes. A short read tells Tokio that nothing follows, which saves a system call.
        let mut expiry = [0; 16];

        // An error means that the runtime is ending.
        Pin::new(&mut self.0).poll_read(cx, &mut ReadBuf::new(&mut expiry)).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{future::poll_fn, task::Waker, time::Duration};

    const HOUR: Duration = Duration::from_hours(1);

    #[tokio::test]
    async fn timer_fires_after_each_deadline_and_never_before() {
        let mut timer = Timer::new().unwrap();

        for ms in [0, 20, 0, 0, 70] {
            let deadline = Instant::now() + Duration::from_millis(ms);
            timer.set(deadline + HOUR);
            assert!(timer.poll(&mut Context::from_waker(Waker::noop())).is_pending());

            timer.set(deadline);
            poll_fn(|cx| timer.poll(cx)).await;
            assert!(Instant::now() >= deadline);
        }
    }
}
