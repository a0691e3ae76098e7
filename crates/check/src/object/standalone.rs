//! Makes witnesses self-contained: checked without the rest of the history, they show the same
//! violation.
//!
//! Most already are. For the others, the missing operations (such as the additions that a read
//! missed) are searched among those nearest in time. If that takes many, as for a counter that
//! lacks one of a thousand additions, the explanation counts them in words instead.

use crate::search::minimal;
use history::object::Objects;
use history::verdicts::Options;
use history::verdicts::sort::sort_by_key;

use super::{Findings, MAX_WITNESS_SHOWN, Object, Violation};

/// The sizes of the neighbourhoods that are tried.
const NEIGHBOURHOODS: [usize; 3] = [16, 128, 1024];
/// The total number of operations and list elements checked for one witness.
const MAX_SHRINK_WORK: usize = 100_000;

/// Completes the witnesses that will be reported.
pub(super) fn complete(history: &Objects, object: &Object, findings: &mut Findings, options: &Options) {
    let options = Options { recheck: false, certificate: false, threads: 1, ..options.clone() };
    // One copy serves all trials, because a history may have many names.
    let mut trial = None;
    for found in findings.found.iter_mut().take(options.anomalies) {
        let mut work_left = MAX_SHRINK_WORK;
        let kind = found.kind;
        let mut reproduces = |indices: &[u32]| {
            if options.limit.exceeded().is_some() {
                return None;
            }
            let trial = trial.get_or_insert_with(|| history.clone());
            let mut indices = indices.to_vec();
            indices.sort_unstable();
            trial.calls = indices.iter().map(|&i| history.calls[i as usize]).collect();
            work_left = work_left.checked_sub(trial.calls.iter().map(|call| 1 + call.list.len as usize / 4).sum())?;
            let rerun = (object.decide)(trial, &options);
            Some(rerun.found.iter().any(|other| other.kind == kind))
        };
        if reproduces(&found.witness) != Some(false) {
            continue;
        }
        let near = NEIGHBOURHOODS
            .iter()
            .take_while(|_| options.limit.exceeded().is_none())
            .map(|size| nearest(history, found, *size))
            .find(|near| reproduces(near) == Some(true));
        let minimized = near.map(|near| minimal(near, |indices| indices, reproduces));
        if let Some(minimized) = minimized.filter(|minimized| minimized.len() <= MAX_WITNESS_SHOWN) {
            found.witness = minimized;
            found.witness.sort_unstable();
        }
    }
}

/// The operations on the witness's keys that are nearest to it, followed by the witness itself.
fn nearest(history: &Objects, found: &Violation, size: usize) -> Vec<u32> {
    let keys: Vec<u32> = found.witness.iter().map(|&i| history.calls[i as usize].key).collect();
    let distance = |i: u32| found.witness.iter().map(|member| member.abs_diff(i)).min().unwrap_or(i);
    let mut near: Vec<u32> =
        (0..history.len() as u32).filter(|&i| keys.contains(&history.calls[i as usize].key)).collect();
    sort_by_key(&mut near, |&i| distance(i));
    near.truncate(size.max(found.witness.len()));
    near.reverse();
    near
}
