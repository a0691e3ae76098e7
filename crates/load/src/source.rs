//! Decides which operation is sent next and by which process, for an open loop, a closed loop or a
//! fixed list.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::time::Duration;

use base::Time;
use history::{Invocation, Request};
use proto::Target;
use workload::{ArrivalCursor, Continuation, Generator, LoadShape, Profile};

use crate::pauses::Pauses;
use crate::shard::Shard;
use crate::stage::{Limit, Work};

mod list;
#[cfg(test)]
mod tests;

use list::ListEntries;
pub use list::ListSource;

/// The next operation to send, and the process that sends it.
#[derive(Clone, Copy, Debug)]
pub struct NextOperation {
    /// The process.
    pub process: u32,
    /// When it should have been sent.
    pub ready: Time,
    /// The operation's origin.
    pub what: OperationOrigin,
}

/// Where an operation comes from.
#[derive(Clone, Copy, Debug)]
pub enum OperationOrigin {
    /// The operation of this index, due by the schedule.
    Scheduled(u64),
    /// The operation of this index, without a due time: from a closed loop, or a later step.
    Again(u64),
    /// An entry of the list.
    Listed {
        /// Its index in the list.
        place: u32,
        /// The request.
        request: Request,
        /// Its target.
        target: Target,
    },
}

/// The source of one stage's operations. It is pure and takes the time as an argument, so real and
/// simulated runs send the same operations.
pub enum Source<'a> {
    /// An open loop.
    Open(OpenLoop),
    /// A closed loop.
    Closed(ClosedLoop),
    /// A list.
    List(ListSource<'a>),
}

/// An arrival schedule, and the queue of operations that wait for a free process.
pub struct OpenLoop {
    load: LoadState,
    cursor: ArrivalCursor,
    /// How many of this engine's arrivals were queued so far.
    admitted: u64,
    next: Option<Time>,
    /// The seconds between two arrivals in overtime. Set once the planned arrivals are used up.
    mean_gap: Option<f64>,
    queue: VecDeque<(u64, Time)>,
    free: VecDeque<u32>,
    /// The most recently freed process sends next.
    rotation: Option<usize>,
    /// [`Generator::burst`].
    burst: u64,
}

/// Processes that send their next operation when the previous one completes.
pub struct ClosedLoop {
    load: LoadState,
    think: Duration,
    issued: u64,
    /// (next send time, process) pairs, sorted by time.
    thinking: VecDeque<(Time, u32)>,
    shape: LoadShape,
    /// How many operations each process has begun.
    iterations: Vec<u64>,
}

/// Lets the scenarios that have begun finish.
#[derive(Clone, Copy)]
struct GracefulStop {
    /// No step is sent after this time.
    deadline: Time,
    /// Whether the stage waits for running scenarios. False without a load shape.
    waits: bool,
    /// The processes that have begun an operation or a scenario, and not finished it.
    busy: usize,
}

impl GracefulStop {
    fn is_over(self, now: Time) -> bool {
        !self.waits || self.busy == 0 || now >= self.deadline
    }
}

/// The state common to open and closed loops.
struct LoadState {
    start: Time,
    end: Time,
    /// How much of the time until `end` is beyond the stage's limit.
    overtime: Duration,
    /// The maximum number of operations of this engine.
    max_operations: u64,
    /// The index of the stage's first operation.
    base: u64,
    /// Which of the operations are this engine's.
    shard: Shard,
    /// Processes that pause within a scenario.
    pauses: Pauses,
    graceful: GracefulStop,
}

impl LoadState {
    /// The end without overtime.
    fn planned_end(&self) -> Time {
        Time(self.end.nanos().saturating_sub(self.overtime.as_nanos() as u64))
    }

    /// Whether the time ends it, and no count.
    fn has_fixed_length(&self) -> bool {
        self.end != Time::MAX && self.max_operations == u64::MAX
    }
}

impl OpenLoop {
    fn new(mut cursor: ArrivalCursor, load: LoadState, processes: usize) -> Self {
        let next = cursor.due(load.shard.nth(0)).map(|after| load.start + after);
        let free = (0..processes as u32).collect();
        let queue = VecDeque::new();
        OpenLoop { load, cursor, admitted: 0, next, mean_gap: None, queue, free, rotation: None, burst: 1 }
    }

