//! The load balancer. It chooses a server for each request by a rule, and tracks each server's open
//! requests, latency and health.

use std::collections::HashMap;
use std::time::Duration;

use crate::hashing::{Member, Placement, Rendezvous};
use base::{Rng, Seed, Time};

use crate::{Health, Rule};

/// The time, the client and the key of a request.
#[derive(Clone, Copy, Debug)]
pub struct RequestInfo {
    /// The arrival time.
    pub now: Time,
    /// For `dns`: each client keeps its server for a while.
    pub client: u32,
    /// For `affinity`.
    pub key: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct ServerStats {
    open: u32,
    /// The moving average of its latency in nanoseconds (0 if it was never used), and when it was
    /// last updated.
    average: f64,
    updated: Time,
    health: Health,
}

/// Chooses a server for each request, by a [`Rule`].
#[derive(Debug)]
pub struct Balancer {
    rule: Rule,
    servers: Vec<ServerStats>,
    rng: Rng,
    /// Maps keys to servers, for `affinity`.
    owners: Rendezvous,
    /// The round-robin counter.
    turn: usize,
    /// For `dns`, each client's cached server and when that expires.
    dns_cache: HashMap<u32, (usize, Time)>,
}

/// The time constant of the moving average: a sample's weight falls to 1/e in this time.
const EWMA_DECAY: Duration = Duration::from_secs(1);
/// The latency recorded for a failed request, whose server would otherwise seem the fastest.
const FAILURE_PENALTY: Duration = Duration::from_secs(1);

impl Balancer {
    /// How long a client caches an address from the name server.
    pub const DNS_TTL: Duration = Duration::from_secs(30);

    /// A balancer over `servers` servers, which are assumed to be healthy.
    ///
    /// # Panics
    /// If there are none.
    pub fn new(rule: Rule, servers: usize, seed: Seed) -> Balancer {
        assert!(servers > 0, "nobody can do the work");
        let members: Vec<Member> = (0..servers as u64).map(Member::new).collect();
        Balancer {
            rule,
            servers: vec![ServerStats::default(); servers],
            rng: seed.rng(),
            owners: Rendezvous::new(crate::hashing::Settings::default(), &members),
            turn: 0,
            dns_cache: HashMap::new(),
        }
    }

    /// Chooses the server for a request. It counts as open until [`done`](Balancer::done).
    pub fn choose(&mut self, request: RequestInfo) -> usize {
        self.choose_another(request, &[])
    }

    /// Chooses a server for a retry, other than those in `tried`. At least one must be left.
    pub fn choose_another(&mut self, request: RequestInfo, tried: &[usize]) -> usize {
        let is_healthy = |server: &usize| self.servers[*server].health.is_healthy(request.now);
        let all = || 0..self.servers.len();
        // Panic threshold: if most servers seem unhealthy, the fault is probably elsewhere, and the
        // rest could not carry the load.
        let use_health = 2 * all().filter(is_healthy).count() >= self.servers.len();
        let untried = || all().filter(|server| !tried.contains(server));
        let mut candidates: Vec<usize> = untried().filter(|server| !use_health || is_healthy(server)).collect();
        if candidates.is_empty() {
            candidates = untried().collect();
        }
        let chosen = match self.rule {
            Rule::Random => *self.rng.pick(&candidates),
            Rule::RoundRobin => self.next_in_turn(&candidates),
            Rule::Dns => match self.dns_cache.get(&request.client) {
                Some(&(server, until)) if until > request.now && !tried.contains(&server) => server,
                _ => {
                    let server = self.next_in_turn(&candidates);
                    self.dns_cache.insert(request.client, (server, request.now + Balancer::DNS_TTL));
                    server
                }
            },
            Rule::LeastLoaded => {
                // Rotate ties, or the first server would get all requests under low load.
                self.turn += 1;
                let turn = self.turn;
                let rank = |&server: &usize| (self.servers[server].open, (server + turn) % self.servers.len());
                candidates.into_iter().min_by_key(rank).unwrap_or(0)
            }
            Rule::TwoChoices => {
                let (one, other) = self.pick_two(&candidates);
                if self.servers[other].open < self.servers[one].open { other } else { one }
            }
            Rule::Fastest => {
                let (one, other) = self.pick_two(&candidates);
                if self.servers[other].cost(request.now) < self.servers[one].cost(request.now) { other } else { one }
            }
            Rule::Affinity => {
                let is_candidate = &mut |server| candidates.contains(&(server as usize));
                self.owners.first(request.key, is_candidate).unwrap_or(0) as usize
            }
        };
        self.servers[chosen].open += 1;
        chosen
    }

    fn next_in_turn(&mut self, candidates: &[usize]) -> usize {
        self.turn += 1;
        candidates[(self.turn - 1) % candidates.len()]
    }

    /// Two random candidates, distinct if possible.
    fn pick_two(&mut self, candidates: &[usize]) -> (usize, usize) {
        let first = self.rng.below(candidates.len() as u64) as usize;
        let step = if candidates.len() > 1 { 1 + self.rng.below(candidates.len() as u64 - 1) as usize } else { 0 };
        (candidates[first], candidates[(first + step) % candidates.len()])
    }

