//! Registers in redb, whose commits are durable by default.

#[path = "../serve.rs"]
mod serve;

use redb::{Database, ReadableDatabase, TableDefinition, TableError};
use serve::{Outcome, Store};
use std::path::Path;

const REGISTERS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("registers");

impl Store for Database {
    fn open(folder: &Path) -> Outcome<Self> {
        Ok(Database::create(folder.join("data.redb"))?)
    }

    fn get(&self, key: &[u8]) -> Outcome<Option<Vec<u8>>> {
        match self.begin_read()?.open_table(REGISTERS) {
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            table => Ok(table?.get(key)?.map(|value| value.value().to_vec())),
        }
    }

    fn put(&self, key: &[u8], value: &[u8]) -> Outcome<()> {
        let transaction = self.begin_write()?;
        transaction.open_table(REGISTERS)?.insert(key, value)?;
        Ok(transaction.commit()?)
    }
}

fn main() -> Outcome<()> {
    serve::serve::<Database>()
}