    /// When an arrival is due. Those of the overtime come at the mean rate, because a ramp may end at zero, or at
    /// an overload.
    fn due(&mut self, arrival: u64) -> Option<Time> {
        let start = self.load.start;
        let planned_end = self.load.planned_end();
        let planned = self.cursor.due(arrival).map(|after| start + after);
        if planned.is_some_and(|due| due < planned_end) || !self.load.has_fixed_length() {
            return planned;
        }
        let gap = *self.mean_gap.get_or_insert(planned_end.since(start).as_secs_f64() / arrival as f64);
        let after = Duration::try_from_secs_f64(gap * arrival as f64).ok()?;
        Some(planned_end.max(start + after))
    }

    /// When the next arrival is due, if one is within the stage.
    fn next(&self) -> Option<Time> {
        self.next.filter(|&due| due < self.load.end && self.admitted < self.load.max_operations)
    }

    /// Whether no further arrival will come. A stage lasts its whole time even if its last arrival
    /// comes earlier, unless a count is to end it: that time is only a limit.
    fn admitted_all(&self, now: Time) -> bool {
        let LoadState { end, max_operations, .. } = self.load;
        now >= end || self.admitted >= max_operations || (self.next.is_none() && !self.load.has_fixed_length())
    }

    fn admit(&mut self, now: Time) -> u64 {
        let before = self.admitted;
        while let Some(due) = self.next()
            && due <= now
        {
            self.queue.push_back((self.load.base + self.load.shard.nth(self.admitted), due));
            self.admitted += 1;
            let arrival = self.load.shard.nth(self.admitted);
            let first_of_burst = arrival.saturating_sub((self.load.base + arrival) % self.burst);
            self.next = self.due(first_of_burst);
        }
        self.admitted - before
    }
}

impl ClosedLoop {
    fn new(processes: usize, think: Duration, shape: LoadShape, load: LoadState) -> Self {
        let LoadState { start, shard, .. } = load;
        // Start times are spread over one think time, so that the processes do not send in
        // lockstep.
        let total = (processes as u64 * u64::from(shard.of)) as f64;
        let iterations = vec![0; processes];
        let mut closed = ClosedLoop { load, think, issued: 0, thinking: VecDeque::new(), shape, iterations };
        for process in 0..processes as u32 {
            closed.think(start + think.mul_f64(shard.nth(process.into()) as f64 / total), process);
        }
        closed
    }

    /// Whether no process will begin another operation.
    fn has_begun_all(&self) -> bool {
        let all_stopped = self.thinking.is_empty() && self.load.graceful.busy == 0;
        self.issued == self.load.max_operations || (self.shape.iterations.is_some() && all_stopped)
    }

    /// Queues a process for its next operation, unless the shape has none for it.
    fn think(&mut self, until: Time, process: u32) {
        let has_more = self.shape.iterations.is_none_or(|limit| self.iterations[process as usize] < limit);
        if !has_more {
            return;
        }
        let Some(until) = self.next_active(process, until) else { return };
        // Think times are usually equal, so the new entry usually goes last.
        let index = match self.thinking.back() {
            Some((last, _)) if *last > until => self.thinking.partition_point(|(other, _)| *other <= until),
            _ => self.thinking.len(),
        };
        self.thinking.insert(index, (until, process));
    }

    /// When a process may next begin an operation. In overtime, stages keep their mean number of users.
    fn next_active(&self, process: u32, from: Time) -> Option<Time> {
        let start = self.load.start;
        let user = self.load.shard.nth(process.into());
        let planned = self.shape.next_active(user, from.since(start)).map(|after| start + after);
        let planned_end = self.load.planned_end();
        if planned.is_some_and(|at| at < planned_end) || self.shape.stages.is_empty() || self.shape.ends_by_count() {
            return planned;
        }
        ((user as f64) < self.shape.mean_users()).then(|| from.max(planned_end))
    }
}

