//! Simulates servers with one queue each, to measure the latency distribution that a balancing rule
//! produces.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::Duration;

use base::{Rng, Seed, Time};

use crate::{Balancer, RequestInfo, Rule};

/// Servers with a queue each, in simulated time: requests come at random moments, and how long they
/// take is random too (both exponentially distributed).
#[derive(Clone, Debug)]
pub struct Queues {
    /// How long a request takes each server on average: there are as many servers.
    pub work: Vec<Duration>,
    /// How busy the servers are on average: below 1, or the queues grow for ever.
    pub load: f64,
    /// The number of clients. The n-th client's request rate is proportional to 1 / sqrt(n).
    pub clients: u32,
    /// How many requests are counted.
    pub requests: usize,
    /// How long the course of the queues is that is kept.
    pub watched: Duration,
    /// The seed for arrivals, clients and service times.
    pub seed: Seed,
}

/// The latencies of the simulated requests, and each server's share of them.
#[derive(Clone, Debug)]
pub struct QueueResults {
    /// How long each took from its arrival to its end, shortest first.
    pub times: Vec<Duration>,
    /// The lengths of all queues after each change, with the requests that are being served.
    pub course: Vec<(Time, Vec<u32>)>,
    /// How many requests each server got.
    pub shares: Vec<usize>,
}

/// Something happens at a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ServerEvent {
    at: Time,
    server: usize,
}

impl Queues {
    /// `servers` equal servers with a mean service time of one millisecond.
    pub fn equal(servers: usize, load: f64) -> Queues {
        Queues {
            work: vec![Duration::from_millis(1); servers],
            load,
            clients: 1000,
            requests: 200_000,
            watched: Duration::from_millis(200),
            seed: Seed(1),
        }
    }

    /// Lets them work under a rule. The first tenth of the requests is not counted: the queues are
    /// still empty then.
    pub fn run(&self, rule: Rule) -> QueueResults {
        let mut pool = ServerPool::new(self, rule);
        let mut watched = None;
        while pool.waited.times.len() < self.requests {
            let now = pool.step();
            if pool.came >= pool.early && now.since(*watched.get_or_insert(now)) < self.watched {
                let lengths = pool.queues.iter().map(|queue| queue.len() as u32).collect();
                pool.waited.course.push((now, lengths));
            }
        }
        pool.waited.times.sort_unstable();
        pool.waited
    }

    /// Whether a server got more than it can do: its queue grows for ever, and all times depend on
    /// how long one watches.
    pub fn grows(&self, waited: &QueueResults) -> bool {
        let able: f64 = self.work.iter().map(|work| 1.0 / work.as_secs_f64()).sum();
        let all = waited.shares.iter().sum::<usize>().max(1) as f64;
        let busy = |(work, share): (&Duration, &usize)| *share as f64 / all * able * self.load * work.as_secs_f64();
        self.work.iter().zip(&waited.shares).map(busy).any(|busy| busy >= 1.0)
    }
}

/// Servers at work.
struct ServerPool<'q> {
    work: &'q [Duration],
    balancer: Balancer,
    /// By server: which requests it has, and since when.
    queues: Vec<VecDeque<(usize, Time)>>,
    ends: BinaryHeap<Reverse<ServerEvent>>,
    /// When the next request comes, and how long it takes until one does on average.
    next: Time,
    pause: Duration,
    came: usize,
    /// The number of warm-up requests, which are not counted.
    early: usize,
    shares: ClientWeights,
    arrivals: Rng,
    clients: Rng,
    efforts: Rng,
    waited: QueueResults,
}

impl<'q> ServerPool<'q> {
    fn new(queues: &'q Queues, rule: Rule) -> ServerPool<'q> {
        let Queues { work, seed, .. } = queues;
        let able: f64 = work.iter().map(|work| 1.0 / work.as_secs_f64()).sum();
        ServerPool {
            work,
            balancer: Balancer::new(rule, work.len(), seed.derive("balancer")),
            queues: vec![VecDeque::new(); work.len()],
            ends: BinaryHeap::new(),
            next: Time::ZERO,
            pause: Duration::from_secs_f64(1.0 / (able * queues.load)),
            came: 0,
            early: queues.requests / 10,
            shares: ClientWeights::new(queues.clients),
            arrivals: seed.derive("arrivals").rng(),
            clients: seed.derive("clients").rng(),
            efforts: seed.derive("efforts").rng(),
            waited: QueueResults { times: Vec::new(), course: Vec::new(), shares: vec![0; work.len()] },
        }
    }

    /// The next request comes, or one is done. Returns when.
    fn step(&mut self) -> Time {
        match self.ends.peek() {
            Some(&Reverse(done)) if done.at <= self.next => {
                self.ends.pop();
                self.finish(done);
                done.at
            }
            _ => self.admit(),
        }
    }

    fn admit(&mut self) -> Time {
        let now = self.next;
        let client = self.shares.pick(&mut self.clients);
        let server = self.balancer.choose(RequestInfo { now, client, key: u64::from(client) });
        self.queues[server].push_back((self.came, now));
        self.waited.shares[server] += usize::from(self.came >= self.early);
        self.came += 1;
        if self.queues[server].len() == 1 {
            self.begin(server, now);
        }
        self.next = now + exponential(&mut self.arrivals, self.pause);
        now
    }

    fn begin(&mut self, server: usize, now: Time) {
        let at = now + exponential(&mut self.efforts, self.work[server]);
        self.ends.push(Reverse(ServerEvent { at, server }));
    }

    fn finish(&mut self, ServerEvent { at, server }: ServerEvent) {
        let (number, since) = self.queues[server].pop_front().expect("who is done has begun");
        self.balancer.done(server, at, Some(at.since(since)));
        if number >= self.early {
            self.waited.times.push(at.since(since));
        }
        if !self.queues[server].is_empty() {
            self.begin(server, at);
        }
    }
}

impl QueueResults {
    /// The latency that only the given fraction of requests exceeded.
    pub fn percentile(&self, part: f64) -> Duration {
        let place = (part * self.times.len() as f64).ceil() as usize;
        self.times.get(place.saturating_sub(1)).copied().unwrap_or_default()
    }
}

fn exponential(rng: &mut Rng, mean: Duration) -> Duration {
    mean.mul_f64(-(1.0 - rng.unit()).ln())
}

/// The relative request rate of each client.
struct ClientWeights(Vec<f64>);

impl ClientWeights {
    fn new(clients: u32) -> ClientWeights {
        let share = |upto: &mut f64, nth: u32| {
            *upto += 1.0 / f64::from(nth).sqrt();
            Some(*upto)
        };
        ClientWeights((1..=clients.max(1)).scan(0.0, share).collect())
    }

    fn pick(&self, rng: &mut Rng) -> u32 {
        let at = rng.unit() * self.0.last().copied().unwrap_or(0.0);
        self.0.partition_point(|upto| *upto <= at) as u32
    }
}
