//! Decides which worker runs which attempt. All of this state is volatile: a master that restarts
//! learns the map outputs from heartbeats, and starts new attempts for the rest.

use std::collections::{BTreeMap, BTreeSet};

use base::{NodeId, Time};
use proto::Address;

use crate::bugs::Mark;
use crate::ledger::{Job, Ledger};
use crate::message::{Attempt, AttemptId, Heartbeat, JobId, Message, Orders, Stamp, Task};
use crate::server::Ctx;
use crate::{AttemptEvent, PlantedBug, Settings};

/// A worker that is silent for this many ticks is considered dead. Counting ticks instead of time
/// keeps a paused master from losing all workers.
const MAX_SILENT_TICKS: u32 = 8;

#[derive(Clone, Debug, Default)]
struct WorkerView {
    /// The stamp of its newest heartbeat.
    stamp: Stamp,
    silent_ticks: u32,
    outputs: BTreeSet<(JobId, u32)>,
    /// Its map and its reduce attempt, and when they started.
    slots: [Option<(Attempt, Time)>; 2],
    /// The last orders, unless they are to be sent again.
    sent: Option<Orders>,
}

impl WorkerView {
    fn is_alive(&self) -> bool {
        self.silent_ticks < MAX_SILENT_TICKS
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Scheduler {
    /// The last stamp that was used, for orders or as the id of an attempt.
    stamp: Stamp,
    workers: BTreeMap<NodeId, WorkerView>,
    /// The tasks that have had an attempt.
    started: BTreeSet<(JobId, Task)>,
}

impl Scheduler {
    pub fn new(boots: u64) -> Scheduler {
        Scheduler { stamp: (boots, 0), workers: BTreeMap::new(), started: BTreeSet::new() }
    }

    /// Records a heartbeat. Returns false if it is stale.
    pub fn on_heartbeat(&mut self, ctx: Ctx, settings: &Settings, node: NodeId, heartbeat: &Heartbeat) -> bool {
        let last_stamp = self.workers.entry(node).or_default().stamp;
        if heartbeat.stamp <= last_stamp {
            return false;
        }
        if heartbeat.stamp.0 > last_stamp.0 {
            self.end_attempts(ctx, "lost", |worker, _| worker == node);
        }
        let worker = self.workers.entry(node).or_default();
        if !settings.has(PlantedBug::MapsStayDone) {
            worker.outputs.clear();
        }
        worker.outputs.extend(&heartbeat.outputs);
        worker.stamp = heartbeat.stamp;
        worker.silent_ticks = 0;
        worker.sent = None;
        let is_held = |attempt: &Attempt| matches!(attempt.task, Task::Map(map) if heartbeat.outputs.contains(&(attempt.job, map)));
        self.end_attempts(ctx, "done", |worker, attempt| worker == node && is_held(attempt));
        true
    }

    pub fn tick(&mut self, ctx: Ctx) {
        let mut silent = Vec::new();
        for (node, worker) in self.workers.iter_mut().filter(|(_, worker)| worker.is_alive()) {
            worker.silent_ticks += 1;
            if !worker.is_alive() {
                ctx.out.mark(Mark::WorkerSilent);
                silent.push(*node);
            }
        }
        self.end_attempts(ctx, "lost", |worker, _| silent.contains(&worker));
    }

    /// Frees the slots of the selected attempts, and returns whether there were any.
    pub fn end_attempts(&mut self, ctx: Ctx, outcome: &str, is_selected: impl Fn(NodeId, &Attempt) -> bool) -> bool {
        let mut any_ended = false;
        for (node, worker) in &mut self.workers {
            for slot in &mut worker.slots {
                if let Some((attempt, _)) = slot.take_if(|(attempt, _)| is_selected(*node, attempt)) {
                    log(ctx, *node, &attempt, outcome);
                    any_ended = true;
                }
            }
        }
        any_ended
    }

    /// Kills obsolete attempts, fills free slots, and sends the orders that changed.
    pub fn schedule(&mut self, ctx: Ctx, settings: &Settings, ledger: &Ledger) {
        let is_needed = |attempt: &Attempt| ledger.job(attempt.job).is_some_and(|job| !self.is_done(job, attempt.task));
        let obsolete: Vec<Attempt> =
            self.running().map(|(attempt, _)| *attempt).filter(|attempt| !is_needed(attempt)).collect();
        self.end_attempts(ctx, "killed", |_, attempt| obsolete.contains(attempt));
        self.started.retain(|(job, _)| ledger.job(*job).is_some());
        let alive: Vec<NodeId> =
            self.workers.iter().filter(|(_, worker)| worker.is_alive()).map(|(node, _)| *node).collect();
        for node in alive {
            for slot in 0..2 {
                if self.workers[&node].slots[slot].is_none() {
                    self.fill(ctx, settings, ledger, node, slot);
                }
            }
            self.send_orders(ctx, settings, ledger, node);
        }
    }

    /// Starts the first task that has no attempt, or else a backup of a slow one.
    fn fill(&mut self, ctx: Ctx, settings: &Settings, ledger: &Ledger, node: NodeId, slot: usize) {
        let now = ctx.now.monotonic;
        let ready = || ledger.jobs.iter().flat_map(|job| self.ready(settings, job, slot).map(move |task| (job, task)));
        let attempts =
            |job: JobId, task| self.running().filter(move |(attempt, _)| (attempt.job, attempt.task) == (job, task));
        let is_slow = |since: &Time| settings.backup.is_some_and(|limit| now.since(*since) >= limit);
        let needs_backup = |job, task| attempts(job, task).map(|(_, since)| is_slow(since)).eq([true]);
        let unstarted = ready().find(|(job, task)| attempts(job.id, *task).next().is_none());
        let Some((job, task)) = unstarted.or_else(|| ready().find(|(job, task)| needs_backup(job.id, *task))) else {
            return;
        };
        let reason = if self.started.insert((job.id, task)) {
            "first"
        } else if unstarted.is_some() {
            ctx.out.mark(Mark::Again);
            "again"
        } else {
            ctx.out.mark(Mark::Backup);
            "backup"
        };
        self.stamp.1 += 1;
        let attempt = Attempt { id: AttemptId(self.stamp), job: job.id, number: job.request.argument, task };
        log(ctx, node, &attempt, reason);
        self.workers.entry(node).or_default().slots[slot] = Some((attempt, now));
    }

    /// The tasks for a kind of slot that are not done. Reduce tasks wait for all map tasks.
    fn ready(&self, settings: &Settings, job: &Job, slot: usize) -> impl Iterator<Item = Task> + use<> {
        let missing = |count: usize, task: fn(u32) -> Task| -> Vec<Task> {
            (0..count as u32).map(task).filter(|task| !self.is_done(job, *task)).collect()
        };
        let maps = missing(settings.maps, Task::Map);
        let tasks = if maps.is_empty() { missing(settings.reduces, Task::Reduce) } else { maps };
        tasks.into_iter().filter(move |task| task.slot() == slot)
    }

    fn send_orders(&mut self, ctx: Ctx, settings: &Settings, ledger: &Ledger, node: NodeId) {
        let slots = self.workers[&node].slots;
        let sources =
            |(reduce, _): (Attempt, _)| (0..settings.maps as u32).map(|map| self.holder(reduce.job, map)).collect();
        let orders = Orders {
            attempts: slots.iter().flatten().map(|(attempt, _)| *attempt).collect(),
            sources: slots[1].map(sources).unwrap_or_default(),
            jobs: ledger.jobs.iter().map(|job| job.id).collect(),
        };
        let worker = self.workers.entry(node).or_default();
        if worker.sent.as_ref() != Some(&orders) {
            worker.sent = Some(orders.clone());
            self.stamp.1 += 1;
            ctx.out.send(Address::Node(node), Message::Orders { stamp: self.stamp, boots: worker.stamp.0, orders });
        }
    }

    fn is_done(&self, job: &Job, task: Task) -> bool {
        match task {
            Task::Map(map) => self.holder(job.id, map).is_some(),
            Task::Reduce(_) => job.is_committed(task),
        }
    }

    /// A live worker that holds the output of a map task.
    fn holder(&self, job: JobId, map: u32) -> Option<NodeId> {
        let holds = |worker: &WorkerView| worker.is_alive() && worker.outputs.contains(&(job, map));
        self.workers.iter().find(|(_, worker)| holds(worker)).map(|(node, _)| *node)
    }

    pub fn running(&self) -> impl Iterator<Item = &(Attempt, Time)> {
        self.workers.values().flat_map(|worker| worker.slots.iter().flatten())
    }
}

fn log(ctx: Ctx, node: NodeId, attempt: &Attempt, what: &str) {
    let task = match attempt.task {
        Task::Map(index) => format!("map {index}"),
        Task::Reduce(index) => format!("reduce {index}"),
    };
    let id = attempt.id.to_string();
    let job = attempt.number.to_string();
    let node = node.to_string();
    ctx.out.label(AttemptEvent { attempt: &id, job: &job, task: &task, node: &node, what }.to_string());
}
