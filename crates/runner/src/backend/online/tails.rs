//! Merges the records that several load threads are writing into one stream, ordered by time.

use std::collections::VecDeque;
use std::io;

use base::Time;
use history::{Datum, Tail, TailEvent};

/// Follows several recorders. An event is passed on once all recorders have reached its time.
#[derive(Debug)]
pub struct MergedTails {
    all: Vec<TailFollower>,
}

#[derive(Debug)]
struct TailFollower {
    tail: Tail,
    /// Events that were read and not yet passed on.
    waiting: VecDeque<(TailEvent, Datum)>,
    /// The invocation time of the newest operation that it has read.
    reached: Time,
}

impl MergedTails {
    /// Follows all these recorders.
    pub fn new(tails: impl IntoIterator<Item = Tail>) -> MergedTails {
        let follower = |tail| TailFollower { tail, waiting: VecDeque::new(), reached: Time::ZERO };
        MergedTails { all: tails.into_iter().map(follower).collect() }
    }

    /// As [`Tail::poll`]; false once a recorder has ended.
    ///
    /// # Errors
    /// As [`Tail::poll`].
    pub fn poll(&mut self, report: &mut dyn FnMut(TailEvent, Datum)) -> io::Result<bool> {
        let count = self.all.len() as u32;
        for (number, follower) in (0..).zip(&mut self.all) {
            let TailFollower { tail, waiting, reached } = follower;
            let is_open = tail.poll(&mut |event, body| {
                if let TailEvent::Invoked { at, .. } = event {
                    *reached = at;
                }
                waiting.push_back((with_unique_slot(event, number, count), body));
            })?;
            if !is_open {
                return Ok(false);
            }
        }
        let reached = self.all.iter().map(|follower| follower.reached).min().unwrap_or_default();
        while let Some((event, body)) = self.next(reached) {
            report(event, body);
        }
        Ok(true)
    }

    /// Takes the earliest event, if no earlier one can still arrive.
    fn next(&mut self, reached: Time) -> Option<(TailEvent, Datum)> {
        let heads = self.all.iter_mut().filter_map(|follower| {
            let key = order(&follower.waiting.front()?.0);
            (key.0 <= reached).then_some((key, follower))
        });
        let (_, first) = heads.min_by_key(|(key, _)| *key)?;
        first.waiting.pop_front()
    }
}

/// By time; at the same instant, invocations come first.
fn order(event: &TailEvent) -> (Time, bool) {
    match event {
        TailEvent::Invoked { at, .. } => (*at, false),
        TailEvent::Ended { at, .. } => (*at, true),
    }
}

/// Renumbers the event's slot, so that it is unique across all `count` recorders.
fn with_unique_slot(mut event: TailEvent, number: u32, count: u32) -> TailEvent {
    let (TailEvent::Invoked { slot, .. } | TailEvent::Ended { slot, .. }) = &mut event;
    *slot = *slot * count + number;
    event
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{NodeId, ProcessId};
    use history::{Claim, ClockDomain, Completion, Phase, Recorder, Request};

    fn claim(process: u32, value: u64, sent: u64) -> Claim {
        let process = ProcessId(process);
        let node = NodeId(0);
        let due = Time(sent);
        Claim { process, node, request: Request::write(0, value), due, sent: due, phase: Phase::Load }
    }

    #[test]
    fn several_writers_are_merged_by_time() {
        let dir = tempfile::tempdir().unwrap();
        let make = |writer| Recorder::create(dir.path(), writer, &ClockDomain::default()).unwrap();
        let mut left = make(0);
        let mut right = make(1);
        let mut tails = MergedTails::new([left.tail(), right.tail()]);
        let mut poll = || {
            let mut events = Vec::new();
            assert!(tails.poll(&mut |event, _| events.push(event)).unwrap());
            let show = |event: &TailEvent| match event {
                TailEvent::Invoked { slot, request, at, .. } => format!("{} +{} in {slot}", at.0, request.argument),
                TailEvent::Ended { slot, at, .. } => format!("{} - in {slot}", at.0),
            };
            events.iter().map(show).collect::<Vec<_>>()
        };
        let first = left.claim(&claim(0, 1, 10));
        left.complete(first, Time(12), Completion::ok(0));
        left.claim(&claim(0, 2, 20));
        assert_eq!(poll(), [""; 0], "the other writer may have recorded something earlier");
        right.claim(&claim(1, 3, 11));
        assert_eq!(poll(), ["10 +1 in 0", "11 +3 in 1"]);
        right.claim(&claim(2, 4, 15));
        assert_eq!(poll(), ["12 - in 0", "15 +4 in 3"]);
        right.claim(&claim(3, 5, 30));
        assert_eq!(poll(), ["20 +2 in 2"]);
    }
}
