//! The load-balancing rules and their names in plans.

base::named_enum! {
    /// How the next server is chosen.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Rule {
        /// Any.
        Random => "random",
        /// One after the other.
        RoundRobin => "round-robin",
        /// Each client gets an address from a round-robin name server, and caches it for
        /// [`DNS_TTL`](crate::Balancer::DNS_TTL).
        Dns => "dns",
        /// The one with the fewest open requests.
        LeastLoaded => "least-loaded",
        /// Of two random ones, the one with fewer open requests.
        TwoChoices => "two-choices",
        /// Of two random ones, the one that would probably be done first: its moving average, times
        /// its open requests.
        Fastest => "fastest",
        /// Always the same for a key, as long as that server is there.
        Affinity => "affinity",
    }
    with names
}
