//! The benchmark harness: [`Usage`] measures CPU time and memory, and the other types generate large
//! histories in memory. Each benchmark is a program in `examples/`.

mod closed_loop;
mod objects;
mod repeated_values;
mod snapshots;
mod stale;
mod text;
mod txn;
mod usage;

pub use closed_loop::{ClosedLoop, Turn};
pub use objects::{LargeObject, ObjectKind};
pub use repeated_values::RepeatedValues;
pub use snapshots::Snapshots;
pub use stale::StaleReads;
pub use text::{edn_of_objects, edn_of_registers, edn_of_transactions};
pub use txn::LargeTxn;
pub use usage::{Usage, on_two_cores};

use base::{Rng, Seed};
use history::{Completion, ErrorKind, History, NIL, Request};

/// The parameters of a large register history.
#[derive(Clone, Copy, Debug)]
pub struct LargeRegister {
    /// Operations.
    pub operations: u64,
    /// Processes in a closed loop, busy four fifths of the time.
    pub processes: u32,
    /// Keys, chosen uniformly.
    pub keys: u32,
    /// Share of compare-and-sets; half of the rest are reads.
    pub cas: f64,
    /// Share of compare-and-sets that fail, because they expect a value that is not there.
    pub failing: f64,
    /// Whether a failing compare-and-set expects a recent value, as after a lost race. Otherwise it
    /// expects any earlier value.
    pub racing: bool,
    /// Share of mutations with unknown outcome.
    pub pending: f64,
}

impl LargeRegister {
    /// The million operations of twenty processes on one register.
    pub const REGISTER: LargeRegister = LargeRegister {
        operations: 1_000_000,
        processes: 20,
        keys: 1,
        cas: 0.0,
        failing: 0.0,
        racing: false,
        pending: 0.0,
    };

    /// A linearizable history: operations take effect in order, at an instant inside their
    /// intervals.
    pub fn history(self) -> History {
        let mut rng = Rng::new(Seed(1).derive("large history"));
        let mut registers = vec![NIL; self.keys as usize];
        ClosedLoop::new(self.processes)
            .history(&mut rng, self.operations, |rng, value| self.operation(rng, value, &mut registers))
    }

    fn operation(self, rng: &mut Rng, value: u64, registers: &mut [u64]) -> (Request, Completion) {
        let key = rng.below(u64::from(self.keys)) as u32;
        let register = &mut registers[key as usize];
        if rng.chance(self.cas) {
            let least = if self.racing { value.saturating_sub(20).max(1) } else { 1 };
            let other = rng.within(least..=value.max(2) - 1);
            if rng.chance(self.failing) && other != *register {
                return (Request::cas(key, other, value), Completion::fail(ErrorKind::Precondition));
            }
            let request = Request::cas(key, *register, value);
            *register = value;
            return (request, Completion::ok(NIL));
        }
        if rng.chance(0.5) {
            return (Request::read(key), Completion::ok(*register));
        }
        if rng.chance(self.pending) {
            if rng.chance(0.5) {
                *register = value;
            }
            return (Request::write(key, value), Completion::info(ErrorKind::Timeout));
        }
        *register = value;
        (Request::write(key, value), Completion::ok(NIL))
    }
}
