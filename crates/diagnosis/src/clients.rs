//! What the clients saw in each interval of a load.

use std::collections::BTreeMap;

use history::{ErrorKind, Operation, Phase};

use crate::ObservedLoad;
use crate::summary::{LoadLevels, ratio};

/// The clients at heavy load. Times are means.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientSummary {
    /// Requests a second.
    pub offered: f64,
    pub answered: f64,
    /// From when a request was due.
    pub latency: f64,
    /// From when it was sent.
    pub service: f64,
    /// The same without a queue.
    pub unloaded: f64,
    /// The longest latency.
    pub slowest: f64,
    pub lateness: f64,
    pub generator_cpu: f64,
    pub servers: Vec<ServerShare>,
}

/// What one of several servers gets from a caller.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServerShare {
    pub node: String,
    /// Requests a second.
    pub rate: f64,
    pub in_flight: f64,
}

#[derive(Clone, Default)]
pub(crate) struct ClientInterval {
    /// The requests that were due, and the sum of their latencies.
    pub due: f64,
    latency: f64,
    slowest: f64,
    /// Those of them that were sent, by the index of their node.
    sent: Vec<TimedCount>,
    /// The answers that came.
    pub answered: f64,
    /// The mean number of requests that were due and not over.
    pub in_flight: f64,
}

#[derive(Clone, Copy, Default)]
struct TimedCount {
    count: f64,
    seconds: f64,
}

pub(crate) struct ClientIntervals {
    /// One for each interval of the activity.
    pub intervals: Vec<ClientInterval>,
    /// For each kind of request, its answers and the time of the fastest.
    fastest: BTreeMap<u32, TimedCount>,
}

impl ClientIntervals {
    pub fn measure(load: &ObservedLoad<'_>) -> ClientIntervals {
        let empty = ClientInterval { sent: vec![TimedCount::default(); load.nodes.len()], ..ClientInterval::default() };
        let mut clients = ClientIntervals { intervals: vec![empty; load.activity.len()], fastest: BTreeMap::new() };
        let operations = load.history.all();
        for operation in operations.filter(|it| it.phase != Phase::Final && it.due < load.span.end) {
            clients.add(load, &operation);
        }
        clients
    }

    fn add(&mut self, load: &ObservedLoad<'_>, operation: &Operation) {
        let due = operation.due.seconds();
        // What comes after the span, such as a fault, must not count.
        let end = load.end_of(operation).min(load.span.end).seconds();
        let service = end - operation.sent.seconds();
        let is_answered = operation.completion.is_answer() && operation.done <= load.span.end;
        if is_answered {
            let first = TimedCount { count: 0.0, seconds: service };
            let fastest = self.fastest.entry(load.kind_of(operation)).or_insert(first);
            fastest.count += 1.0;
            fastest.seconds = fastest.seconds.min(service);
        }
        let was_sent = operation.completion.error != ErrorKind::NeverSent && service >= 0.0;
        let first = load.activity.partition_point(|interval| interval.end <= due);
        let later = load.activity[first..].iter().zip(&mut self.intervals[first..]);
        for (span, interval) in later.take_while(|(span, _)| span.start <= end) {
            interval.in_flight += ratio(end.min(span.end) - due.max(span.start), span.seconds());
            interval.answered += f64::from(is_answered && end < span.end);
            if due < span.start {
                continue;
            }
            interval.due += 1.0;
            interval.latency += end - due;
            interval.slowest = interval.slowest.max(end - due);
            if was_sent && let Some(sent) = interval.sent.get_mut(operation.node.index()) {
                sent.count += 1.0;
                sent.seconds += service;
            }
        }
    }

    /// The sum of a figure over some intervals.
    pub fn sum(&self, indices: &[usize], figure: impl Fn(&ClientInterval) -> f64) -> f64 {
        indices.iter().map(|index| figure(&self.intervals[*index])).sum()
    }

    pub fn summary(&self, load: &ObservedLoad<'_>, levels: &LoadLevels) -> ClientSummary {
        let heavy = &levels.heavy;
        let seconds = load.seconds_of(heavy);
        let server = |(index, node): (usize, &String)| ServerShare {
            node: node.clone(),
            rate: self.sum(heavy, |it| it.sent[index].count) / seconds,
            in_flight: self.sum(heavy, |it| it.sent[index].seconds) / seconds,
        };
        ClientSummary {
            offered: self.sum(heavy, |it| it.due) / seconds,
            answered: self.sum(heavy, |it| it.answered) / seconds,
            latency: ratio(self.sum(heavy, |it| it.latency), self.sum(heavy, |it| it.due)),
            service: self.service(heavy),
            unloaded: self.unloaded(),
            slowest: self.slowest(heavy),
            lateness: load.lateness,
            generator_cpu: load.generator_cpu,
            servers: load.nodes.iter().enumerate().map(server).filter(|server| server.rate > 0.0).collect(),
        }
    }

    pub fn slowest(&self, indices: &[usize]) -> f64 {
        indices.iter().map(|index| self.intervals[*index].slowest).fold(0.0, f64::max)
    }

    fn service(&self, indices: &[usize]) -> f64 {
        let sent = || indices.iter().flat_map(|index| &self.intervals[*index].sent);
        ratio(sent().map(|it| it.seconds).sum(), sent().map(|it| it.count).sum())
    }

    /// The fastest answer of each kind, weighted by how often that kind comes.
    fn unloaded(&self) -> f64 {
        let kinds = || self.fastest.values();
        ratio(kinds().map(|it| it.count * it.seconds).sum(), kinds().map(|it| it.count).sum())
    }
}
