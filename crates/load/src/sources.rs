//! Runs several [`Source`]s side by side: one for each scenario with a load of its own, and one for
//! `[load]`. Each has its own range of processes.

use std::io;
use std::ops::Range;
use std::time::Duration;

use base::Time;
use history::{Invocation, Phase};
use workload::scenario::ScenarioLoad;
use workload::{Continuation, Generator};

use crate::pauses::Pauses;
use crate::shard::Shard;
use crate::source::{NextOperation, OperationOrigin, Source};
use crate::stage::{Limit, Stage, Work};

/// With several sources, each numbers its operations from here, and they get their real index in the
/// order in which they begin.
const UNNUMBERED: u64 = 1 << 62;

/// The sources of one engine in one stage.
pub(crate) struct Sources<'a> {
    parts: Vec<Part<'a>>,
    /// The loads of scenarios that have not begun, each with its index and its first process of all engines.
    waiting: Vec<(usize, ScenarioLoad, u64)>,
    /// When the time of the stage is over.
    deadline: Time,
    /// The stage lasts until then, also if all sources are over.
    min_end: Time,
    shard: Shard,
    base: u64,
    /// How many operations have got their real index.
    numbered: u64,
    is_mixed: bool,
}

struct Part<'a> {
    source: Source<'a>,
    /// Among those of the engine.
    processes: Range<u32>,
    /// The index of the scenario's own load.
    load: Option<usize>,
}

impl<'a> Sources<'a> {
    /// As [`Source::for_shard`]. Scenarios with a load of their own take no part in the warm-up.
    pub(crate) fn new(
        stage: Stage<'a>,
        start: Time,
        base: u64,
        processes: usize,
        shard: Shard,
    ) -> io::Result<(Sources<'a>, Option<&'a mut dyn Generator>)> {
        let parts = Vec::new();
        let waiting = Vec::new();
        let mut sources =
            Sources { parts, waiting, deadline: start, min_end: start, shard, base, numbered: 0, is_mixed: false };
        let has_own_loads = |generator: &dyn Generator| generator.sessions().is_some_and(|it| !it.loads().is_empty());
        let shape = stage.work.shape();
        match stage.work {
            Work::Load { profile, generator, limit: Limit::Time(length) }
            | Work::ShapedLoad { profile, generator, limit: Limit::Time(length), .. }
                if has_own_loads(generator) =>
            {
                let sessions = generator.sessions().expect("it has loads");
                let mut first = 0;
                for (index, load) in sessions.loads().iter().enumerate() {
                    sources.waiting.extend((stage.phase == Phase::Load).then(|| (index, load.clone(), first)));
                    first += load.processes as u64;
                }
                sources.deadline = start + length;
                sources.begin_waiting(start)?;
                if sessions.has_shared_load() {
                    let load = (profile, Limit::Time(length), shape);
                    let range = shard.share(first) as u32..processes as u32;
                    let source = Source::for_load(load, start, UNNUMBERED, range.len(), shard.counted_from(first))?;
                    sources.parts.push(Part { source, processes: range, load: None });
                }
                let mut shapes = sessions.loads().iter().map(|load| &load.shape).chain(shape);
                if !shapes.any(|shape| shape.ends_by_count()) {
                    sources.min_end = start + length;
                }
                Ok((Sources { is_mixed: true, ..sources }, Some(generator)))
            }
            work => {
                let (source, generator) = Source::for_shard(work, start, base, processes, shard)?;
                sources.parts.push(Part { source, processes: 0..processes as u32, load: None });
                Ok((sources, generator))
            }
        }
    }

    /// Begins the loads of scenarios that wait for no other any more.
    pub(crate) fn begin_waiting(&mut self, now: Time) -> io::Result<()> {
        while let Some(at) =
            self.waiting.iter().position(|(_, load, _)| self.ready_at(load).is_some_and(|it| it <= now))
        {
            let (index, ScenarioLoad { profile, shape, start, lasts, processes, .. }, first) = self.waiting.remove(at);
            let start = (now + start).min(self.deadline);
            let shard = self.shard;
            let range = shard.share(first) as u32..shard.share(first + processes as u64) as u32;
            let limit = Limit::Time(self.deadline.since(start).min(lasts.unwrap_or(Duration::MAX)));
            let load = (&profile, limit, Some(&shape));
            let source = Source::for_load(load, start, UNNUMBERED, range.len(), shard.counted_from(first))?;
            self.parts.push(Part { source, processes: range, load: Some(index) });
        }
        Ok(())
    }

    /// When the loads that this one waits for are over, if that is known.
    fn ready_at(&self, load: &ScenarioLoad) -> Option<Time> {
        let end = |index| self.parts.iter().find(|part| part.load == Some(index))?.source.over_at();
        load.after.iter().try_fold(Time::ZERO, |ready, index| Some(ready.max(end(*index)?)))
    }

