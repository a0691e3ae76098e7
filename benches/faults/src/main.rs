//! Benchmarks simulation speed under faults: raft-rs in a minimal event loop against assize's Raft
//! in its simulator.
//!
//! The cluster has 3 nodes, then 5, with a 30 ms heartbeat and an election timeout of 100 to 200
//! ms. Latency is 1 to 10 ms (1 % up to 200 ms), with 2 % loss and 1 % duplicates. A node crashes
//! about every 2 s (for 50 ms to 1 s), and a partition starts about every 3 s (for 100 ms to 2 s).
//! The leader proposes 16 bytes every 5 ms.
//!
//! An event is one input to a node or to the world. The best of several rounds is reported, to
//! approximate a quiet machine. The last column is a hash of the run, which is equal for two builds
//! that simulate the same. An argument selects the systems whose names contain it.

mod ours;
mod peer;

use std::ops::AddAssign;

use testkit::cpu_seconds;

#[global_allocator]
static ALLOCATOR: pages::HugePages = pages::HugePages;

const ROUNDS: u64 = 5;
const SECONDS: u64 = 120;
const RUNS: u64 = 16;

/// The counters and the trace hash of a run.
#[derive(Clone, Copy, Default)]
struct RunCounts {
    events: u64,
    messages: u64,
    committed: u64,
    hash: u64,
}

impl AddAssign for RunCounts {
    fn add_assign(&mut self, other: RunCounts) {
        self.events += other.events;
        self.messages += other.messages;
        self.committed += other.committed;
        self.hash = base::mix(self.hash, other.hash);
    }
}

type Run = fn(usize, u64) -> RunCounts;

const SYSTEMS: [(&str, Run); 3] = [
    ("raft-rs, two invariants", |nodes, seed| peer::run(nodes, seed, SECONDS)),
    ("assize, the same two", |nodes, seed| ours::run(nodes, seed, SECONDS, false)),
    ("assize, all of its invariants", |nodes, seed| ours::run(nodes, seed, SECONDS, true)),
];

fn main() {
    keep_memory();
    let only = std::env::args().nth(1).unwrap_or_default();
    let systems: Vec<_> = SYSTEMS.iter().filter(|(name, _)| name.contains(&only)).collect();
    println!(
        "per CPU-second:                          simulated s   events  | per simulated s:  events  messages  committed"
    );
    for nodes in [3, 5] {
        let mut best = vec![(f64::MAX, RunCounts::default()); systems.len()];
        for _ in 0..ROUNDS {
            for ((_, run), best) in systems.iter().zip(&mut best) {
                let (before, mut sum) = (cpu_seconds(), RunCounts::default());
                (0..RUNS).for_each(|seed| sum += run(nodes, seed));
                *best = (best.0.min(cpu_seconds() - before), sum);
            }
        }
        for ((name, _), (spent, RunCounts { events, messages, committed, hash })) in systems.iter().zip(best) {
            let simulated = (SECONDS * RUNS) as f64;
            let each = |count: u64| count as f64 / simulated;
            let (pace, rate) = (simulated / spent, events as f64 / spent / 1e6);
            println!(
                "{nodes} nodes, {name:30} {pace:11.0} {rate:6.2} M  | {:25.0} {:9.0} {:10.0}  {hash:016x}",
                each(events),
                each(messages),
                each(committed)
            );
        }
    }
}

/// Stops the allocator from returning freed memory to the kernel, so that later runs do not measure
/// page faults.
fn keep_memory() {
    // SAFETY: this only sets numbers, and no other thread runs yet.
    let kept = unsafe { libc::mallopt(libc::M_TRIM_THRESHOLD, i32::MAX) & libc::mallopt(libc::M_TOP_PAD, 64 << 20) };
    assert_eq!(kept, 1, "the allocator of glibc knows these");
}
