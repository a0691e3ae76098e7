//! Cancels a running check and reports its progress.
//!
//! The checkers read no clock and no memory counters. A watchdog thread does: it holds a clone of
//! the [`Limit`] and calls [`Limit::stop`]. A long search polls [`Limit::exceeded`] about every
//! thousand steps and then returns `unknown`. Linear passes (tens of nanoseconds per operation) are
//! not interrupted.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

/// A cancellation handle that is cheap to clone and to poll. The default never stops a check.
#[derive(Clone, Debug, Default)]
pub struct Limit {
    shared: Option<Arc<LimitState>>,
}

#[derive(Debug, Default)]
struct LimitState {
    /// Why the check must stop. Set once.
    reason: OnceLock<&'static str>,
    done: AtomicU64,
    total: AtomicU64,
    /// Bytes in use, as the watchdog saw them last.
    used: AtomicU64,
    /// The memory limit in bytes, and the reason to report when it is reached.
    memory: Option<(u64, &'static str)>,
    /// A flag that stops the check too, and the reason to report then.
    flag: Option<(Arc<AtomicBool>, &'static str)>,
}

impl Limit {
    /// A limit that a watchdog can trigger.
    pub fn new() -> Limit {
        Limit { shared: Some(Arc::default()) }
    }

    /// Like [`Limit::new`], but a [`reserve`](Limit::reserve) that would take the process beyond
    /// `max_bytes` bytes also stops the check, with `reason`.
    pub fn with_memory(max_bytes: u64, reason: &'static str) -> Limit {
        Limit { shared: Some(Arc::new(LimitState { memory: Some((max_bytes, reason)), ..LimitState::default() })) }
    }

    /// Like [`Limit::new`], but also stops the check once `flag` is set, as by a signal handler.
    pub fn with_flag(flag: Arc<AtomicBool>, reason: &'static str) -> Limit {
        Limit { shared: Some(Arc::new(LimitState { flag: Some((flag, reason)), ..LimitState::default() })) }
    }

    /// Stops every holder of a clone. Only the first `reason` is kept.
    pub fn stop(&self, reason: &'static str) {
        if let Some(shared) = &self.shared {
            let _ = shared.reason.set(reason);
        }
    }

    /// The reason to stop, if there is one. Costs a few loads of values that rarely change.
    #[inline]
    pub fn exceeded(&self) -> Option<&'static str> {
        let shared = self.shared.as_ref()?;
        let of_flag = || shared.flag.as_ref().filter(|(flag, _)| flag.load(Relaxed)).map(|(_, reason)| *reason);
        shared.reason.get().copied().or_else(of_flag)
    }

    /// Reports progress: `done` of `total` units of work, usually operations.
    #[inline]
    pub fn progress(&self, done: u64, total: u64) {
        if let Some(shared) = &self.shared {
            shared.total.store(total, Relaxed);
            shared.done.store(done, Relaxed);
        }
    }

    /// Adds to the total, for work that is discovered during the check.
    #[inline]
    pub fn expect(&self, more: u64) {
        if let Some(shared) = &self.shared {
            shared.total.fetch_add(more, Relaxed);
        }
    }

    /// Adds to the work done, for threads that share the work.
    #[inline]
    pub fn advance(&self, more: u64) {
        if let Some(shared) = &self.shared {
            shared.done.fetch_add(more, Relaxed);
        }
    }

    /// The latest progress: (done, total).
    pub fn done(&self) -> (u64, u64) {
        self.shared.as_ref().map_or((0, 0), |shared| (shared.done.load(Relaxed), shared.total.load(Relaxed)))
    }

    /// Records how many bytes the process uses.
    pub fn note_used(&self, bytes: u64) {
        if let Some(shared) = &self.shared {
            shared.used.store(bytes, Relaxed);
        }
    }

    /// Call before a large allocation. If it does not fit, stops the check and returns false.
    #[must_use]
    pub fn reserve(&self, bytes: u64) -> bool {
        let Some(shared) = &self.shared else { return true };
        if let Some((max_bytes, reason)) = shared.memory
            && shared.used.load(Relaxed).saturating_add(bytes) > max_bytes
        {
            self.stop(reason);
        }
        self.exceeded().is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_stops_a_check() {
        let flag = Arc::new(AtomicBool::new(false));
        let limit = Limit::with_flag(Arc::clone(&flag), "interrupted");
        assert_eq!(limit.exceeded(), None);
        flag.store(true, Relaxed);
        assert_eq!(limit.exceeded(), Some("interrupted"));
    }

    #[test]
    fn a_clone_is_stopped_with_the_first_reason() {
        let limit = Limit::new();
        let clone = Limit::new();
        assert_eq!(limit.exceeded(), None);
        let held = limit.clone();
        limit.stop("the time limit was reached");
        limit.stop("another");
        assert_eq!(held.exceeded(), Some("the time limit was reached"));
        assert_eq!(clone.exceeded(), None);
    }

    #[test]
    fn the_default_never_stops() {
        let limit = Limit::default();
        limit.stop("nobody hears it");
        assert!(limit.reserve(u64::MAX) && limit.exceeded().is_none());
    }

    #[test]
    fn what_does_not_fit_is_refused_before_it_is_taken() {
        let limit = Limit::with_memory(1000, "1000 bytes are not enough");
        limit.note_used(600);
        assert!(limit.reserve(400));
        assert!(!limit.reserve(401));
        assert_eq!(limit.exceeded(), Some("1000 bytes are not enough"));
    }

    #[test]
    fn progress_is_seen_from_outside() {
        let limit = Limit::new();
        limit.progress(0, 4);
        limit.expect(6);
        std::thread::scope(|scope| (0..2).for_each(|_| drop(scope.spawn(|| limit.clone().advance(3)))));
        assert_eq!(limit.done(), (6, 10));
    }
}
