//! The simulator's event queue, ordered by time.
//!
//! While there are few events, those that are due soon are in a [`LadderQueue`], and later ones
//! (timers, deadlines) are in a sorted list, to which they are mostly appended. That suffices for a
//! cluster of a few servers. With many hundreds of pending events, [`TimerWheels`] take over until
//! the number drops again.
//!
//! Simultaneous events are ordered by a seeded number, so each seed gives one order and every order
//! is possible.

mod ladder;
mod wheels;

use std::collections::VecDeque;

use base::{Time, mix};

use crate::event::{Event, PackedEvent, ParticipantId};
use crate::queue::ladder::{Entry, LadderQueue};
use crate::queue::wheels::TimerWheels;

/// Events within 2^27 ns (about 134 ms) of the epoch count as near. That is longer than most
/// messages take.
const NEAR_HORIZON_NS: u64 = 1 << 27;
/// With more near or far events than this, the timer wheels are used.
const WHEELS_ABOVE: (usize, usize) = (512, 4_096);
/// Below this many events, the timer wheels are not used.
const WHEELS_BELOW: usize = 64;

/// An event beyond the near horizon.
#[derive(Clone, Copy, Debug)]
struct FarEvent {
    at: Time,
    event: PackedEvent,
    order: u32,
}

/// Invariant: while the timer wheels are in use, they hold all events.
#[derive(Clone)]
pub(crate) struct Queue {
    /// The events in `epoch..horizon`. A key is the time since the epoch, then the tie-breaker.
    soon: LadderQueue,
    /// The events beyond the horizon, earliest first.
    later: VecDeque<FarEvent>,
    epoch: Time,
    horizon: Time,
    /// The timer wheels and their number of events, while they are in use.
    wheels: Option<(Box<TimerWheels>, usize)>,
    ties: Ties,
    pushed: u32,
}

/// How simultaneous events are ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ties {
    /// In the order of queueing.
    Fifo,
    /// By a permutation that this number seeds.
    Seeded(u32),
}

impl Queue {
    pub(crate) fn new(ties: Ties) -> Self {
        Queue {
            soon: LadderQueue::new(),
            later: VecDeque::new(),
            epoch: Time::ZERO,
            horizon: Time::ZERO,
            wheels: None,
            ties,
            pushed: 0,
        }
    }

    #[inline]
    pub(crate) fn push(&mut self, at: Time, event: Event) {
        self.push_packed(at, event.pack());
    }

    /// Like `push`. A packed event is passed in a register.
    #[inline(always)]
    pub(crate) fn push_packed(&mut self, at: Time, event: PackedEvent) {
        let order = match self.ties {
            Ties::Fifo => self.pushed,
            Ties::Seeded(seed) => mix(u64::from(seed), u64::from(self.pushed)) as u32,
        };
        self.pushed = self.pushed.wrapping_add(1);
        match &mut self.wheels {
            Some((wheels, count)) => {
                *count += 1;
                wheels.push(at, order, event);
            }
            None => self.insert(at, order, event),
        }
    }

    fn insert(&mut self, at: Time, order: u32, event: PackedEvent) {
        if at < self.epoch {
            self.rewind();
        }
        if at < self.horizon {
            let key = (at.0 - self.epoch.0) << 32 | u64::from(order);
            self.soon.push(Entry { key, event });
        } else {
            let index = self.later.partition_point(|other| (other.at, other.order) <= (at, order));
            self.later.insert(index, FarEvent { at, event, order });
        }
        if self.soon.len() > WHEELS_ABOVE.0 || self.later.len() > WHEELS_ABOVE.1 {
            self.switch_to_wheels();
        }
    }

    /// The next event, if it happens at `end` or before.
    #[inline]
    pub(crate) fn pop_until(&mut self, end: Time) -> Option<(Time, PackedEvent)> {
        if self.wheels.is_some() {
            return self.pop_from_wheels(end);
        }
        let Entry { key, event } = self.soon.next().or_else(|| self.move_horizon(end))?;
        let at = Time(self.epoch.0 + (key >> 32));
        if at > end {
            return None;
        }
        self.soon.remove_next();
        Some((at, event))
    }

    /// Moves the horizon to the next far events, unless they are after `end`.
    #[inline(never)]
    fn move_horizon(&mut self, end: Time) -> Option<Entry> {
        let first = self.later.front().filter(|first| first.at <= end)?;
        self.epoch = first.at;
        self.horizon = Time(first.at.0.saturating_add(NEAR_HORIZON_NS));
        let count = self.later.partition_point(|entry| entry.at < self.horizon);
        let keyed =
            |FarEvent { at, event, order }| Entry { key: (at.0 - self.epoch.0) << 32 | u64::from(order), event };
        self.soon.begin(self.later.drain(..count).map(keyed));
        self.soon.next()
    }

    /// Moves all near events back to `later`, so that the epoch can move backwards.
    #[cold]
    fn rewind(&mut self) {
        for Entry { key, event } in self.soon.take().into_iter().rev() {
            self.later.push_front(FarEvent { at: Time(self.epoch.0 + (key >> 32)), event, order: key as u32 });
        }
        self.epoch = Time::ZERO;
        self.horizon = Time::ZERO;
    }

    fn pop_from_wheels(&mut self, end: Time) -> Option<(Time, PackedEvent)> {
        let (wheels, count) = self.wheels.as_mut()?;
        let (at, _, event) = wheels.pop_until(end)?;
        *count -= 1;
        if *count <= WHEELS_BELOW {
            self.switch_to_ladder();
        }
        Some((at, event))
    }

