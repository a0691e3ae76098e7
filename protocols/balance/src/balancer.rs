//! The load balancer. It chooses a server for each request by a rule, and tracks each server's open
//! requests, latency and health.

use std::collections::HashMap;
use std::time::Duration;

use base::{Rng, Seed, Time};
use hashing::{Member, Placement, Rendezvous};

use crate::{Health, Rule};

/// The time, the client and the key of a request.
#[derive(Clone, Copy, Debug)]
pub struct RequestInfo {
    /// When.
    pub now: Time,
    /// For `dns`: each client keeps its server for a while.
    pub client: u32,
    /// For `affinity`.
    pub key: u64,
}

/// What is known of a server.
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
    /// Who has which key.
    owners: Rendezvous,
    turn: usize,
    /// By client: its server, and until when it stays with it.
    told: HashMap<u32, (usize, Time)>,
}

/// After so long only a third of what was known of a server's speed still counts.
const EWMA_DECAY: Duration = Duration::from_secs(1);
/// A request that failed counts as slow as this, or its server would seem the fastest.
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
            owners: Rendezvous::new(hashing::Settings::default(), &members),
            turn: 0,
            told: HashMap::new(),
        }
    }

    /// Which server gets this request. It counts as open until [`done`](Balancer::done).
    pub fn choose(&mut self, ask: RequestInfo) -> usize {
        self.choose_another(ask, &[])
    }

    /// The same, for a request that these servers could not answer. At least one must be left.
    pub fn choose_another(&mut self, ask: RequestInfo, tried: &[usize]) -> usize {
        let is_well = |server: &usize| self.servers[*server].health.is_well(ask.now);
        let all = || 0..self.servers.len();
        // If more than half of them seem ill, the fault is probably elsewhere, and the rest could
        // not carry the load.
        let trusted = 2 * all().filter(is_well).count() >= self.servers.len();
        let left = || all().filter(|server| !tried.contains(server));
        let mut able: Vec<usize> = left().filter(|server| !trusted || is_well(server)).collect();
        if able.is_empty() {
            able = left().collect();
        }
        let chosen = match self.rule {
            Rule::Random => *self.rng.pick(&able),
            Rule::RoundRobin => self.next_of(&able),
            Rule::Dns => match self.told.get(&ask.client) {
                Some(&(server, until)) if until > ask.now && !tried.contains(&server) => server,
                _ => {
                    let server = self.next_of(&able);
                    self.told.insert(ask.client, (server, ask.now + Balancer::DNS_TTL));
                    server
                }
            },
            Rule::LeastLoaded => {
                // Equal ones in turn, or the first would do all the work of a quiet hour.
                self.turn += 1;
                let turn = self.turn;
                let place = |&server: &usize| (self.servers[server].open, (server + turn) % self.servers.len());
                able.into_iter().min_by_key(place).unwrap_or(0)
            }
            Rule::TwoChoices => {
                let (one, other) = self.two_of(&able);
                if self.servers[other].open < self.servers[one].open { other } else { one }
            }
            Rule::Fastest => {
                let (one, other) = self.two_of(&able);
                if self.servers[other].cost(ask.now) < self.servers[one].cost(ask.now) { other } else { one }
            }
            Rule::Affinity => {
                let is_able = &mut |server| able.contains(&(server as usize));
                self.owners.first(ask.key, is_able).unwrap_or(0) as usize
            }
        };
        self.servers[chosen].open += 1;
        chosen
    }

    fn next_of(&mut self, able: &[usize]) -> usize {
        self.turn += 1;
        able[(self.turn - 1) % able.len()]
    }

    /// Two different ones, if there are two.
    fn two_of(&mut self, able: &[usize]) -> (usize, usize) {
        let one = self.rng.below(able.len() as u64) as usize;
        let step = if able.len() > 1 { 1 + self.rng.below(able.len() as u64 - 1) as usize } else { 0 };
        (able[one], able[(one + step) % able.len()])
    }

    /// A request has ended: how long it took, if it was answered.
    pub fn done(&mut self, server: usize, now: Time, took: Option<Duration>) {
        let it = &mut self.servers[server];
        it.open = it.open.saturating_sub(1);
        it.health.ended(now, took.is_some());
        let took = took.unwrap_or(FAILURE_PENALTY).as_nanos() as f64;
        let kept = if it.average == 0.0 { 0.0 } else { it.kept(now) };
        // A slow answer counts at once, a fast one bit by bit.
        it.average = took.max(it.average * kept + took * (1.0 - kept));
        it.updated = now;
    }

    /// Records the result of an active health check.
    pub fn checked(&mut self, server: usize, there: bool) {
        self.servers[server].health.checked(there);
    }

    /// How many requests are open at each server.
    pub fn open(&self) -> impl Iterator<Item = u32> {
        self.servers.iter().map(|server| server.open)
    }
}

