//! Finds the calls that show a race: a read, the writes that came after it, and its own request's delayed write.

use std::collections::BTreeSet;

use calls::CallKind;

use super::origins::CallOrigin;
use super::selection::is_write;
use super::{CLIENTS, last_seen};
use crate::run_folder::calls::CallRecord;

const MAX_WRITES_BETWEEN: usize = 2;

/// Whether a fault has kept a service's call from arriving when it was sent.
pub(super) fn is_delayed(call: &CallRecord) -> bool {
    call.from != CLIENTS
        && call.reply.is_some()
        && call.fault.as_ref().is_some_and(|fault| fault.impact() == fault::FaultImpact::Delay)
}

/// Some of the `candidates`, which are indices of calls. Empty unless exactly one write was delayed.
pub(super) fn calls_in_race(calls: &[CallRecord], candidates: &[usize], origins: &[CallOrigin]) -> BTreeSet<usize> {
    let of_services = || candidates.iter().copied().filter(|index| calls[*index].from != CLIENTS);
    let delayed = Vec::from_iter(of_services().filter(|index| is_delayed(&calls[*index]) && is_write(&calls[*index])));
    let [delayed] = delayed[..] else { return BTreeSet::new() };
    let write = &calls[delayed];
    let has_same_subject =
        |index: &usize| calls[*index].name.split([' ', ',', ')']).any(|it| it == subject(&write.name));
    let is_earlier_read = |index: &usize| {
        let may_be_of_same_request = !origins[*index].requests.is_disjoint(&origins[delayed].requests);
        *index < delayed && calls[*index].kind == CallKind::Read && may_be_of_same_request
    };
    let read = of_services().filter(is_earlier_read).max_by_key(|index| (has_same_subject(index), *index));
    let is_between =
        |index: &usize| *index > delayed && is_write(&calls[*index]) && calls[*index].sent < last_seen(write);
    let mut between = Vec::from_iter(of_services().filter(is_between));
    between.sort_by_key(|index| !has_same_subject(index));
    between.into_iter().take(MAX_WRITES_BETWEEN).chain(read).chain([delayed]).collect()
}

/// The table, key or path: `posts` in `UPDATE posts SET` and in `DELETE FROM posts`.
fn subject(name: &str) -> &str {
    let is_keyword = |word: &&str| ["INTO", "FROM"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword));
    name.split_whitespace().skip(1).find(|word| !is_keyword(word)).unwrap_or(name)
}
