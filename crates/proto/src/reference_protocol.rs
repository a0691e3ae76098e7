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
/// With this and one line in the registry (`crates/system`), it runs in the simulated world and as
/// real nodes; plans, hunts, `assize list` and the docs know it.
pub trait ReferenceProtocol: Protocol<Message: Sync, Server: Send + Sync, Client: Sync> + Sized {
    /// Its name: the system's `kind` in plans, and `assize node NAME`.
    const NAME: &'static str;
    /// What it is, in one sentence.
    const ABOUT: &'static str;
    /// The role of whoever leads, in the protocol's words; empty if nobody does.
    const LEADER: &'static str = "";
    /// The bugs that can be planted.
    const BUGS: &'static [Bug] = &[];
    /// The names of rare paths that its actors speak of.
    const MARKS: &'static [&'static str] = &[];
    /// The settings that [`parse`](ReferenceProtocol::parse) reads.
    const PARAMETERS: &'static [Field] = &[];
    /// What its clients can ask.
    const FUNCTIONS: &'static [Function] = Function::OF_REGISTERS;
    /// The workload that a hunt asks if nobody names another: the one that shows most of what can
    /// go wrong.
    const WORKLOAD: &'static str = "register";
    /// The model that a hunt holds objects against, if the protocol promises less than the workload
    /// asks for: servers may lag behind each other, and reads count only when all has been well for
    /// a while.
    const PROMISE: Option<&'static str> = None;

    /// A cluster of so many servers with these settings.
    ///
    /// # Errors
    /// What is wrong with them, beginning with the setting's name in backquotes.
    fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String>;

    /// Settings for one run of a hunt: legal, and apt to bring out what defaults hide.
    fn knobs(_rng: &mut Rng, _nodes: usize) -> Parameters {
        Parameters::new()
    }

    /// What an operator may ask for in one run of a hunt, `most` at most.
    fn actions(_rng: &mut Rng, _nodes: usize, _most: usize) -> Vec<(AdminAction, Target)> {
        Vec::new()
    }
}

/// Settings as text, from pairs of name and value.
pub fn parameters(pairs: &[(&str, &str)]) -> Parameters {
    pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}
