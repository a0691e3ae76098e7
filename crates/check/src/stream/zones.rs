//! Stores the zones of one key in order of `f`, and finds the greatest `s` of any prefix in
//! logarithmic time.

/// The greatest `s` of some zones, its zone, and the runner-up, so that one zone can be excluded.
#[derive(Clone, Copy, Debug, Default)]
struct TopTwo {
    max: u64,
    max_zone: u64,
    runner_up: u64,
}

impl TopTwo {
    /// Adds the zone `f`, or raises its `s`.
    #[inline]
    fn raise(&mut self, f: u64, s: u64) {
        if self.max_zone == f {
            self.max = self.max.max(s);
        } else if s > self.max {
            *self = TopTwo { max: s, max_zone: f, runner_up: self.max };
        } else {
            self.runner_up = self.runner_up.max(s);
        }
    }

    /// Merges in another set of zones.
    #[inline]
    fn merge(&mut self, more: TopTwo) {
        self.raise(more.max_zone, more.max);
        self.runner_up = self.runner_up.max(more.runner_up);
    }

    /// The greatest `s` excluding the zone `f`.
    #[inline]
    fn max_excluding(self, f: u64) -> u64 {
        if self.max_zone == f { self.runner_up } else { self.max }
    }
}

/// One zone: its earliest completion `f`, which identifies it, and its latest invocation `s`.
#[derive(Clone, Copy, Debug)]
struct Zone {
    f: u64,
    s: u64,
    /// A Fenwick tree node, covering as many zones as the lowest bit of its position.
    top: TopTwo,
}

/// The zones of a key.
#[derive(Debug, Default)]
pub(super) struct Zones {
    /// The summary of the zones first seen below the watermark.
    settled: TopTwo,
    /// The greatest `f` of these.
    last_settled: u64,
    /// The others, in order of `f`.
    list: Vec<Zone>,
}

impl Zones {
    /// Adds a zone, whose `f` must be the greatest so far.
    pub(super) fn push(&mut self, f: u64, s: u64) {
        self.list.push(Zone { f, s, top: TopTwo::default() });
        self.grow_node(self.list.len());
    }

    fn grow_node(&mut self, position: usize) {
        let zone = self.list[position - 1];
        let mut top = TopTwo { max: zone.s, max_zone: zone.f, runner_up: 0 };
        let mut step = 1;
        while step < lowest_bit(position) {
            top.merge(self.list[position - step - 1].top);
            step *= 2;
        }
        self.list[position - 1].top = top;
    }

    /// Records an operation invoked at `s` on zone `f`. False if that changes nothing.
    pub(super) fn raise(&mut self, f: u64, s: u64) -> bool {
        let Ok(index) = self.list.binary_search_by_key(&f, |zone| zone.f) else {
            self.settled.raise(f, s);
            return true;
        };
        if self.list[index].s >= s {
            return false;
        }
        self.list[index].s = s;
        let mut position = index + 1;
        while position <= self.list.len() {
            self.list[position - 1].top.raise(f, s);
            position += lowest_bit(position);
        }
        true
    }

    /// Whether the zone was certainly overwritten: another zone, first seen before `rank`, has an
    /// operation that was invoked after `f`.
    pub(super) fn is_overwritten(&self, f: u64, rank: u64) -> bool {
        if self.settled.max_excluding(f) > f {
            return true;
        }
        let mut position = self.list.partition_point(|zone| zone.f < rank);
        while position > 0 {
            if self.list[position - 1].top.max_excluding(f) > f {
                return true;
            }
            position -= lowest_bit(position);
        }
        false
    }

    /// Whether the zone is overwritten for all open and future operations, as of the last
    /// [`Zones::settle`].
    pub(super) fn is_obsolete(&self, f: u64) -> bool {
        self.settled.max_excluding(f) > f && self.list.first().is_none_or(|first| f < first.f)
    }

    /// Whether all other zones certainly precede this one. False if that was forgotten.
    pub(super) fn is_last(&self, f: u64) -> bool {
        let Ok(index) = self.list.binary_search_by_key(&f, |zone| zone.f) else { return false };
        let latest = self.list.iter().rev().map(|zone| zone.f).chain([self.last_settled]);
        latest.take(2).find(|other| *other != f).is_some_and(|other| other < self.list[index].s)
    }

    /// Merges the zones below the watermark into the summary, in amortised constant time each.
    pub(super) fn settle(&mut self, watermark: u64) {
        let count = self.list.partition_point(|zone| zone.f < watermark);
        if count == 0 || 2 * count < self.list.len() {
            return;
        }
        for zone in self.list.drain(..count) {
            self.settled.raise(zone.f, zone.s);
            self.last_settled = zone.f;
        }
        (1..=self.list.len()).for_each(|position| self.grow_node(position));
    }

    pub(super) fn len(&self) -> usize {
        self.list.len()
    }
}

fn lowest_bit(position: usize) -> usize {
    position & position.wrapping_neg()
}
