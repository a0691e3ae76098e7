//! Certificates: what makes a verdict worth believing without believing the checker.
//!
//! A `valid` verdict rests on an order of the operations, or on what an order would say, and an
//! `invalid` one on a few operations that contradict each other. Both are checked here by the
//! definitions, apart from the checkers: only the histories themselves are shared. What does not
//! hold is a bug of ours, and the verdict becomes `unknown`
//! ([`Verdict::is_bug`](check_types::Verdict::is_bug)).
//!
//! - `values`: registers by an order of their values; [`register`]: by since when each was there,
//!   and by orders of their operations.
//! - [`object`]: orders of any [`SequentialModel`](check_types::SequentialModel); `queue`: what goes
//!   through queues, without an order.
//! - [`transaction`]: orders of transactions, that prove every isolation level; [`isolation`]:
//!   orders that prove the weaker ones.
//! - [`cycle`]: cycles of dependencies, each of which is shown again from the history, [`single`]:
//!   anomalies that need no cycle.
//! - [`witness`]: a few operations on a register, by trying all orders; `weaker`: the same for the
//!   models that are weaker than linearizability.
//! - `models`: orders that prove the models of registers which are weaker than linearizability.
//!   `causes`: who saw what, by an order; `walk`: what a process must know of; `views` and
//!   `guarantees`: what it then can see.
//! - `two_atomicity`: orders of writes of which a read may miss the latest; `staleness`: how old
//!   reads may have been, by moving them; `convergence`: what they saw in the end.
//!
//! [`Options::recheck`](check_types::Options) asks for all that. Replays of linearizability are linear
//! and sort nothing.
//!
//! A [`Certificate`] takes the proof out of the process, as a file: [`certify`] makes one,
//! [`verify`] checks it again from the history ([`Subject`]) alone. `find` makes orders where a
//! fast check decided without one, `definition` says what each object does, `replay` and `closed`
//! judge orders and witnesses by that.

#![forbid(unsafe_code)]

pub mod around;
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
pub mod two_atomicity;
pub mod values;
mod verify;
mod views;
mod walk;
pub mod weaker;
pub mod witness;

pub use file::{Certificate, Doubt, Numbers, Proof, Refused, Shown};
pub use subject::HistoryRef;
pub use verify::{Standing, verify};
