//! Tests whether one system is faster than another, from runs that were made at different times.
//!
//! The unit is the run, as in [`Paired`](crate::Paired), but all runs of A are compared with all of
//! B. This assumes that both would have the same distribution if the systems were equal, which is
//! stronger than with pairs: a busier machine on one day looks like a real difference.
//!
//! - the test: the exact distribution of the rank sum (Mann & Whitney 1947, "On a test of whether
//!   one of two random variables is stochastically larger than the other");
//! - the estimate: the median of all differences, with the interval that inverts that test (Hodges
//!   & Lehmann 1963).

use crate::median::median;
use crate::paired::{CONFIDENCE, Interval, cumulative, interval};

/// The estimated ratio B / A, from unpaired runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Unpaired {
    /// Median of A.
    pub median_a: f64,
    /// Median of B.
    pub median_b: f64,
    /// B as a multiple of A: the Hodges-Lehmann estimate.
    pub ratio: f64,
    /// The confidence interval of the ratio, or `None` with too few runs for [`CONFIDENCE`].
    pub interval: Option<Interval>,
    /// The two-sided p-value.
    pub p: f64,
}

impl Unpaired {
    /// Compares runs of A with runs of B. `None` if there is none of either, or one has a number
    /// that is not positive and finite.
    pub fn from_runs(a: &[f64], b: &[f64]) -> Option<Unpaired> {
        let usable = |x: &f64| x.is_finite() && *x > 0.0;
        if a.is_empty() || b.is_empty() || !a.iter().chain(b).all(usable) {
            return None;
        }
        let mut ratios: Vec<f64> = a.iter().flat_map(|a| b.iter().map(move |b| (b / a).ln())).collect();
        ratios.sort_by(f64::total_cmp);
        let tail = rank_sum_tail(a.len(), b.len());
        Some(Unpaired {
            median_a: median(a.to_vec()),
            median_b: median(b.to_vec()),
            ratio: median(ratios.clone()).exp(),
            interval: interval(&ratios, &tail),
            p: p_value(&ratios, &tail),
        })
    }

    /// Whether A and B differ by more than chance: p below 5 %.
    pub fn is_resolved(&self) -> bool {
        self.p < 1.0 - CONFIDENCE
    }

    /// The fewest runs of A that can show a significant difference from `runs` runs of B, or `None`
    /// if 20 are not enough.
    pub fn min_runs_against(runs: usize) -> Option<usize> {
        (1..=20).find(|&n| 2.0 * rank_sum_tail(n, runs)[0] <= 1.0 - CONFIDENCE)
    }
}

/// The two-sided p-value of the Mann-Whitney U statistic. Ties count against a difference.
fn p_value(ratios: &[f64], tail: &[f64]) -> f64 {
    let less = ratios.iter().filter(|r| **r < 0.0).count();
    let more = ratios.iter().filter(|r| **r > 0.0).count();
    let rarer = less.min(more) + (ratios.len() - less - more);
    tail.get(rarer).map_or(1.0, |tail| (2.0 * tail).min(1.0))
}

/// The null distribution function of U for samples of `n` and `m`. Its counts are the coefficients
/// of the Gaussian binomial, the product of (1 - q^(m+i)) / (1 - q^i) for i = 1..n.
fn rank_sum_tail(n: usize, m: usize) -> Vec<f64> {
    let mut ways = vec![0.0; n * m + 1];
    ways[0] = 1.0;
    for i in 1..=n {
        (m + i..ways.len()).rev().for_each(|power| ways[power] -= ways[power - m - i]);
        (i..ways.len()).for_each(|power| ways[power] += ways[power - i]);
    }
    let all: f64 = (1..=n).map(|i| (m + i) as f64 / i as f64).product();
    cumulative(ways, all)
}

#[cfg(test)]
mod tests {
    use base::Seed;

    use super::*;

    /// The share of all orders of `n` A and `m` B in which at most `limit` pairs have B below A.
    fn tail_by_force(n: usize, m: usize, limit: usize) -> f64 {
        let orders: Vec<u32> = (0..1u32 << (n + m)).filter(|order| order.count_ones() as usize == n).collect();
        let below = |order: u32| {
            let is_a = |place: usize| order >> place & 1 == 1;
            (0..n + m).filter(|&a| is_a(a)).map(|a| (0..a).filter(|&b| !is_a(b)).count()).sum::<usize>()
        };
        orders.iter().filter(|&&order| below(order) <= limit).count() as f64 / orders.len() as f64
    }

    fn noisy(seed: u64, runs: usize, log: f64) -> Vec<f64> {
        let mut rng = Seed(seed).rng();
        let mut draw = || (0..12).map(|_| rng.below(1 << 20) as f64 / (1 << 20) as f64).sum::<f64>() - 6.0;
        (0..runs).map(|_| 100.0 * (log + 0.2 * draw()).exp()).collect()
    }

    #[test]
    fn the_distribution_is_that_of_all_orders() {
        for (n, m) in [(1, 1), (2, 5), (4, 4), (6, 3)] {
            let tail = rank_sum_tail(n, m);
            for (limit, tail) in tail.iter().enumerate() {
                assert!((tail - tail_by_force(n, m, limit)).abs() < 1e-12, "{n} and {m}, {limit}");
            }
        }
    }

    #[test]
    fn a_thing_differs_from_itself_no_more_often_than_chance_allows() {
        let mut resolved = 0;
        let mut covered = 0;
        for seed in 0..400 {
            let found = Unpaired::from_runs(&noisy(seed, 8, 0.0), &noisy(seed + 1000, 6, 0.3)).expect("compared");
            covered += u32::from(found.interval.is_some_and(|i| i.low <= 0.3f64.exp() && 0.3f64.exp() <= i.high));
            let same = Unpaired::from_runs(&noisy(seed, 8, 0.0), &noisy(seed + 1000, 6, 0.0)).expect("compared");
            resolved += u32::from(same.is_resolved());
        }
        assert!(resolved <= 32, "{resolved} of 400 false alarms, at most 20 are expected");
        assert!(covered >= 368, "{covered} of 400 intervals hold the truth, 380 are expected");
    }

    #[test]
    fn few_runs_resolve_nothing() {
        let far = Unpaired::from_runs(&[1.0, 1.1, 1.2], &[5.0, 5.1, 5.2]).expect("compared");
        assert_eq!((far.is_resolved(), far.interval), (false, None));
        let enough = Unpaired::from_runs(&[1.0, 1.1, 1.2, 1.3], &[5.0, 5.1, 5.2, 5.3]).expect("compared");
        assert_eq!((enough.is_resolved(), enough.p), (true, 2.0 / 70.0));
        assert_eq!(Unpaired::from_runs(&[1.0; 6], &[1.0; 6]).map(|same| same.p), Some(1.0));
        assert_eq!([1, 2, 3, 6].map(Unpaired::min_runs_against), [None, Some(8), Some(5), Some(3)]);
        assert_eq!(Unpaired::from_runs(&[1.0], &[f64::INFINITY]), None);
    }
}
