//! Runs that report a failed assertion of the tested code as a failure.

use crate::{
    run::{self, Failure, Report},
    scenario::Scenario,
    sim::Step,
};
use roundelay_core::stack::Stack;
use std::{
    cell::{Cell, RefCell},
    panic::{self, AssertUnwindSafe},
    sync::Once,
};

thread_local! {
    /// Whether this thread is inside an attempt.
    static ATTEMPTING: Cell<bool> = const { Cell::new(false) };
    /// Place and message of this thread's last panic inside an attempt.
    static PANIC: RefCell<Option<(String, String)>> = const { RefCell::new(None) };
}

/// Runs a scenario as [`run::run`] does, and turns a panic into [`Failure::Panic`].
///
/// The first call installs a panic hook, which keeps quiet about panics inside attempts. It passes
/// all others to the previous hook.
///
/// This function is not generic, so that this crate compiles it once, with its own optimization
/// level.
pub fn attempt(
    scenario: &Scenario,
    watch: &mut dyn FnMut(&Step<'_, Stack>),
) -> Result<Report, Failure> {
    guard(|| run::run(scenario, watch))?
}

/// Runs a closure, and turns a panic into [`Failure::Panic`].
pub(crate) fn guard<T>(run: impl FnOnce() -> T) -> Result<T, Failure> {
    install_hook();
    let before = ATTEMPTING.replace(true);
    // The state that a panic leaves behind is not used again.
    let ended = panic::catch_unwind(AssertUnwindSafe(run));
    ATTEMPTING.set(before);
    ended.map_err(|_| {
        let (place, message) = PANIC.take().expect("the hook has recorded the panic");
        Failure::Panic { place, message }
    })
}

fn install_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !ATTEMPTING.get() {
                return previous(panic);
            }
            let place = panic.location().map_or("an unknown place".into(), ToString::to_string);
            PANIC.set(Some((place, panic.payload_as_str().unwrap_or("no message").into())));
        }));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_is_reported_with_its_place() {
        let scenario = Scenario::new(1);
        let failure = attempt(&scenario, &mut |_| panic!("on purpose"));
        let Err(Failure::Panic { place, message }) = failure else { panic!("{failure:?}") };
        assert!(place.contains("attempt.rs"), "{place}");
        assert_eq!(message, "on purpose");
        assert!(attempt(&scenario, &mut |_| ()).is_ok());
    }
}
