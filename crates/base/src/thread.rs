//! Starts threads that inherit the [`NodeNames`] of the thread that starts them.
//!
//! Most items work like their namesakes in [`std::thread`]. A test checks that every crate that
//! uses node ids starts its threads here.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{JoinHandle, ScopedJoinHandle};

use crate::NodeNames;

/// As [`std::thread::spawn`].
pub fn spawn<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    std::thread::spawn(inheriting(work))
}

/// As [`std::thread::scope`].
pub fn scope<'env, T>(work: impl for<'scope> FnOnce(Scope<'scope, 'env>) -> T) -> T {
    std::thread::scope(|scope| work(Scope(scope)))
}

/// Does the work for each item on a thread of its own. A panic of a thread continues in the caller.
pub fn in_parallel<I: Send, T: Send>(items: impl IntoIterator<Item = I>, work: impl Fn(I) -> T + Sync) -> Vec<T> {
    scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}

/// Locks a mutex, also after a panic of another thread: the cleanup must still work then.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// As [`std::thread::Scope`].
#[derive(Clone, Copy, Debug)]
pub struct Scope<'scope, 'env>(&'scope std::thread::Scope<'scope, 'env>);

impl<'scope> Scope<'scope, '_> {
    /// Starts a thread that is joined at the end of the scope.
    pub fn spawn<T: Send + 'scope>(self, work: impl FnOnce() -> T + Send + 'scope) -> ScopedJoinHandle<'scope, T> {
        self.0.spawn(inheriting(work))
    }
}

/// As [`std::thread::Builder`]. Starting a thread fails if the operating system refuses it.
#[derive(Debug)]
pub struct Builder(std::thread::Builder);

impl Builder {
    /// A builder of a thread with this name.
    pub fn named(name: impl Into<String>) -> Builder {
        Builder(std::thread::Builder::new().name(name.into()))
    }

    /// Sets the size of the stack.
    pub fn stack_size(self, bytes: usize) -> Builder {
        Builder(self.0.stack_size(bytes))
    }

    /// Starts the thread.
    pub fn spawn<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> io::Result<JoinHandle<T>> {
        self.0.spawn(inheriting(work))
    }

    /// Starts the thread in a scope.
    pub fn spawn_scoped<'scope, T: Send + 'scope>(
        self,
        scope: Scope<'scope, '_>,
        work: impl FnOnce() -> T + Send + 'scope,
    ) -> io::Result<ScopedJoinHandle<'scope, T>> {
        self.0.spawn_scoped(scope.0, inheriting(work))
    }
}

fn inheriting<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let names = crate::naming::current();
    move || {
        let _names = NodeNames::set(&names);
        work()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;
    use crate::NodeId;

    #[test]
    fn the_threads_of_two_runs_at_once_have_the_names_of_their_own_run() {
        let show = || NodeId(0).to_string();
        let both_are_named = Barrier::new(2);
        let run = |name: &str| {
            let _names = NodeNames::set(&[name.into()]);
            both_are_named.wait();
            let nested = scope(|scope| scope.spawn(|| spawn(show).join().unwrap()).join().unwrap());
            let built = Builder::named("built").spawn(show).unwrap().join().unwrap();
            both_are_named.wait();
            [nested, built]
        };
        let shown = scope(|scope| ["a", "b"].map(|name| scope.spawn(move || run(name))).map(|it| it.join().unwrap()));
        assert_eq!(shown, [["a", "a"], ["b", "b"]]);
        assert_eq!(show(), "n1");
    }
}
