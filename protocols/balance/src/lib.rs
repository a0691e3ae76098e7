//! Load balancing: several servers can do the same work, and somebody must say which one gets the
//! next request.
//!
//! # Why the rule matters
//! A server that is busy for 80 % of the time still lets one request of five start at once; the
//! others queue. If requests are dealt out at random, some servers have a queue while others have
//! nothing to do, and the slowest hundredth of all requests takes 23 times as long as the work
//! itself. With one common queue it would be less than 6 times as long, for ten servers. All rules
//! lie between the two, and differ in what they must know:
//!
//! | rule | knows | idea |
//! | --- | --- | --- |
//! | `random` | nothing | the worst that is fair |
//! | `round-robin` | whose turn it is | even numbers, but not even work |
//! | `dns` | what a name server said | a client asks for an address, and keeps it: some servers get the busiest clients |
//! | `least-loaded` | how much is open at every server | the shortest queue |
//! | `two-choices` | how much is open at two | of two random servers the one with the shorter queue: nearly as good, at the price of two looks |
//! | `fastest` | how long each took lately | of two random servers the one with the smaller product of open requests and moving average |
//! | `affinity` | the key | the same key always meets the same server, and its cache |
//!
//! # What goes wrong in practice
//! - A server that fails at once has the shortest queue and the best moving average, and attracts
//!   all requests. So a failure counts as a slow answer, and whoever fails several times in a row
//!   is left out for a while ([`Health`]).
//! - If more than half of the servers seem ill, the fault is probably with the one who looks, or the others
//!   would break under the load: then nobody is left out.
//! - A balancer sees only its own requests. Several that all look for the shortest queue send
//!   everything to the same server at once; two random choices do not.
//!
//! # Parts
//! - [`Balancer`]: a [`Rule`], and what it has to know. It reads no clock and draws from a seed, so
//!   a load engine, a proxy and a simulated world share it.
//! - [`Queues`]: servers with queues in simulated time, for a look at what a rule does.
//! - [`theory`]: what queueing theory says about the same.
//!
//! # What is left out
//! Weights of servers; retries and their budgets; balancers that tell each other of their load (C3,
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

#![forbid(unsafe_code)]

mod balancer;
mod health;
mod queues;
mod rule;
pub mod theory;

pub use balancer::{Ask, Balancer};
pub use health::Health;
pub use queues::{Queues, Waited};
pub use rule::Rule;
