//! The metadata that makes a protocol usable as a system in plans, in seed searches and in the
//! generated docs.

use base::{Field, Rng};
use history::{AdminAction, Function};

use crate::actor::Target;
use crate::bugs::Bug;
use crate::protocol::{Parameters, Protocol};

/// A protocol that assize can run as a system: its documentation, how to parse its settings, and
/// what a seed search may vary.
///
/// With this trait and one line in the registry of systems, a protocol runs in the simulator and as
/// real nodes, and is available to plans, seed searches, `assize list` and the docs.
pub trait ReferenceProtocol: Protocol<Message: Sync, Server: Send + Sync, Client: Sync> + Sized {
    /// Its name: the system's `kind` in plans, and `assize node NAME`.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str;
    /// The protocol's name for the leader's role, or empty if it has no leader.
    const LEADER: &'static str = "";
    /// The bugs that can be planted.
    const BUGS: &'static [Bug] = &[];
    /// The names of its coverage marks.
    const MARKS: &'static [&'static str] = &[];
    /// The settings that [`parse`](ReferenceProtocol::parse) reads.
    const PARAMETERS: &'static [Field] = &[];
    /// The functions that its clients support.
    const FUNCTIONS: &'static [Function] = Function::OF_REGISTERS;
    /// The default workload of a seed search: the one that exposes the most bugs.
    const WORKLOAD: &'static str = "register";
    /// The model that a seed search checks, if the protocol guarantees less than the workload's own
    /// model. Servers may then lag, and only reads after a period without faults count.
    const PROMISE: Option<&'static str> = None;

    /// A cluster of `nodes` servers with these settings.
    ///
    /// # Errors
    ///
    /// If a setting is invalid. The message begins with its name in backquotes.
    fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String>;

    /// Random settings for one run of a seed search. They are valid, and chosen to expose what the
    /// defaults hide.
    fn knobs(_rng: &mut Rng, _nodes: usize) -> Parameters {
        Parameters::new()
    }

    /// Random admin operations for one run of a seed search, at most `most`.
    fn actions(_rng: &mut Rng, _nodes: usize, _most: usize) -> Vec<(AdminAction, Target)> {
        Vec::new()
    }
}

/// The default that `fields` declare for `key`.
///
/// # Panics
/// If `key` is not declared, or `parse` refuses its default.
pub fn parse_default<T, E>(fields: &[Field], key: &str, parse: impl Fn(&str) -> Result<T, E>) -> T {
    let text = fields.iter().find(|field| field.key == key).map(|field| field.default.trim_matches(['`', '"']));
    text.and_then(|text| parse(text).ok()).unwrap_or_else(|| panic!("`{key}` has no valid default"))
}

/// Calls `set` with the name and text of each parameter.
///
/// # Errors
/// The first error of `set`, after the parameter's name in backticks.
pub fn apply_parameters(all: &Parameters, mut set: impl FnMut(&str, &str) -> Result<(), String>) -> Result<(), String> {
    all.iter().try_for_each(|(name, text)| set(name, text).map_err(|error| format!("`{name}`: {error}")))
}

/// Settings as text, from pairs of name and value.
pub fn parameters(pairs: &[(&str, &str)]) -> Parameters {
    pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}
