//! Compares what the probes have logged with the row of a case. Times are seconds of their clock.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::Deserialize;

use super::cases::{CLIENTS, Case, Socket};
use super::rows::{DELAY, QUEUE, Scope, Tcp, Udp};

/// The probe's timeout. A request that is sent later than this before the heal may outlast it.
const TIMEOUT: f64 = 0.7;

/// A line of a probe's log.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ProbeEvent {
    event: String,
    at: f64,
    sent: f64,
    peer: usize,
    port: usize,
    what: String,
}

/// The times of one case.
pub struct Periods {
    /// From the injection to the next one.
    pub whole: Range<f64>,
    pub in_force: Range<f64>,
    pub healed: Range<f64>,
}

/// The logs of a run, by host.
pub struct Observations(pub Vec<Vec<ProbeEvent>>);

/// The way from one host to a port of another.
#[derive(Clone, Copy, Debug)]
struct ProbePath {
    from: usize,
    to: usize,
    port: usize,
}

impl Observations {
    /// What differs from the row, for the choice of targets that fits best.
    pub fn differences(&self, case: &Case, periods: &Periods) -> Vec<String> {
        let all = case.possible_targets.iter().map(|targets| self.differences_for(case, targets, periods));
        all.min_by_key(Vec::len).expect("a target")
    }

    fn differences_for(&self, case: &Case, targets: &[usize], periods: &Periods) -> Vec<String> {
        let mut found = Vec::new();
        for host in 0..=CLIENTS {
            let notes = self.events(host, "note").filter(|it| periods.whole.contains(&it.at));
            let notes = BTreeSet::from_iter(notes.map(|it| it.what.as_str()));
            let expected = if targets.contains(&host) { case.row.notes } else { &[] };
            if notes != expected.iter().copied().collect() {
                found.push(format!("host {host} notes {notes:?} instead of {expected:?}"));
            }
        }
        for path in paths() {
            // A rolling restart has no fixed period in which a node is down.
            let is_restarted =
                case.row.kind == "rolling-restart" && targets.iter().any(|it| [path.from, path.to].contains(it));
            let mut results = Vec::new();
            if !is_restarted {
                results.push(self.check_udp(case, targets, path, &periods.in_force));
                results.push(self.check_tcp(case, targets, path, periods));
            }
            let healed = self.datagrams(path, &periods.healed, f64::MAX).check(Udp::Normal, 0);
            results.push(healed.map_err(|why| format!("after the heal, {why}")));
            found.extend(results.into_iter().filter_map(Result::err).map(|why| format!("{path:?}: {why}")));
        }
        // The paths share a queue, so one of them may get nothing through.
        let is_queued = |path| self.datagrams(path, &periods.in_force, f64::MAX).median_delay > QUEUE / 2.0;
        if case.row.udp == Udp::Queue && !paths().any(is_queued) {
            found.push("no datagram has waited in a queue".into());
        }
        found
    }

    fn check_udp(&self, case: &Case, targets: &[usize], path: ProbePath, in_force: &Range<f64>) -> Result<(), String> {
        let sender = Socket { host: path.from, port: Some(1 - path.port) };
        let hits = case.hits(targets, sender, Socket { host: path.to, port: Some(path.port) });
        let expected = if hits > 0 { case.row.udp } else { Udp::Normal };
        // A paused node reads its datagrams after the heal.
        let deadline = if case.row.scope == Scope::Node { in_force.end } else { f64::MAX };
        self.datagrams(path, &(in_force.start..in_force.end - 3.0 * DELAY), deadline).check(expected, hits)
    }

    fn check_tcp(&self, case: &Case, targets: &[usize], path: ProbePath, periods: &Periods) -> Result<(), String> {
        let is_down = case.row.scope == Scope::Node && targets.contains(&path.from);
        if path.to == CLIENTS || is_down {
            return Ok(());
        }
        let client = Socket { host: path.from, port: None };
        let server = Socket { host: path.to, port: Some(path.port) };
        let is_hit = match case.row.tcp {
            Tcp::HttpError { .. } => targets.contains(&path.to) && case.hits(&[path.to], client, server) > 0,
            _ => case.hits(targets, client, server) + case.hits(targets, server, client) > 0,
        };
        let on_path =
            |event| self.events(path.from, event).filter(move |it| it.peer == path.to && it.port == path.port);

        let has_broken = on_path("broken").any(|it| periods.whole.contains(&it.at));
        if has_broken != (is_hit && case.row.breaks_connections) {
            return Err(format!("the idle connection {}", if has_broken { "broke" } else { "did not break" }));
        }
        let expected = if is_hit { case.row.tcp_on(case.testbed) } else { Tcp::Normal };
        let margin = if expected == Tcp::Stalls { 0.0 } else { TIMEOUT };
        let period = periods.in_force.start..periods.in_force.end - margin;
        let requests = Vec::from_iter(on_path("request").filter(|it| period.contains(&it.sent)));
        let was_served = |request: &&ProbeEvent| self.events(path.to, "served").any(|it| it.sent == request.sent);
        if expected == Tcp::Reset && !targets.contains(&path.from) && !requests.iter().all(was_served) {
            return Err("a request was lost instead of its reply".into());
        }
        if let Tcp::HttpError { is_served } = expected
            && requests.iter().any(|request| was_served(request) != is_served)
        {
            return Err(format!("a request was {}", if is_served { "not served" } else { "served" }));
        }
        check_requests(&requests, expected)
    }

