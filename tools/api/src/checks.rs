//! The checks, none of which has an expected value.
//!
//! - `views` reads what some operations may change, as a `state`.
//! - `serial`: the application as its own model. It runs the operations in turn, and compares.
//! - `races`: two operations at once, with their `timings`. `durability`: operations under faults.
//! - `atomicity`: one operation with a fault at one of its calls.
//! - `lists`: an object beside its entry in a list.
//! - `restarts`: which writes survive a restart of the application.

pub(crate) mod atomicity;
pub(crate) mod durability;
pub(crate) mod lists;
pub(crate) mod races;
pub(crate) mod restarts;
pub(crate) mod serial;
pub(crate) mod state;
mod timings;
pub(crate) mod views;
