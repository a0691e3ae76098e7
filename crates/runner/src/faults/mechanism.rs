//! Fault mechanisms: how a backend injects the faults that actions cannot express, such as a power
//! cut. Each mechanism takes the faults that it knows and ignores the others.

use std::cell::RefCell;
use std::rc::Rc;

use crate::backend::interface::{FaultEvidence, HealResult, ResolvedFault};

/// Injects and heals one kind of fault on a cluster of type `C`. It lives as long as the run, and
/// faults may overlap. No method may block.
pub trait FaultMechanism<C: ?Sized> {
    /// Injects the fault and returns the evidence. `None` if this mechanism does not handle it.
    fn inject(&mut self, cluster: &mut C, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>>;

    /// `None` while this mechanism is injecting the fault in the background, and false if that has failed.
    fn is_in_force(&self, _fault: &ResolvedFault) -> Option<bool> {
        Some(true)
    }

    /// Heals the fault, if this mechanism injected it. The scheduler calls this repeatedly until it
    /// returns evidence, and begins no fault meanwhile.
    ///
    /// # Errors
    /// If a node stays broken. The run must then inject no more faults.
    fn heal(&mut self, _cluster: &mut C, _fault: &ResolvedFault) -> HealResult {
        Ok(Some(Vec::new()))
    }
}

type MechanismList<C> = Vec<Box<dyn FaultMechanism<C>>>;

/// The mechanisms of a backend, in the order in which they get each fault. A cluster holds them,
/// and calls a [`handle`](Self::handle) so that it can pass itself.
pub struct FaultMechanisms<C>(Rc<RefCell<MechanismList<C>>>);

impl<C> FaultMechanisms<C> {
    /// Combines these mechanisms.
    pub fn new(all: Vec<Box<dyn FaultMechanism<C>>>) -> Self {
        FaultMechanisms(Rc::new(RefCell::new(all)))
    }

    /// A shared handle to the mechanisms, which does not borrow the cluster.
    pub fn handle(&self) -> Self {
        FaultMechanisms(Rc::clone(&self.0))
    }

    /// Implements [`Cluster::inject_fault`](crate::Cluster::inject_fault).
    pub fn inject(self, cluster: &mut C, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        self.0.borrow_mut().iter_mut().filter_map(|it| it.inject(cluster, fault)).reduce(|a, b| [a, b].concat())
    }

    /// Implements [`Cluster::is_in_force`](crate::Cluster::is_in_force).
    pub fn is_in_force(&self, fault: &ResolvedFault) -> Option<bool> {
        self.0.borrow().iter().try_fold(true, |all, mechanism| Some(mechanism.is_in_force(fault)? && all))
    }

    /// Implements [`Cluster::heal_fault`](crate::Cluster::heal_fault).
    ///
    /// # Errors
    /// As [`FaultMechanism::heal`].
    pub fn heal(self, cluster: &mut C, fault: &ResolvedFault) -> HealResult {
        let mut evidence = Vec::new();
        for mechanism in self.0.borrow_mut().iter_mut() {
            let Some(healed) = mechanism.heal(cluster, fault)? else { return Ok(None) };
            evidence.extend(healed);
        }
        Ok(Some(evidence))
    }
}
