//! Starts all nodes anew, with the data that they had before the first request. The event loop carries
//! a reset through, so the nodes come up even if nobody waits for it any more.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::time::Duration;

use base::{NodeId, Time};
use runner::startup::NOT_READY;
use runner::{Cluster as _, POLL_INTERVAL, Restartable as _, RunningService, ServiceSandbox as _};
use sut::RunError;

use super::{VirtualCluster, describe_exit};
use crate::reset_data::ResetData;

/// A probe may start a program, so the pauses grow with the time that the reset has taken.
const PAUSE_DIVISOR: u32 = 4;
/// A port that was open before need not come back.
const MAX_PORT_WAIT: Duration = Duration::from_secs(10);
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

#[derive(Default)]
pub(super) struct NodeResets {
    /// The ports that were open when the data was saved. Many services have no other sign of readiness.
    ports: BTreeSet<(String, u16)>,
    /// The nodes that are ready before the others start.
    pub first: BTreeSet<NodeId>,
    pending: Option<PendingReset>,
    pub result: Option<Result<(), RunError>>,
}

struct PendingReset {
    began: Time,
    deadline: Time,
    next_poll: Time,
    unready: VecDeque<NodeId>,
}

impl VirtualCluster<'_> {
    pub(super) fn save_reset_data(&mut self) -> io::Result<()> {
        if self.shared.borrow().reset_data.is_some() {
            return Ok(());
        }
        self.resets.ports = self.fixed_ports();
        let data = ResetData::create(&self.folder)?;
        let shared = &mut *self.shared.borrow_mut();
        match self.supervisor.as_mut().zip(shared.world.world_mut()) {
            Some((supervisor, world)) => supervisor.prepare_resets(world, &data.folder)?,
            None => NodeId::all(self.nodes()).try_for_each(|node| data.save_node(node, &self.node_folder(node)))?,
        }
        shared.sandbox.iter().try_for_each(|copies| copies.save(&data.folder).map(drop))?;
        shared.reset_data = Some(data);
        Ok(())
    }

    pub(super) fn reset_nodes(&mut self) -> Result<(), RunError> {
        log::debug!("starting all nodes anew");
        let mut nodes = Vec::from_iter(NodeId::all(self.nodes()));
        if !self.system.info().starts_sequentially {
            nodes.sort_by_key(|node| !self.resets.first.contains(node));
        }
        for &node in &nodes {
            self.kill(node);
            self.running[node.index()].programs.clear();
        }
        self.readiness.clear();
        self.restore_files()?;
        for &node in &nodes {
            self.leaders.set_down(node, false);
            if self.supervisor.is_some() {
                // For `system.after_start`.
                *self.restarts.entry(node).or_default() += 1;
            }
        }
        let now = self.now();
        self.resets.result = None;
        self.resets.pending =
            Some(PendingReset { began: now, deadline: self.start_deadline(), next_poll: now, unready: nodes.into() });
        Ok(())
    }

    /// Starts the first of the nodes that are not ready, and those that start together with it.
    fn start_next(&mut self, unready: &VecDeque<NodeId>) -> Result<(), RunError> {
        let is_first = |node: &NodeId| self.resets.first.contains(node);
        let mut group = Vec::from_iter(unready.iter().copied().take_while(|it| is_first(it) == is_first(&unready[0])));
        if self.system.info().starts_sequentially {
            group.truncate(1);
        }
        group.into_iter().try_for_each(|node| self.start(node))
    }

    pub(crate) fn is_resetting(&self) -> bool {
        self.resets.pending.is_some()
    }

    pub(crate) fn poll_reset(&mut self) {
        let now = self.now();
        let Some(mut reset) = self.resets.pending.take_if(|reset| now >= reset.next_poll) else { return };
        reset.next_poll = now + POLL_INTERVAL.max(now.since(reset.began) / PAUSE_DIVISOR);
        let is_done = self.advance_reset(&mut reset);
        if matches!(is_done, Ok(false)) {
            self.resets.pending = Some(reset);
            return;
        }
        log::debug!("the reset has taken {:?}", now.since(reset.began));
        self.resets.result = Some(is_done.map(drop));
        if let Some(supervisor) = &mut self.supervisor {
            supervisor.is_ready = true;
        }
        self.supervised(|_, world| world.sync_disks());
        // No request has caused those of the start.
        self.take_outside_hosts();
    }

    fn restore_files(&mut self) -> io::Result<()> {
        let shared = &mut *self.shared.borrow_mut();
        let saved = shared.reset_data.as_ref().zip(shared.world.world_mut());
        let (data, world) = saved.ok_or_else(|| io::Error::other("their data was not saved"))?;
        world.reset_nodes();
        if let Some(copies) = &mut shared.sandbox {
            copies.begin_anew(Some(&data.folder), world)?;
        }
        match &mut self.supervisor {
            Some(supervisor) => supervisor.reset(world),
            None => NodeId::all(self.nodes()).try_for_each(|node| data.restore_node(node, &self.node_folder(node))),
        }
    }

    /// Returns whether all services are ready.
    fn advance_reset(&mut self, reset: &mut PendingReset) -> Result<bool, RunError> {
        let now = self.now();
        if !self.supervised(|supervisor, world| supervisor.is_up(world, now >= reset.deadline)).unwrap_or(Ok(true))? {
            return Ok(false);
        }
        while let Some(&node) = reset.unready.front() {
            if self.supervisor.is_none() && self.running[node.index()].programs.is_empty() {
                self.start_next(&reset.unready)?;
                reset.deadline = self.start_deadline();
            }
            if let Some((_, exit)) = self.unexpected_exit(node) {
                return Err(self.start_error(node, &format!("ended with {}", describe_exit(exit))));
            }
            match self.poll_readiness(node) {
                Some(Ok(())) => _ = reset.unready.pop_front(),
                Some(Err(why)) if now >= reset.deadline => {
                    return Err(self.start_error(node, &format!("{NOT_READY}: {}", why.reason)));
                }
                Some(Err(_)) => return Ok(false),
                None => {
                    reset.next_poll = now;
                    return Ok(false);
                }
            }
        }
        Ok(now.since(reset.began) >= MAX_PORT_WAIT || self.resets.ports.is_subset(&self.fixed_ports()))
    }

    fn start_deadline(&self) -> Time {
        let extra = self.shared.borrow().project.as_ref().map(|project| project.extra_start_time);
        self.now() + self.system.info().start_timeout + extra.unwrap_or_default()
    }

    fn fixed_ports(&self) -> BTreeSet<(String, u16)> {
        let ports = |service: RunningService| service.ports.into_iter().map(move |port| (service.name.clone(), port));
        self.services().into_iter().flat_map(ports).filter(|(_, port)| *port < FIRST_EPHEMERAL_PORT).collect()
    }
}
