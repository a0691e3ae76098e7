//! Validates `client.threads`, and splits a workload's generator among the load threads.

use load::Settings;
use plan::Table;
use workload::{Generator, Shards};

/// Validates the number of threads. In virtual time it is always one, so that a seed determines the
/// run.
pub fn check(client: &Table<'_>, settings: &mut Settings, virtual_time: bool) {
    if virtual_time {
        settings.threads = 1;
    }
    let threads = settings.threads;
    let processes = settings.processes;
    if threads > processes {
        let message = format!("{threads} threads cannot share {processes} processes");
        client.error(
            "threads",
            message,
            "each thread needs a process: choose fewer threads, or more `client.processes`",
        );
    } else if let Some(text) = too_many(threads) {
        client.warning("threads", text, "take `client.threads` out, unless one thread is too slow");
    }
}

/// A warning if this machine has fewer cores than threads.
pub fn too_many(threads: usize) -> Option<String> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let text =
        format!("{threads} threads send load, but this machine has {cores} processors: they will wait for each other");
    (threads > 1 && threads > cores).then_some(text)
}

/// Combines one generator per thread into one. `make_another` builds one like `first`.
pub fn generator(
    first: Box<dyn Generator>,
    threads: usize,
    make_another: impl FnMut() -> Option<Box<dyn Generator>>,
) -> Box<dyn Generator> {
    match threads {
        0 | 1 => first,
        _ => Box::new(Shards::new(first, std::iter::repeat_with(make_another).take(threads - 1).flatten())),
    }
}
