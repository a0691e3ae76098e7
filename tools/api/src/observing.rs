//! Sends trials to fresh objects, and collects the observations that `judging` decides on.
//!
//! - `experiment` sends operations in turn, and `views` reads what they may have changed.
//! - `rows`: what the database has of a trial, where no read shows it.
//! - `serial`: the runs that a trial is compared with, and the wait that confirms a violation.
//! - `races`: two operations at once, with their `timings`. `durability`: operations under faults.
//! - `atomicity`: one operation with a fault at one of its calls.
//! - `lists`: an object beside its entry in a list.
//! - `restarts`: which writes survive a restart of the application.

pub(crate) mod atomicity;
pub(crate) mod durability;
pub(crate) mod experiment;
pub(crate) mod lists;
pub(crate) mod races;
pub(crate) mod restarts;
pub(crate) mod rows;
pub(crate) mod serial;
pub(crate) mod timings;
pub(crate) mod views;
