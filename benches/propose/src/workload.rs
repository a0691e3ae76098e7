//! The workload that all systems in the benchmark run, and the state machine that they apply it to.
//!
//! There are three replicas on one thread, with messages in memory. Each client has one proposal in
//! flight, and proposes again in the round after the leader applied its last one. A round's
//! proposals are all submitted before the leader's output is taken, so a system can batch them.
//! Messages are delivered in order, round by round. There is no disk, socket, encoding or tick
//! during the measurement. Each value is freshly allocated and contains its eight-byte number.
//! Every 65 536 values, the log is truncated to its last 4 096.

use std::future::Future;

/// The number of applied values between log truncations.
pub const TRUNCATE_EVERY: u64 = 65_536;
/// The number of values that stay in the log.
pub const KEEP: u64 = 4_096;

/// The parameters of one measurement.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    pub clients: u64,
    /// Bytes of a value.
    pub size: usize,
}

/// A running cluster under test.
pub trait System {
    /// Lets the clients propose until `count` more values are applied at the leader.
    fn run(&mut self, workload: Workload, count: u64) -> impl Future<Output = ()>;

    /// Lets the followers catch up, and returns what each replica has applied.
    fn settle(&mut self) -> impl Future<Output = [Digest; 3]>;
}

/// A state machine that is an order-sensitive hash of the numbers and sizes of its values.
///
/// It is cheap, so that the benchmark measures replication alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest {
    pub applied: u64,
    hash: u64,
}

impl Digest {
    pub fn apply(&mut self, value: &[u8]) {
        let number = u64::from_le_bytes(*value.first_chunk().expect("a value has a number"));
        self.applied += 1;
        self.hash = base::mix(self.hash, number ^ (value.len() as u64) << 48);
    }

    /// Whether the log should be truncated now.
    pub fn is_truncation_due(&self) -> bool {
        self.applied.is_multiple_of(TRUNCATE_EVERY)
    }
}

/// A value: its number, and zeros up to its size.
pub fn value(number: u64, size: usize) -> Vec<u8> {
    let mut value = vec![0; size];
    value[..8].copy_from_slice(&number.to_le_bytes());
    value
}
