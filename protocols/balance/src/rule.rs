//! The load-balancing rules and their names in plans.

/// How the next server is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Any.
    Random,
    /// One after the other.
    RoundRobin,
    /// Each client gets an address from a round-robin name server, and caches it for
    /// [`DNS_TTL`](crate::Balancer::DNS_TTL).
    Dns,
    /// The one with the fewest open requests.
    LeastLoaded,
    /// Of two random ones, the one with fewer open requests.
    TwoChoices,
    /// Of two random ones, the one that would probably be done first: its moving average, times its
    /// open requests.
    Fastest,
    /// Always the same for a key, as long as that server is there.
    Affinity,
}

impl Rule {
    /// The names in plans and on the command line.
    pub const NAMES: &[(&str, Rule)] = &[
        ("random", Rule::Random),
        ("round-robin", Rule::RoundRobin),
        ("dns", Rule::Dns),
        ("least-loaded", Rule::LeastLoaded),
        ("two-choices", Rule::TwoChoices),
        ("fastest", Rule::Fastest),
        ("affinity", Rule::Affinity),
    ];

    /// Its name.
    pub fn name(self) -> &'static str {
        Rule::NAMES.iter().find(|(_, rule)| *rule == self).map_or("", |(name, _)| name)
    }
}