impl<'a> Source<'a> {
    /// The source of a stage that begins at `start`, and the generator of its requests. `base` is
    /// the index of the engine's first operation in this stage.
    ///
    /// # Errors
    /// `InvalidInput` when a closed loop wants more processes than there are.
    pub fn for_work(
        work: Work<'a>,
        start: Time,
        base: u64,
        processes: usize,
    ) -> io::Result<(Source<'a>, Option<&'a mut dyn Generator>)> {
        Source::for_shard(work, start, base, processes, Shard::WHOLE)
    }

    /// Creates the source for one of several engines. `processes` is this engine's count; the
    /// other arguments describe the whole load.
    ///
    /// # Errors
    /// As [`for_work`](Source::for_work).
    pub fn for_shard(
        work: Work<'a>,
        start: Time,
        base: u64,
        processes: usize,
        shard: Shard,
    ) -> io::Result<(Source<'a>, Option<&'a mut dyn Generator>)> {
        let shape = work.shape();
        let (profile, generator, limit) = match work {
            Work::List { requests, within } => {
                let listed = ListEntries::Requests(requests);
                return Ok((Source::List(ListSource::new(listed, start, start + within, processes)), None));
            }
            Work::Invocations { invocations, within } => {
                let listed = ListEntries::Invocations(invocations);
                return Ok((Source::List(ListSource::new(listed, start, start + within, processes)), None));
            }
            Work::Load { profile, generator, limit } | Work::ShapedLoad { profile, generator, limit, .. } => {
                (profile, generator, limit)
            }
        };
        let mut source = Source::for_load((profile, limit, shape), start, base, processes, shard)?;
        if let Source::Open(open) = &mut source {
            open.burst = generator.burst().max(1);
        }
        Ok((source, Some(generator)))
    }

    pub(crate) fn for_load(
        (profile, limit, shape): (&Profile, Limit, Option<&LoadShape>),
        start: Time,
        base: u64,
        processes: usize,
        shard: Shard,
    ) -> io::Result<Source<'a>> {
        let (end, max_operations) = match limit {
            Limit::Time(duration) => (start + duration, u64::MAX),
            Limit::Operations(max_operations) => (Time::MAX, shard.share(max_operations)),
        };
        let waits = shape.is_some();
        let shape = shape.cloned().unwrap_or_default();
        let max_operations = shape.count.map_or(max_operations, |count| max_operations.min(shard.share(count)));
        let graceful = GracefulStop { deadline: end + shape.graceful_stop, waits, busy: 0 };
        let overtime = Duration::ZERO;
        let load = LoadState { start, end, overtime, max_operations, base, shard, pauses: Pauses::default(), graceful };
        let source = match profile {
            Profile::Open(arrivals) => {
                Source::Open(OpenLoop::new(ArrivalCursor::new(arrivals.clone()), load, processes))
            }
            &Profile::Closed { processes: wanted, .. } if shard.share(wanted as u64) > processes as u64 => {
                let message = format!("a closed loop of {wanted} processes, but the engine has {processes}");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
            }
            &Profile::Closed { processes, think } => {
                Source::Closed(ClosedLoop::new(shard.share(processes as u64) as usize, think, shape, load))
            }
        };
        Ok(source)
    }
}