impl ServerStats {
    /// How much of what was known still counts.
    fn kept(&self, now: Time) -> f64 {
        (-now.since(self.updated).as_secs_f64() / EWMA_DECAY.as_secs_f64()).exp()
    }

    /// The expected completion time of a new request. Servers that were never used come first.
    fn cost(&self, now: Time) -> f64 {
        self.average * self.kept(now).max(0.1) * f64::from(self.open + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(seconds: u64, client: u32, key: u64) -> RequestInfo {
        RequestInfo { now: Time::ZERO + Duration::from_secs(seconds), client, key }
    }

    fn balancer(rule: Rule) -> Balancer {
        Balancer::new(rule, 4, Seed(1))
    }

    #[test]
    fn turns_are_taken() {
        let mut balancer = balancer(Rule::RoundRobin);
        let chosen: Vec<usize> = (0..6).map(|_| balancer.choose(ask(0, 0, 0))).collect();
        assert_eq!(chosen, [0, 1, 2, 3, 0, 1]);
    }

    #[test]
    fn a_client_keeps_what_the_name_server_said_until_it_is_too_old() {
        let mut balancer = balancer(Rule::Dns);
        let chosen =
            [(0, 7), (1, 8), (29, 7), (29, 8), (30, 7)].map(|(at, client)| balancer.choose(ask(at, client, 0)));
        assert_eq!(chosen, [0, 1, 0, 1, 2]);
    }

    #[test]
    fn who_has_least_to_do_is_next() {
        let mut balancer = balancer(Rule::LeastLoaded);
        let mut first: Vec<usize> = (0..4).map(|_| balancer.choose(ask(0, 0, 0))).collect();
        first.sort_unstable();
        assert_eq!(first, [0, 1, 2, 3]);
        balancer.done(2, Time::ZERO, Some(Duration::from_millis(1)));
        assert_eq!(balancer.choose(ask(0, 0, 0)), 2);
    }

    #[test]
    fn a_key_moves_only_if_its_server_is_gone() {
        let mut balancer = balancer(Rule::Affinity);
        let before: Vec<usize> = (0..1000).map(|key| balancer.choose(ask(0, 0, key))).collect();
        balancer.checked(3, false);
        let after: Vec<usize> = (0..1000).map(|key| balancer.choose(ask(0, 0, key))).collect();
        assert!(before.iter().zip(&after).all(|(before, after)| before == after || *before == 3));
        assert!(!after.contains(&3) && before.iter().filter(|&&server| server == 3).count() > 200);
    }

    #[test]
    fn who_fails_at_once_does_not_attract_everything() {
        for rule in [Rule::LeastLoaded, Rule::TwoChoices, Rule::Fastest] {
            let mut balancer = balancer(rule);
            let mut bad = 0;
            for request in 0..1000 {
                let now = Time(request * 1_000_000);
                let server = balancer.choose(RequestInfo { now, client: 0, key: 0 });
                bad += u32::from(server == 1);
                balancer.done(server, now, (server != 1).then_some(Duration::from_millis(3)));
            }
            assert!(bad < 20, "{}: {bad} of 1000 requests failed", rule.name());
        }
    }

    #[test]
    fn if_most_of_them_seem_ill_nobody_is_left_out() {
        let mut balancer = balancer(Rule::RoundRobin);
        balancer.checked(0, false);
        balancer.checked(1, false);
        assert!((0..8).all(|_| balancer.choose(ask(0, 0, 0)) > 1));
        balancer.checked(2, false);
        assert!((0..8).any(|_| balancer.choose(ask(0, 0, 0)) == 0));
    }

    #[test]
    fn a_request_that_failed_meets_another_server() {
        for (_, rule) in Rule::NAMES {
            let mut balancer = balancer(*rule);
            for key in 0..50 {
                let mut tried = Vec::new();
                (0..4).for_each(|_| tried.push(balancer.choose_another(ask(0, 0, key), &tried)));
                tried.sort_unstable();
                assert_eq!(tried, [0, 1, 2, 3], "{}", rule.name());
            }
        }
    }
}
