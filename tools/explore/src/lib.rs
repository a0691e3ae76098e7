//! `assize explore`: searches for bugs without a fault schedule.
//!
//! Each seed draws a *case*: settings and a list of faults. A case and the user's plan make a plain
//! plan, which runs in a child process. That run is a *trial*.
//!
//! - `base_plan`: the user's plan, its failure model, and the plan of a case.
//! - `case`: what a case is. `strategy` says who draws the next: `swarm`, `sweep` and `holds` make new
//!   ones from `settings` and `fault_options`; `aim` and `corpus` change an earlier one.
//! - `trial`: runs a case and reads its outcome, on this machine or through `spark`.
//! - `first_run`: the trial without faults, which also shows how later ones can save work.
//! - `coverage`: what the trials have reached. `crash_points` and `services` say what is left.
//! - `costs`: where their time has gone, and how many rounds a run should therefore have.
//! - [`Exploration`]: the search and its folder, from which it can resume.
//! - `minimize`: groups the failures, and shrinks one of each group. `known` sets some aside.
//! - [`ExploreSummary`]: the result, as JSON and as a page. Each [`Failure`] has a `bug_report`.
//! - [`find_cause`]: when the failure of one run became inevitable.

#![forbid(unsafe_code)]

mod aim;
mod base_plan;
mod bug_report;
mod case;
mod cause;
mod corpus;
mod costs;
mod coverage;
mod crash_points;
mod failure;
mod fault_options;
mod first_run;
mod holds;
mod http_errors;
mod known;
mod lookups;
mod minimize;
mod page;
mod search;
mod service_map;
mod services;
mod settings;
mod spark;
mod strategy;
mod summary;
mod swarm;
mod sweep;
mod symptoms;
mod trial;
mod value_size;

pub use cause::find_cause;
pub use failure::Failure;
pub use search::{Exploration, ExploreEvent};
pub use summary::ExploreSummary;
