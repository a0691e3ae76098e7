//! Records, stores, imports and exports histories: the operations that clients invoked, and their
//! outcomes.
//!
//! - [`Request`], [`Completion`], [`Operation`]: an invocation, its outcome, and both with their
//!   times.
//! - [`Invocation`] and [`Answer`]: the same with arguments and results of any shape ([`Datum`]),
//!   such as lists, strings and transactions.
//! - [`AdminOperation`]: admin operations such as membership changes. Checkers ignore them.
//! - [`History`]: all operations of a run, as the checkers read them. [`History::open`] reads a run
//!   folder, JSON Lines or Jepsen's EDN, and detects the format from the content.
//! - [`RecordStream`]: reads the operations of a run again and again without holding them. An
//!   [`OperationSource`] is either that or a [`History`].
//! - [`Labels`]: the original names of processes and values, for counterexamples and diagrams.
//! - [`object`]: histories of queues, sets, counters, locks and other objects.
//! - [`Recorder`]: writes one fixed-size record per operation before the request is sent, and
//!   completes it in place.
//! - [`Tail`]: reads the records while they are being written, as events in time order.
//! - [`recorded`]: converts the records of a run to events, for any object.
//! - [`record`], [`segment`]: the 64-byte record format, and the files that hold records.
//! - [`event`]: the common form of imported histories, and the pairing of invocations with
//!   completions.
//! - [`txn`]: transactions and their micro-operations, as the isolation checkers read them.
//! - [`jsonl`], [`edn`]: the text formats that `export` writes and [`History::open`] reads.
//! - [`csv`]: one line per operation, for spreadsheets.
//!
//! [`verdicts`] has the words that all checkers share: verdicts, options and kinds of anomalies.

mod admin;
pub mod agent_times;
mod bodies;
pub mod csv;
mod datum;
pub mod edn;
mod error;
mod error_response;
pub mod event;
mod excerpt;
#[allow(clippy::module_inception)]
mod history;
pub mod import;
mod incident;
mod initial;
mod invocation;
pub mod jsonl;
mod labels;
mod lazy_json;
mod names;
pub mod object;
mod operation;
mod order;
mod quote;
pub mod record;
pub mod recorded;
mod recorder;
mod redacted;
pub mod register;
pub mod responses;
pub mod segment;
mod stream;
mod tail;
pub mod txn;
pub mod verdicts;

pub use admin::{AdminAction, AdminOperation};
pub use datum::Datum;
pub use error::{OpenError, TextError};
pub use error_response::ERROR_CODE;
pub use excerpt::excerpt;
pub use history::{Columns, History, Origin};
pub use incident::Incident;
pub use initial::InitialValue;
pub use invocation::{Answer, Invocation, REGISTER};
pub use labels::Labels;
pub use lazy_json::{LazyJson, Member};
pub use operation::{Claim, Completion, ErrorKind, Function, NIL, Operation, OperationClass, Outcome, Phase, Request};
pub use recorder::{Recorder, Slot};
pub use segment::ClockDomain;
pub use stream::{OperationSource, RecordStream};
pub use tail::{Tail, TailEvent};
