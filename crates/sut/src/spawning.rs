//! Starts the commands of a plan in the run's sandbox.
//!
//! A thread that acts for a run's clients has entered their network. With that it also gets the
//! [`Spawner`] of the run, so fixtures, probes and actions need not know the testbed.

use std::cell::RefCell;
use std::io;
use std::process::{Child, Command};
use std::sync::Arc;

/// Starts a command in a sandbox.
pub type Spawner = Arc<dyn Fn(Command) -> io::Result<Child> + Send + Sync>;

thread_local! {
    static SPAWNER: RefCell<Option<Spawner>> = const { RefCell::new(None) };
}

/// From now on, [`spawn`] uses this spawner on the calling thread. New threads do not inherit it.
pub fn set_spawner(spawner: Option<Spawner>) {
    SPAWNER.set(spawner);
}

/// The spawner of the calling thread, to pass it on to another thread.
pub fn spawner() -> Option<Spawner> {
    SPAWNER.with_borrow(Option::clone)
}

/// Starts a command in the sandbox of the calling thread, or on this machine if it has none.
///
/// # Errors
/// If the command cannot be started.
pub fn spawn(mut command: Command) -> io::Result<Child> {
    match spawner() {
        Some(spawner) => spawner(command),
        None => command.spawn(),
    }
}
