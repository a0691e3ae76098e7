//! Chooses where threads are held.
//!
//! Most races need only one thread to stop in one place (the small "depth" of Burckhardt et al., ASPLOS
//! 2010). So the work is to find that place. Each hold takes the least tried of one class of places.
//! A deeper race also needs another request to be slow, so some holds stop a share of all replies too.

use std::collections::{BTreeMap, BTreeSet};

use base::Rng;
use plan::FromValue;

use crate::case::DrawnFault;
use crate::coverage::hold_places::{FEW_TRIES, HoldPlaces, PlaceClass, is_in_standard_library, synchronization_words};
use crate::kinds::HOLD;

/// The shortest times for which a thread is held, in units of the time between two operations, or of
/// their latency if that is longer: another must get through meanwhile. The longest is three times that.
const SPANS: [f64; 6] = [0.05, 0.5, 0.5, 1.0, 2.0, 4.0];
const MAX_SPAN_US: f64 = 30_000.0;
/// With more requests in flight, on average, one can overtake another.
const OVERLAPPING_REQUESTS: f64 = 2.0;
/// The system calls with which a server may reply; the first that has run is taken.
const REPLY_CALLS: [&str; 2] = ["syscall:send", "syscall:write"];
/// The first ends a critical section, and the others make it long enough for a second thread to wait.
const HANDOVER_CALLS: [&str; 4] = ["syscall:wake", "syscall:lock", "syscall:read", "syscall:send"];
const CLASS_WEIGHTS: [(PlaceClass, usize); 4] =
    [(PlaceClass::Rare, 2), (PlaceClass::Synchronization, 12), (PlaceClass::SystemCall, 3), (PlaceClass::Other, 2)];
/// Parts of names that suggest a change of stored state.
const UPDATE_WORDS: [&str; 12] =
    ["apply", "commit", "append", "put", "insert", "update", "save", "persist", "write", "flush", "snapshot", "exec"];
/// Before a crash, a thread waits long enough for a periodic flush by another.
const LONG_SPANS_MS: [u64; 4] = [250, 250, 500, 1_200];
const RANDOM_FUNCTIONS: usize = 6;
/// Of the holds at many functions, those that may also have some that the requests do not need.
const RARE_SHARE: f64 = 0.2;
const MAX_FUNCTIONS: usize = 64;

/// Gives a hold its functions and options. The `earlier` faults of its case count as tries.
pub(crate) fn aim(places: &HoldPlaces, hold: &mut DrawnFault, earlier: &[DrawnFault], rng: &mut Rng) {
    let class = draw_class(places, rng);
    let requests_overlap = places.latency_us / 1e6 * places.operations_per_second as f64 > OVERLAPPING_REQUESTS;
    let slows_replies = rng.chance(if requests_overlap { 0.7 } else { 0.1 });
    // More places at once find a window sooner, but slow the threads that must pass it.
    let count = *rng.pick::<usize>(match class {
        PlaceClass::Rare => &[16, 64, 256],
        PlaceClass::SystemCall => &[1, 1, 2],
        PlaceClass::Synchronization if slows_replies => &[3, 4, 6],
        PlaceClass::Synchronization => &[1, 1, 1, 2],
        PlaceClass::Other => &[4, 8, 16],
    });
    let mut candidates = Vec::from_iter(&places.classes[&class]);
    rng.shuffle(&mut candidates);
    let taken = BTreeSet::from_iter(earlier.iter().flat_map(|fault| &fault.functions));
    let tries = |place: &String| places.tries.get(place).unwrap_or(&0) + u32::from(taken.contains(place));
    candidates.sort_by_cached_key(|place| (tries(place) + 1) * interval(place));
    hold.functions = candidates.into_iter().take(count).cloned().collect();
    draw_timing(places, hold, rng);
    if slows_replies {
        slow_replies(places, hold, rng);
    }
}

/// Lets threads that work at once take turns at their locks. Otherwise one that releases a lock and
/// takes it again is faster than the thread that it has woken.
pub(crate) fn hand_over_locks(hold: &mut DrawnFault) {
    hold.functions = HANDOVER_CALLS.map(String::from).into();
    hold.options.insert("span".into(), "100us..2ms".to_string().literal());
}

/// A hold without a time or a target, at whose end threads have been waiting for long.
pub(crate) fn before_crash(places: &HoldPlaces, earlier: &[DrawnFault], rng: &mut Rng) -> DrawnFault {
    let span_ms = *rng.pick(&LONG_SPANS_MS);
    // Work queues up during the first wait, so the next one comes in the middle of a batch.
    let mut hold = DrawnFault::new(&HOLD, 0, 3 * span_ms);
    let mut all = Vec::from_iter(places.classes.values().flatten());
    rng.shuffle(&mut all);
    // A second function on the same path would keep the thread from the first. Most random ones are on none.
    hold.functions = match next_update(&all, places, earlier) {
        Some(function) if rng.chance(0.8) => vec![function.clone()],
        _ => all.into_iter().take(RANDOM_FUNCTIONS).cloned().collect(),
    };
    hold.options.insert("span".into(), format!("{span_ms}ms..{span_ms}ms").literal());
    hold.options.insert("share".into(), "100%".to_string().literal());
    hold
}