    /// Moves all events to the timer wheels.
    #[cold]
    fn switch_to_wheels(&mut self) {
        self.rewind();
        let later = std::mem::take(&mut self.later);
        let mut wheels = Box::new(TimerWheels::new(later.front().map_or(Time::ZERO, |first| first.at)));
        let count = later.len();
        later.into_iter().for_each(|FarEvent { at, event, order }| wheels.push(at, order, event));
        self.wheels = Some((wheels, count));
    }

    /// Moves all events out of the timer wheels.
    #[cold]
    fn switch_to_ladder(&mut self) {
        let Some((mut wheels, _)) = self.wheels.take() else { return };
        while let Some((at, order, event)) = wheels.pop_until(Time::MAX) {
            self.later.push_back(FarEvent { at, event, order });
        }
    }

    /// Whether a page with many events has begun since the last call.
    #[inline]
    pub(crate) fn take_busy_page(&mut self) -> bool {
        self.wheels.as_mut().is_some_and(|(wheels, _)| wheels.take_busy_page())
    }

    /// The sender, recipient and slot of each delivery in the current page.
    #[inline]
    pub(crate) fn arrivals(&self) -> impl Iterator<Item = (ParticipantId, ParticipantId, u32)> + '_ {
        self.wheels.iter().flat_map(|(wheels, _)| wheels.arrivals())
    }
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};

    use super::*;

    #[test]
    fn events_come_out_in_order_of_time_however_far_apart() {
        let mut rng = Rng::new(Seed(3));
        for spread in [500, 2_048, 300_000, 20_000_000, 10_000_000_000] {
            let mut queue = Queue::new(Ties::Seeded(1));
            let mut now = 0;
            let mut waiting = std::collections::BTreeMap::<u64, u32>::new();
            for round in 0..20_000 {
                // Grow, hold, then empty the queue; now and then something happens at once.
                if round % 3 != 2 && round < 15_000 {
                    let at = now + if rng.chance(0.1) { 0 } else { rng.below(spread) };
                    queue.push(Time(at), Event::Wake { who: ParticipantId(0) });
                    *waiting.entry(at).or_default() += 1;
                    continue;
                }
                let Some(mut first) = waiting.first_entry() else { break };
                now = *first.key();
                *first.get_mut() -= 1;
                if *first.get() == 0 {
                    first.remove();
                }
                assert!(now == 0 || queue.pop_until(Time(now - 1)).is_none(), "not before its time");
                assert_eq!(queue.pop_until(Time(now + rng.below(spread))).map(|(at, _)| at), Some(Time(now)));
            }
        }
    }

    #[test]
    fn an_event_before_the_epoch_comes_first() {
        for others in [0, 2 * WHEELS_ABOVE.1] {
            let mut queue = Queue::new(Ties::Fifo);
            let mut times = [9_000_000_000, 9_000_000_001, 9_000_300_000, 9_100_000_000, 99_000_000_000];
            let late = std::iter::repeat_n(99_000_000_001, others);
            times.into_iter().chain(late).for_each(|at| queue.push(Time(at), Event::Wake { who: ParticipantId(0) }));
            assert_eq!(queue.pop_until(Time::MAX).map(|(at, _)| at), Some(Time(times[0])));
            times[0] = 4_000_000_000;
            queue.push(Time(times[0]), Event::Wake { who: ParticipantId(0) });
            let order = std::iter::from_fn(|| queue.pop_until(Time::MAX).map(|(at, _)| at.0));
            assert_eq!(order.take(times.len()).collect::<Vec<_>>(), times);
        }
    }

    #[test]
    fn a_crowd_comes_and_goes_and_the_order_stays() {
        let mut rng = Rng::new(Seed(5));
        let mut queue = Queue::new(Ties::Seeded(1));
        let mut now = 0;
        let mut pushed = 0;
        let mut waiting = std::collections::BTreeMap::<(u64, u32), u64>::new();
        let mut crowds = 0;
        for round in 0..40_000u32 {
            let most = if round / 5_000 % 2 == 0 { 20 } else { 4 * WHEELS_ABOVE.0 };
            let was_crowd = queue.wheels.is_some();
            while waiting.len() < most {
                let span = if rng.chance(0.2) { 2_000 } else { 40 };
                let at = now + rng.below(span) * 1_000_000;
                let event = Event::Deadline { operation: pushed }.pack();
                waiting.insert((at, mix(1, u64::from(pushed)) as u32), event.0);
                queue.push_packed(Time(at), event);
                pushed += 1;
            }
            for _ in 0..=rng.below(2) {
                let ((at, _), event) = waiting.pop_first().expect("there are some");
                now = at;
                assert_eq!(queue.pop_until(Time::MAX), Some((Time(at), PackedEvent(event))));
            }
            crowds += u32::from(queue.wheels.is_some() != was_crowd);
        }
        assert!(crowds >= 7, "a crowd came or went {crowds} times");
    }

    #[test]
    fn ties_are_explored_or_kept_in_order() {
        let order = |ties| {
            let mut queue = Queue::new(ties);
            (0..4).for_each(|who| queue.push(Time(7), Event::Wake { who: ParticipantId(who) }));
            std::iter::from_fn(|| queue.pop_until(Time::MAX).map(|(_, event)| event.unpack()))
                .map(|e| format!("{e:?}"))
                .collect::<Vec<_>>()
        };
        let orders: std::collections::BTreeSet<_> = (0..1000).map(|seed| order(Ties::Seeded(seed))).collect();
        assert_eq!(orders.len(), 24, "every order of four events is reached by some seed");
        assert!(order(Ties::Fifo)[0].contains("ParticipantId(0)"));
    }
}
