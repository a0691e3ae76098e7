//! The latency percentiles that queueing theory predicts for each balancing rule, with Poisson
//! arrivals, exponential service times and FIFO queues. All times are in units of the mean service
//! time.

use crate::Rule;

/// With fewer servers, the formulas for infinitely many are inaccurate.
const MIN_SERVERS_FOR_LIMIT: usize = 8;

/// The latency at `quantile`, for `servers` servers at utilization `load`. It is `None` if the rule
/// has no formula.
pub fn percentile(rule: Rule, servers: usize, load: f64, quantile: f64) -> Option<f64> {
    match rule {
        // Each server is an M/M/1 queue, so latencies are exponential.
        Rule::Random => Some(exponential(1.0 - load, quantile)),
        // Each server gets every n-th request: G/M/1 with Erlang-n arrivals.
        Rule::RoundRobin => Some(exponential(1.0 - busy_on_arrival(servers, load), quantile)),
        Rule::TwoChoices if servers == 1 => Some(exponential(1.0 - load, quantile)),
        Rule::TwoChoices if servers < MIN_SERVERS_FOR_LIMIT => None,
        Rule::TwoChoices => Some(solve(|time| two_choices(load, time), quantile)),
        Rule::Dns | Rule::LeastLoaded | Rule::Fastest | Rule::Affinity => None,
    }
}

/// The lower bound for all rules: one shared queue for all servers (M/M/n). No rule reaches it,
/// because an assigned request stays with its server.
pub fn common_queue(servers: usize, load: f64, quantile: f64) -> f64 {
    let p_wait = erlang_c(servers, load);
    let spare_rate = servers as f64 * (1.0 - load);
    let tail = |time: f64| {
        // A queued request's latency is the sum of two exponentials: its wait and its service.
        let queued_tail = if (spare_rate - 1.0).abs() < 1e-9 {
            (1.0 + time) * (-time).exp()
        } else {
            (spare_rate * (-time).exp() - (-spare_rate * time).exp()) / (spare_rate - 1.0)
        };
        (1.0 - p_wait) * (-time).exp() + p_wait * queued_tail
    };
    solve(tail, quantile)
}

/// Erlang's C formula: the probability that a request finds all servers busy.
fn erlang_c(servers: usize, load: f64) -> f64 {
    let offered = servers as f64 * load;
    // Erlang's B formula, by its recurrence.
    let blocked = (1..=servers).fold(1.0, |blocked, servers| offered * blocked / (servers as f64 + offered * blocked));
    blocked / (1.0 - load * (1.0 - blocked))
}

fn exponential(rate: f64, quantile: f64) -> f64 {
    -(1.0 - quantile).ln() / rate
}

/// G/M/1: the probability that a request finds its server busy. It is the root below 1 of s = A(1 -
/// s), where A is the Laplace transform of the time between arrivals.
fn busy_on_arrival(servers: usize, load: f64) -> f64 {
    let rate = servers as f64 * load;
    (0..10_000).fold(load, |root, _| (rate / (rate + 1.0 - root)).powi(servers as i32))
}

/// P(latency > `time`) for infinitely many servers, of which a fraction `load^(2^k - 1)` has at
/// least k requests (Mitzenmacher 2001).
fn two_choices(load: f64, time: f64) -> f64 {
    let p_at_least = |ahead: i32| load.powf(2.0 * (2f64.powi(ahead) - 1.0));
    // With k requests ahead, the latency is the sum of k + 1 service times.
    let mut term = (-time).exp();
    let mut cumulative = 0.0;
    let mut tail = 0.0;
    for ahead in 0..12 {
        cumulative += term;
        tail += (p_at_least(ahead) - p_at_least(ahead + 1)) * cumulative;
        term *= time / f64::from(ahead + 1);
    }
    tail
}

/// Finds the time at which `tail` equals `1 - quantile`, by bisection.
fn solve(tail: impl Fn(f64) -> f64, quantile: f64) -> f64 {
    let mut low = 0.0;
    let mut high = 1e6;
    for _ in 0..100 {
        let middle = (low + high) / 2.0;
        if tail(middle) > 1.0 - quantile { low = middle } else { high = middle }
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
        assert!((erlang_c(10, 0.8) - 0.409).abs() < 0.001);
        assert!((erlang_c(1, 0.8) - 0.8).abs() < 1e-12);
        assert!((common_queue(1, 0.8, 0.99) - 23.03).abs() < 0.01);
        assert!((busy_on_arrival(1, 0.8) - 0.8).abs() < 1e-6);
    }
}
