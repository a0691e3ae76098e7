//! Sends the requests of a recording.
//!
//! - `replay`: sends the steps in their order, and goes back to an earlier state.
//! - `watching`: the first replay. From that, `learning` finds the writes and their partners, and `compared`
//!   the tables and keys that are the state. `histories` finds the tables that only keep the versions of others.
//! - `sign_ups`: which steps create an account that no rows show.
//! - `unseen_writes`: the writes whose requests or effects no trial would see.
//! - `opened_tls`: the services whose HTTPS would hide such an effect.
//! - `ownership`: what the rows show to be a user's own. `lockstep`: the second user's way through the steps.
//! - `fixed_places`: where a text is equal to the second user's name only by chance.
//! - `quantities`: the numbers that may be limits. `single_use`: the tokens that may be for one use.
//! - `visits`: whole visits and repeated writes, by which the engine finds a limit.
//! - `subject`: one or two steps as the subject of the trial engine. `pages`: what their users then see.
//!
//! An undo leaves the caches inside a process as they are. So a wrong state after an undo is only a
//! *suspect*. It becomes a finding in a fresh run, where no undo comes before the trial.

mod compared;
mod fixed_places;
mod histories;
pub(crate) mod learning;
mod lockstep;
mod opened_tls;
mod ownership;
mod pages;
mod quantities;
pub(crate) mod replay;
mod sign_ups;
mod single_use;
pub(crate) mod subject;
mod unseen_writes;
pub(crate) mod visits;
mod watching;
