//! Splits a history by key, and checks the keys on several threads.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use history::object::{Call, ObjectAction, Objects};
use history::verdicts::prefetch::prefetch;
use history::verdicts::sort::sort_by_key;
use history::verdicts::{AnomalyLocation, Options};

use super::Findings;

/// The prefetch distance, in operations.
const PREFETCH_DISTANCE: usize = 64;

/// Some operations on one key.
#[derive(Clone, Copy)]
pub(crate) struct KeyHistory<'a> {
    pub(crate) history: &'a Objects,
    pub(crate) key: u32,
    /// Their indices in the history, in order of invocation.
    pub(crate) indices: &'a [u32],
    /// Whether a violation may be shown. If not, it is only counted, and needs no witness.
    pub(crate) is_shown: bool,
}

impl<'a> KeyHistory<'a> {
    /// The operations that may have taken effect, with their indices.
    pub(crate) fn happened(self) -> impl Iterator<Item = (usize, &'a Call)> {
        let calls = self.indices.iter().map(move |&i| (i as usize, &self.history.calls[i as usize]));
        calls.filter(|(_, call)| call.may_have_happened())
    }

    /// The operations of one kind that may have taken effect.
    pub(crate) fn possible(self, action: ObjectAction) -> impl Iterator<Item = (usize, &'a Call)> {
        self.happened().filter(move |(_, call)| call.action == action)
    }

    /// The `ok` operations of one kind.
    pub(crate) fn succeeded(self, action: ObjectAction) -> impl Iterator<Item = (usize, &'a Call)> {
        self.possible(action).filter(|(_, call)| call.is_ok())
    }

    /// Visits the operations that may have taken effect, with prefetching, until `visit` returns
    /// `None`.
    #[inline]
    pub(crate) fn for_each_possible(self, mut visit: impl FnMut(usize, &Call) -> Option<()>) -> Option<()> {
        let calls = &self.history.calls;
        let Some(&first) = self.indices.first() else { return Some(()) };
        let mut buffer = [calls[first as usize]; 32];
        // If the key has all operations of the history, they are contiguous.
        let in_order = self.indices.len() == calls.len();
        for indices in self.indices.chunks(buffer.len()) {
            let first = indices[0] as usize;
            let fetched = if in_order {
                &calls[first..first + indices.len()]
            } else {
                indices.iter().zip(&mut buffer).for_each(|(&i, call)| *call = calls[i as usize]);
                &buffer[..]
            };
            for (&i, call) in indices.iter().zip(fetched) {
                if in_order {
                    prefetch(calls, i as usize + PREFETCH_DISTANCE);
                }
                if call.may_have_happened() {
                    visit(i as usize, call)?;
                }
            }
        }
        Some(())
    }

    /// The location of its anomalies.
    pub(crate) fn location(self) -> AnomalyLocation {
        if !self.history.labels.has_keys() {
            return AnomalyLocation::WholeHistory;
        }
        AnomalyLocation::Key(self.history.key_name(self.key))
    }
}

/// The checker of one key. It is `dyn`, so that the threading code is compiled only once.
type KeyCheck<'a> = &'a (dyn Fn(KeyHistory<'_>) -> Findings + Sync);

/// Checks each key separately, on `options.threads` threads, until the limit stops it.
pub(crate) fn each_key(history: &Objects, options: &Options, check_key: KeyCheck<'_>) -> Findings {
    let keys = KeyIndex::from_history(history);
    let next = AtomicUsize::new(0);
    let violations = AtomicUsize::new(0);
    let work = || {
        let mut results: Vec<(usize, Findings)> = Vec::new();
        loop {
            // Read first, so that it counts only the violations of earlier keys.
            let is_shown = violations.load(SeqCst) < options.anomalies;
            let at = next.fetch_add(1, SeqCst);
            let Some(part) = keys.part(history, at) else { return results };
            if let Some(reason) = options.limit.exceeded() {
                let mut rest = Findings::default();
                rest.undecided(format!("{reason}; {at} of {} keys are decided", keys.count()));
                results.push((at, rest));
                return results;
            }
            let key_findings = check_key(KeyHistory { is_shown, ..part });
            if !key_findings.is_clean() {
                violations.fetch_add(key_findings.found.len(), SeqCst);
                results.push((at, key_findings));
            }
        }
    };
    let mut results = match options.threads.clamp(1, 64).min(keys.count()) {
        0 | 1 => work(),
        threads => base::thread::scope(|scope| {
            let handles: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
            let joined = handles.into_iter().map(|handle| handle.join());
            joined.flat_map(|results| results.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
        }),
    };
    results.sort_unstable_by_key(|(at, _)| *at);
    let mut findings = Findings::default();
    results.into_iter().for_each(|(_, key_findings)| findings.extend(key_findings));
    findings
}

/// The indices of the operations, grouped by key.
struct KeyIndex {
    indices: Vec<u32>,
    /// The start of each key's range in `indices`, and the end of the last.
    starts: Vec<u32>,
}

impl KeyIndex {
    /// Linear for dense keys. Reads the calls only once, because they are large.
    fn from_history(history: &Objects) -> KeyIndex {
        let calls = &history.calls;
        let count = history.calls.len() as u32;
        if calls.iter().all(|call| call.key == calls[0].key) {
            let starts = if count == 0 { vec![0] } else { vec![0, count] };
            return KeyIndex { indices: (0..count).collect(), starts };
        }
        let keys: Vec<u32> = calls.iter().map(|call| call.key).collect();
        let greatest = keys.iter().copied().max().unwrap_or(0) as usize;
        if greatest > 4 * keys.len() + 1024 { KeyIndex::sorted(&keys) } else { KeyIndex::counted(&keys, greatest) }
    }

    /// Groups by comparison sort, for sparse keys.
    fn sorted(keys: &[u32]) -> KeyIndex {
        let mut indices: Vec<u32> = (0..keys.len() as u32).collect();
        sort_by_key(&mut indices, |&i| (keys[i as usize], i));
        let mut starts = vec![0];
        for (at, pair) in indices.windows(2).enumerate() {
            if keys[pair[0] as usize] != keys[pair[1] as usize] {
                starts.push(at as u32 + 1);
            }
        }
        starts.push(keys.len() as u32);
        KeyIndex { indices, starts }
    }

    /// Groups by counting sort.
    fn counted(keys: &[u32], max_key: usize) -> KeyIndex {
        let mut next_slot = vec![0u32; max_key + 2];
        keys.iter().for_each(|key| next_slot[*key as usize + 1] += 1);
        (0..=max_key).for_each(|key| next_slot[key + 1] += next_slot[key]);
        let mut starts = next_slot.clone();
        starts.dedup();
        let mut indices = vec![0; keys.len()];
        for (key, i) in keys.iter().zip(0..) {
            let next_slot = &mut next_slot[*key as usize];
            indices[*next_slot as usize] = i;
            *next_slot += 1;
        }
        KeyIndex { indices, starts }
    }

    fn count(&self) -> usize {
        self.starts.len() - 1
    }

    fn part<'a>(&'a self, history: &'a Objects, at: usize) -> Option<KeyHistory<'a>> {
        let begin = *self.starts.get(at)?;
        let end = *self.starts.get(at + 1)?;
        let indices = &self.indices[begin as usize..end as usize];
        Some(KeyHistory { history, key: history.calls[*indices.first()? as usize].key, indices, is_shown: true })
    }
}
