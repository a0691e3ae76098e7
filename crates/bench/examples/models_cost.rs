//! Prints the CPU time per operation of every register consistency model, and of verifying the
//! verdict.
//!
//! It uses a history that satisfies all models, and one that is sequentially consistent but not
//! linearizable, which defeats the fast path. Run it with `cargo run --release -p assize-bench
//! --example models_cost`.

use bench::{LargeRegister, StaleReads, Usage};
use check::{MODELS, Options, check};
use history::History;

fn main() {
    let stale = StaleReads { operations: 1_000_000, processes: 20, keys: 1000, pending: 0.0 };
    let cases = [
        ("linearizable, 20 processes, 1 key", LargeRegister::REGISTER.history()),
        ("stale, 20 processes, 1 key", StaleReads { keys: 1, ..stale }.history()),
        ("stale, 20 processes, 1000 keys", stale.history()),
        ("stale, 20 processes, 1000 keys, 1 % unknown", StaleReads { pending: 0.01, ..stale }.history()),
        ("stale, 100 000 operations, 20 processes, 1000 keys", StaleReads { operations: 100_000, ..stale }.history()),
        ("stale, 5 processes, 1000 keys", StaleReads { processes: 5, ..stale }.history()),
    ];
    for (name, history) in cases {
        println!("{name}");
        MODELS.iter().for_each(|model| cost(&history, model));
    }
}

fn cost(history: &History, model: &check::Model) {
    let measure = |recheck| {
        let (options, mut verdict) = (Options { recheck, ..Options::default() }, String::new());
        let usage = Usage::of(|| verdict = check(history, model, &options).verdict.to_string());
        (usage.cpu * 1e9 / history.len() as f64, verdict)
    };
    let (once, _) = measure(false);
    let (twice, said) = measure(true);
    let (again, said) = (twice - once, said.chars().take(90).collect::<String>());
    println!("  {:22} {once:7.0} {again:+7.0} ns per operation  {said}", model.name);
}
