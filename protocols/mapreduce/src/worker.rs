//! A worker: it runs the attempts that the master orders, and serves its map outputs. A restart
//! loses all of them.

use std::collections::BTreeMap;

use base::{Bytes, NodeId};
use proto::{Address, Input, TimerId};

use crate::message::{Attempt, AttemptId, Chunk, Heartbeat, JobId, Message, Orders, Position, Report, Stamp, Task};
use crate::server::{Ctx, MASTER, TICK};
use crate::shuffle::Shuffle;
use crate::{PlantedBug, Settings, task};

/// The share of attempts over generated input that take ten times as long.
const STRAGGLERS: f64 = 0.05;

/// What an attempt has to compute.
#[derive(Clone, Debug)]
pub enum Computation {
    /// [`task::map`] of the split with this index.
    Map(usize),
    /// [`task::reduce`] of these map outputs.
    Reduce(Vec<Bytes>),
}

/// A map attempt only computes. A reduce attempt goes through all stages.
#[derive(Clone, Debug)]
enum Stage {
    Fetching(Shuffle),
    Computing(Computation),
    Writing {
        output: Bytes,
        written: usize,
    },
    /// The attempt keeps its slot until the orders drop it, so that they do not restart it.
    Ended(Option<Report>),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Worker {
    /// The stamp of its last heartbeat.
    stamp: Stamp,
    /// The stamp of the newest orders.
    pub master_stamp: Stamp,
    sources: Vec<Option<NodeId>>,
    /// The map and the reduce attempt. Timers 0 and 1 end their computations.
    slots: [Option<(Attempt, Stage)>; 2],
    /// The attempt that made each map output, and its partitions.
    pub outputs: BTreeMap<(JobId, u32), (AttemptId, Vec<Bytes>)>,
}

impl Worker {
    pub fn boot(ctx: Ctx, boots: u64) -> Worker {
        let mut worker = Worker { stamp: (boots, 0), ..Worker::default() };
        worker.send_heartbeat(ctx, None);
        worker
    }

    pub fn step(&mut self, ctx: Ctx, settings: &Settings, input: Input<Message>) {
        match input {
            Input::Message { from, message } => self.receive(ctx, settings, from, message),
            Input::Timer(TICK) => {
                self.send_heartbeat(ctx, None);
                if let Some((_, Stage::Fetching(shuffle))) = &mut self.slots[1] {
                    shuffle.time_out();
                }
                self.fetch(ctx, settings);
                self.write(ctx, settings);
            }
            Input::Timer(TimerId(slot)) => {
                if let Some((attempt, Stage::Computing(computation))) = &self.slots[slot as usize] {
                    let result = match computation {
                        Computation::Map(index) => {
                            let split = task::generate(settings, attempt.number, *index);
                            task::map(&settings.program, &split, settings.reduces)
                        }
                        Computation::Reduce(inputs) => task::reduce(&settings.program, inputs).map(|part| vec![part]),
                    };
                    self.computed(ctx, settings, attempt.id, result);
                }
            }
            _ => {}
        }
    }

    fn receive(&mut self, ctx: Ctx, settings: &Settings, from: Address, message: Message) {
        match (message, &mut self.slots[1]) {
            (Message::Orders { stamp, boots, orders }, _) if boots == self.stamp.0 && stamp > self.master_stamp => {
                self.master_stamp = stamp;
                self.apply_orders(ctx, settings, orders);
            }
            (Message::Fetch(at), _) => {
                if let Some(chunk) = self.chunk(settings, at) {
                    ctx.out.send(from, Message::Chunk(chunk));
                }
            }
            (Message::Chunk(chunk), Some((_, Stage::Fetching(shuffle)))) => {
                shuffle.receive(settings, chunk);
                self.fetch(ctx, settings);
            }
            (Message::Written { attempt, length }, Some((running, Stage::Writing { written, .. })))
                if attempt == running.id && length as usize > *written =>
            {
                *written = length as usize;
                self.write(ctx, settings);
            }
            _ => {}
        }
    }

    fn apply_orders(&mut self, ctx: Ctx, settings: &Settings, orders: Orders) {
        self.outputs.retain(|(job, _), _| orders.jobs.contains(job));
        self.sources = orders.sources;
        for slot in 0..2 {
            let killed = self.slots[slot].take_if(|(attempt, _)| !orders.attempts.contains(attempt));
            if let Some((attempt, Stage::Writing { written, .. })) = killed
                && settings.has(PlantedBug::KilledCommits)
            {
                self.send_heartbeat(ctx, Some((attempt, Report::Complete(written as u64))));
            }
        }
        for attempt in orders.attempts {
            self.slots[attempt.task.slot()].get_or_insert_with(|| match attempt.task {
                Task::Map(index) => (attempt, compute(ctx, settings, &attempt, Computation::Map(index as usize))),
                Task::Reduce(index) => (attempt, Stage::Fetching(Shuffle::new(attempt.job, index, settings.maps))),
            });
        }
        self.fetch(ctx, settings);
    }

