//! Checks sets: linearizability, and Jepsen's `set` and `set-full`.
//!
//! Without full reads, each element is checked separately. A grow-only set with unique additions
//! and only full reads takes `O(n log n + elements read)`: the reads must form a chain under
//! inclusion, which sorts all operations into alternating groups of additions and reads. An order
//! exists exactly if no operation ended before one of an earlier group began. All else is searched.

use std::collections::{BTreeMap, BTreeSet};

use history::object::{NOTHING, ObjectAction, Objects};
use history::verdicts::sort::sort_by_key;
use history::verdicts::{AnomalyType, Options};

use super::element::each_element;
use super::model::Set;
use super::search::decide as search;
use super::{Exactness, Findings, KeyHistory, Object, each_key};
use crate::report::words::short_time;

/// A set: add, remove, contains, and reads of all.
pub const LINEARIZABLE_SET: Object = Object {
    name: "linearizable-set",
    summary: "an element is in the set from its addition to its removal, and reads see all of it, linearizably",
    exactness: Exactness::Exact,
    decide: linearizable,
};

/// Jepsen's `set`: the last read has every acknowledged element and none that nobody tried to add.
pub const SET: Object = Object {
    name: "set",
    summary: "the last read holds every acknowledged element and none that nobody tried to add (Jepsen's set)",
    exactness: Exactness::Conditions,
    decide: final_reads,
};

/// Jepsen's `set-full`: an element that was read or acknowledged is never lost.
pub const SET_FULL: Object = Object {
    name: "set-full",
    summary: "no element that was acknowledged or seen vanishes for good, none is there twice (Jepsen's set-full)",
    exactness: Exactness::Conditions,
    decide: |history, options| each_key(history, options, &|part| every_read(part, false)),
};

/// Jepsen's `set-full` with `linearizable?`: stale reads are violations too.
pub const SET_FULL_LINEARIZABLE: Object = Object {
    name: "set-full-linearizable",
    summary: "an element that was acknowledged or seen is in every later read (Jepsen's set-full, linearizable)",
    exactness: Exactness::Conditions,
    decide: |history, options| each_key(history, options, &|part| every_read(part, true)),
};

fn linearizable(history: &Objects, options: &Options) -> Findings {
    each_key(history, options, &|part| {
        if part.succeeded(ObjectAction::Read).next().is_none() {
            return each_element(part, options);
        }
        let Some(set) = GrowOnlySet::from_key(part) else { return search(part, options, &Set, false) };
        let mut findings = Findings::default();
        set.check_key(part, &mut findings);
        findings
    })
}

/// A grow-only set with reads of the full set.
struct GrowOnlySet {
    /// The addition of each element.
    adds: BTreeMap<i64, usize>,
    /// The reads, by size.
    reads: Vec<usize>,
}

impl GrowOnlySet {
    /// `None`: the set is not of this kind.
    fn from_key(part: KeyHistory<'_>) -> Option<GrowOnlySet> {
        let history = part.history;
        let mut set = GrowOnlySet { adds: BTreeMap::new(), reads: Vec::new() };
        for (i, call) in part.happened() {
            match call.action {
                ObjectAction::Add => {
                    if set.adds.insert(call.argument, i).is_some() {
                        return None;
                    }
                }
                ObjectAction::Read if call.is_ok() => set.reads.push(i),
                ObjectAction::Read => {}
                _ => return None,
            }
        }
        sort_by_key(&mut set.reads, |&i| (elements(history, i).len(), history.calls[i].invoked));
        Some(set)
    }

