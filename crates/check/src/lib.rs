//! Checks a history against a consistency model, and explains violations.
//!
//! Check a history in JSON Lines (`History::open(path)` reads a file, a run folder and other tools'
//! formats):
//!
//! ```
//! use check::{LINEARIZABLE, Options, Verdict, check};
//!
//! let history = history::jsonl::parse(r#"
//! {"process":0,"f":"write","key":1,"value":5,"sent":10,"done":20,"outcome":"ok"}
//! {"process":1,"f":"read","key":1,"value":null,"sent":30,"done":40,"outcome":"ok"}
//! "#.trim())?;
//! let report = check(&history, &LINEARIZABLE, &Options { recheck: true, ..Options::default() });
//! assert_eq!(report.verdict, Verdict::Invalid);
//! assert_eq!(report.anomalies[0].title, "stale read, key 1");
//! println!("{}", report.anomalies[0].story.join("\n"));
//! # Ok::<(), history::TextError>(())
//! ```
//!
//! Check operations that a test has built in memory:
//!
//! ```
//! use base::{NodeId, ProcessId, Time};
//! use check::{LINEARIZABLE, Options, Verdict, check};
//! use history::{Completion, History, NIL, Operation, Phase, Request};
//!
//! let operation = |process, request, sent, done, completion| Operation {
//!     process: ProcessId(process), node: NodeId(0), request, due: Time(sent), sent: Time(sent), done: Time(done), completion,
//!     phase: Phase::default(),
//! };
//! let history = History::from_operations([
//!     operation(0, Request::write(1, 5), 10, 20, Completion::ok(NIL)),
//!     operation(1, Request::read(1), 15, 40, Completion::ok(5)),
//! ]);
//! assert_eq!(check(&history, &LINEARIZABLE, &Options::default()).verdict, Verdict::Valid);
//! ```
//!
//! Check the history of another tool with [`Workload::check`] (`history::import::open` reads a file):
//!
//! ```
//! use check::{CheckRequest, Verdict, Workload};
//! use history::import::{self, Format};
//!
//! let events = import::read(b"
//! {:process 0 :type :invoke :f :write :value 5}
//! {:process 0 :type :ok :f :write :value 5}
//! {:process 1 :type :invoke :f :read :value nil}
//! {:process 1 :type :ok :f :read :value 5}
//! ", Format::JepsenEdn).expect("valid EDN");
//! let workload = Workload::find("register").expect("a known workload");
//! let report = workload.check(&events, &CheckRequest::default()).expect("a history of registers");
//! assert_eq!(report.verdict, Verdict::Valid);
//! ```
//!
//! Check transactions against every isolation level at once with [`txn::check_transactions`]. These
//! two show write skew:
//!
//! ```
//! use check::{Verdict, txn};
//! use history::import::{self, Format};
//!
//! let events = import::read(b"
//! {:process 0 :type :invoke :f :txn :value [[:r :x nil] [:append :y 1]]}
//! {:process 1 :type :invoke :f :txn :value [[:r :y nil] [:append :x 1]]}
//! {:process 0 :type :ok :f :txn :value [[:r :x []] [:append :y 1]]}
//! {:process 1 :type :ok :f :txn :value [[:r :y []] [:append :x 1]]}
//! ", Format::JepsenEdn).expect("valid EDN");
//! let has_lists = true;
//! let transactions = history::txn::from_events(&events, has_lists).expect("transactions");
//! let report = txn::check_transactions(&transactions);
//! assert_eq!(report.verdict("snapshot-isolation"), Verdict::Valid);
//! assert_eq!(report.verdict("serializable"), Verdict::Invalid);
//! ```
//!
//! To check an object of your own, implement [`SequentialModel`]; [`sequential`] has an example.
//!
//! # The map
//!
//! - [`check()`]: checks registers against one of [`MODELS`] and returns a [`Report`]. [`Options`]
//!   configure it, and a [`Limit`] cancels it. [`consistency`] has the weaker models.
//! - [`check_object()`]: checks queues, stacks, sets, counters, locks, logs and banks ([`OBJECTS`]).
//! - [`txn::check_transactions`]: checks transactions against every isolation level at once.
//! - [`Workload`]: checks an imported history of any of these kinds. [`WORKLOADS`] is the registry,
//!   and [`workload::recognise()`] guesses the workload.
//! - [`sequential`]: the exact search for any object; [`assert_linearizable`] is for `cargo test`.
//! - [`stream`]: online checkers, which run during the load.
//! - [`certificate`]: proofs of verdicts as files, and their independent verification.
//! - [`lost_writes`], [`losses`]: acknowledged writes that the final reads contradict.
//! - [`explain`]: a counterexample in sentences; [`picture`]: as an SVG.
//! - [`custom`]: a user's own model, in another program. [`tasks`]: background tasks.
//! - [`register`], [`search`], [`report`]: the parts that the checkers are made of.

// The registries and their entries are `const`. A `static` is always compiled, with all the code that it names, so the
// program of the unit tests would have every checker.
#![forbid(unsafe_code)]

pub mod certificate;
pub mod consistency;
pub mod custom;
mod lost;
pub mod object;
pub mod register;
pub mod report;
pub mod search;
pub mod sequential;
pub mod stream;
pub mod tasks;
pub mod txn;
pub mod workload;

pub use crate::consistency::model::{LINEARIZABLE, MODELS, Model, check};
pub use crate::object::log::LogRemarks;
pub use crate::report::{Anomaly, Isolation, IsolationAnomaly, Report, explain, picture};
pub use history::verdicts::{
    AnomalyFacts, AnomalyLocation, AnomalyType, Limit, Options, RequestFacts, TransactionFacts, Verdict,
    ViolationFacts, WrongField,
};
pub use lost::{Loss, LostWrite, forgotten_commits, losses, losses_with_retention, lost_writes};
pub use object::{OBJECTS, Object, check_object};
pub use sequential::{SequentialModel, assert_linearizable};
pub use workload::{CheckError, CheckRequest, WORKLOADS, Workload};
