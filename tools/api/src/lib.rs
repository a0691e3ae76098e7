//! The workload `api`: tests an HTTP API without expected values. The application is its own model:
//! what requests leave at once or under faults must be what they leave in turn, on other fresh objects.
//!
//! The data goes one way, and each step has its folder:
//!
//! 1. *Sources* describe requests: an OpenAPI file, or an API `file`.
//! 2. `proposing` derives operations and their links from a source. It sends nothing.
//! 3. `confirming` tries them, and keeps those that work in the API file.
//! 4. `observing` sends them at once or with faults, and reads what they have left.
//! 5. `judging` decides on these observations. It sends nothing.
//! 6. `output` explains the counterexample, and stores its observations and the record of the run.
//!
//! A `recording` is a further source. `replaying` then takes the place of steps 3 and 4: it restores an
//! earlier state instead of creating fresh objects, and observes the rows of the database.
//!
//! `settings` is the section `[api]`, and `script` says what a run does in each of its stages, with the
//! parts in its `session`. `sending` is the way of a request to the load engine.
//! `trial` is what `assize try` reports.
//!
//! The script is `async` only so that it reads from top to bottom. There is no runtime: the load
//! engine polls it with the run's clock, so in virtual time it repeats from the seed.

#![forbid(unsafe_code)]

mod confirming;
mod file;
mod judging;
mod observing;
mod output;
mod proposing;
mod recording;
mod replaying;
mod script;
mod sending;
mod session;
mod settings;
mod trial;

pub use observing::restarts::RestartOutcome;
pub use output::learning::LearningRecord;
pub use output::record::{ApiFinding, ApiRecord, CallHit};
pub use output::suspect::ApiSuspect;
pub use proposing::pairs::RequestPair;
pub use proposing::refusals::read_refusal;
pub use recording::fuzzing::replay_offline;
pub use recording::source::recorded_origin;
pub use sending::driver::DRIVER;
pub use settings::{ApiSettings, EXTENSION};
