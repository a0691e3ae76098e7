//! The online checker of registers with compare-and-set. It maintains the zones of the offline
//! checker ([`crate::register`]) incrementally.
//!
//! A value is *seen* at the first completion that proves it was written: the `f` of its zone. Each
//! later operation on it may raise `s`, the latest invocation. Two zones conflict exactly if
//! `f(a) < s(b)` and `f(b) < s(a)`; since `f` is the present when it is set, only a growing `s` can
//! cause that. A seen compare-and-set joins the zone of the value that it found, and later reads of
//! that value are stale.
//!
//! The *watermark* is the oldest open invocation, not counting unknown outcomes. Of the zones first
//! seen below it, only the greatest `s` is kept. A value certainly overwritten below it is
//! forgotten: reading it again is a violation, like reading a value that nobody wrote. So each key
//! keeps only recent values, possibly current ones, and unseen writes with unknown outcome.
//!
//! - A value may be written again once it is forgotten; before that, the key becomes undecided.
//! - A failed compare-and-set says that a value was absent. That is exact if the value was
//!   certainly replaced, or not yet certainly written. Otherwise a later read of the value is a
//!   violation, and without one the key stays undecided.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use base::Fingerprint;
use history::verdicts::AnomalyType;
use history::{Completion, ErrorKind, Function, NIL, Outcome, Request};

use super::open::OpenOperations;
use super::zones::Zones;
use super::{Alarm, Progress, Span, Ticket};

/// The online linearizability checker of registers. A completion costs O(log n), where n values of
/// its key were written since the oldest open invocation. Memory holds those values, two words per
/// key, and unseen writes with unknown outcome.
#[derive(Debug)]
pub struct RegisterStream {
    keys: Vec<RegisterState>,
    index: HashMap<u32, u32, BuildHasherDefault<Fingerprint>>,
    open: OpenOperations<OpenRequest>,
    /// The rank of the latest event.
    now: u64,
    progress: Progress,
}

#[derive(Debug)]
struct OpenRequest {
    process: u32,
    /// Its index in `keys`.
    key: u32,
    function: Function,
    argument: u64,
    expected: u64,
}

#[derive(Debug)]
struct RegisterState {
    name: u32,
    /// The key is invalid or undecided, and nothing is retained.
    is_stopped: bool,
    zones: Zones,
    /// The values that can still be read.
    values: Vec<RegisterValue>,
    /// The index of each in `values`, beyond those that are searched linearly.
    indices: HashMap<u64, u32, BuildHasherDefault<Fingerprint>>,
    /// The number of values at which old ones are forgotten.
    sweep_at: usize,
    /// A failed compare-and-set could not be decided.
    has_undecided_cas: bool,
}

/// The rank of an event that has not happened.
const NEVER: u64 = u64::MAX;

/// One value of a register.
#[derive(Clone, Copy, Debug)]
struct RegisterValue {
    value: u64,
    /// Rank of the write's invocation.
    written: u64,
    /// The value that the write expected, if it is a compare-and-set.
    from: Option<u64>,
    /// The `f` of its zone, as a rank; `NEVER` if it is unseen.
    zone: u64,
    /// The first completion that proves this value was written.
    seen: u64,
    /// When the next value of the zone was seen.
    replaced_at: u64,
    /// The rank by which a failed compare-and-set found it replaced.
    missed_by: u64,
}

/// A violation on one key.
struct Violation {
    kind: AnomalyType,
    because: String,
}

type StepResult = Result<(), Violation>;

/// Up to this many values of a key are searched linearly.
const LINEAR_SEARCH_LIMIT: usize = 16;

impl Default for RegisterStream {
    fn default() -> Self {
        RegisterStream::new()
    }
}

impl RegisterStream {
    /// A checker whose registers all start as nil.
    pub fn new() -> RegisterStream {
        let index = HashMap::default();
        RegisterStream { keys: Vec::new(), index, open: OpenOperations::new(), now: 0, progress: Progress::default() }
    }

    /// An operation is invoked.
    pub fn invoke(&mut self, process: u32, request: &Request) -> Ticket {
        self.now += 1;
        let index = *self.index.entry(request.key).or_insert(self.keys.len() as u32);
        if index as usize == self.keys.len() {
            self.keys.push(RegisterState::new(request.key));
        }
        let key = &mut self.keys[index as usize];
        let Request { function, argument, expected, .. } = *request;
        if function.is_mutation() && !key.is_stopped {
            let from = (function == Function::Cas).then_some(expected);
            if !key.write(argument, from, self.now) {
                self.progress.give_up(|| format!("key {}: {argument} is written twice", request.key));
                key.stop_checking();
            }
        }
        self.open.begin(OpenRequest { process, key: index, function, argument, expected }, self.now)
    }

