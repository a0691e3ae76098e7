//! The online checker of sets.
//!
//! With only single-element operations, each element is a small object that is searched exactly. A
//! grow-only set with whole reads is exact too: the reads must form a chain under inclusion, and
//! each must contain every element that was acknowledged or read before it took effect. A read
//! takes effect after its own invocation and after those of all its elements. The chain is stored
//! as *groups* of elements that always appear together. A set used in both ways is undecided.

use std::collections::BTreeMap;

use history::Outcome;
use history::object::{NOTHING, ObjectAction};

use super::Span;
use super::frontier::{Frontier, SmallModel};
use super::object::{KeyChecker, OpenCall, Reply, StopReason};

#[derive(Default)]
pub(super) struct Set {
    /// How the set is used, once that is known.
    usage: Option<Usage>,
    elements: BTreeMap<i64, Element>,
    whole: WholeReads,
}

#[derive(Clone, Copy, PartialEq)]
enum Usage {
    Elements,
    WholeReads,
}

/// One element. Whole reads use only the ranks, and single-element operations only the frontier.
struct Element {
    frontier: Frontier<Presence>,
    /// The invocation of its addition.
    added: u64,
    /// The rank from which it was certainly present, or `NEVER`.
    present_at: u64,
    /// Its group, once a read has contained it.
    group: Option<usize>,
    /// The number of open operations on it.
    open: u32,
}

const NEVER: u64 = u64::MAX;

/// The model of one element: whether it is present, and the rank of the last change.
#[derive(Debug)]
struct Presence;

impl SmallModel for Presence {
    type State = (bool, u64);
    type Call = ObjectAction;

    fn step(&self, &(is_present, changed_at): &(bool, u64), action: &ObjectAction, now: u64) -> Option<(bool, u64)> {
        let next = *action == ObjectAction::Add;
        Some((next, if next == is_present { changed_at } else { now }))
    }

    fn covers(&self, one: &(bool, u64), other: &(bool, u64)) -> bool {
        one.0 == other.0 && one.1 >= other.1
    }
}

impl Set {
    fn set_usage(&mut self, usage: Usage) -> Result<(), StopReason> {
        if self.usage.is_some_and(|current| current != usage) {
            return Err(StopReason::Undecided("it is used both element by element and with whole reads".to_string()));
        }
        self.usage = Some(usage);
        Ok(())
    }

    /// Completes an add, remove or contains.
    fn complete_on_element(&mut self, open_call: &OpenCall, answer: &Reply<'_>, span: Span) -> Result<(), StopReason> {
        let Some(element) = self.elements.get_mut(&open_call.argument) else { return Ok(()) };
        element.open -= 1;
        let frontier = &mut element.frontier;
        let slot = open_call.note as usize;
        let possible = match (open_call.action, answer.outcome) {
            (ObjectAction::Contains, Outcome::Ok) => {
                let is_present = answer.result == 1;
                frontier.observe(span.now, |state| state.0 == is_present || state.1 >= span.invoked)?
            }
            (ObjectAction::Contains, _) => true,
            (_, Outcome::Ok) => frontier.complete(slot, span.now, |state| Some(*state))?,
            (_, Outcome::Fail) => frontier.fail(slot),
            (_, Outcome::Info) => {
                frontier.give_up(slot);
                true
            }
        };
        let absent = frontier.is_idle_in(&(false, NEVER));
        if !possible {
            let OpenCall { process, argument, .. } = open_call;
            let because = format!("p{process} got an answer about {argument}, and no order explains that");
            return Err(StopReason::Broken("no order explains what was seen", because));
        }
        if absent && element.open == 0 {
            self.elements.remove(&open_call.argument);
        }
        Ok(())
    }

    fn add(&mut self, value: i64, now: u64) -> Result<i64, StopReason> {
        let element = self.elements.entry(value).or_insert_with(Element::new);
        if element.added != NEVER && self.usage != Some(Usage::Elements) {
            return Err(StopReason::Undecided(format!("{value} is added twice")));
        }
        element.added = now;
        element.begin(ObjectAction::Add)
    }
}

impl Element {
    fn new() -> Element {
        Element { frontier: Frontier::new(Presence, (false, 0)), added: NEVER, present_at: NEVER, group: None, open: 0 }
    }

    fn begin(&mut self, action: ObjectAction) -> Result<i64, StopReason> {
        self.open += 1;
        let slot = if action == ObjectAction::Contains { 0 } else { self.frontier.begin(action)? };
        Ok(slot as i64)
    }
}

impl KeyChecker for Set {
    fn begin(&mut self, open_call: &OpenCall, now: u64) -> Result<i64, StopReason> {
        match open_call.action {
            ObjectAction::Add => self.add(open_call.argument, now),
            ObjectAction::Read => self.set_usage(Usage::WholeReads).map(|()| 0),
            ObjectAction::Contains | ObjectAction::Remove => {
                self.set_usage(Usage::Elements)?;
                self.elements.entry(open_call.argument).or_insert_with(Element::new).begin(open_call.action)
            }
            action => Err(StopReason::Undecided(format!("`{action}` of a set"))),
        }
    }