    fn check_key(&self, part: KeyHistory<'_>, findings: &mut Findings) {
        let history = part.history;
        let location = part.location();
        let mut seen: BTreeSet<i64> = BTreeSet::new();
        let mut previous: Option<usize> = None;
        // The operation of an earlier group that began last.
        let mut latest: Option<usize> = None;
        let mut group: Vec<usize> = Vec::new();
        for &read in &self.reads {
            let members = elements(history, read);
            let new: Vec<i64> = members.iter().copied().filter(|element| !seen.contains(element)).collect();
            if members.len() != seen.len() + new.len() || new.windows(2).any(|pair| pair[0] == pair[1]) {
                if let Some(element) = repeated_element(members) {
                    let because = format!("a read sees an element twice: {element}");
                    let witness = self.adds.get(&element).copied().into_iter().chain([read]);
                    return findings.add(AnomalyType::Duplicate, location, because, witness);
                }
                let lost = previous.and_then(|previous| lost_between(history, [previous, read]));
                let because = match lost {
                    Some(lost) => format!("the later read lacks {lost}, which the earlier one sees"),
                    None => "neither read has all that the other sees".to_string(),
                };
                let add = lost.and_then(|lost| self.adds.get(&lost).copied());
                let witness = previous.into_iter().chain([read]).chain(add);
                return findings.add(AnomalyType::ReadsThatDisagree, location, because, witness);
            }
            if !new.is_empty() {
                self.close_group(history, &mut latest, &mut group);
                for element in &new {
                    let Some(&add) = self.adds.get(element) else {
                        let because = format!("{element} was seen, but nobody added it");
                        return findings.add(AnomalyType::PhantomElement, location, because, [read]);
                    };
                    if let Some(conflict) = real_time_conflict(history, latest, add) {
                        let because = format!("{element} was added before a read began that does not see it");
                        let witness = self.seen_by(previous, conflict).chain([conflict, add]);
                        return findings.add(AnomalyType::StaleRead, location, because, witness);
                    }
                    group.push(add);
                }
                seen.extend(new);
                self.close_group(history, &mut latest, &mut group);
            }
            if let Some(conflict) = real_time_conflict(history, latest, read) {
                let because = "this read ended before an operation began whose effect, or more, it saw".to_string();
                return findings.add(AnomalyType::ReadFromTheFuture, location, because, [conflict, read]);
            }
            group.push(read);
            previous = Some(read);
        }
        self.close_group(history, &mut latest, &mut group);
        for (element, &add) in self.adds.iter().filter(|(element, _)| !seen.contains(element)) {
            if let Some(conflict) = real_time_conflict(history, latest, add) {
                let because = format!("{element} was acknowledged before a read began that does not see it");
                let witness = self.seen_by(previous, conflict).chain([add, conflict]);
                return findings.add(AnomalyType::LostElement, location, because, witness);
            }
        }
    }

    /// The read that saw an addition; a witness needs it to pin the addition in time.
    fn seen_by(&self, read: Option<usize>, early: usize) -> impl Iterator<Item = usize> {
        read.filter(|_| !self.reads.contains(&early)).into_iter()
    }

    fn close_group(&self, history: &Objects, latest: &mut Option<usize>, group: &mut Vec<usize>) {
        *latest = group.drain(..).chain(*latest).max_by_key(|&i| history.calls[i].invoked);
    }
}

/// An element that the earlier-invoked read contains and the later one lacks.
fn lost_between(history: &Objects, mut reads: [usize; 2]) -> Option<i64> {
    reads.sort_by_key(|&read| history.calls[read].invoked);
    let later: BTreeSet<i64> = elements(history, reads[1]).iter().copied().collect();
    elements(history, reads[0]).iter().copied().find(|element| !later.contains(element))
}

fn repeated_element(members: &[i64]) -> Option<i64> {
    let mut seen = BTreeSet::new();
    members.iter().copied().find(|element| !seen.insert(*element))
}

/// `latest`, if it was invoked after operation `i` completed.
fn real_time_conflict(history: &Objects, latest: Option<usize>, i: usize) -> Option<usize> {
    latest.filter(|&latest| history.calls[i].completed < history.calls[latest].invoked)
}

fn elements(history: &Objects, read: usize) -> &[i64] {
    let list = history.list(&history.calls[read]);
    if list == [NOTHING] { &[] } else { list }
}

fn final_reads(history: &Objects, options: &Options) -> Findings {
    let is_any_set_read = history.calls.iter().any(|call| call.action == ObjectAction::Read && call.is_ok());
    each_key(history, options, &|part| final_read(part, is_any_set_read))
}

fn final_read(part: KeyHistory<'_>, is_any_set_read: bool) -> Findings {
    let history = part.history;
    let mut findings = Findings::default();
    let Some((last, _)) = part.succeeded(ObjectAction::Read).max_by_key(|(_, call)| call.completed) else {
        // One of several sets needs no read if all that it got are additions without an acknowledgement.
        let mut calls = part.indices.iter().map(|&i| &history.calls[i as usize]);
        let is_unused = is_any_set_read && calls.all(|call| call.action == ObjectAction::Add && !call.is_ok());
        if !is_unused {
            findings.undecided(format!("the set was never read, {}", part.location()));
        }
        return findings;
    };
    let seen: BTreeSet<i64> = elements(history, last).iter().copied().collect();
    let mut attempted: BTreeSet<i64> = BTreeSet::new();
    for i in part.indices.iter().map(|&i| i as usize) {
        let call = &history.calls[i];
        if call.action != ObjectAction::Add {
            continue;
        }
        attempted.insert(call.argument);
        if call.is_ok() && !seen.contains(&call.argument) {
            let because = format!("{} was acknowledged, but the last read does not have it", call.argument);
            findings.add(AnomalyType::LostElement, part.location(), because, [i, last]);
        }
    }
    for element in seen.difference(&attempted) {
        let because = format!("{element} was seen, but nobody tried to add it");
        findings.add(AnomalyType::PhantomElement, part.location(), because, [last]);
    }
    findings
}

