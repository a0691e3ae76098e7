//! `assize explore`: searches for bugs without a fault schedule.
//!
//! Each seed draws a *case*: settings and a list of faults. A case and the user's plan make a plain
//! plan, which runs in a child process. That run is a *trial*.
//!
//! - `base_plan`: the user's plan, its failure model, and the plan of a case.
//! - `case`: what a case is. `swarm` draws a new one, and `aim` adds a crash to an earlier one.
//! - `trial`: runs a case and reads its outcome, on this machine or through `spark`.
//! - `first_run`: the trial without faults, which also shows how later ones can save work.
//! - `coverage`: what the trials have reached. `crash_points` says which is tried next.
//! - `costs`: where their time has gone, and how many rounds a run should therefore have.
//! - [`Exploration`]: the search and its folder, from which it can resume.
//! - `minimize`: groups the failures, and shrinks one of each group.
//! - [`ExploreSummary`]: the result, as JSON and as a page.
//! - [`find_cause`]: when the failure of one run became inevitable.

#![forbid(unsafe_code)]

mod aim;
mod base_plan;
mod case;
mod cause;
mod costs;
mod coverage;
mod crash_points;
mod first_run;
mod minimize;
mod page;
mod search;
mod spark;
mod summary;
mod swarm;
mod symptoms;
mod trial;
mod value_size;

pub use cause::find_cause;
pub use search::{Exploration, ExploreEvent};
pub use summary::{ExploreSummary, Failure};
