//! Decides from observations whether an API has a bug. It sends nothing, and reads no clock.
//!
//! - `verdict`: the judge, which compares a trial with serial runs.
//! - `answers`: whether a response is a success, a refusal, or says that an object is missing.
//! - `observation`: what the reads of one trial have returned, by `view`. `state` makes that comparable.
//! - `rows`, `keys`, `pages`: the observations of a recording, without its `bookkeeping`.
//! - `own_rows`: the rows of one trial with fresh objects. `outgoing`: its calls to other services.
//! - `model`: the serial runs, which say what is legal. `repeats`: which of them are worth a second start.
//! - `evidence`: all that a finding rests on, as it is stored.
//! - `lists`: an object beside its entry in a list. `existing`: the objects that were there before.

pub(crate) mod answers;
pub(crate) mod bookkeeping;
pub(crate) mod evidence;
pub(crate) mod existing;
pub(crate) mod keys;
pub(crate) mod lists;
pub(crate) mod model;
pub(crate) mod observation;
pub(crate) mod outgoing;
pub(crate) mod own_rows;
pub(crate) mod pages;
pub(crate) mod repeats;
pub(crate) mod rows;
pub(crate) mod state;
pub(crate) mod verdict;
pub(crate) mod view;
