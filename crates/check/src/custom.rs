//! Checks a history with a user's own model and rules, which another program has.
//!
//! - [`ModelProgram`]: that program. `protocol` has its messages.
//! - [`NamedHistory`]: operations with the user's names, and JSON arguments and answers.
//! - [`check()`]: the whole check. `model_check` gives the keys their turns; `linearizability` searches
//!   one for an order, on the steps that `remote_model` fetches; `counterexample` explains a failure;
//!   `rules` applies the rules.
//! - `echoes`, `ignored_keys` and `evidence` keep a verdict from claiming more than is proven.
//! - [`CustomVerdict`]: the result. It can be stored, and shown again without the program.

mod check;
mod counterexample;
mod echoes;
mod evidence;
mod fifo_order;
mod ignored_keys;
mod json;
mod linearizability;
mod model_check;
mod named_history;
mod protocol;
mod remote_model;
mod rules;
mod shown_order;
mod verdict;

pub use check::{CheckScope, check, misses_eventual_rules};
pub use named_history::{NamedHistory, NamedOperation};
pub use protocol::{FaultInterval, ModelError, ModelProgram, describe};
pub use verdict::CustomVerdict;
