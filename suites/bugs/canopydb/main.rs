//! Registers in Canopydb, with synced commits and a checkpoint every 5 seconds instead of every 30.

#[path = "../serve.rs"]
mod serve;

use canopydb::{Database, DbOptions, EnvOptions};
use serve::{Outcome, Store};
use std::path::Path;
use std::time::Duration;

impl Store for Database {
    fn open(folder: &Path) -> Outcome<Self> {
        let mut options = DbOptions::default();
        options.default_commit_sync = true;
        options.checkpoint_interval = Duration::from_secs(5);
        Ok(Database::with_options(EnvOptions::new(folder), options)?)
    }

    fn get(&self, key: &[u8]) -> Outcome<Option<Vec<u8>>> {
        let transaction = self.begin_read()?;
        let Some(tree) = transaction.get_tree(b"registers")? else { return Ok(None) };
        Ok(tree.get(key)?.map(|value| value.to_vec()))
    }

    fn put(&self, key: &[u8], value: &[u8]) -> Outcome<()> {
        let transaction = self.begin_write()?;
        transaction.get_or_create_tree(b"registers")?.insert(key, value)?;
        transaction.commit()?;
        Ok(())
    }
}

fn main() -> Outcome<()> {
    serve::serve::<Database>()
}
