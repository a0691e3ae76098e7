//! `bank`: money moves between accounts, and none is made or lost.
//!
//! **Object**: accounts with an opening balance. **Guarantee under test**: every read of all
//! accounts sees the same total, none below zero. **Anomalies**: reads that see half a transfer,
//! transfers that happen twice, write skew. **Final reads**: all accounts, on every node.

use history::{Datum, Function, Invocation};

use crate::choice::{Choice, keys_field};
use crate::{Generator, Workload, mix};

const MAX_TRANSFER_AMOUNT: u64 = 5;

/// The registry's entry.
pub static BANK: Workload = Workload {
    name: "bank",
    object: "bank",
    about: "money is transferred between accounts, all of which are read together",
    reveals: "reads that see half a transfer, transfers that happen twice, accounts below zero",
    functions: &[Function::Transfer, Function::Read],
    options: &[keys_field("8", "How many accounts there are.")],
    build: |section, seed| {
        let choice = Choice::from_plan(section, seed, ["transfer", "read"].map(mix::declared), BANK.options)?;
        Some(Box::new(Bank { choice }))
    },
};

struct Bank {
    choice: Choice<2>,
}

impl Bank {
    fn read(&self) -> Invocation {
        Invocation::new("bank", Function::Read, 0, Datum::list(self.choice.keys().map(Datum::from)))
    }
}

impl Generator for Bank {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        if self.choice.function(index) != 0 {
            return self.read();
        }
        let accounts = self.choice.keys().end;
        let from = self.choice.key(2 * index);
        // A different account, if there are several.
        let to = (from + 1 + self.choice.key(2 * index + 1) % (accounts - 1).max(1)) % accounts;
        let amount = 1 + (index % MAX_TRANSFER_AMOUNT) as i64;
        let transfer = [("from", from.into()), ("to", to.into()), ("amount", amount.into())];
        Invocation::new("bank", Function::Transfer, 0, Datum::map(transfer))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![self.read()]
    }
}
