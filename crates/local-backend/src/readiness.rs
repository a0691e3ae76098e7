//! Sends a node's readiness probe on a thread of its own, because the probe blocks.

use std::thread::JoinHandle;

use base::NodeId;
use runner::startup::NotReady;
use sut::System;

use crate::nodes::LocalNodes;

/// A readiness probe that may have no result yet.
pub(crate) struct PendingReadiness {
    node: NodeId,
    thread: JoinHandle<Result<(), NotReady>>,
}

impl PendingReadiness {
    pub(crate) fn start(node: NodeId, system: &System, deployed: &dyn LocalNodes) -> PendingReadiness {
        let system = system.clone();
        let site = deployed.site().clone();
        let clients = deployed.clients();
        let thread = base::thread::spawn(move || {
            // If entering fails, the probe fails too and reports that.
            let _ = clients.enter();
            system.deployment.poll_ready(node, &site).map_err(NotReady::from)
        });
        PendingReadiness { node, thread }
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.thread.is_finished()
    }

    /// Waits for the result.
    pub(crate) fn finish(self, deployed: &dyn LocalNodes) -> Result<(), NotReady> {
        self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        deployed.as_health_checks().map_or(Ok(()), |checks| checks.health(self.node))
    }
}