    /// The datagrams that were sent in a period, and read before the deadline.
    fn datagrams(&self, path: ProbePath, period: &Range<f64>, deadline: f64) -> DatagramCounts {
        let on_path = self.events(path.to, "datagram").filter(|it| it.peer == path.from && it.port == path.port);
        let arrivals = Vec::from_iter(on_path.filter(|it| period.contains(&it.sent) && it.at < deadline));
        let arrived = BTreeSet::from_iter(arrivals.iter().map(|it| it.sent.to_bits())).len();
        let mut delays = Vec::from_iter(arrivals.iter().map(|it| it.at - it.sent));
        delays.sort_by(f64::total_cmp);
        DatagramCounts {
            sent: self.events(path.from, "tick").filter(|it| period.contains(&it.sent)).count(),
            arrived,
            copies: arrivals.len() - arrived,
            is_in_order: arrivals.is_sorted_by_key(|it| it.sent),
            median_delay: delays.get(delays.len() / 2).copied().unwrap_or(0.0),
        }
    }

    fn events(&self, host: usize, event: &'static str) -> impl Iterator<Item = &ProbeEvent> {
        self.0[host].iter().filter(move |it| it.event == event)
    }
}

#[derive(Debug)]
struct DatagramCounts {
    sent: usize,
    arrived: usize,
    copies: usize,
    is_in_order: bool,
    median_delay: f64,
}

impl DatagramCounts {
    fn check(&self, expected: Udp, hits: usize) -> Result<(), String> {
        let share = self.arrived as f64 / self.sent as f64;
        let share_fits = match expected {
            Udp::Silence => self.arrived == 0,
            Udp::Loss | Udp::LossAndDelay => 0 < self.arrived && self.arrived < self.sent,
            // A path sends twice the bandwidth.
            Udp::Queue => share < 0.7,
            _ => self.sent > 0 && self.arrived == self.sent,
        };
        let delays = match expected {
            Udp::Delay | Udp::LossAndDelay => 0.6 * DELAY * hits as f64..1.8 * DELAY * hits as f64,
            Udp::Queue if self.arrived > 0 => 0.7 * QUEUE..2.0 * QUEUE * hits as f64,
            Udp::Reordered => 0.0..0.15,
            _ => 0.0..DELAY / 2.0,
        };
        let fits = share_fits
            && delays.contains(&self.median_delay)
            && (self.copies > 0) == (expected == Udp::Duplicates)
            && self.is_in_order != (expected == Udp::Reordered);
        if fits { Ok(()) } else { Err(format!("UDP is not {expected:?}: {self:?}")) }
    }
}

fn check_requests(requests: &[&ProbeEvent], expected: Tcp) -> Result<(), String> {
    let outcome = |request: &ProbeEvent| match request.what.as_str() {
        _ if request.at - request.sent > TIMEOUT => Some(Tcp::Silence),
        "reply" if request.at - request.sent < 2.0 * DELAY => Some(Tcp::Normal),
        "reply" => Some(Tcp::Delay),
        // ARP gives up on a host that does not answer.
        "timeout" | "EHOSTUNREACH" => Some(Tcp::Silence),
        "ECONNREFUSED" => Some(Tcp::Refusal),
        "ECONNRESET" => Some(Tcp::Reset),
        "503" if matches!(expected, Tcp::HttpError { .. }) => Some(expected),
        _ => None,
    };
    let count = |wanted| requests.iter().filter(|it| outcome(it) == Some(wanted)).count();
    let has_no_error = count(Tcp::Normal) + count(Tcp::Delay) + count(Tcp::Silence) == requests.len();
    let fits = match expected {
        Tcp::Stalls => has_no_error && requests.iter().any(|it| it.at - it.sent > DELAY),
        // A busy machine delays a few.
        Tcp::Normal | Tcp::Delay => has_no_error && 2 * count(expected) >= requests.len().max(1),
        _ => !requests.is_empty() && count(expected) == requests.len(),
    };
    let seen = Vec::from_iter(requests.iter().map(|it| format!("{} after {:.3} s", it.what, it.at - it.sent)));
    if fits { Ok(()) } else { Err(format!("TCP is not {expected:?}: {}", seen.join(", "))) }
}

fn paths() -> impl Iterator<Item = ProbePath> {
    let pairs = (0..=CLIENTS).flat_map(|from| (0..=CLIENTS).map(move |to| (from, to)));
    pairs.filter(|(from, to)| from != to).flat_map(|(from, to)| [0, 1].map(|port| ProbePath { from, to, port }))
}
