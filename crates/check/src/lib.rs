//! Whether a history keeps what a model promises, and if not, why.
//!
//! Judge a history in JSON Lines (`History::open(path)` reads a file, a run folder and other tools'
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
//! Judge operations that a test has made in memory:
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
//! An object of one's own is a [`SequentialModel`] of ten lines: see [`sequential`], whose example
//! is a whole test.
//!
//! # The map
//!
//! What others call:
//!
//! - [`check()`]: registers against a [`Model`] of [`MODELS`] give a [`Report`]: the [`Verdict`],
//!   its [`Anomaly`]s, what it took. [`Options`] say how, a [`Limit`] stops it from outside and
//!   shows how far it is.
//! - [`check_object`]: queues, stacks, sets, counters, locks, logs, banks against an [`Object`] of
//!   [`OBJECTS`].
//! - [`txn::check_transactions`]: every isolation level of transactions at once.
//! - [`Workload`]: imported histories of any of these; [`WORKLOADS`] is the registry,
//!   [`workload::recognise()`] finds the one.
//! - [`sequential`]: the exact search over any object of one's own; [`assert_linearizable`] for
//!   `cargo test`.
//! - [`stream`]: checkers that run while the load runs.
//! - [`certificate`]: proofs as files, and verdicts checked again by the definitions, apart from
//!   the checkers.
//! - [`lost_writes`], [`losses`]: acknowledged writes that the final reads contradict.
//! - [`explain`]: a witness in words; [`picture`]: as an SVG. Finding and explaining are apart.
//!
//! Inside: `register` decides registers by zones, `exact` searches what zones cannot decide,
//! `witness` makes the smallest contradiction of suspects, `minimal` that of anything; `words`
//! calls things as a history does; [`consistency`] has the models weaker than linearizability;
//! `fetch` asks for memory before it is needed, `initial` finds values that registers began with.

#![forbid(unsafe_code)]

pub mod certificate;
mod lost;
pub mod sequential;
pub mod workload;

pub mod consistency {
    //! The consistency models of registers that are weaker than linearizability. [`MAP`] says which
    //! implies which.

    pub use check_consistency::{
        BOUNDED_STALENESS, Bound, CAUSAL, CAUSAL_CONVERGENCE, CAUSAL_MEMORY, CONVERGENCE, MAP, MONOTONIC_READS,
        MONOTONIC_WRITES, PRAM, READ_YOUR_WRITES, SEQUENTIAL, Staleness, TWO_ATOMICITY, WRITES_FOLLOW_READS, bound,
        staleness,
    };
}

pub mod object {
    //! The checkers of objects other than registers. [`OBJECTS`] is the registry.

    pub use check_object::{Exactness, OBJECTS, Object, check_object, linearizable, sentence};
}

pub use check_consistency::model::{LINEARIZABLE, MODELS, Model, check};
pub use check_report::{Anomaly, AnomalyKind, Isolation, IsolationAnomaly, Report, explain, picture};
#[doc(inline)]
pub use check_stream as stream;
#[doc(inline)]
pub use check_txn as txn;
pub use check_types::{Limit, Options, Verdict};
pub use lost::{Loss, LostWrite, losses, lost_writes};
pub use object::{OBJECTS, Object, check_object};
pub use sequential::{SequentialModel, assert_linearizable};
pub use workload::{Question, Refusal, WORKLOADS, Workload};
