//! The workload `api`: tests an HTTP API without expected values. The application is its own model:
//! what requests leave at once or under faults must be what they leave in turn.
//!
//! - `engine` runs the trials of one test on any subject, and judges them.
//! - `openapi` learns an API from its description. Its subject is fresh objects.
//! - `recording` learns from a HAR file. Its subject is the recorded steps.
//! - `results` has what a run has shown, as data and in words.
//! - `script` reads the plan, and says what a run does in each of its stages.
//!
//! The modules in these folders import each other in no circle.
//!
//! The script is `async` only so that it reads from top to bottom. There is no runtime: the load
//! engine polls it with the run's clock, so in virtual time it repeats from the seed.
//!
//! [`stores`] finds the application's databases, and records and undoes its writes.

#![deny(unsafe_code)]

mod engine;
mod openapi;
mod recording;
mod results;
mod script;
pub mod stores;

pub use self::engine::channel::driver::DRIVER;
pub use self::engine::file::recording::names_step;
pub use self::openapi::proposing::pairs::RequestPair;
pub use self::openapi::proposing::refusals::read_refusal;
pub use self::recording::analysis::copy::SecretVariable;
pub use self::recording::analysis::har_file::{has_outgoing_calls, recorded_visit};
pub use self::recording::analysis::origins::{RecordedOrigin, recorded_origin, recorded_origins, recorded_start};
pub use self::results::record::learning::LearningRecord;
pub use self::results::record::ledger::{TestEnd, TestLedger, TestName};
pub use self::results::record::restart::RestartOutcome;
pub use self::results::record::suspect::ApiSuspect;
pub use self::results::record::{ApiFinding, ApiRecord, CallHit};
pub use self::script::extension::EXTENSION;
pub use self::script::fuzzing::{fill_api_file, replay_offline};
pub use self::script::settings::ApiSettings;
pub use self::script::settings::recording::SavedRecording;
