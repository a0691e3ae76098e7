//! Objects of one's own: ten lines that say what the object does one operation at a time are enough
//! to judge whether a concurrent history of it is linearizable.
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
//! - [`SequentialModel`]: the object; [`Interval`]: one operation on it; [`Recording`]: makes the
//!   history in a test.
//! - [`linearize`]: the search, within a [`Budget`]; [`contradiction`]: the few operations that
//!   cannot be explained; [`assert_linearizable`]: for `cargo test`.

pub use check_search::{
    Budget, Interval, IntervalOf, Linearized, Recording, Searched, SequentialModel, assert_linearizable, contradiction,
    linearize,
};