    /// The answer to a fetch. If the output is lost there is none, and the master will name another
    /// source.
    fn chunk(&self, settings: &Settings, at: Position) -> Option<Chunk> {
        let Some((origin, partitions)) = self.outputs.get(&(at.job, at.map)) else {
            let empty = Chunk { at, origin: AttemptId((0, 0)), bytes: Bytes::new(), last: true };
            return settings.has(PlantedBug::MissingIsEmpty).then_some(empty);
        };
        let partition = partitions.get(at.partition as usize)?;
        let start = partition.len().min(at.offset as usize);
        let end = partition.len().min(start + settings.chunk);
        Some(Chunk { at, origin: *origin, bytes: partition.slice(start..end), last: end == partition.len() })
    }

    fn fetch(&mut self, ctx: Ctx, settings: &Settings) {
        let Some((attempt, stage)) = &mut self.slots[1] else { return };
        let Stage::Fetching(shuffle) = stage else { return };
        match shuffle.take_inputs() {
            Some(inputs) => *stage = compute(ctx, settings, attempt, Computation::Reduce(inputs)),
            None => shuffle.fetch(ctx.out, &self.sources),
        }
    }

    pub fn computations(&self) -> impl Iterator<Item = (AttemptId, &Computation)> {
        self.slots.iter().flatten().filter_map(|(attempt, stage)| match stage {
            Stage::Computing(computation) => Some((attempt.id, computation)),
            _ => None,
        })
    }

    pub fn computed(&mut self, ctx: Ctx, settings: &Settings, id: AttemptId, result: Result<Vec<Bytes>, String>) {
        let mut running = self.slots.iter_mut().flatten();
        let Some((attempt, stage)) = running.find(|(attempt, _)| attempt.id == id) else { return };
        match (result, attempt.task) {
            (Err(reason), _) => *stage = Stage::Ended(Some(Report::Failed(reason))),
            (Ok(partitions), Task::Map(index)) => {
                self.outputs.insert((attempt.job, index), (id, partitions));
                *stage = Stage::Ended(None);
            }
            (Ok(mut parts), Task::Reduce(_)) => {
                *stage = Stage::Writing { output: parts.pop().unwrap_or_default(), written: 0 };
                return self.write(ctx, settings);
            }
        }
        self.send_heartbeat(ctx, None);
    }

    /// Sends the next chunk of the temporary file, or asks to commit it once all have arrived.
    fn write(&mut self, ctx: Ctx, settings: &Settings) {
        let Some((attempt, stage)) = &mut self.slots[1] else { return };
        let Stage::Writing { output, written } = stage else { return };
        if *written < output.len() {
            let bytes = output.slice(*written..output.len().min(*written + settings.chunk));
            return ctx.out.send(MASTER, Message::Write { attempt: *attempt, offset: *written as u64, bytes });
        }
        *stage = Stage::Ended(Some(Report::Complete(output.len() as u64)));
        self.send_heartbeat(ctx, None);
    }

    fn send_heartbeat(&mut self, ctx: Ctx, extra: Option<(Attempt, Report)>) {
        let ended = self.slots.iter().flatten().filter_map(|(attempt, stage)| match stage {
            Stage::Ended(report) => Some((*attempt, report.clone()?)),
            _ => None,
        });
        let reports = ended.chain(extra).collect();
        let outputs = self.outputs.keys().copied().collect();
        self.stamp.1 += 1;
        ctx.out.send(MASTER, Message::Heartbeat(Heartbeat { stamp: self.stamp, reports, outputs }));
    }
}

/// Starts a computation. With generated input it runs when a timer fires. With the user's input
/// the runtime runs it.
fn compute(ctx: Ctx, settings: &Settings, attempt: &Attempt, computation: Computation) -> Stage {
    if settings.input.is_none() {
        let slowdown = if ctx.rng.chance(STRAGGLERS) { 10 } else { 1 };
        let duration = ctx.rng.duration(settings.work / 2..=settings.work * 3 / 2) * slowdown;
        ctx.out.set_timer(TimerId(attempt.task.slot() as u32), duration);
    }
    Stage::Computing(computation)
}
