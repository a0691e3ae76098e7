//! Chooses where threads are held.
//!
//! Most races need only one thread to stop in one place (the small "depth" of Burckhardt et al., ASPLOS
//! 2010). So the work is to find that place. Each hold takes the least tried of one class of places.
//! A deeper race also needs another request to be slow, so some holds stop a share of all replies too.

use std::collections::{BTreeMap, BTreeSet};

use base::Rng;
use plan::FromValue;
use virtual_backend::activity::ReachedFunctions;

use crate::base_plan::BasePlan;
use crate::case::{Case, DrawnFault};
use crate::trial::Trial;

/// Parts of names that suggest shared state.
const SYNCHRONIZATION_WORDS: [&str; 16] = [
    "lock",
    "mutex",
    "latch",
    "acquire",
    "release",
    "commit",
    "abort",
    "wake",
    "signal",
    "notify",
    "publish",
    "snapshot",
    "checkpoint",
    "flush",
    "evict",
    "barrier",
];
/// The packages of Go's and Rust's own libraries that every program is full of.
const LIBRARY_PREFIXES: [&str; 7] = ["runtime", "internal/", "reflect.", "core::", "<core::", "alloc::", "<alloc::"];
/// The shortest times for which a thread is held, in units of the time between two operations, or of
/// their latency if that is longer: another must get through meanwhile. The longest is three times that.
const SPANS: [f64; 6] = [0.05, 0.5, 0.5, 1.0, 2.0, 4.0];
const MAX_SPAN_US: f64 = 30_000.0;
/// A run with fewer operations gets up to so many rounds, since holds need no restart.
const OPERATIONS_PER_RUN: u64 = 600;
const MAX_EXTRA_ROUNDS: u64 = 3;
const FEW_TRIES: u32 = 3;
const MAX_HOLD_MS: u64 = 1_000;
const MIN_HOLDS_PER_RUN: u64 = 3;
/// With more requests in flight, on average, one can overtake another.
const OVERLAPPING_REQUESTS: f64 = 2.0;
/// The system calls with which a server may reply; the first that has run is taken.
const REPLY_CALLS: [&str; 2] = ["syscall:send", "syscall:write"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PlaceClass {
    /// It ran first late in a load, or after a fault or an action.
    Rare,
    /// By its name, or by the system call before it.
    Synchronization,
    SystemCall,
    Other,
}

const CLASS_WEIGHTS: [(PlaceClass, usize); 4] =
    [(PlaceClass::Rare, 2), (PlaceClass::Synchronization, 12), (PlaceClass::SystemCall, 3), (PlaceClass::Other, 2)];

/// The functions and system calls that have run.
#[derive(Default)]
pub(crate) struct HoldPlaces {
    /// How many functions each executable or library has, and the names of those reached.
    pub modules: BTreeMap<String, (usize, BTreeSet<String>)>,
    classes: BTreeMap<PlaceClass, Vec<String>>,
    tries: BTreeMap<String, u32>,
    /// The most threads that a node has had.
    threads: usize,
    /// These two are of the first run.
    operations_per_second: u64,
    latency_us: f64,
}

impl HoldPlaces {
    /// Leaves the trial only what is new.
    pub(crate) fn add(&mut self, trial: &mut Trial) {
        self.threads = self.threads.max(trial.threads);
        if self.operations_per_second == 0 {
            self.operations_per_second = (1000 * trial.operations).div_ceil(trial.load_ms.max(1));
            self.latency_us = trial.latency_us;
        }
        let is_first = self.modules.is_empty();
        for (name, module) in &mut trial.modules {
            let (count, known) = self.modules.entry(name.clone()).or_default();
            *count = module.functions;
            module.reached.retain(|function| known.insert(function.clone()));
            module.late.retain(|function, _| module.reached.contains(function));
            module.near_locks.retain(|function| module.reached.contains(function));
            for function in &module.reached {
                if let Some(class) = classify(function, module, is_first) {
                    self.classes.entry(class).or_default().push(function.clone());
                }
            }
        }
        trial.modules.retain(|_, module| !module.reached.is_empty());
        let calls = self.classes.entry(PlaceClass::SystemCall).or_default();
        trial.holdable_calls.retain(|call| !calls.contains(call));
        calls.extend(trial.holdable_calls.iter().cloned());
        self.classes.retain(|_, places| !places.is_empty());
    }

    pub(crate) fn count_draws(&mut self, case: &Case) {
        for function in case.faults.iter().flat_map(|fault| &fault.functions) {
            *self.tries.entry(function.clone()).or_default() += 1;
        }
    }

    /// Whether a case has held at a place that has had few tries. One try rarely shows a race.
    pub(crate) fn has_new_place(&self, case: &Case) -> bool {
        case.effective_faults()
            .flat_map(|fault| &fault.functions)
            .any(|function| self.tries.get(function) <= Some(&FEW_TRIES))
    }

    /// Whether holding a thread can show anything.
    pub(crate) fn can_hold(&self) -> bool {
        self.threads > 1 && !self.classes.is_empty()
    }

    /// Gives a hold its functions and options. The `earlier` faults of its case count as tries.
    pub(crate) fn aim(&self, hold: &mut DrawnFault, earlier: &[DrawnFault], rng: &mut Rng) {
        let class = self.draw_class(rng);
        let requests_overlap = self.latency_us / 1e6 * self.operations_per_second as f64 > OVERLAPPING_REQUESTS;
        let slows_replies = rng.chance(if requests_overlap { 0.7 } else { 0.1 });
        // More places at once find a window sooner, but slow the threads that must pass it.
        let count = *rng.pick::<usize>(match class {
            PlaceClass::Rare => &[16, 64, 256],
            PlaceClass::SystemCall => &[1, 1, 2],
            PlaceClass::Synchronization if slows_replies => &[3, 4, 6],
            PlaceClass::Synchronization => &[1, 1, 1, 2],
            PlaceClass::Other => &[4, 8, 16],
        });
        let mut places = Vec::from_iter(&self.classes[&class]);
        rng.shuffle(&mut places);
        let taken = BTreeSet::from_iter(earlier.iter().flat_map(|fault| &fault.functions));
        let tries = |place: &String| self.tries.get(place).unwrap_or(&0) + u32::from(taken.contains(place));
        places.sort_by_cached_key(|place| (tries(place) + 1) * interval(place));
        hold.functions = places.into_iter().take(count).cloned().collect();
        self.draw_timing(hold, rng);
        if slows_replies {
            self.slow_replies(hold, rng);
        }
    }

    /// Many threads wait at once then, and overtake each other.
    fn slow_replies(&self, hold: &mut DrawnFault, rng: &mut Rng) {
        let has_run = |call: &String| self.classes.get(&PlaceClass::SystemCall).is_some_and(|it| it.contains(call));
        let call = REPLY_CALLS.map(String::from).into_iter().find(has_run);
        hold.functions.extend(call.filter(|call| !hold.functions.contains(call)));
        hold.options.retain(|key, _| !["alone", "limit", "consecutive", "atomic"].contains(&key.as_str()));
        hold.options.insert("share".into(), rng.pick(&["20%", "30%", "40%"]).to_string().literal());
    }

    /// A class loses weight each time that all its places have had a few tries.
    fn draw_class(&self, rng: &mut Rng) -> PlaceClass {
        let mut weighted = Vec::new();
        for (class, weight) in CLASS_WEIGHTS {
            let tries = self.classes.get(&class).into_iter().flatten().map(|place| self.tries.get(place).unwrap_or(&0));
            if let Some(passes) = tries.min() {
                weighted.extend(vec![class; (4 * weight).div_ceil(1 + (passes / FEW_TRIES) as usize)]);
            }
        }
        *rng.pick(&weighted)
    }

    fn draw_timing(&self, hold: &mut DrawnFault, rng: &mut Rng) {
        let rate = self.operations_per_second.max(1);
        let unit_us = self.latency_us.max(1e6 / rate as f64);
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
}

/// A case without settings, whose load has one hold after another, and perhaps actions to race with.
pub(crate) fn draw(plan: &BasePlan, places: &HoldPlaces, rounds: u64, rng: &mut Rng) -> Option<Case> {
    if !plan.kinds.contains(&"hold") || !places.can_hold() || plan.min_gap_ms.is_some() {
        return None;
    }
    let operations = (places.operations_per_second * plan.load_ms / 1000).max(1);
    let is_long = plan.has_steady_load && plan.is_traced && !places.modules.is_empty();
    let rounds =
        if is_long { rounds.max(OPERATIONS_PER_RUN.div_ceil(operations).min(MAX_EXTRA_ROUNDS)) } else { rounds };
    let end_ms = rounds * plan.load_ms - plan.recover_ms;
    let lasts_ms = (end_ms / MIN_HOLDS_PER_RUN).clamp(1, MAX_HOLD_MS);
    let has_actions = plan.kinds.contains(&"action") && !plan.actions.is_empty() && rng.chance(0.5);
    let mut case = Case::default();
    for at_ms in (0..end_ms / lasts_ms).map(|index| index * lasts_ms) {
        let node = rng.pick(&plan.targets).as_str();
        let fault = |kind: &str, target: &str| {
            let options = BTreeMap::from([("target".into(), target.to_string().literal())]);
            DrawnFault { at_ms, lasts_ms, kind: kind.into(), options, ..DrawnFault::default() }
        };
        let mut hold = fault("hold", if plan.may_hit_all() { "all" } else { node });
        places.aim(&mut hold, &case.faults, rng);
        case.faults.push(hold);
        if has_actions {
            let mut action =
                DrawnFault { at_ms: at_ms + lasts_ms / 4, lasts_ms: lasts_ms / 2, ..fault("action", node) };
            action.options = crate::fault_options::of_action(plan, node, rng.next_u64(), rng);
            case.faults.push(action);
        }
    }
    if rounds > 1 {
        case.set_load_ms(rounds * plan.load_ms);
    }
    Some(case)
}

fn classify(function: &str, module: &ReachedFunctions, is_in_first_run: bool) -> Option<PlaceClass> {
    if LIBRARY_PREFIXES.iter().any(|prefix| function.starts_with(prefix)) {
        None
    } else if !is_in_first_run || module.late.contains_key(function) {
        Some(PlaceClass::Rare)
    } else if module.near_locks.contains(function) || synchronization_words(function) > 0 {
        Some(PlaceClass::Synchronization)
    } else {
        Some(PlaceClass::Other)
    }
}

fn synchronization_words(function: &str) -> usize {
    let name = function.to_lowercase().replace("block", "").replace("clock", "");
    SYNCHRONIZATION_WORDS.iter().filter(|word| name.contains(**word)).count()
}

/// A place is tried the earlier and the more often, the smaller this is. One word may be chance, but a
/// name like `acquire_lock` is not.
fn interval(place: &str) -> u32 {
    if synchronization_words(place) > 1 { 1 } else { 4 }
}
