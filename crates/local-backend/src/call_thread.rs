//! Makes a call to a node on a thread of its own, from where the clients are.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use sut::NodeCall;

use crate::nodes::LocalNodes;

/// A call in progress. Dropping it ends it.
pub(crate) struct CallThread {
    thread: JoinHandle<Result<String, String>>,
    keeps_running: Arc<()>,
}

impl CallThread {
    /// `limit` is for each command or request. An error in place of the call becomes its result.
    pub(crate) fn start(call: Result<NodeCall, String>, limit: Duration, deployed: &dyn LocalNodes) -> CallThread {
        let clients = deployed.clients();
        let keeps_running = Arc::new(());
        let owner = Arc::downgrade(&keeps_running);
        let thread = base::thread::spawn(move || {
            clients.enter().map_err(|error| error.to_string())?;
            call?.run_within(limit, &mut || owner.strong_count() == 0)
        });
        CallThread { thread, keeps_running }
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.thread.is_finished()
    }

    /// Waits for its output or its error.
    pub(crate) fn finish(self) -> Result<String, String> {
        let result = self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        drop(self.keeps_running);
        result
    }
}