    /// How many users run under the load of this process, and under all loads. Each engine has its share.
    pub(crate) fn running(&self, process: u32, now: Time) -> [u32; 2] {
        let count = |part: &Part<'_>| part.source.running(now) as u32 * self.shard.of;
        let own = self.parts.iter().filter(|part| part.processes.contains(&process));
        [own.map(count).sum(), self.parts.iter().map(count).sum()]
    }

    fn all(&self) -> impl Iterator<Item = &Source<'a>> {
        self.parts.iter().map(|part| &part.source)
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut Source<'a>> {
        self.parts.iter_mut().map(|part| &mut part.source)
    }

    fn number(&mut self, index: &mut u64) {
        if self.is_mixed && *index >= UNNUMBERED {
            *index = self.base + self.shard.nth(self.numbered);
            self.numbered += 1;
        }
    }

    pub(crate) fn take(&mut self, now: Time) -> Option<NextOperation> {
        let mut next = self.parts.iter_mut().find_map(|Part { source, processes, .. }| {
            source.take(now).map(|next| NextOperation { process: next.process + processes.start, ..next })
        })?;
        if let OperationOrigin::Scheduled(index) | OperationOrigin::Again(index) = &mut next.what {
            self.number(index);
        }
        Some(next)
    }

    /// As [`Source::pop_expired`], and one of the processes that should have sent it.
    pub(crate) fn pop_expired(&mut self, deadline: Time) -> Option<(u64, Time, u32)> {
        let pop = |part: &mut Part<'_>| Some((part.source.pop_expired(deadline)?, part.processes.start));
        let ((mut index, due), process) = self.parts.iter_mut().find_map(pop)?;
        self.number(&mut index);
        Some((index, due, self.shard.nth(process.into()) as u32))
    }

    pub(crate) fn on_response(&mut self, process: u32, now: Time, rest: Continuation) {
        if let Some(part) = self.parts.iter_mut().find(|part| part.processes.contains(&process)) {
            part.source.on_response(process - part.processes.start, now, rest);
        }
    }

    /// Only the last source runs in the warm-up, so the users in the middle of a scenario are its own.
    pub(crate) fn take_pauses(&mut self) -> Pauses {
        self.all_mut().last().map(Source::take_pauses).unwrap_or_default()
    }

    pub(crate) fn resume(&mut self, paused: Pauses, start: Time) {
        if let Some(source) = self.all_mut().last() {
            source.resume(paused, start);
        }
    }

    pub(crate) fn limit_rotation(&mut self, rotation: Option<usize>) {
        self.all_mut().for_each(|source| source.limit_rotation(rotation));
    }

    pub(crate) fn fix_nodes(&mut self, nodes: usize) {
        self.all_mut().for_each(|source| source.fix_nodes(nodes));
    }

    pub(crate) fn admit(&mut self, now: Time) -> u64 {
        self.all_mut().map(|source| source.admit(now)).sum()
    }

    pub(crate) fn stop(&mut self, now: Time) {
        self.min_end = self.min_end.min(now);
        self.waiting.clear();
        self.all_mut().for_each(|source| source.stop(now));
    }

    /// Only the loads that last until the end of the stage go on. Another one, such as a spike, keeps its length.
    pub(crate) fn set_overtime(&mut self, now: Time, overtime: Duration) {
        let deadline = self.deadline;
        let last_sources = self.all_mut().filter(|source| source.planned_end().is_some_and(|end| end >= deadline));
        last_sources.for_each(|source| source.set_overtime(now, overtime));
    }

    pub(crate) fn listed(&self, place: u32) -> Option<Invocation> {
        self.all().find_map(|source| source.listed(place))
    }

    pub(crate) fn length(&self) -> usize {
        self.all().map(Source::length).sum()
    }

    pub(crate) fn next(&self) -> Option<Time> {
        self.all()
            .filter_map(Source::next)
            .chain(self.waiting.iter().filter_map(|(_, load, _)| self.ready_at(load)))
            .min()
    }

    pub(crate) fn oldest(&self) -> Option<Time> {
        self.all().filter_map(Source::oldest).min()
    }

    pub(crate) fn queued(&self) -> usize {
        self.all().map(Source::queued).sum()
    }

    pub(crate) fn is_over(&self, now: Time) -> bool {
        self.waiting.is_empty() && self.all().all(|source| source.is_over(now)) && now >= self.min_end
    }

    pub(crate) fn end(&self) -> Time {
        self.all().map(Source::end).fold(self.min_end, Time::max)
    }

    pub(crate) fn indices(&self) -> u64 {
        if self.is_mixed { self.shard.end(self.numbered) } else { self.all().map(Source::indices).sum() }
    }
}
