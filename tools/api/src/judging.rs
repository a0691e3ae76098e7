//! Decides from observations whether an API has a bug. It sends nothing, and reads no clock.
//!
//! - `answers`: whether a response is a success, a refusal, or says that an object is missing.
//! - `observation`: what the reads of one trial have returned. `state` makes that comparable.
//! - `rows`, `pages`: the observations of a recording. `own_rows`: the rows of one trial with fresh objects.
//! - `model`: the serial runs, which say what is legal.
//! - `evidence`: all that a finding rests on, as it is stored, and the verdict on it.
//! - `lists`: an object beside its entry in a list. `existing`: the objects that were there before.

pub(crate) mod answers;
pub(crate) mod evidence;
pub(crate) mod existing;
pub(crate) mod lists;
pub(crate) mod model;
pub(crate) mod observation;
pub(crate) mod own_rows;
pub(crate) mod pages;
pub(crate) mod rows;
pub(crate) mod state;