    /// Completes an operation at time `at`, and returns the first violation of its key. Complete an
    /// unknown outcome when its client gives up. A used ticket is ignored.
    pub fn complete(&mut self, ticket: Ticket, completion: &Completion, at: u64) -> Option<Alarm> {
        let (open_request, invoked) = self.open.end(ticket)?;
        self.now += 1;
        self.progress.checked += 1;
        let key = &mut self.keys[open_request.key as usize];
        if key.is_stopped {
            return None;
        }
        let has_undecided_cas = key.has_undecided_cas;
        let result = key.complete(&open_request, completion, Span { invoked, now: self.now });
        key.forget(self.open.watermark(self.now));
        if key.has_undecided_cas && !has_undecided_cas {
            let reason = || format!("key {}: a failed cas fits only if an unknown write came before it", key.name);
            self.progress.give_up(reason);
        }
        let Violation { kind, because } = result.err()?;
        key.stop_checking();
        self.progress.broken += 1;
        Some(Alarm { at, key: key.name, title: kind.title(), because: format!("p{} {because}", open_request.process) })
    }

    /// The state of the check, with all open operations counted as unknown.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// The number of retained entries: open operations, values and zones.
    pub fn entries(&self) -> usize {
        self.open.len() + self.keys.iter().map(|key| 1 + key.values.len() + key.zones.len()).sum::<usize>()
    }
}

impl RegisterState {
    fn new(name: u32) -> RegisterState {
        let initial = RegisterValue {
            value: NIL,
            written: 0,
            from: None,
            zone: 0,
            seen: 0,
            replaced_at: NEVER,
            missed_by: NEVER,
        };
        RegisterState {
            name,
            is_stopped: false,
            zones: Zones::default(),
            values: vec![initial],
            indices: HashMap::default(),
            sweep_at: 4,
            has_undecided_cas: false,
        }
    }

    /// Stops checking this key and frees its memory.
    fn stop_checking(&mut self) {
        let name = self.name;
        let has_undecided_cas = self.has_undecided_cas;
        *self = RegisterState { is_stopped: true, values: Vec::new(), has_undecided_cas, ..RegisterState::new(name) };
    }

    /// Records the invocation of a write; false if an earlier write of the value can still be seen.
    fn write(&mut self, value: u64, from: Option<u64>, now: u64) -> bool {
        if self.find(value).is_some() {
            return false;
        }
        let unseen =
            RegisterValue { value, written: now, from, zone: NEVER, seen: NEVER, replaced_at: NEVER, missed_by: NEVER };
        self.values.push(unseen);
        if self.values.len() > LINEAR_SEARCH_LIMIT {
            self.indices.insert(value, self.values.len() as u32 - 1);
        }
        true
    }

    #[inline]
    fn find(&self, value: u64) -> Option<usize> {
        let head = &self.values[..self.values.len().min(LINEAR_SEARCH_LIMIT)];
        let found = head.iter().position(|entry| entry.value == value);
        found.or_else(|| self.indices.get(&value).map(|index| *index as usize))
    }

    fn complete(&mut self, open_request: &OpenRequest, completion: &Completion, span: Span) -> StepResult {
        let argument = open_request.argument;
        match (open_request.function, completion.outcome) {
            (_, Outcome::Info) => Ok(()),
            (Function::Read, Outcome::Ok) => self
                .observe(completion.result, span)
                .map_err(|t| t.prefixed(&format!("read {}", format_value(completion.result)))),
            (Function::Read, Outcome::Fail) => Ok(()),
            (_, Outcome::Ok) => self.observe(argument, span).map_err(|t| t.prefixed(&describe(open_request))),
            (_, Outcome::Fail) => {
                self.remove_write(argument)?;
                if open_request.function == Function::Cas && completion.error == ErrorKind::Precondition {
                    self.check_failed_cas(open_request.expected, span)
                } else {
                    Ok(())
                }
            }
        }
    }

    /// Records that a completed operation observed the value.
    fn observe(&mut self, value: u64, span: Span) -> StepResult {
        let Some(index) = self.find(value) else {
            let (kind, because) = match value {
                NIL => (AnomalyType::StaleRead, "although the key had been written before this began"),
                _ => {
                    let because = "which nobody had written, or which had been overwritten before this began";
                    (AnomalyType::PhantomRead, because)
                }
            };
            return Err(Violation { kind, because: because.to_string() });
        };
        let is_unseen = self.values[index].zone == NEVER;
        let latest = if is_unseen { self.mark_seen(index, span.now)?.max(span.invoked) } else { span.invoked };
        let RegisterValue { zone, replaced_at, missed_by, .. } = self.values[index];
        if replaced_at < span.invoked {
            let because = "although a compare-and-set had replaced it before this began".to_string();
            return Err(Violation { kind: AnomalyType::StaleRead, because });
        }
        if missed_by < span.invoked {
            let because = "although a compare-and-set had failed to find it before this began".to_string();
            return Err(Violation { kind: AnomalyType::NoOrder, because });
        }
        if self.zones.raise(zone, latest) && self.zones.is_overwritten(zone, latest) {
            let because = "although a newer value had been seen before this began".to_string();
            return Err(Violation { kind: AnomalyType::StaleRead, because });
        }
        Ok(())
    }

