//! Runs the plan's `system.after_start` whenever a node has been started again.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, Time};
use report::NoteKind;
use sut::RunError;

use crate::backend::journal::Journal;
use crate::extension::command_host::{CommandHost, HostCommand, in_shell};
use crate::run_folder::folder::log_tail;

const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The state of each node that has the command; `None` before the first poll.
#[derive(Default)]
pub(super) struct RestartHooks(Option<BTreeMap<NodeId, NodeHook>>);

#[derive(Default)]
struct NodeHook {
    /// The restarts that were seen.
    restarts: u64,
    /// Until when the command is retried, if it has not succeeded since the last restart.
    deadline: Option<Time>,
    next_attempt: Time,
    running: Option<usize>,
}

impl RestartHooks {
    pub(super) fn is_idle(&self) -> bool {
        self.0.iter().flatten().all(|(_, hook)| hook.deadline.is_none())
    }

    pub(super) fn poll(
        &mut self,
        now: Time,
        host: &mut dyn CommandHost,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let hooks = self.0.get_or_insert_with(|| {
            let nodes = NodeId::all(host.deployed().0.nodes()).filter(|node| command(host, *node).is_some());
            nodes.map(|node| (node, NodeHook::default())).collect()
        });
        hooks.iter_mut().try_for_each(|(node, hook)| hook.poll(*node, now, host, journal))
    }
}

impl NodeHook {
    fn poll(
        &mut self,
        node: NodeId,
        now: Time,
        host: &mut dyn CommandHost,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let restarts = host.restarts(node);
        if std::mem::replace(&mut self.restarts, restarts) != restarts {
            self.running.take().into_iter().for_each(|id| host.kill_command(id));
            self.deadline = Some(now + host.deployed().0.info().start_timeout);
        }
        let Some(deadline) = self.deadline else { return Ok(()) };
        let output = journal.folder().file(&format!("clients/after-start-{node}.log"));
        if let Some(code) = self.running.and_then(|id| host.exit_code(id)) {
            self.running = None;
            self.next_attempt = now + RETRY_PAUSE;
            self.deadline.take_if(|_| code == 0);
        } else if now >= deadline {
            self.running.take().into_iter().for_each(|id| host.kill_command(id));
            self.deadline = None;
            let last = log_tail(&output, 0, 3).join("; ");
            let text = format!("`system.after_start` did not succeed on {node} within `system.start_limit`: {last}");
            journal.note(NoteKind::FailedHook.note(text).about("system.after_start"))?;
        } else if self.running.is_none() && now >= self.next_attempt {
            let command = HostCommand::new(in_shell(command(host, node).unwrap_or_default()), output.clone())?;
            self.running = Some(host.start_command(&command).map_err(RunError::Unavailable)?);
        }
        if self.deadline.is_none() {
            // It may have secrets.
            let _ = std::fs::remove_file(output);
        }
        Ok(())
    }
}

fn command(host: &dyn CommandHost, node: NodeId) -> Option<String> {
    let (system, site) = host.deployed();
    system.lifecycle().after_start(node, site)
}
