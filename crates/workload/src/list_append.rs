//! `list-append`: transactions that append to lists and read whole lists.
//!
//! **Object**: transactions. **Guarantee under test**: strict serializability, or the weaker level
//! that the plan names. **Anomalies**: dirty and stale reads, lost updates, write skew, cycles of
//! any kind. **Final reads**: every key, on every node.

use history::{Function, Invocation};

use crate::transactions::{OPTIONS, Transactions};
use crate::{Generator, Workload};

/// The registry's entry.
pub static LIST_APPEND: Workload = Workload {
    name: "list-append",
    object: "txn",
    about: "transactions append to lists and read whole lists",
    reveals: "dirty and stale reads, lost updates, write skew, cycles of any kind",
    functions: &[Function::Txn],
    options: OPTIONS,
    build: |section, seed| Some(Box::new(ListAppend(Transactions::from_plan(section, seed, "append")?))),
};

struct ListAppend(Transactions);

impl Generator for ListAppend {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        self.0.transaction(index)
    }

    fn last(&self) -> Vec<Invocation> {
        self.0.last()
    }
}
