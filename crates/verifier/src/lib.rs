//! Verifies verdicts without trusting the checker. This crate cannot import a checker; it shares
//! only histories and plain data types with them, and a test of the workspace enforces that.
//!
//! A `valid` verdict rests on an order of the operations (or a summary of one), and an `invalid`
//! one on a few operations that contradict each other. Both are checked against the definition of
//! the model. [`verify()`] does so for a [`Certificate`] file. With
//! [`Options::recheck`](history::verdicts::Options) the checkers call the modules below directly, and a
//! verdict that fails becomes `unknown`. By convention `refute` returns the reason why a proof
//! fails, and `None` if it holds.
//!
//! - Registers: [`values`] (an order of values), [`register`] (install times, or an order of
//!   operations), [`evidence`] (any of these, per key), [`windows`] (failed compare-and-sets).
//! - Weaker models of registers: [`models`], [`two_atomicity`], [`staleness`], [`convergence`].
//! - Objects: [`definition`] specifies them and [`replay`] replays an order; [`queue`] and
//!   [`counter`] are faster special cases; [`object`] takes a user's model.
//! - Transactions: [`transaction`] (a serial order), [`isolation`] (commit orders), [`cycle`] and
//!   [`single`] (anomalies with and without a cycle).
//! - Witnesses: [`witness`] and [`weaker`] try all orders; [`closed`] checks that nothing is
//!   missing.

#![forbid(unsafe_code)]

mod causes;
mod classes;
pub mod closed;
pub mod convergence;
pub mod counter;
pub mod cycle;
pub mod definition;
pub mod evidence;
mod file;
mod guarantees;
pub mod isolation;
pub mod models;
pub mod object;
pub mod observed;
pub mod queue;
pub mod register;
pub mod replay;
pub mod single;
pub mod staleness;
mod subject;
pub mod transaction;
mod traversal;
pub mod two_atomicity;
pub mod values;
mod verify;
mod views;
pub mod weaker;
pub mod windows;
pub mod witness;

pub use file::{Certificate, CertifiedAnomaly, Flaw, IndexList, Proof, Rejection};
pub use subject::HistoryRef;
pub use verify::{ProofStatus, verify};
