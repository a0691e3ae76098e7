//! Catches a panic in an actor's step, and turns it into a violation with the panic's message and
//! location.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, set_hook, take_hook};
use std::sync::Once;

/// The name of the violation that a panic causes.
pub(crate) const PANIC: &str = "panic";

thread_local! {
    /// Whether an actor is taking a step on this thread. Its panic is then reported only to the
    /// simulator.
    static IN_STEP: Cell<bool> = const { Cell::new(false) };
    /// Where the last panic in a step was.
    static LAST_LOCATION: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Silences panics inside steps, because shrinking may cause thousands of them. Other panics are
/// printed as before. The first world of a process calls this.
pub(crate) fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let usual = take_hook();
        set_hook(Box::new(
            move |panic| if IN_STEP.get() { LAST_LOCATION.set(location_of(panic)) } else { usual(panic) },
        ));
    });
}

/// The location of a panic, without machine-specific folders.
fn location_of(panic: &PanicHookInfo<'_>) -> String {
    let Some(location) = panic.location() else { return String::new() };
    let file = location.file();
    let of_crate = file.rfind("/src/").map_or(0, |end| file[..end].rfind('/').map_or(0, |start| start + 1));
    format!("{}:{}", &file[of_crate..], location.line())
}

/// Runs part of a step. An error is the panic's message and location.
#[inline]
pub(crate) fn catch<R>(step: impl FnOnce() -> R) -> Result<R, String> {
    IN_STEP.set(true);
    let outcome = catch_unwind(AssertUnwindSafe(step));
    IN_STEP.set(false);
    outcome.map_err(|payload| {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("it says nothing");
        match LAST_LOCATION.take() {
            location if location.is_empty() => text.to_owned(),
            location => format!("{text} ({location})"),
        }
    })
}