    fn end(&mut self, open_call: &OpenCall, answer: &Reply<'_>, span: Span) -> Result<(), StopReason> {
        if open_call.action == ObjectAction::Read {
            return if answer.is_ok() { self.whole.read(&mut self.elements, answer.list, span) } else { Ok(()) };
        }
        if open_call.action == ObjectAction::Add && self.usage != Some(Usage::Elements) {
            self.whole.added(&mut self.elements, open_call.argument, answer.outcome, span.now)?;
        }
        if self.usage == Some(Usage::WholeReads) { Ok(()) } else { self.complete_on_element(open_call, answer, span) }
    }

    fn entries(&self) -> usize {
        let is_whole = self.usage == Some(Usage::WholeReads);
        let entries = |element: &Element| if is_whole { 1 } else { element.frontier.entries() };
        self.elements.values().map(entries).sum::<usize>() + self.whole.groups.len()
    }
}

/// The state of a set with whole reads.
#[derive(Default)]
struct WholeReads {
    /// The ranks at which elements became certainly present, in order.
    present_at: Vec<u64>,
    /// The size of each group. A read contains a prefix of the groups.
    groups: Vec<usize>,
}

impl WholeReads {
    fn added(
        &mut self,
        elements: &mut BTreeMap<i64, Element>,
        value: i64,
        outcome: Outcome,
        now: u64,
    ) -> Result<(), StopReason> {
        let Some(element) = elements.get_mut(&value) else { return Ok(()) };
        match outcome {
            Outcome::Ok => self.mark_present(element, now),
            Outcome::Info => {}
            Outcome::Fail if element.group.is_some() => {
                let because = format!("the addition of {value} failed, and a read had seen it");
                return Err(StopReason::Broken("phantom element", because));
            }
            Outcome::Fail => drop(elements.remove(&value)),
        }
        Ok(())
    }

    fn mark_present(&mut self, element: &mut Element, now: u64) {
        if element.present_at == NEVER {
            element.present_at = now;
            self.present_at.push(now);
        }
    }

    /// Checks a completed read of the whole set.
    fn read(&mut self, elements: &mut BTreeMap<i64, Element>, list: &[i64], span: Span) -> Result<(), StopReason> {
        let list = if list == [NOTHING] { &[] } else { list };
        let mut seen = list.to_vec();
        seen.sort_unstable();
        if let Some(duplicate) = seen.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(StopReason::Broken("duplicate", format!("{} is in one read twice", duplicate[0])));
        }
        let mut earliest_effect = span.invoked;
        for value in &seen {
            let Some(element) = elements.get(value).filter(|element| element.added != NEVER) else {
                let because = format!("{value} was seen, but nobody had tried to add it");
                return Err(StopReason::Broken("phantom element", because));
            };
            earliest_effect = earliest_effect.max(element.added);
        }
        let required = self.present_at.partition_point(|present_at| *present_at < earliest_effect);
        let included = seen.iter().filter(|value| elements[*value].present_at < earliest_effect).count();
        if included < required {
            let because = format!("a read does not see {} elements that were there before", required - included);
            return Err(StopReason::Broken("stale read", because));
        }
        self.insert_read(elements, &seen)?;
        for value in &seen {
            if let Some(element) = elements.get_mut(value) {
                self.mark_present(element, span.now);
            }
        }
        Ok(())
    }

    /// Inserts a read, which must be a prefix of the groups plus a part of the next one.
    fn insert_read(&mut self, elements: &mut BTreeMap<i64, Element>, seen: &[i64]) -> Result<(), StopReason> {
        let mut counts = vec![0; self.groups.len()];
        let mut ungrouped = 0;
        for value in seen {
            match elements[value].group {
                Some(group) => counts[group] += 1,
                None => ungrouped += 1,
            }
        }
        let full_groups = counts.iter().zip(&self.groups).take_while(|(count, size)| count == size).count();
        let partial = counts.get(full_groups).copied().unwrap_or(0);
        if counts[full_groups..].iter().skip(1).any(|count| *count > 0)
            || (ungrouped > 0 && full_groups < self.groups.len())
        {
            let because = "neither of two reads sees all that the other sees".to_string();
            return Err(StopReason::Broken("reads that disagree", because));
        }
        if partial > 0 {
            self.split(elements, seen, full_groups, partial);
        } else if ungrouped > 0 {
            self.groups.push(ungrouped);
            let group = self.groups.len() - 1;
            for value in seen {
                if let Some(element) = elements.get_mut(value) {
                    element.group.get_or_insert(group);
                }
            }
        }
        Ok(())
    }

    /// Splits a group into the part that was seen and the rest.
    fn split(&mut self, elements: &mut BTreeMap<i64, Element>, seen: &[i64], group: usize, seen_count: usize) {
        self.groups.insert(group, seen_count);
        self.groups[group + 1] -= seen_count;
        for (value, element) in elements {
            match &mut element.group {
                Some(index) if *index > group => *index += 1,
                Some(index) if *index == group && seen.binary_search(value).is_err() => *index += 1,
                _ => {}
            }
        }
    }
}
