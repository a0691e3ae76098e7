//! The latency percentiles that queueing theory predicts for each balancing rule, with Poisson
//! arrivals, exponential service times and FIFO queues. All times are in units of the mean service
//! time.

use crate::Rule;

/// With fewer servers, the formulas for infinitely many are inaccurate.
const MIN_SERVERS_FOR_LIMIT: usize = 8;

/// The latency that only the given fraction of requests exceeds, for `servers` servers at
/// utilization `load`. It is `None` if the rule has no formula.
pub fn percentile(rule: Rule, servers: usize, load: f64, part: f64) -> Option<f64> {
    match rule {
        // Each server by itself is an M/M/1 queue: times are exponentially distributed.
        Rule::Random => Some(exponential(1.0 - load, part)),
        // Every n-th request: G/M/1 with a sum of n exponential pauses between arrivals.
        Rule::RoundRobin => Some(exponential(1.0 - busy_on_arrival(servers, load), part)),
        Rule::TwoChoices if servers == 1 => Some(exponential(1.0 - load, part)),
        Rule::TwoChoices if servers < MIN_SERVERS_FOR_LIMIT => None,
        Rule::TwoChoices => Some(solve(|time| two_choices(load, time), part)),
        Rule::Dns | Rule::LeastLoaded | Rule::Fastest | Rule::Affinity => None,
    }
}

/// The lower bound for all rules: one shared queue for all servers (M/M/n). No rule reaches it,
/// because an assigned request stays with its server.
pub fn common_queue(servers: usize, load: f64, part: f64) -> f64 {
    let waits = must_wait(servers, load);
    let spare = servers as f64 * (1.0 - load);
    let longer = |time: f64| {
        // The time of one that waits: a wait and the work itself, each exponentially distributed.
        let both = if (spare - 1.0).abs() < 1e-9 {
            (1.0 + time) * (-time).exp()
        } else {
            (spare * (-time).exp() - (-spare * time).exp()) / (spare - 1.0)
        };
        (1.0 - waits) * (-time).exp() + waits * both
    };
    solve(longer, part)
}

/// Erlang's C: the part of the requests that find all servers busy.
fn must_wait(servers: usize, load: f64) -> f64 {
    let offered = servers as f64 * load;
    // Erlang's B, server by server.
    let blocked = (1..=servers).fold(1.0, |blocked, servers| offered * blocked / (servers as f64 + offered * blocked));
    blocked / (1.0 - load * (1.0 - blocked))
}

fn exponential(rate: f64, part: f64) -> f64 {
    -(1.0 - part).ln() / rate
}

/// G/M/1: the part of the requests that find their server busy, when each server gets every n-th
/// one. It is the root below 1 of s = A(1 - s), where A is the Laplace transform of the pause
/// between two arrivals.
fn busy_on_arrival(servers: usize, load: f64) -> f64 {
    let rate = servers as f64 * load;
    (0..10_000).fold(load, |found, _| (rate / (rate + 1.0 - found)).powi(servers as i32))
}

/// The part of the requests that take longer than this, with very many servers. A part
/// `load^(2^k - 1)` of these has at least k requests (Mitzenmacher 2001).
fn two_choices(load: f64, time: f64) -> f64 {
    let both_have = |ahead: i32| load.powf(2.0 * (2f64.powi(ahead) - 1.0));
    // With k ahead of it, a request waits for k + 1 pieces of work.
    let (mut term, mut upto, mut longer) = ((-time).exp(), 0.0, 0.0);
    for ahead in 0..12 {
        upto += term;
        longer += (both_have(ahead) - both_have(ahead + 1)) * upto;
        term *= time / f64::from(ahead + 1);
    }
    longer
}

/// The time that only `1 - part` of the requests exceed.
fn solve(longer: impl Fn(f64) -> f64, part: f64) -> f64 {
    let (mut low, mut high) = (0.0, 1e6);
    for _ in 0..100 {
        let middle = (low + high) / 2.0;
        if longer(middle) > 1.0 - part { low = middle } else { high = middle }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_values() {
        // Kleinrock, and Erlang's tables: 10 servers with 8 Erlang make 41 % wait.
        assert!((percentile(Rule::Random, 10, 0.8, 0.99).unwrap() - 23.03).abs() < 0.01);
        assert!((must_wait(10, 0.8) - 0.409).abs() < 0.001);
        assert!((must_wait(1, 0.8) - 0.8).abs() < 1e-12);
        assert!((common_queue(1, 0.8, 0.99) - 23.03).abs() < 0.01);
        assert!((busy_on_arrival(1, 0.8) - 0.8).abs() < 1e-6);
    }
}
