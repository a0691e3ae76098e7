//! `custom`: the user's own operations, which a client program performs.
//!
//! **Object**: whatever the user's model describes, one for each key. **Guarantees under test**: the
//! answers are linearizable under that model, and the user's rules hold. **Final reads**: every
//! operation that only reads, on every key.
//!
//! As in the workload `api`, the function is `visit` or `submit`, and the argument has the
//! operation's `name`. The result is `{"value": ...}`, and a refusal is a failed precondition.

use base::Seed;
use history::{Answer, Function, Invocation};
use plan::Table;
use plan::reference::field;

use self::generator::CustomGenerator;
use self::live_keys::KeySettings;
use crate::choice::keys_field;
use crate::{Generator, Workload};

mod declaration;
mod generator;
mod live_keys;

pub use declaration::DeclaredOperations;

/// The registry's entry. The operations are known only when a run begins: see [`generator()`].
pub static CUSTOM: Workload = Workload {
    name: "custom",
    object: "custom",
    about: "your own operations, checked by your own model and rules",
    reveals: "answers and refusals that one copy without concurrency would not give, broken rules",
    functions: &[Function::Visit, Function::Submit],
    options: &[
        keys_field("2", "How many keys are in use at a time."),
        field(
            "operations_per_key",
            "a whole number",
            "100",
            "After so many operations a fresh key takes over, which keeps the check fast. With 0 none ever does.",
        ),
    ],
    build: |section, seed| generator(section, seed, DeclaredOperations::default()),
};

/// The generator of these operations. `None` if `[workload]` has an error, which is reported to it.
pub fn generator(section: &Table<'_>, seed: Seed, operations: DeclaredOperations) -> Option<Box<dyn Generator>> {
    const MAX_KEYS: u64 = 10_000;
    let keys: u64 = section.or_declared(CUSTOM.options, "keys");
    let operations_per_key = section.or_declared(CUSTOM.options, "operations_per_key");
    if !(1..=MAX_KEYS).contains(&keys) {
        section.error("keys", format!("{keys} keys are in use at a time"), format!("choose from 1 to {MAX_KEYS}"));
        return None;
    }
    let settings = KeySettings { keys: keys as usize, operations_per_key };
    Some(Box::new(CustomGenerator::new(seed, settings, operations)))
}

/// The name of a user's own operation; `None` for that of another workload.
pub fn name(invocation: &Invocation) -> Option<&str> {
    if invocation.object != CUSTOM.object {
        return None;
    }
    invocation.body.get("name")?.text()
}

/// Whether the system has refused a user's own operation. That is an answer like any other.
pub fn is_refusal(invocation: &Invocation, answer: &Answer) -> bool {
    invocation.object == CUSTOM.object && answer.completion.error == history::ErrorKind::Precondition
}

#[cfg(test)]
mod tests;
