//! Stores the zones of one key in order of `f`, and finds the greatest `s` of any prefix in
//! logarithmic time.

/// The greatest `s` of some zones, its zone, and the runner-up, so that one zone can be excluded.
#[derive(Clone, Copy, Debug, Default)]
struct TopTwo {
    most: u64,
    whose: u64,
    other: u64,
}

impl TopTwo {
    /// Adds the zone `f`, or raises its `s`.
    #[inline]
    fn raise(&mut self, f: u64, s: u64) {
        if self.whose == f {
            self.most = self.most.max(s);
        } else if s > self.most {
            *self = TopTwo { most: s, whose: f, other: self.most };
        } else {
            self.other = self.other.max(s);
        }
    }

    /// Merges in another set of zones.
    #[inline]
    fn with(&mut self, those: TopTwo) {
        self.raise(those.whose, those.most);
        self.other = self.other.max(those.other);
    }

    /// The greatest `s` excluding the zone `f`.
    #[inline]
    fn but(self, f: u64) -> u64 {
        if self.whose == f { self.other } else { self.most }
    }
}

/// One zone: `f` is the earliest completion, which names it, `s` the latest invocation.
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
    /// A new zone, whose `f` is greater than all before.
    pub(super) fn push(&mut self, f: u64, s: u64) {
        self.list.push(Zone { f, s, top: TopTwo::default() });
        self.grow_node(self.list.len());
    }

    fn grow_node(&mut self, place: usize) {
        let zone = self.list[place - 1];
        let mut top = TopTwo { most: zone.s, whose: zone.f, other: 0 };
        let mut step = 1;
        while step < lowest_bit(place) {
            top.with(self.list[place - step - 1].top);
            step *= 2;
        }
        self.list[place - 1].top = top;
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
        let mut place = index + 1;
        while place <= self.list.len() {
            self.list[place - 1].top.raise(f, s);
            place += lowest_bit(place);
        }
        true
    }

    /// Whether the zone is certainly over: another one that was first seen before `rank` has an
    /// operation that was invoked after this one was seen.
    pub(super) fn is_over(&self, f: u64, rank: u64) -> bool {
        if self.settled.but(f) > f {
            return true;
        }
        let mut place = self.list.partition_point(|zone| zone.f < rank);
        while place > 0 {
            if self.list[place - 1].top.but(f) > f {
                return true;
            }
            place -= lowest_bit(place);
        }
        false
    }

    /// Whether the zone is over for everything that is under way or will come. Conservative: as of
    /// the last [`Zones::settle`].
    pub(super) fn is_done(&self, f: u64) -> bool {
        self.settled.but(f) > f && self.list.first().is_none_or(|first| f < first.f)
    }

    /// Whether all other zones certainly precede this one. False if that was forgotten.
    pub(super) fn is_last(&self, f: u64) -> bool {
        let Ok(index) = self.list.binary_search_by_key(&f, |zone| zone.f) else { return false };
        let others = self.list.iter().rev().map(|zone| zone.f).chain([self.last_settled]);
        others.take(2).find(|other| *other != f).is_some_and(|other| other < self.list[index].s)
    }

    /// Merges the zones below the watermark into the summary, in amortised constant time each.
    pub(super) fn settle(&mut self, watermark: u64) {
        let below = self.list.partition_point(|zone| zone.f < watermark);
        if below == 0 || 2 * below < self.list.len() {
            return;
        }
        for zone in self.list.drain(..below) {
            self.settled.raise(zone.f, zone.s);
            self.last_settled = zone.f;
        }
        (1..=self.list.len()).for_each(|place| self.grow_node(place));
    }

    pub(super) fn len(&self) -> usize {
        self.list.len()
    }
}

fn lowest_bit(place: usize) -> usize {
    place & place.wrapping_neg()
}
