//! Load-balancing rules, with a queueing simulation and the matching results of queueing theory.
//! The load generator and the proxy use them.
//!
//! # Why the rule matters
//!
//! A server that is 80 % busy starts one request in five immediately, and queues the others. With
//! random assignment, some servers have a queue while others are idle, and the 99th percentile
//! latency is 23 times the mean service time. With one shared queue for ten servers it is less than
//! 6 times. All rules lie between these two, and differ in the information that they need:
//!
//! | rule | needs | idea |
//! | --- | --- | --- |
//! | `random` | nothing | the worst fair rule |
//! | `round-robin` | a counter | equal request counts, but not equal work |
//! | `dns` | a name server's answer | each client caches one address, so some servers get the busiest clients |
//! | `least-loaded` | open requests of every server | the shortest queue |
//! | `two-choices` | open requests of two servers | the shorter of two random queues: nearly as good, with two lookups |
//! | `fastest` | recent latencies | of two random servers, the one with the smaller product of open requests and average latency |
//! | `affinity` | the key | a key always goes to the same server and its cache |
//!
//! # What goes wrong in practice
//!
//! - A server that fails fast has the shortest queue and the best latency, and attracts all
//!   requests. A failure therefore counts as a slow response, and a server with consecutive
//!   failures is ejected for a while ([`Health`]).
//! - If more than half of the servers seem unhealthy, either the observer is at fault or the rest
//!   would be overloaded, so none is ejected.
//! - A balancer sees only its own requests. Several balancers that pick the shortest queue all pick
//!   the same server; two random choices avoid that.
//!
//! # Main types
//!
//! - [`Balancer`]: a [`Rule`] and its state. It reads no clock and is seeded, so the load engine,
//!   the proxy and the simulator share it.
//! - [`Queues`]: simulated servers with queues, for comparing rules.
//! - [`theory`]: the latencies that queueing theory predicts.
//!
//! # Not implemented
//!
//! Server weights, retries and retry budgets, and balancers that exchange load information (C3,
//! Prequal).
//!
//! # Sources
//! - M. Mitzenmacher, "The Power of Two Choices in Randomized Load Balancing", IEEE TPDS 12(10), 2001.
//! - N. Vvedenskaya, R. Dobrushin, F. Karpelevich, "Queueing System with Selection of the Shortest
//!   of Two Queues", 1996.
//! - L. Kleinrock, "Queueing Systems", volume 1, 1975: M/M/1, M/M/n and G/M/1.
//! - D. Thaler, C. Ravishankar, "Using Name-Based Mappings to Increase Hit Rates", IEEE/ACM ToN
//!   6(1), 1998: rendezvous hashing, for affinity.
//! - The outlier detection and the panic threshold of Envoy; the moving average with penalties for
//!   open requests of Finagle.
//!
//! [`hashing`] has consistent hashing and its relatives.

#![forbid(unsafe_code)]

mod balancer;
pub mod hashing;
mod health;
mod queues;
mod rule;
pub mod theory;

pub use balancer::{Balancer, RequestInfo};
pub use health::Health;
pub use queues::{QueueResults, Queues};
pub use rule::Rule;
