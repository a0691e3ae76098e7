//! The `new-address` fault: a service comes back under another address, as a recreated container can.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::kinds::kill::Kill;
use crate::registry::{FaultImpact, FaultKind, Requirement};

/// `kill -9`, and a restart with other IP addresses when the fault ends.
pub static NEW_ADDRESS: FaultKind = FaultKind {
    name: "new-address",
    about: "a service of a Compose project is killed, and starts again under another IP address; only in virtual time",
    effect: "its names lead to the new address; the old one is unreachable, except for the clients",
    reveals: "proxies and pools that resolve a name only once, or cache its address for too long",
    evidence: "the process was seen dead; the old and the new address",
    phrase: Some("{nodes} got a new address"),
    impact: FaultImpact::Other,
    needs: &[Requirement::ProcessControl],
    options: &[],
    read: |_| Some(Arc::new(NewAddress)),
    draw: |_, _| Some(Arc::new(NewAddress)),
};

#[derive(Debug)]
struct NewAddress;

impl FaultEffect for NewAddress {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        Kill.actions(context)
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl fmt::Display for NewAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("new-address")
    }
}