impl Source<'_> {
    /// Queues the arrivals that are due. Returns how many there were.
    pub fn admit(&mut self, now: Time) -> u64 {
        match self {
            Source::Open(open) => open.admit(now),
            Source::Closed(_) | Source::List(_) => 0,
        }
    }

    /// Removes the oldest queued arrival if it was due by `deadline`. It will never be sent.
    pub fn pop_expired(&mut self, deadline: Time) -> Option<(u64, Time)> {
        match self {
            Source::Open(open) => {
                let due = open.queue.front()?.1;
                (due <= deadline).then(|| open.queue.pop_front()).flatten()
            }
            Source::Closed(_) | Source::List(_) => None,
        }
    }

    /// The next operation that can be sent now.
    pub fn take(&mut self, now: Time) -> Option<NextOperation> {
        if let Some((ready, process, index)) =
            self.load().and_then(|load| load.pauses.take(now, load.graceful.deadline))
        {
            return Some(NextOperation { process, ready, what: OperationOrigin::Again(index) });
        }
        match self {
            Source::Open(open) => {
                let process = *open.free.front()?;
                let (index, due) = open.queue.pop_front()?;
                open.free.pop_front();
                open.load.graceful.busy += 1;
                Some(NextOperation { process, ready: due, what: OperationOrigin::Scheduled(index) })
            }
            Source::Closed(closed) => {
                let &(ready, process) = closed.thinking.front()?;
                if ready > now || ready >= closed.load.end || closed.issued == closed.load.max_operations {
                    return None;
                }
                closed.thinking.pop_front();
                let index = closed.load.base + closed.load.shard.nth(closed.issued);
                closed.issued += 1;
                closed.iterations[process as usize] += 1;
                closed.load.graceful.busy += 1;
                Some(NextOperation { process, ready, what: OperationOrigin::Again(index) })
            }
            Source::List(list) => {
                let (request, target) = list.listed.get(list.issued).filter(|_| now < list.end)?;
                let (ready, process) = list.take_process(target)?;
                list.issued += 1;
                let place = list.issued as u32 - 1;
                Some(NextOperation { process, ready, what: OperationOrigin::Listed { place, request, target } })
            }
        }
    }

    /// The invocation at this index of the list.
    pub fn listed(&self, place: u32) -> Option<Invocation> {
        let Source::List(list) = self else { return None };
        match list.listed {
            ListEntries::Requests(all) => all.get(place as usize).map(|(request, _)| (*request).into()),
            ListEntries::Invocations(all) => all.get(place as usize).map(|(invocation, _)| invocation.clone()),
        }
    }

    /// The length of the list, or 0 for a load.
    pub fn length(&self) -> usize {
        if let Source::List(list) = self { list.listed.len() } else { 0 }
    }

    /// Pauses or frees a process after its response, as `rest` says.
    pub fn on_response(&mut self, process: u32, now: Time, rest: Continuation) {
        match (rest.then, self.load()) {
            (Some(index), Some(load)) => load.pauses.add(now + rest.pause, process, index),
            _ => self.freed(process, now + rest.pause),
        }
    }

    /// The users that are in the middle of a scenario.
    pub(crate) fn take_pauses(&mut self) -> Pauses {
        self.load().map(|load| std::mem::take(&mut load.pauses)).unwrap_or_default()
    }

    /// Lets the users of the previous stage continue their scenarios.
    pub(crate) fn resume(&mut self, paused: Pauses, start: Time) {
        let busy: BTreeSet<u32> = paused.iter().map(|(_, process, _)| process).collect();
        match self {
            Source::Open(open) => open.free.retain(|process| !busy.contains(process)),
            Source::Closed(closed) => closed.thinking.retain(|(_, process)| !busy.contains(process)),
            Source::List(_) => {}
        }
        if let Some(load) = self.load() {
            load.graceful.busy += busy.len();
            paused.iter().for_each(|(until, process, index)| load.pauses.add(until.max(start), process, index));
        }
    }

    fn load(&mut self) -> Option<&mut LoadState> {
        match self {
            Source::Open(OpenLoop { load, .. }) | Source::Closed(ClosedLoop { load, .. }) => Some(load),
            Source::List(_) => None,
        }
    }

    /// See [`EngineOptions::rotation`](crate::EngineOptions::rotation).
    pub fn limit_rotation(&mut self, rotation: Option<usize>) {
        if let Source::Open(open) = self {
            open.rotation = rotation;
        }
    }

    /// Lets each process of a list send only to its own node.
    pub(crate) fn fix_nodes(&mut self, nodes: usize) {
        if let Source::List(list) = self
            && list.free.len() >= nodes
        {
            list.fixed_nodes = Some(nodes);
        }
    }

    /// Frees a process for its next operation.
    pub fn freed(&mut self, process: u32, now: Time) {
        self.load().into_iter().for_each(|load| load.graceful.busy = load.graceful.busy.saturating_sub(1));
        match self {
            Source::Open(open) => match open.rotation.filter(|rotation| *rotation <= open.free.len()) {
                Some(rotation) => open.free.insert(rotation.saturating_sub(1), process),
                None => open.free.push_back(process),
            },
            Source::Closed(closed) => closed.think(now + closed.think, process),
            Source::List(list) => list.free.push_back((now, process)),
        }
    }

    /// When the next operation can be sent, if nothing else happens.
    pub fn next(&self) -> Option<Time> {
        let (first, load) = match self {
            Source::Open(open) => (open.next().filter(|_| !open.free.is_empty()), &open.load),
            Source::Closed(ClosedLoop { load, thinking, issued, .. }) => {
                let first = thinking.front().map(|(ready, _)| *ready);
                (first.filter(|ready| *ready < load.end && *issued < load.max_operations), load)
            }
            Source::List(_) => return None,
        };
        first.into_iter().chain(load.pauses.next(load.graceful.deadline)).min()
    }

    /// When the oldest queued arrival was due.
    pub fn oldest(&self) -> Option<Time> {
        match self {
            Source::Open(open) => open.queue.front().map(|&(_, due)| due),
            Source::Closed(_) | Source::List(_) => None,
        }
    }

    /// Arrivals that wait for a process.
    pub fn queued(&self) -> usize {
        match self {
            Source::Open(open) => open.queue.len(),
            Source::Closed(_) | Source::List(_) => 0,
        }
    }

    /// Whether nothing more will be sent, whatever responses arrive.
    pub fn is_over(&self, now: Time) -> bool {
        match self {
            Source::Open(open) => open.queue.is_empty() && open.admitted_all(now) && open.load.graceful.is_over(now),
            Source::Closed(closed) => {
                (now >= closed.load.end || closed.has_begun_all()) && closed.load.graceful.is_over(now)
            }
            Source::List(list) => now >= list.end || list.issued == list.listed.len(),
        }
    }

    /// When it is over if nothing more happens; `None` if it needs a response first.
    pub(crate) fn over_at(&self) -> Option<Time> {
        let (Source::Open(OpenLoop { load, .. }) | Source::Closed(ClosedLoop { load, .. })) = self else { return None };
        [Time::ZERO, load.end, load.graceful.deadline].into_iter().find(|time| self.is_over(*time))
    }

    /// How many processes are in an iteration, or between two.
    pub(crate) fn running(&self, now: Time) -> usize {
        match self {
            Source::Closed(ClosedLoop { load, thinking, think, .. }) if now < load.end => {
                load.graceful.busy + thinking.partition_point(|(ready, _)| *ready <= now + *think)
            }
            Source::Open(OpenLoop { load, .. }) if now < load.end => load.graceful.busy,
            _ => 0,
        }
    }

    /// When a load stops sending if it has no overtime.
    pub(crate) fn planned_end(&self) -> Option<Time> {
        let (Source::Open(OpenLoop { load, .. }) | Source::Closed(ClosedLoop { load, .. })) = self else { return None };
        Some(load.planned_end())
    }

    /// Moves the end of a load that still runs to this time after its limit.
    pub fn set_overtime(&mut self, now: Time, overtime: Duration) {
        let Some(load) = self.load().filter(|load| load.overtime != overtime && now < load.end) else { return };
        let earlier = std::mem::replace(&mut load.overtime, overtime).as_nanos() as u64;
        load.end = Time(load.end.nanos() - earlier) + overtime;
        load.graceful.deadline = Time(load.graceful.deadline.nanos() - earlier) + overtime;
    }

    /// Stops sending operations that are due after `now`.
    pub fn stop(&mut self, now: Time) {
        match self {
            Source::Open(OpenLoop { load, .. }) | Source::Closed(ClosedLoop { load, .. }) => {
                load.end = now.min(load.end);
                load.graceful.deadline = now.min(load.graceful.deadline);
            }
            Source::List(list) => list.end = now.min(list.end),
        }
    }

    /// When the stage stops sending, or [`Time::MAX`] if it is limited by count.
    pub fn end(&self) -> Time {
        match self {
            Source::Open(open) => open.load.end,
            Source::Closed(closed) => closed.load.end,
            Source::List(list) => list.end,
        }
    }

    /// How many indices were used up, counted over all engines.
    pub fn indices(&self) -> u64 {
        match self {
            Source::Open(open) => open.load.shard.end(open.admitted),
            Source::Closed(closed) => closed.load.shard.end(closed.issued),
            Source::List(_) => 0,
        }
    }
}