/// The summary of one element.
#[derive(Default)]
struct Element {
    add: Option<usize>,
    /// When it was certainly present: the end of its addition or of the first read that saw it.
    present_by: Option<(u64, usize)>,
    /// The reads that saw it, as indices into the reads by invocation.
    seen: Vec<u32>,
}

fn every_read(part: KeyHistory<'_>, linearizable: bool) -> Findings {
    let history = part.history;
    let location = part.location();
    let mut findings = Findings::default();
    // In order of invocation, as the history is.
    let reads: Vec<usize> = part.succeeded(ObjectAction::Read).map(|(i, _)| i).collect();
    let all = elements_of(part, &reads, &mut findings);
    let mut stable = 0;
    for (element, Element { add, present_by, seen }) in all {
        let Some(add) = add else {
            let because = format!("{element} was seen, but nobody tried to add it");
            let witness = seen.first().map(|&read| reads[read as usize]);
            findings.add(AnomalyType::PhantomElement, location.clone(), because, witness);
            continue;
        };
        let Some((present_by, proof)) = present_by else { continue };
        let absent = last_absent(&seen, reads.len()).map(|read| reads[read]);
        let absent = absent.filter(|&read| history.calls[read].invoked > present_by);
        let Some(absent) = absent else {
            stable += usize::from(!seen.is_empty());
            continue;
        };
        let present = seen.last().map(|&read| reads[read as usize]);
        let reappeared = present.filter(|&present| history.calls[present].invoked > history.calls[absent].invoked);
        stable += usize::from(reappeared.is_some());
        let delay = short_time(history.calls[absent].invoked - present_by);
        let later = if history.has_times() { format!("{delay} later") } else { "later".to_string() };
        if reappeared.is_none() {
            let because =
                format!("{element} was certainly in the set, and {later} a read did not see it, nor any after that");
            findings.add(AnomalyType::LostElement, location.clone(), because, [add, proof, absent]);
        } else if linearizable {
            let because = format!("{element} was certainly in the set, and {later} a read did not see it");
            findings.add(
                AnomalyType::StaleRead,
                location.clone(),
                because,
                [add, proof, absent].into_iter().chain(reappeared),
            );
        }
    }
    if stable == 0 && findings.is_empty() {
        findings.undecided(location.after("no element was seen to stay"));
    }
    findings
}

fn elements_of(part: KeyHistory<'_>, reads: &[usize], findings: &mut Findings) -> BTreeMap<i64, Element> {
    let history = part.history;
    let location = part.location();
    let mut summaries: BTreeMap<i64, Element> = BTreeMap::new();
    for i in part.indices.iter().map(|&i| i as usize).filter(|&i| history.calls[i].action == ObjectAction::Add) {
        let call = &history.calls[i];
        let element = summaries.entry(call.argument).or_default();
        element.add.get_or_insert(i);
        if call.is_ok() {
            let present_by = element.present_by.get_or_insert((call.completed, i));
            *present_by = (*present_by).min((call.completed, i));
        }
    }
    for (at, &read) in reads.iter().enumerate() {
        let completed = history.calls[read].completed;
        for &value in elements(history, read) {
            let element = summaries.entry(value).or_default();
            if element.seen.last() == Some(&(at as u32)) {
                let because = format!("{value} is in one read twice");
                findings.add(AnomalyType::Duplicate, location.clone(), because, [read]);
                continue;
            }
            element.seen.push(at as u32);
            let present_by = element.present_by.get_or_insert((completed, read));
            *present_by = (*present_by).min((completed, read));
        }
    }
    summaries
}

/// The highest read index below `reads` that is not in `seen`.
fn last_absent(seen: &[u32], reads: usize) -> Option<usize> {
    let mut absent = reads.checked_sub(1)?;
    for &read in seen.iter().rev() {
        if (read as usize) < absent {
            break;
        }
        absent = absent.checked_sub(1)?;
    }
    Some(absent)
}
