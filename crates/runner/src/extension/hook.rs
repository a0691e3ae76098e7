//! A [`RunHook`] is how an [`Extension`](crate::Extension) acts during a run. The plan's test commands
//! are one.
//!
//! The phases request each [`HookStage`] in turn, and wait until all hooks have finished it. The fault
//! scheduler polls the hooks, on its own thread and by the run's clock. So a hook must not block, and
//! in virtual time it repeats from the seed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use base::thread::lock;
use base::{NodeId, Time};
use sut::RunError;

use crate::extension::command_host::CommandHost;
use crate::extension::fault_control::FaultControl;
use crate::run_folder::calls::{CallLog, CallRecord};
use crate::run_folder::folder::Folder;

/// What an extension does while a run goes on.
pub trait RunHook: Send + Sync {
    /// The name of the phase in which the run waits for it to finish a stage.
    fn phase_name(&self, stage: HookStage) -> &'static str;

    /// Does what is due, every few milliseconds. `stage` is `None` while the run is between two
    /// stages, and once this hook has finished the current one.
    ///
    /// # Errors
    /// If the run cannot go on.
    fn poll(&mut self, stage: Option<HookStage>, context: &mut HookContext<'_>) -> Result<HookStatus, RunError>;

    /// Stops what it has started, because the run ends early. It is not polled afterwards.
    ///
    /// # Errors
    /// If its records cannot be written. The faults are healed all the same.
    fn cancel(&mut self, _context: &mut HookContext<'_>) -> Result<(), RunError> {
        Ok(())
    }
}

/// The stages of a run for its hooks, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HookStage {
    /// The nodes are ready, and no operation has been sent.
    Before,
    /// The load and the faults. The run does not wait for this stage.
    During,
    /// The faults are healed. Work that may write must end, because the final reads come next.
    Drain,
    /// The final reads, the probes and the comparison of replicas are over.
    After,
}

/// Whether a hook has finished the current stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookStatus {
    /// It has more to do.
    Busy,
    /// The run may go on.
    Finished,
}

/// What a hook can see and do in one poll.
pub struct HookContext<'a> {
    /// The run's clock.
    pub now: Time,
    /// The faults so far.
    pub outages: &'a Outages,
    /// Starts, heals and pauses faults.
    pub faults: &'a mut FaultControl,
    /// Where commands run; `None` if the testbed has no such place.
    pub commands: Option<&'a mut dyn CommandHost>,
    /// The run folder, for the records that the extension's `review` reads.
    pub folder: &'a Folder,
    /// Lines of progress to show to the user.
    pub progress: Vec<String>,
    pub(crate) calls: Option<Rc<RefCell<CallLog>>>,
}

impl HookContext<'_> {
    /// The calls that were sent at this time or later, also those without a reply yet. Of many, at
    /// least the latest 20,000. `None` if the testbed does not see calls.
    pub fn calls_since(&self, time: Time) -> Option<Vec<CallRecord>> {
        Some(self.calls.as_ref()?.borrow().since(time).cloned().collect())
    }
}

/// When faults have ended. [`Time::MAX`] stands for one that is in force.
#[derive(Clone, Debug, Default)]
pub struct Outages {
    last_fault: Option<Time>,
    nodes: BTreeMap<NodeId, Time>,
}

impl Outages {
    /// The end of the last fault; `None` before the first.
    pub fn last_fault(&self) -> Option<Time> {
        self.last_fault
    }

    /// The end of the last fault that took this node down.
    pub fn of_node(&self, node: NodeId) -> Option<Time> {
        self.nodes.get(&node).copied()
    }

    pub(crate) fn add(&mut self, down: impl Iterator<Item = NodeId>, end: Time) {
        self.last_fault = self.last_fault.max(Some(end));
        self.nodes.extend(down.map(|node| (node, end)));
    }
}

/// The hooks of a run. The phases and the fault scheduler share them, and may be on two threads.
#[derive(Clone, Default)]
pub(crate) struct RunHooks(Arc<Mutex<Vec<ActiveHook>>>);

struct ActiveHook {
    hook: Box<dyn RunHook>,
    /// The stage that it has yet to finish.
    stage: Option<HookStage>,
}

impl RunHooks {
    /// Replaces the hooks of an earlier run of the plan.
    pub fn start(&self, hooks: Vec<Box<dyn RunHook>>) {
        *lock(&self.0) = hooks.into_iter().map(|hook| ActiveHook { hook, stage: None }).collect();
    }

    pub fn is_empty(&self) -> bool {
        lock(&self.0).is_empty()
    }

    /// The name of a stage's phase; `None` without hooks.
    pub fn phase_name(&self, stage: HookStage) -> Option<&'static str> {
        Some(lock(&self.0).first()?.hook.phase_name(stage))
    }

    pub fn request(&self, stage: HookStage) {
        lock(&self.0).iter_mut().for_each(|active| active.stage = Some(stage));
    }

    pub fn is_busy(&self) -> bool {
        lock(&self.0).iter().any(|active| active.stage.is_some())
    }

    pub fn poll(&self, context: &mut HookContext<'_>) -> Result<(), RunError> {
        for active in lock(&self.0).iter_mut() {
            if active.hook.poll(active.stage, context)? == HookStatus::Finished {
                active.stage = None;
            }
        }
        Ok(())
    }

    /// Cancels and drops every hook, and returns the first error.
    pub fn cancel(&self, context: &mut HookContext<'_>) -> Result<(), RunError> {
        let mut outcome = Ok(());
        for mut active in lock(&self.0).drain(..) {
            outcome = outcome.and(active.hook.cancel(context));
        }
        outcome
    }
}