/// A hold without a time or a target, which stops the first thread at each of its places. So many such holds
/// try each of the program's own functions once. `None` if no thread can be held.
pub(crate) fn once_each(
    places: &HoldPlaces,
    earlier: &[DrawnFault],
    holds_per_pass: usize,
    span_ms: u64,
    rng: &mut Rng,
) -> Option<DrawnFault> {
    if !places.can_hold() {
        return None;
    }
    let own_functions = |classes: &[PlaceClass]| {
        let functions = classes.iter().filter_map(|class| places.classes.get(class)).flatten();
        Vec::from_iter(functions.filter(|function| !is_in_standard_library(function)))
    };
    let mut candidates = own_functions(&[PlaceClass::Synchronization, PlaceClass::Other]);
    if rng.chance(RARE_SHARE) {
        candidates.extend(own_functions(&[PlaceClass::Rare]));
    }
    // The functions of an interpreter or a virtual machine are not recorded.
    if candidates.is_empty() {
        candidates.extend(places.classes.get(&PlaceClass::SystemCall)?);
    }
    rng.shuffle(&mut candidates);
    let taken = BTreeSet::from_iter(earlier.iter().flat_map(|fault| &fault.functions));
    candidates.sort_by_key(|place| places.tries_of_each.get(*place).unwrap_or(&0) + u32::from(taken.contains(place)));
    candidates.truncate(candidates.len().div_ceil(holds_per_pass).min(MAX_FUNCTIONS));
    let mut hold = DrawnFault::new(&HOLD, 0, span_ms);
    hold.functions = candidates.into_iter().cloned().collect();
    hold.options.insert("span".into(), format!("{span_ms}ms..{span_ms}ms").literal());
    hold.options.insert("share".into(), "100%".to_string().literal());
    hold.options.insert("limit".into(), "1".into());
    Some(hold)
}

/// The least tried function with the least tried of the [`UPDATE_WORDS`]. A name that is only that word goes first.
fn next_update<'a>(all: &[&'a String], places: &HoldPlaces, earlier: &[DrawnFault]) -> Option<&'a String> {
    let tries = |place: &String| {
        let in_case = earlier.iter().filter(|fault| fault.functions.contains(place)).count() as u32;
        places.tries.get(place).unwrap_or(&0) + in_case
    };
    let word_in = |place: &str| {
        let name = own_name(place);
        UPDATE_WORDS.into_iter().find(|word| name.contains(word))
    };
    let named = Vec::from_iter(all.iter().filter_map(|place| Some((*place, word_in(place)?))));
    let mut word_tries = BTreeMap::<&str, u32>::new();
    for (place, word) in &named {
        *word_tries.entry(word).or_default() += tries(place);
    }
    let rank = |(place, word): &(&String, &str)| {
        let interval = if own_name(place) == *word { 1 } else { 2 };
        (word_tries[*word], (tries(place) + 1) * interval)
    };
    named.into_iter().min_by_key(rank).map(|(place, _)| place)
}

/// The name of a function without its package or type, in lower case.
fn own_name(place: &str) -> String {
    place.rsplit(['.', ':']).next().unwrap_or(place).to_lowercase()
}

/// Many threads wait at once then, and overtake each other.
fn slow_replies(places: &HoldPlaces, hold: &mut DrawnFault, rng: &mut Rng) {
    let has_run = |call: &String| places.classes.get(&PlaceClass::SystemCall).is_some_and(|it| it.contains(call));
    let call = REPLY_CALLS.map(String::from).into_iter().find(has_run);
    hold.functions.extend(call.filter(|call| !hold.functions.contains(call)));
    hold.options.retain(|key, _| !["alone", "limit", "consecutive", "atomic"].contains(&key.as_str()));
    hold.options.insert("share".into(), rng.pick(&["20%", "30%", "40%"]).to_string().literal());
}

/// A class loses weight each time that all its places have had a few tries.
fn draw_class(places: &HoldPlaces, rng: &mut Rng) -> PlaceClass {
    let mut weighted = Vec::new();
    for (class, weight) in CLASS_WEIGHTS {
        let tries = places.classes.get(&class).into_iter().flatten().map(|place| places.tries.get(place).unwrap_or(&0));
        if let Some(passes) = tries.min() {
            weighted.extend(vec![class; (4 * weight).div_ceil(1 + (passes / FEW_TRIES) as usize)]);
        }
    }
    *rng.pick(&weighted)
}

fn draw_timing(places: &HoldPlaces, hold: &mut DrawnFault, rng: &mut Rng) {
    let rate = places.operations_per_second.max(1);
    let unit_us = places.latency_us.max(1e6 / rate as f64);
    let shortest = (rng.pick(&SPANS) * unit_us).min(MAX_SPAN_US).ceil();
    hold.options.insert("span".into(), format!("{shortest}us..{}us", 3.0 * shortest).literal());
    let is_alone = rng.chance(0.6);
    hold.options.insert("alone".into(), is_alone.to_string());
    // A function in an inner loop soon reaches its limit, and leaves the time to the others.
    let of_all_operations = 2 * rate * hold.lasts_ms / 1000;
    let of_one_function = 2000 * hold.lasts_ms / shortest as u64 / hold.functions.len() as u64;
    let limit = if is_alone { of_one_function.min(of_all_operations) } else { of_all_operations };
    hold.options.insert("limit".into(), limit.max(10).to_string());
    match rng.below(10) {
        0..3 => _ = hold.options.insert("consecutive".into(), rng.pick(&[2, 4, 8]).to_string()),
        3 => _ = hold.options.insert("atomic".into(), rng.within(1..=3).to_string()),
        _ => {}
    }
}

/// A place is tried the earlier and the more often, the smaller this is. One word may be chance, but a
/// name like `acquire_lock` is not.
fn interval(place: &str) -> u32 {
    if synchronization_words(place) > 1 { 1 } else { 4 }
}
