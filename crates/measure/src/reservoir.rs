//! A random sample of bounded size, so that a long load needs no more memory than a short one.

/// Keeps all values up to a capacity, and beyond it each with the same chance (Vitter's algorithm R).
/// The same values in the same order give the same sample.
#[derive(Clone, Debug, Default)]
pub struct Reservoir {
    kept: Vec<u32>,
    count: u64,
}

impl Reservoir {
    /// Adds a value. `capacity` must be the same in each call.
    pub fn add(&mut self, value: u32, capacity: usize) {
        self.count += 1;
        if self.kept.len() < capacity {
            if self.kept.len() == self.kept.capacity() {
                self.kept.reserve_exact(self.kept.len().max(4).min(capacity - self.kept.len()));
            }
            return self.kept.push(value);
        }
        let position = base::mix(self.count, value.into()) % self.count;
        if let Some(replaced) = self.kept.get_mut(position as usize) {
            *replaced = value;
        }
    }

    /// How many values were added.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Sorts the sample.
    pub fn sort(&mut self) {
        self.kept.sort_unstable();
    }

    /// The value that stands for the one with this index among all. `None` beyond the last.
    pub fn get(&self, index: u64) -> Option<u32> {
        let position = (u128::from(index) * self.kept.len() as u128).checked_div(self.count.into())?;
        self.kept.get(position as usize).copied()
    }

    /// Each value of the sample, and how many it stands for. Those numbers add up to [`count`](Self::count).
    pub fn weighted(&self) -> impl Iterator<Item = (u32, u64)> {
        let length = (self.kept.len() as u64).max(1);
        let weight = self.count / length;
        let remainder = self.count % length;
        self.kept.iter().zip(0..).map(move |(value, index)| (*value, weight + u64::from(index < remainder)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sorted_sample(count: u32, capacity: usize) -> Reservoir {
        let mut reservoir = Reservoir::default();
        (0..count).for_each(|value| reservoir.add(value, capacity));
        reservoir.sort();
        reservoir
    }

    #[test]
    fn up_to_its_capacity_it_is_exact() {
        let reservoir = sorted_sample(100, 100);
        assert!(reservoir.weighted().eq((0..100).map(|value| (value, 1))));
        assert_eq!([0, 42, 99, 100].map(|index| reservoir.get(index)), [Some(0), Some(42), Some(99), None]);
    }

    #[test]
    fn beyond_its_capacity_it_keeps_the_count_and_the_quantiles() {
        let reservoir = sorted_sample(1_000_003, 10_000);
        assert_eq!(reservoir.weighted().count(), 10_000);
        assert_eq!(reservoir.weighted().map(|(_, weight)| weight).sum::<u64>(), 1_000_003);
        for index in [10_000, 500_000, 990_000] {
            assert!(reservoir.get(index).unwrap().abs_diff(index as u32) < 15_000);
        }
    }
}
