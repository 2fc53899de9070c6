//! The module `roundelay._native`, which runs the Rust client for Python. `python/src/roundelay/_native.pyi` has its types.
//!
//! Three rules keep it from hanging its program:
//!
//! - One thread runs all calls, and never touches Python. It needs no interpreter, so calls also work at exit.
//! - No function waits. It starts a `Task`, which rings a `Bell`, and Python waits for that. Python runs
//!   signal handlers only between its instructions, so none of them interrupts the holder of a mutex.
//! - Everything belongs to one process. A forked child forgets what it has inherited, and starts again.

mod answers;
mod bell;
mod caller;
mod failure;
mod lock;
mod process;
mod stream;
mod task;
mod turns;
mod worker;

use std::sync::{Mutex, MutexGuard, PoisonError};

#[pyo3::pymodule(name = "_native", gil_used = true)]
mod native {
    use pyo3::{exceptions::PyValueError, prelude::*};

    #[pymodule_export]
    use crate::{
        bell::Bell,
        caller::Caller,
        lock::{Request, Status},
        stream::Stream,
        task::Task,
    };

    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");

    #[pymodule_init]
    fn init() -> PyResult<()> {
        Ok(crate::worker::prepare()?)
    }

    /// Ends the thread unless it has work, so that a program without threads also forks without one.
    #[pyfunction]
    fn end_idle_thread() {
        crate::worker::end_if_idle();
    }

    /// Returns a number that differs in a forked child.
    #[pyfunction]
    fn generation() -> u64 {
        crate::process::generation()
    }

    #[pyfunction]
    fn check_subscription_name(name: &str) -> PyResult<()> {
        roundelay_client::streams::subscription_name(name).map(drop).map_err(PyValueError::new_err)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
