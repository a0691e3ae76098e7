//! Loads that several threads of assize ask.

use load::Settings;
use plan::Table;
use workload::{Generator, Shards};

/// Looks whether so many threads make sense. In virtual time there is always one, so that a seed
/// stands for one run.
pub fn check(client: &Table<'_>, settings: &mut Settings, generator: &dyn Generator, virtual_time: bool) {
    if virtual_time {
        settings.threads = 1;
    }
    let (threads, processes) = (settings.threads, settings.processes);
    if let Some((_, data)) = generator.most_users().filter(|_| threads > 1) {
        let message =
            format!("each user has values of `{data}` for itself, and threads do not tell each other which are taken");
        client.error("threads", message, "take `client.threads` out: one thread asks for all users");
    } else if threads > processes {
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

/// Why so many threads are more than this machine has use for.
pub fn too_many(threads: usize) -> Option<String> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let text = format!("{threads} threads ask, but this machine has {cores} processors: they will wait for each other");
    (threads > 1 && threads > cores).then_some(text)
}

/// A generator for each thread, in one. `again` makes another one like the first.
pub fn generator(
    first: Box<dyn Generator>,
    threads: usize,
    again: impl FnMut() -> Option<Box<dyn Generator>>,
) -> Box<dyn Generator> {
    match threads {
        0 | 1 => first,
        _ => Box::new(Shards::new(first, std::iter::repeat_with(again).take(threads - 1).flatten())),
    }
}
