//! The workload `api`: tests an HTTP API without expected values. The application is its own model:
//! what requests leave at once or under faults must be what they leave in turn, on other fresh objects.
//!
//! - `settings`: the section `[api]`. `script`: what a run does in each of its stages.
//! - `trial`: what `assize try` reports.
//! - `learning` tries the requests of an OpenAPI file, and keeps those that work in an API `file`.
//! - `pairs`: which operations of that file to send at once, the likeliest bugs first.
//! - `sending`: fresh objects, logins, and the way of a request to the load engine.
//! - `checks`: reads states, and compares them.
//! - `output`: explanations, scripts that show a bug without assize, and the record of a run.
//!
//! The script is `async` only so that it reads from top to bottom. There is no runtime: the load
//! engine polls it with the run's clock, so in virtual time it repeats from the seed.

#![forbid(unsafe_code)]

mod checks;
mod file;
mod learning;
mod output;
mod pairs;
mod script;
mod sending;
mod settings;
mod trial;

pub use checks::restarts::RestartOutcome;
pub use output::record::{ApiFinding, ApiRecord, CallHit};
pub use pairs::RequestPair;
pub use sending::driver::DRIVER;
pub use settings::{ApiSettings, EXTENSION};
