//! [`FaultControl`]: the requests of hooks to the fault scheduler, and the states of all faults.
//!
//! A request only changes this data. The scheduler carries it out after the poll.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use fault::Injection;
use serde_json::Value;
use sut::System;

use crate::extension::fault_settings::{FaultCatalog, FaultRequest};
use crate::run_folder::node_text::excerpt;
use crate::run_folder::record::FaultRecord;
use crate::run_folder::test_runs::Refusals;

/// More requested faults than these are a mistake: at once, and in a run.
const MAX_OPEN_REQUESTS: usize = 256;
const MAX_REQUESTS: u32 = 100_000;

const NO_PLAN: &str = "this run has no plan";

/// Starts, heals and pauses faults. An *owner* is a number that stands for a test command.
#[derive(Default)]
pub struct FaultControl {
    /// `None` for a scheduler without a plan, which has no hooks either.
    catalog: Option<(FaultCatalog, System)>,
    request_count: u32,
    statuses: BTreeMap<u32, FaultStatus>,
    /// The requested faults that the scheduler has not seen yet.
    pub(crate) new_requests: Vec<Injection>,
    /// The requested faults that are not over, each with those of its owners that have not ended.
    open_requests: BTreeMap<u32, Vec<u64>>,
    /// For each owner that has not ended, its requests that did not become a fault.
    rejections: BTreeMap<u64, Vec<Rejection>>,
    /// The owners who have paused the schedule without a limit.
    paused_by: BTreeSet<u64>,
    paused_until: Time,
    /// Set from a call that pauses the schedule until its faults are healed and their nodes are ready.
    pub(crate) is_pausing: bool,
    /// The nodes that did not get ready then.
    pub(crate) not_ready: Vec<String>,
}

struct Rejection {
    reason: String,
    is_excused: bool,
}

/// How far a fault has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultState {
    /// It was requested, and is not in force yet.
    Starting,
    /// It waits for its event.
    Waiting,
    /// It is in force.
    Active,
    /// It is being undone, or its nodes are not ready yet.
    Healing,
    /// It is over.
    Healed,
    /// It was skipped, or healed before it began.
    Missed,
    /// The testbed cannot inject it. Its evidence says why, and the run does not record it.
    Refused,
}

impl FaultState {
    /// Whether it is final.
    pub fn is_over(self) -> bool {
        matches!(self, FaultState::Healed | FaultState::Missed | FaultState::Refused)
    }

    /// Whether the scheduler is still carrying out a start or a heal.
    pub fn is_changing(self) -> bool {
        matches!(self, FaultState::Starting | FaultState::Healing)
    }
}

/// What is known of a fault.
#[derive(Clone, Debug)]
pub struct FaultStatus {
    /// How far it has got.
    pub state: FaultState,
    /// Its record, which is complete once it is over.
    pub record: FaultRecord,
    /// Who has requested it; empty for a fault of the schedule.
    pub owners: Vec<u64>,
    /// Whether it was requested with `optional`.
    pub is_optional: bool,
    /// Its nodes that did not get ready after the heal, each with the reason.
    pub not_ready: Vec<String>,
}

impl FaultStatus {
    fn new(state: FaultState, record: FaultRecord) -> FaultStatus {
        FaultStatus { state, record, owners: Vec::new(), is_optional: false, not_ready: Vec::new() }
    }
}

impl FaultControl {
    /// Reads a fault. `settings` are those of `[[faults.at]]`, without `at`.
    ///
    /// # Errors
    /// What is wrong with them.
    pub fn read(&self, settings: &Value) -> Result<FaultRequest, String> {
        let (catalog, system) = self.catalog.as_ref().ok_or(NO_PLAN)?;
        catalog.read(settings, system)
    }

    /// Requests a fault, and returns its id. It is healed at the latest when all its owners have been
    /// [released](Self::release).
    ///
    /// # Errors
    /// If it has no owner, or there are too many.
    pub fn submit(&mut self, request: FaultRequest, owners: &[u64]) -> Result<u32, String> {
        let (catalog, _) = self.catalog.as_ref().ok_or(NO_PLAN)?;
        if owners.is_empty() {
            return Err("no test command is running".into());
        }
        if self.open_requests.len() >= MAX_OPEN_REQUESTS || self.request_count >= MAX_REQUESTS {
            return Err(format!("tests can have {MAX_OPEN_REQUESTS} faults at once, and {MAX_REQUESTS} in a run"));
        }
        let injection = catalog.injection(request, self.request_count + 1);
        let id = injection.id;
        let mut status = FaultStatus::new(FaultState::Starting, FaultRecord::beginning(&injection, Time::ZERO));
        status.owners = owners.to_vec();
        status.is_optional = injection.spec.optional;
        self.request_count += 1;
        self.statuses.insert(id, status);
        self.open_requests.insert(id, owners.to_vec());
        self.new_requests.push(injection);
        Ok(id)
    }

