use std::collections::VecDeque;
use std::io;

use base::Time;
use history::{Datum, Tail, Told};

/// The records of several writers while they are written, as one stream of events in the order of
/// time.
///
/// What one writer recorded is told once all others have come as far. With one writer it is its
/// [`Tail`].
#[derive(Debug)]
pub struct Tails {
    all: Vec<Follower>,
}

#[derive(Debug)]
struct Follower {
    tail: Tail,
    /// Read and not yet told.
    waiting: VecDeque<(Told, Datum)>,
    /// When the newest operation began that it has read.
    reached: Time,
}

impl Tails {
    /// Follows all of these.
    pub fn new(tails: impl IntoIterator<Item = Tail>) -> Tails {
        let follower = |tail| Follower { tail, waiting: VecDeque::new(), reached: Time::ZERO };
        Tails { all: tails.into_iter().map(follower).collect() }
    }

    /// As [`Tail::poll_bodies`]; false once a recorder has ended.
    ///
    /// # Errors
    /// As [`Tail::poll_bodies`].
    pub fn poll_bodies(&mut self, told: &mut dyn FnMut(Told, Datum)) -> io::Result<bool> {
        let count = self.all.len() as u32;
        for (number, follower) in (0..).zip(&mut self.all) {
            let Follower { tail, waiting, reached } = follower;
            let goes_on = tail.poll_bodies(&mut |event, body| {
                if let Told::Invoked { at, .. } = event {
                    *reached = at;
                }
                waiting.push_back((of_writer(event, number, count), body));
            })?;
            if !goes_on {
                return Ok(false);
            }
        }
        let reached = self.all.iter().map(|follower| follower.reached).min().unwrap_or_default();
        while let Some((event, body)) = self.next(reached) {
            told(event, body);
        }
        Ok(true)
    }

    /// Takes the earliest event, if none that is earlier can still come.
    fn next(&mut self, reached: Time) -> Option<(Told, Datum)> {
        let heads = self.all.iter_mut().filter_map(|follower| {
            let key = order(&follower.waiting.front()?.0);
            (key.0 <= reached).then_some((key, follower))
        });
        let (_, first) = heads.min_by_key(|(key, _)| *key)?;
        first.waiting.pop_front()
    }
}

/// By time; at the same instant, invocations come first.
fn order(event: &Told) -> (Time, bool) {
    match event {
        Told::Invoked { at, .. } => (*at, false),
        Told::Ended { at, .. } => (*at, true),
    }
}

/// The same event, with a slot that no other writer's operation has.
fn of_writer(mut event: Told, number: u32, count: u32) -> Told {
    let (Told::Invoked { slot, .. } | Told::Ended { slot, .. }) = &mut event;
    *slot = *slot * count + number;
    event
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{NodeId, ProcessId};
    use history::{Claim, ClockDomain, Completion, Phase, Recorder, Request};

    fn claim(process: u32, value: u64, sent: u64) -> Claim {
        let (process, node, due) = (ProcessId(process), NodeId(0), Time(sent));
        Claim { process, node, request: Request::write(0, value), due, sent: due, phase: Phase::Load }
    }

    #[test]
    fn several_writers_are_told_as_one() {
        let dir = tempfile::tempdir().unwrap();
        let make = |writer| Recorder::create(dir.path(), writer, &ClockDomain::default()).unwrap();
        let (mut left, mut right) = (make(0), make(1));
        let mut tails = Tails::new([left.tail(), right.tail()]);
        let mut poll = || {
            let mut events = Vec::new();
            assert!(tails.poll_bodies(&mut |told, _| events.push(told)).unwrap());
            let show = |told: &Told| match told {
                Told::Invoked { slot, request, at, .. } => format!("{} +{} in {slot}", at.0, request.argument),
                Told::Ended { slot, at, .. } => format!("{} - in {slot}", at.0),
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
