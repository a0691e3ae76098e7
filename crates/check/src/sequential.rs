//! Checks linearizability of an object of your own, given its sequential specification.
//!
//! ```
//! use check::sequential::{Recording, SequentialModel};
//!
//! struct Counter;
//!
//! #[derive(Clone, Debug, PartialEq, Eq, Hash)]
//! enum Call { Add(i64), Get }
//!
//! impl SequentialModel for Counter {
//!     type State = i64;
//!     type Call = Call;
//!     type Answer = i64;
//!
//!     fn initial(&self) -> i64 { 0 }
//!
//!     fn step(&self, state: &i64, call: &Call, answer: Option<&i64>) -> Option<i64> {
//!         match call {
//!             Call::Add(n) => Some(state + n),
//!             Call::Get => answer.is_none_or(|seen| seen == state).then_some(*state),
//!         }
//!     }
//! }
//!
//! let (counter, history) = (std::sync::atomic::AtomicI64::new(0), Recording::default());
//! std::thread::scope(|threads| {
//!     for process in 0..4 {
//!         let (counter, history) = (&counter, &history);
//!         threads.spawn(move || {
//!             let order = std::sync::atomic::Ordering::SeqCst;
//!             history.call(process, Call::Add(1), || { counter.fetch_add(1, order); 0 });
//!             history.call(process, Call::Get, || counter.load(order));
//!         });
//!     }
//! });
//! check::assert_linearizable(&Counter, &history.finish());
//! ```
//!
//! - [`SequentialModel`]: the specification; [`Interval`]: one operation; [`Recording`]: records a
//!   history in a test.
//! - [`linearize`]: searches for an order within a [`Budget`]; [`contradiction`]: finds a small
//!   counterexample; [`assert_linearizable`]: does both, for `cargo test`.

pub use crate::search::{
    Budget, Interval, IntervalOf, Linearization, Recording, SearchResult, SequentialModel, assert_linearizable,
    contradiction, linearize,
};
