//! What is usually done about a bottleneck.

use crate::summary::{CallSummary, LinkSummary, LoadPattern};
use crate::wording::{show_amount, time};
use crate::{Bottleneck, BottleneckKind};

pub(super) const BALANCE: &str = "Spread the calls evenly: check how the caller or its balancer chooses a server, \
    and whether it keeps one connection or one address.";
pub(super) const BATCH: &str = "Do it all in one call, such as a join or a batch.";
pub(super) const CALL_OUTSIDE_LOCK: &str = "Make that call outside the lock, or use a pool of connections.";
pub(super) const CALL_OUTSIDE_TRANSACTION: &str =
    "Make that call outside the transaction, or end the transaction sooner.";
pub(super) const FEWER_CONFLICTS: &str =
    "Transactions conflict: keep them short, lock rows in one order, and spread the writes over more rows.";
pub(super) const FEWER_CONNECTIONS: &str = "Use a pool that stays below its `max_connections`, or raise that.";
pub(super) const KEEP_CONNECTIONS: &str = "Keep the connections open, in a pool.";
pub(super) const LARGER_HEAP: &str = "Give it a larger heap, or allocate and keep less.";
pub(super) const MORE_PROCESSES: &str = "Make that work cheaper, or spread it over more processes.";
pub(super) const NO_DELAY: &str = "Set `TCP_NODELAY` on the server's sockets, or write the head and the body at once.";
pub(super) const ONE_WORKER: &str =
    "If it has an event loop, that call blocks it: make the wait asynchronous. Otherwise give it more workers.";
pub(super) const OTHER_HOLDER: &str =
    "Run that statement less often, in smaller parts, or in a form with a weaker lock, such as `CONCURRENTLY`.";
pub(super) const RAISE_QUOTA: &str = "Raise that limit (`cpus` in Compose), or make a request compute less.";
pub(super) const SPREAD_READS: &str = "Send reads to the replicas, or spread the data more evenly.";

pub(super) fn usual(kind: BottleneckKind) -> &'static str {
    match kind {
        BottleneckKind::Cpu => "Make that work cheaper, or give it more processors or replicas.",
        BottleneckKind::Disk => {
            "Sync less often, for example in batches, or read and write less, or use a faster disk."
        }
        BottleneckKind::Lock => "Hold the lock for less time, or spread the writes over more rows.",
        BottleneckKind::Pool => "Raise the size of that pool, or shorten the calls.",
        BottleneckKind::Workers => "Raise its number of workers or threads, add replicas, or shorten that wait.",
        BottleneckKind::Dependency => "Make that call faster, cache its result, or move it out of the request.",
        BottleneckKind::Member => {
            "Compare its settings and its data with theirs, and send it less until it is as fast."
        }
        BottleneckKind::Memory => "Give it more memory (`mem_limit` in Compose), or make it read less data.",
        BottleneckKind::Refusals => "Raise its limit on calls or connections, or send fewer, for example with a cache.",
        BottleneckKind::Timeouts => {
            "Give it more workers or replicas. Limit the retries and add a backoff, since it still works on each try."
        }
        // Their causes say what to look for.
        BottleneckKind::Concurrency | BottleneckKind::Generator | BottleneckKind::Machine | BottleneckKind::Unknown => {
            ""
        }
    }
}

/// For an SQL statement that is slow also without a queue.
pub(super) fn of_statement(link: &LinkSummary, call: &CallSummary) -> Option<&'static str> {
    /// A lookup by an index takes much less.
    const MIN_SECONDS: f64 = 0.005;
    let searches = ["SELECT", "WITH", "UPDATE", "DELETE"].iter().any(|word| call.name.starts_with(word));
    let remedy = "Look at that statement with `EXPLAIN`: it may lack an index, or read too many rows.";
    (link.is_sql() && searches && call.unloaded >= MIN_SECONDS).then_some(remedy)
}

pub(super) fn add_pattern(pattern: LoadPattern, found: &mut Bottleneck) {
    let (sentence, remedy) = match pattern {
        LoadPattern::Bursts { every, peak_rate, mean_rate } => (
            format!(
                "The load comes in bursts, about every {}: {} requests a second, against {} on average.",
                time(every),
                show_amount(peak_rate),
                show_amount(mean_rate)
            ),
            "Spread the bursts, for example with jitter, or plan for their peak.",
        ),
        LoadPattern::Stalls { every } => (
            format!("The queue comes about every {}, although the load is even.", time(every)),
            "Look for what runs so often, such as a garbage collection, a checkpoint or the expiry of a cache.",
        ),
        LoadPattern::NoRecovery { rate, seconds } => (
            format!(
                "It has not recovered {} after the peak, at {} requests a second, with which it kept up before.",
                time(seconds),
                show_amount(rate)
            ),
            "Shed load, bound the queues, and drop requests whose callers have given up.",
        ),
    };
    found.cause += &format!(" {sentence}");
    found.remedy = format!("{remedy} {}", found.remedy).trim_end().into();
}
