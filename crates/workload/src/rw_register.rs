//! `rw-register`: transactions that write and read registers, every value once.
//!
//! **Object**: transactions. **Guarantee under test**: strict serializability, or the weaker level
//! that the plan names. **Anomalies**: dirty and stale reads, lost updates, write skew. **Final
//! reads**: every key, on every node.

use history::{Function, Invocation};

use crate::transactions::{OPTIONS, Transactions};
use crate::{Generator, Workload};

/// The registry's entry.
pub static RW_REGISTER: Workload = Workload {
    name: "rw-register",
    object: "txn",
    about: "transactions write and read registers, every value once",
    reveals: "dirty and stale reads, lost updates, write skew",
    functions: &[Function::Txn],
    options: OPTIONS,
    build: |section, seed| Some(Box::new(RwRegister(Transactions::from_plan(section, seed, "w")?))),
};

struct RwRegister(Transactions);

impl Generator for RwRegister {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        self.0.transaction(index)
    }

    fn last(&self) -> Vec<Invocation> {
        self.0.last()
    }
}
