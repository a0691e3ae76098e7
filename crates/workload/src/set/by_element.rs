//! `set` with `by_element`: each element is read by itself, as a resource of an API is read by its id.
//!
//! The element `n` is the only one of the set with the key `n`, so the checkers of sets apply as they
//! are. Only acknowledged elements are read, because no other has an id.

use std::collections::BTreeMap;

use base::{Seed, Time, mix};
use history::{Answer, Datum, Function, Invocation};
use plan::Table;

use crate::Generator;
use crate::mix::unit;

pub(super) struct ElementGenerator {
    seed: u64,
    read_share: f64,
    /// The acknowledged elements, each with its id if the server gave it one.
    added: BTreeMap<u32, Option<Datum>>,
}

impl ElementGenerator {
    pub(super) fn from_plan(section: &Table<'_>, seed: Seed) -> Option<ElementGenerator> {
        if section.get::<u64>("keys").is_some_and(|keys| keys != 1) {
            section.error("keys", "with `by_element`, each element has a key of its own", "leave `keys` out");
        }
        let [_, read_share] = crate::mix::from_plan(section, [("add", 0.5), ("read", 0.5)])?;
        Some(ElementGenerator { seed: seed.derive("elements").0, read_share, added: BTreeMap::new() })
    }

    fn random_read(&self, random: u64) -> Option<Invocation> {
        let (last, _) = self.added.last_key_value()?;
        let start = (random % (u64::from(*last) + 1)) as u32;
        self.added.range(start..).next().map(read)
    }
}

impl Generator for ElementGenerator {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        if unit(mix(self.seed, index)) < self.read_share
            && let Some(read) = self.random_read(mix(self.seed ^ 1, index))
        {
            return read;
        }
        let element = (index + 1) as u32;
        Invocation::new("set", Function::Add, element, element)
    }

    fn listens(&self) -> bool {
        true
    }

    fn on_complete(&mut self, _process: u32, invoked: &Invocation, answer: &mut Answer, _now: Option<Time>) {
        if invoked.request.function == Function::Add && answer.is_ok() {
            self.added.insert(invoked.request.key, answer.body.get("id").cloned());
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.added.iter().map(read).collect()
    }

    fn model(&self) -> Option<&'static str> {
        Some("linearizable")
    }
}

/// The id is only for the client: the history has an ordinary read.
fn read((element, id): (&u32, &Option<Datum>)) -> Invocation {
    let argument = id.clone().map(|id| Datum::map([("id", id)]).recorded_as(Datum::Nil));
    Invocation::new("set", Function::Read, *element, argument.unwrap_or_default())
}
