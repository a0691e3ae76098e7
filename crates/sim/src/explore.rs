//! Seed search: runs many short simulations of a cluster under random conditions, and shrinks a
//! failing one to a minimal counterexample.
//!
//! - [`Case`]: all inputs of one run, as plain data. [`Case::draw`] generates one from a seed.
//! - [`SearchSubject`]: the protocol under test: how to build a world of it, and how to check its
//!   history.
//! - [`Case::run`]: one [`Run`] in two phases, first with faults (`storm`) and then without
//!   (`calm`).
//! - [`Guide`]: chooses the next runs based on coverage.
//! - [`search_seeds`]: runs on one thread until a run fails.
//! - [`shrink`]: reduces a failing case to the smallest that fails in the same way, finally as a
//!   list of [`Steps`].
//! - [`diagram`]: draws such a list.
//!
//! Conditions are drawn as in swarm testing (Groce et al., "Swarm Testing", ISSTA 2012): each run
//! omits most kinds of faults, so that the remaining ones can reach states that the others would
//! prevent.

mod case;
mod diagram;
mod guide;
mod reduce;
mod run;
mod seed_search;
mod shrink;
mod steps;
mod swarm;
mod validate;

pub use case::{Case, Faults, Fork, Scope};
pub use diagram::diagram;
pub use guide::{Guide, Job, JobResult};
pub use run::{Finding, HistoryVerdict, Run, RunStats, SearchSubject};
pub use seed_search::{SearchResult, search_seeds};
pub use shrink::{ShrinkResult, shrink};
pub use steps::{StepTrace, Steps};
pub use swarm::Level;
