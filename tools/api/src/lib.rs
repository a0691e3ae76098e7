//! The workload `api`: tests an HTTP API without expected values. The application is its own model:
//! what requests leave at once or under faults must be what they leave in turn.
//!
//! Each module imports only those above it in this list.
//!
//! - `file`: the API file. `abort` and `text` have small things for all.
//! - `judging` decides on observations. `engine` runs the trials of one test on any subject.
//! - `proposing` derives operations and pairs from an OpenAPI file. `recording` reads HAR files.
//! - `channel` is the way of a request to the load engine.
//! - `record` is what a run has shown, with the ledger of its tests. `settings` is the section `[api]`.
//! - `sending` creates and removes the objects of an API file.
//! - `observing` and `replaying` are the two subjects: fresh objects, and a recording.
//! - `output` puts a violation into words.
//! - `session` has the parts of a run, and `testing` its tests.
//! - `confirming` learns an API, by trying the proposals. `trial` is what `assize try` reports.
//! - `script` says what a run does in each of its stages, and `extension` registers it.
//!
//! The script is `async` only so that it reads from top to bottom. There is no runtime: the load
//! engine polls it with the run's clock, so in virtual time it repeats from the seed.

#![forbid(unsafe_code)]

mod abort;
mod channel;
mod confirming;
mod engine;
mod extension;
mod file;
mod fuzzing;
mod judging;
mod observing;
mod output;
mod proposing;
mod record;
mod recording;
mod replaying;
mod script;
mod sending;
mod session;
mod settings;
mod testing;
mod text;
mod trial;

pub use channel::driver::DRIVER;
pub use extension::EXTENSION;
pub use fuzzing::{fill_api_file, replay_offline};
pub use proposing::pairs::RequestPair;
pub use proposing::refusals::read_refusal;
pub use record::learning::LearningRecord;
pub use record::ledger::{TestEnd, TestLedger, TestName};
pub use record::restart::RestartOutcome;
pub use record::suspect::ApiSuspect;
pub use record::{ApiFinding, ApiRecord, CallHit};
pub use recording::copy::SecretVariable;
pub use recording::har_file::recorded_visit;
pub use recording::origins::{RecordedOrigin, recorded_origin, recorded_origins, recorded_start};
pub use settings::ApiSettings;
pub use settings::recording::SavedRecording;