    /// Records the end of a request, with its latency if it succeeded.
    pub fn done(&mut self, server: usize, now: Time, latency: Option<Duration>) {
        let stats = &mut self.servers[server];
        stats.open = stats.open.saturating_sub(1);
        stats.health.record_outcome(now, latency.is_some());
        let latency = latency.unwrap_or(FAILURE_PENALTY).as_nanos() as f64;
        let weight = if stats.average == 0.0 { 0.0 } else { stats.decay(now) };
        // Peak EWMA: a slow response counts at once, a fast one gradually.
        stats.average = latency.max(stats.average * weight + latency * (1.0 - weight));
        stats.updated = now;
    }

    /// Records the result of an active health check.
    pub fn record_check(&mut self, server: usize, healthy: bool) {
        self.servers[server].health.record_check(healthy);
    }

    /// How many requests are open at each server.
    pub fn open(&self) -> impl Iterator<Item = u32> {
        self.servers.iter().map(|server| server.open)
    }
}

impl ServerStats {
    /// The weight that the average has at `now`.
    fn decay(&self, now: Time) -> f64 {
        (-now.since(self.updated).as_secs_f64() / EWMA_DECAY.as_secs_f64()).exp()
    }

    /// The expected completion time of a new request. Servers that were never used come first.
    fn cost(&self, now: Time) -> f64 {
        self.average * self.decay(now).max(0.1) * f64::from(self.open + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(seconds: u64, client: u32, key: u64) -> RequestInfo {
        RequestInfo { now: Time::ZERO + Duration::from_secs(seconds), client, key }
    }

    fn balancer(rule: Rule) -> Balancer {
        Balancer::new(rule, 4, Seed(1))
    }

    #[test]
    fn turns_are_taken() {
        let mut balancer = balancer(Rule::RoundRobin);
        let chosen: Vec<usize> = (0..6).map(|_| balancer.choose(request(0, 0, 0))).collect();
        assert_eq!(chosen, [0, 1, 2, 3, 0, 1]);
    }

    #[test]
    fn a_client_caches_its_server_until_the_ttl_expires() {
        let mut balancer = balancer(Rule::Dns);
        let chosen =
            [(0, 7), (1, 8), (29, 7), (29, 8), (30, 7)].map(|(at, client)| balancer.choose(request(at, client, 0)));
        assert_eq!(chosen, [0, 1, 0, 1, 2]);
    }

    #[test]
    fn the_least_loaded_server_is_next() {
        let mut balancer = balancer(Rule::LeastLoaded);
        let mut first: Vec<usize> = (0..4).map(|_| balancer.choose(request(0, 0, 0))).collect();
        first.sort_unstable();
        assert_eq!(first, [0, 1, 2, 3]);
        balancer.done(2, Time::ZERO, Some(Duration::from_millis(1)));
        assert_eq!(balancer.choose(request(0, 0, 0)), 2);
    }

    #[test]
    fn a_key_moves_only_if_its_server_is_gone() {
        let mut balancer = balancer(Rule::Affinity);
        let before: Vec<usize> = (0..1000).map(|key| balancer.choose(request(0, 0, key))).collect();
        balancer.record_check(3, false);
        let after: Vec<usize> = (0..1000).map(|key| balancer.choose(request(0, 0, key))).collect();
        assert!(before.iter().zip(&after).all(|(before, after)| before == after || *before == 3));
        assert!(!after.contains(&3) && before.iter().filter(|&&server| server == 3).count() > 200);
    }

    #[test]
    fn a_server_that_fails_fast_does_not_attract_all_requests() {
        for rule in [Rule::LeastLoaded, Rule::TwoChoices, Rule::Fastest] {
            let mut balancer = balancer(rule);
            let mut bad = 0;
            for index in 0..1000 {
                let now = Time(index * 1_000_000);
                let server = balancer.choose(RequestInfo { now, client: 0, key: 0 });
                bad += u32::from(server == 1);
                balancer.done(server, now, (server != 1).then_some(Duration::from_millis(3)));
            }
            assert!(bad < 20, "{}: {bad} of 1000 requests failed", rule.name());
        }
    }

    #[test]
    fn no_server_is_ejected_if_most_seem_unhealthy() {
        let mut balancer = balancer(Rule::RoundRobin);
        balancer.record_check(0, false);
        balancer.record_check(1, false);
        assert!((0..8).all(|_| balancer.choose(request(0, 0, 0)) > 1));
        balancer.record_check(2, false);
        assert!((0..8).any(|_| balancer.choose(request(0, 0, 0)) == 0));
    }

    #[test]
    fn a_retry_goes_to_another_server() {
        for (_, rule) in Rule::NAMES {
            let mut balancer = balancer(*rule);
            for key in 0..50 {
                let mut tried = Vec::new();
                (0..4).for_each(|_| tried.push(balancer.choose_another(request(0, 0, key), &tried)));
                tried.sort_unstable();
                assert_eq!(tried, [0, 1, 2, 3], "{}", rule.name());
            }
        }
    }
}