    /// Marks a value as seen for the first time, and transitively what its compare-and-set found.
    /// Returns the latest invocation of these writes.
    fn mark_seen(&mut self, index: usize, now: u64) -> Result<u64, Violation> {
        let RegisterValue { from: None, written, .. } = self.values[index] else {
            return self.mark_chain_seen(index, now);
        };
        let value = &mut self.values[index];
        value.zone = now;
        value.seen = now;
        self.zones.push(now, written);
        Ok(written)
    }

    fn mark_chain_seen(&mut self, index: usize, now: u64) -> Result<u64, Violation> {
        let mut path = vec![index];
        let mut zone = NEVER;
        while let Some(from) = self.values[path[path.len() - 1]].from {
            let Some(before) = self.find(from) else {
                let from = format_value(from);
                let because = format!("which needs {from}, and nobody had written that, or it had been overwritten");
                return Err(Violation { kind: AnomalyType::PhantomRead, because });
            };
            if path.contains(&before) {
                let because = "which needs itself to have been written before".to_string();
                return Err(Violation { kind: AnomalyType::CasCycle, because });
            }
            if self.values[before].replaced_at != NEVER {
                let because = format!("but {} had been replaced by another compare-and-set", format_value(from));
                return Err(Violation { kind: AnomalyType::LostUpdate, because });
            }
            path.push(before);
            zone = self.values[before].zone;
            if zone != NEVER {
                break;
            }
        }
        let latest = path.iter().map(|&i| self.values[i].written).max().unwrap_or(0);
        if zone == NEVER {
            zone = now;
            self.zones.push(zone, latest);
        }
        self.link(&path, zone, now)?;
        Ok(latest)
    }

    /// Adds the values of a path, given last first, to a zone.
    fn link(&mut self, path: &[usize], zone: u64, now: u64) -> StepResult {
        for (i, &index) in path.iter().enumerate().rev() {
            let value = &mut self.values[index];
            value.zone = zone;
            value.seen = value.seen.min(now);
            if i == 0 {
                continue;
            }
            value.replaced_at = now;
            let missed_by = value.missed_by;
            if missed_by < self.values[path[i - 1]].written {
                let because = "although one that failed before had not found what this one found".to_string();
                return Err(Violation { kind: AnomalyType::NoOrder, because });
            }
        }
        Ok(())
    }

    /// Removes a write that failed.
    fn remove_write(&mut self, value: u64) -> StepResult {
        let Some(index) = self.find(value) else { return Ok(()) };
        if self.values[index].zone != NEVER {
            let because = format!("failed to write {}, which had been seen", format_value(value));
            return Err(Violation { kind: AnomalyType::AbortedRead, because });
        }
        self.values.swap_remove(index);
        self.rebuild_indices();
        Ok(())
    }

    /// A compare-and-set failed: the value was absent at some instant of its span.
    fn check_failed_cas(&mut self, value: u64, span: Span) -> StepResult {
        let Some(index) = self.find(value) else { return Ok(()) };
        let RegisterValue { zone, seen, replaced_at, .. } = self.values[index];
        // The value may not have been written yet, or it was certainly replaced by now.
        if seen >= span.invoked || replaced_at != NEVER || self.zones.is_overwritten(zone, span.now) {
            return Ok(());
        }
        if self.zones.is_last(zone) && self.values.iter().all(|value| value.zone != NEVER) {
            let because =
                format!("did not find {}, which had been seen, and nothing can have replaced it", format_value(value));
            return Err(Violation { kind: AnomalyType::NoOrder, because });
        }
        let missed_by = &mut self.values[index].missed_by;
        *missed_by = span.now.min(*missed_by);
        self.has_undecided_cas = true;
        Ok(())
    }

    /// Forgets the values that no later event can observe without a violation.
    fn forget(&mut self, watermark: u64) {
        if self.is_stopped {
            return;
        }
        self.zones.settle(watermark);
        if self.values.len() < self.sweep_at {
            return;
        }
        let zones = &self.zones;
        self.values.retain(|value| {
            let is_obsolete = value.zone != NEVER && (value.replaced_at < watermark || zones.is_obsolete(value.zone));
            !is_obsolete
        });
        self.sweep_at = 2 * self.values.len() + 4;
        self.rebuild_indices();
    }

    fn rebuild_indices(&mut self) {
        self.indices.clear();
        for (index, value) in self.values.iter().enumerate().skip(LINEAR_SEARCH_LIMIT) {
            self.indices.insert(value.value, index as u32);
        }
    }
}

impl Violation {
    fn prefixed(self, prefix: &str) -> Violation {
        Violation { because: format!("{prefix}, {}", self.because), ..self }
    }
}

fn describe(open_request: &OpenRequest) -> String {
    match open_request.function {
        Function::Cas => {
            format!("replaced {} by {}", format_value(open_request.expected), format_value(open_request.argument))
        }
        _ => format!("wrote {}", format_value(open_request.argument)),
    }
}

fn format_value(value: u64) -> String {
    if value == NIL { "nothing".to_string() } else { value.to_string() }
}
