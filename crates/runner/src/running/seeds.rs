//! The seed search: runs a job for consecutive seeds on several threads, and reports the results in
//! the order of the seeds, so that the outcome does not depend on the number of threads.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;

/// One seed that a thread has taken.
pub struct SeedJob<'a> {
    /// The seed.
    pub seed: u64,
    /// The number of the thread, from 0.
    pub worker: usize,
    last: &'a AtomicU64,
}

impl SeedJob<'_> {
    /// Whether a lower seed has ended the search, so that this result will not be reported.
    pub fn is_obsolete(&self) -> bool {
        self.seed > self.last.load(Ordering::Relaxed)
    }
}

/// Runs `job` for each seed and passes the results to `report` in order, up to and including the
/// first for which `is_last` holds. A job that returns `None` ends the search before its seed.
pub fn search<T: Send>(
    seeds: RangeInclusive<u64>,
    workers: usize,
    job: &(dyn Fn(&SeedJob<'_>) -> Option<T> + Sync),
    is_last: &(dyn Fn(&T) -> bool + Sync),
    report: &mut dyn FnMut(T),
) {
    let first = *seeds.start();
    let taken = AtomicU64::new(0);
    let last = AtomicU64::new(*seeds.end());
    let run_next = |worker| {
        let seed = first.checked_add(taken.fetch_add(1, Ordering::Relaxed))?;
        let current = Some(SeedJob { seed, worker, last: &last }).filter(|job| !job.is_obsolete())?;
        let result = job(&current);
        if result.as_ref().is_none_or(is_last) {
            last.fetch_min(seed, Ordering::Relaxed);
        }
        Some((seed, result?))
    };
    if workers <= 1 {
        return std::iter::from_fn(|| run_next(0)).for_each(|(_, result)| report(result));
    }
    base::thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for worker in 0..workers {
            let sender = sender.clone();
            let run_next = &run_next;
            scope
                .spawn(move || std::iter::from_fn(|| run_next(worker)).try_for_each(|result| sender.send(result).ok()));
        }
        drop(sender);
        let mut waiting = BTreeMap::new();
        let mut expected = first;
        for (seed, result) in results {
            waiting.insert(seed, result);
            while let Some(result) = waiting.remove(&expected).filter(|_| expected <= last.load(Ordering::Relaxed)) {
                report(result);
                expected = expected.saturating_add(1);
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn results_come_in_order_up_to_the_lowest_failure_on_any_number_of_threads() {
        for workers in 1..5 {
            let reported = |seeds, cancelled: u64| {
                let job = |job: &SeedJob<'_>| {
                    std::thread::sleep(Duration::from_millis(if job.seed == 7 { 20 } else { job.seed % 3 }));
                    Some(job.seed).filter(|seed| *seed != cancelled)
                };
                let mut reported = Vec::new();
                search(seeds, workers, &job, &|seed| [7, 9].contains(seed), &mut |seed| reported.push(seed));
                reported
            };
            assert_eq!(reported(3..=u64::MAX, 0), [3, 4, 5, 6, 7]);
            assert_eq!(reported(3..=u64::MAX, 5), [3, 4]);
            assert_eq!(reported(u64::MAX - 1..=u64::MAX, 0), [u64::MAX - 1, u64::MAX]);
        }
    }
}
