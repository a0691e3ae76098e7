//! `library registers|transactions FILE` checks a history through the Rust API, as a user's program
//! would, and fails unless it is valid. `cargo xtask bench` measures it.

use std::error::Error;
use std::path::Path;

use check::{LINEARIZABLE, Options, Verdict, check, txn};
use history::History;
use history::import::{self, ImportOptions};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let verdict = match arguments.as_slice() {
        [kind, file] if kind == "registers" => check_registers(Path::new(file))?,
        [kind, file] if kind == "transactions" => check_lists(Path::new(file))?,
        _ => return Err("usage: library registers|transactions FILE".into()),
    };
    if verdict == Verdict::Valid { Ok(()) } else { Err(format!("the history is {verdict}").into()) }
}

fn check_registers(file: &Path) -> Result<Verdict, Box<dyn Error>> {
    Ok(check(&History::open(file)?, &LINEARIZABLE, &Options::default()).verdict)
}

fn check_lists(file: &Path) -> Result<Verdict, Box<dyn Error>> {
    let import = import::open(file, &ImportOptions::default())?;
    let has_lists = true;
    let transactions = history::txn::from_events(&import.events, has_lists).map_err(|error| import.malformed(error))?;
    Ok(txn::check_transactions(&transactions).verdict("strict-serializable"))
}
