//! Generates the operations that checks send. They come from the plan's workload, but use separate
//! keys.

use std::sync::Mutex;

use base::thread::lock;
use history::{Datum, Function, Invocation, Request};
use runner::RunPlan;
use sut::Site;
use workload::{Access, Generator, PROBE_SPACING};

use crate::settings::Action;

/// How many of a workload's final reads are used to observe its state.
const MAX_STATE_READS: usize = 32;

/// A set of keys that only one check uses.
pub struct Keys {
    /// The site, with a key `prefix` that is unique to this set.
    pub site: Site,
    /// The set's register, derived from the prefix because the reference protocols ignore prefixes.
    register: u32,
}

impl Keys {
    pub fn new(site: &Site, prefix: String) -> Keys {
        let register = (base::Fingerprint::of(&prefix) >> 34) as u32 | 1 << 24;
        Keys { site: Site { prefix, ..site.clone() }, register }
    }

    /// The same set with another register.
    pub fn with_register(&self, offset: u32) -> Keys {
        Keys { site: self.site.clone(), register: self.register + offset }
    }
}

/// A thread-safe generator of operations.
pub struct Operations {
    /// The generator, and the index of its next operation.
    generator: Mutex<(Box<dyn Generator>, u64)>,
    pub is_of_registers: bool,
    functions: Vec<Function>,
    /// Written values count up from here: ten digits that fit into 31 bits.
    first_value: u64,
}

impl Operations {
    pub fn new(plan: RunPlan) -> Operations {
        Operations {
            is_of_registers: plan.load.workload.is_of_registers(),
            functions: plan.system.driver.functions(),
            first_value: plan.seed.derive("audit").rng().within(1_000_000_000..=2_000_000_000),
            generator: Mutex::new((plan.load.generator, 0)),
        }
    }

    /// A new operation; `None` if the workload has none of that kind.
    pub fn next(&self, action: Action, keys: &Keys) -> Option<Invocation> {
        let (generator, index) = &mut *lock(&self.generator);
        if self.is_of_registers {
            *index += 1;
            let request = match action {
                Action::Read => Request::read(keys.register),
                Action::Write => Request::write(keys.register, self.first_value + *index),
            };
            return self.functions.contains(&request.function).then(|| request.into());
        }
        // With this stride, operations differ even if the workload uses the index modulo a number.
        *index += PROBE_SPACING + 1;
        generator.probe(if action == Action::Read { Access::Read } else { Access::Write }, *index, 0)
    }

    /// The workload's setup operations.
    pub fn first(&self) -> Vec<Invocation> {
        lock(&self.generator).0.initial_operations()
    }

    /// The reads whose answers show whether a write has taken effect.
    pub fn state_reads(&self, keys: &Keys) -> Vec<Invocation> {
        if self.is_of_registers {
            return self.next(Action::Read, keys).into_iter().collect();
        }
        lock(&self.generator).0.final_reads().into_iter().take(MAX_STATE_READS).collect()
    }

    /// The reads that can observe this write. For a transaction, they read the keys that it used.
    pub fn reads_after(&self, write: Option<&Invocation>, keys: &Keys) -> Vec<Invocation> {
        let Some(write) = write.filter(|write| write.request.function == Function::Txn) else {
            return self.state_reads(keys);
        };
        let read = |step: &Datum| Some(Datum::list(["r".into(), step.items().get(1)?.clone(), Datum::Nil]));
        let mut reads = write.clone();
        reads.body = Datum::list(write.body.items().iter().filter_map(read));
        vec![reads]
    }
}