    /// Records that an owner needs a fault that was refused, and returns the number of the refusal.
    /// The run is then `unknown`, unless that is [excused](Self::excuse).
    pub fn reject(&mut self, owner: u64, why: &str) -> usize {
        let rejections = self.rejections.entry(owner).or_default();
        rejections.push(Rejection { reason: excerpt(why), is_excused: false });
        rejections.len()
    }

    /// The test that has got this refusal skips. Returns whether the owner has such a refusal.
    pub fn excuse(&mut self, owner: u64, number: usize) -> bool {
        let rejections = self.rejections.get_mut(&owner);
        let Some(rejection) = rejections.and_then(|all| all.get_mut(number.checked_sub(1)?)) else { return false };
        rejection.is_excused = true;
        true
    }

    /// Requests the heal of a fault that was [submitted](Self::submit) here, unless it is over.
    pub fn heal(&mut self, id: u32) {
        if self.is_requested(id) {
            self.set_state(id, FaultState::Healing);
        }
    }

    /// An owner has ended. Its pause ends, and the faults that have no other owner are healed.
    pub fn release(&mut self, owner: u64) {
        self.resume(owner);
        let mut abandoned = Vec::new();
        for (id, owners) in &mut self.open_requests {
            owners.retain(|other| *other != owner);
            if owners.is_empty() {
                abandoned.push(*id);
            }
        }
        abandoned.into_iter().for_each(|id| self.heal(id));
    }

    /// The fault with this id, if it was requested, or has come due.
    pub fn status(&self, id: u32) -> Option<&FaultStatus> {
        self.statuses.get(&id)
    }

    /// All those faults, in the order of their ids.
    pub fn statuses(&self) -> impl Iterator<Item = &FaultStatus> {
        self.statuses.values()
    }

    /// The ids of all faults that an owner has requested.
    pub fn requested_by(&self, owner: u64) -> Vec<u32> {
        self.statuses().filter(|status| status.owners.contains(&owner)).map(|status| status.record.id).collect()
    }

    /// Heals the faults of the schedule, and skips further ones until the owner resumes them.
    pub fn pause(&mut self, owner: u64) {
        self.paused_by.insert(owner);
        self.is_pausing = true;
    }

    /// As [`pause`](Self::pause), until a time. It shortens no other pause.
    pub fn pause_until(&mut self, until: Time) {
        self.paused_until = self.paused_until.max(until);
        self.is_pausing = true;
    }

    /// Ends an owner's pause.
    pub fn resume(&mut self, owner: u64) {
        self.paused_by.remove(&owner);
    }

    /// `None` until the last pause has taken effect. Then the nodes that did not get ready, with reasons.
    pub fn pause_result(&self) -> Option<&[String]> {
        if self.is_pausing { None } else { Some(&self.not_ready) }
    }
}

/// The side of the runner.
impl FaultControl {
    pub(crate) fn new(catalog: FaultCatalog, system: System) -> FaultControl {
        FaultControl { catalog: Some((catalog, system)), ..FaultControl::default() }
    }

    /// The faults that an owner has needed and not got.
    pub(crate) fn take_refusals(&mut self, owner: u64) -> Option<Refusals> {
        let rejections = self.rejections.remove(&owner)?;
        let first = rejections.iter().find(|it| !it.is_excused).or(rejections.first())?;
        Some(Refusals {
            count: rejections.len() as u64,
            first_reason: first.reason.clone(),
            is_excused: first.is_excused,
        })
    }

    pub(crate) fn is_paused(&self, now: Time) -> bool {
        self.is_pausing || !self.paused_by.is_empty() || now < self.paused_until
    }

    pub(crate) fn has_had_requests(&self) -> bool {
        self.request_count > 0
    }

    /// Whether this is a requested fault that is not over.
    pub(crate) fn is_requested(&self, id: u32) -> bool {
        self.open_requests.contains_key(&id)
    }

    /// Whether a fault has outlived its owners, and is not over yet.
    pub(crate) fn has_abandoned_faults(&self) -> bool {
        self.open_requests.values().any(Vec::is_empty)
    }

    /// The ids of the requested faults in a state that is not final.
    pub(crate) fn requests_in(&self, state: FaultState) -> Vec<u32> {
        self.open_requests.keys().copied().filter(|id| self.statuses[id].state == state).collect()
    }

    pub(crate) fn update(&mut self, record: &FaultRecord, state: FaultState) {
        let status = self.statuses.entry(record.id).or_insert_with(|| FaultStatus::new(state, FaultRecord::default()));
        status.record.clone_from(record);
        self.set_state(record.id, state);
    }

    pub(crate) fn set_state(&mut self, id: u32, state: FaultState) {
        self.statuses.entry(id).and_modify(|status| status.state = state);
        if state.is_over() {
            self.open_requests.remove(&id);
        }
    }

    pub(crate) fn set_healed(&mut self, id: u32, not_ready: Vec<String>) {
        self.statuses.entry(id).and_modify(|status| status.not_ready = not_ready);
        self.set_state(id, FaultState::Healed);
    }
}
