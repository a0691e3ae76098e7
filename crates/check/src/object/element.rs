//! Checks each element of a set separately. Linear for elements that are added and removed at most
//! once; the others go to the exact search.
//!
//! Let the element be added at `a` in `[ai, ar]` and removed at `r` in `[ri, rr]` (infinity if
//! never). If `a` comes first, a positive read must overlap `[a, r]`, and a negative one must begin
//! by `a` or end at `r` or later. So the latest `a` and earliest `r` that the positive reads allow
//! are best. If `r` comes first, it has no effect.

use history::object::{Call, NEVER, ObjectAction};
use history::verdicts::Options;

use super::model::Set;
use super::search::decide as search;
use super::values::Values;
use super::{Findings, KeyHistory};

/// Decides a set that has no reads of the full set.
pub(super) fn each_element(part: KeyHistory<'_>, options: &Options) -> Findings {
    let mut values = Values::new(part.indices.len());
    let mut elements: Vec<Element> = Vec::new();
    // The element of each operation, so that the second pass need not look it up.
    let mut numbers: Vec<u32> = Vec::with_capacity(part.indices.len());
    for (_, call) in part.happened() {
        let number = values.number(call.argument);
        if number == elements.len() {
            elements.push(Element::default());
        }
        elements[number].gather(call);
        numbers.push(number as u32);
    }
    elements.iter_mut().for_each(Element::find_possible_orders);
    for ((_, call), number) in part.happened().zip(&numbers) {
        if call.action == ObjectAction::Contains && call.is_ok() && call.result == 0 {
            elements[*number as usize].record_absence(call);
        }
    }
    let mut unexplained: Vec<Vec<u32>> = vec![Vec::new(); elements.len()];
    if elements.iter().all(Element::is_explained) {
        return Findings::default();
    }
    for ((i, _), number) in part.happened().zip(&numbers) {
        if !elements[*number as usize].is_explained() {
            unexplained[*number as usize].push(i as u32);
        }
    }
    let mut findings = Findings::default();
    for indices in unexplained.iter().filter(|indices| !indices.is_empty()) {
        if let Some(reason) = options.limit.exceeded() {
            findings.undecided(reason.to_string());
            break;
        }
        let is_shown = part.is_shown && findings.found.len() < options.anomalies;
        findings.extend(search(KeyHistory { indices, is_shown, ..part }, options, &Set, false));
    }
    findings
}

/// The summary of the operations on one element.
struct Element {
    /// `[ai, ar]` and `[ri, rr]`.
    add: (u64, u64),
    remove: (u64, u64),
    /// The number of additions and of removals. More than one needs the search.
    adds: u32,
    removes: u32,
    /// The earliest completion and the latest invocation of the reads that found it.
    seen_by: u64,
    seen_until: u64,
    /// Whether the addition can come first, and whether the removal can.
    add_first: bool,
    remove_first: bool,
}

impl Default for Element {
    fn default() -> Element {
        let never = (NEVER, NEVER);
        Element {
            add: never,
            remove: never,
            adds: 0,
            removes: 0,
            seen_by: NEVER,
            seen_until: 0,
            add_first: false,
            remove_first: false,
        }
    }
}

impl Element {
    fn gather(&mut self, call: &Call) {
        match call.action {
            ObjectAction::Add => {
                self.add = (call.invoked, call.completed);
                self.adds += 1;
            }
            ObjectAction::Remove => {
                self.remove = (call.invoked, call.completed);
                self.removes += 1;
            }
            ObjectAction::Contains if call.is_ok() && call.result != 0 => {
                self.seen_by = self.seen_by.min(call.completed);
                self.seen_until = self.seen_until.max(call.invoked);
            }
            _ => {}
        }
    }

    /// The latest possible instant of the addition.
    fn added(&self) -> u64 {
        self.add.1.min(self.seen_by)
    }

    /// The earliest possible instant of the removal.
    fn removed(&self) -> u64 {
        self.remove.0.max(self.seen_until)
    }

    fn find_possible_orders(&mut self) {
        let is_simple = self.adds <= 1 && self.removes <= 1;
        let added = self.added();
        let removed = self.removed();
        self.add_first = is_simple && added >= self.add.0 && removed <= self.remove.1 && self.add.0 <= self.remove.1;
        self.remove_first = is_simple && added >= self.add.0.max(self.remove.0);
    }

    fn record_absence(&mut self, call: &Call) {
        self.add_first &= call.invoked <= self.added() || call.completed >= self.removed();
        self.remove_first &= call.invoked <= self.added();
    }

    fn is_explained(&self) -> bool {
        self.add_first || self.remove_first
    }
}
