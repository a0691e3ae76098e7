//! Change point detection: finds where a series of measurements shifts to another level. Pure.
//!
//! Binary segmentation by ranks (Pettitt 1979) proposes candidates. The weakest candidate is then
//! removed repeatedly, until every shift between neighbouring segments is
//!
//! - large enough to matter, and
//! - many standard errors wide. Runs that follow each other share the state of the machine, so the
//!   error is widened by their autocorrelation.
//!
//! Values are compared as logarithms, and outliers are clipped.

use measure::{Unpaired, median};

/// A level must last for this many runs.
const MIN_RUNS: usize = 5;
/// A shift of less than 5 % is not reported.
const MIN_SHIFT: f64 = 0.0488;
/// The minimum rank statistic of a candidate. Five runs above five others give 2.6.
const PROPOSAL_Z: f64 = 2.5;
/// The minimum shift in standard errors. Strict, because every index of several metrics is tested.
const MIN_Z: f64 = 5.5;
/// In median absolute deviations; about 3.4 standard deviations.
const SHARP_DEVIATIONS: f64 = 5.0;
/// The exact rank test compares at most this many runs on each side.
const MAX_COMPARED: usize = 20;

/// The indices at which a new level begins, in order. Values must be positive.
pub(crate) fn find(values: &[f64]) -> Vec<usize> {
    let logs: Vec<f64> = values.iter().map(|value| value.ln()).collect();
    let mut bounds = vec![0];
    propose(&logs, 0, &mut bounds);
    bounds.push(logs.len());
    loop {
        // A candidate found within a longer segment may be a few runs off, so refit it.
        for nth in 1..bounds.len() - 1 {
            bounds[nth] = bounds[nth - 1] + best_fit(&logs[bounds[nth - 1]..bounds[nth + 1]]);
        }
        let scores = bounds.windows(3).map(|at| score(&logs[at[0]..at[1]], &logs[at[1]..at[2]]));
        match scores.enumerate().min_by(|a, b| a.1.total_cmp(&b.1)) {
            Some((weakest, score)) if score < MIN_Z => drop(bounds.remove(weakest + 1)),
            _ => return bounds[1..bounds.len() - 1].to_vec(),
        }
    }
}

/// Whether the two segments hardly overlap. This excludes a busy machine, which spreads values as
/// much as it shifts them.
pub(crate) fn is_sharp(left: &[f64], right: &[f64]) -> bool {
    let [(before, left_spread), (after, right_spread)] = [left, right].map(|values| {
        let level = median(values.iter().map(|value| value.ln()).collect());
        (level, median(values.iter().map(|value| (value.ln() - level).abs()).collect()))
    });
    (after - before).abs() >= SHARP_DEVIATIONS * left_spread.max(right_spread)
}

/// Tests for a shift at a known index, which needs less evidence than searching for one.
pub(crate) fn differ(left: &[f64], right: &[f64]) -> bool {
    let left = &left[left.len().saturating_sub(MAX_COMPARED)..];
    let right = &right[..right.len().min(MAX_COMPARED)];
    Unpaired::from_runs(left, right).is_some_and(|found| found.p < 0.001 && found.ratio.ln().abs() >= MIN_SHIFT)
}

fn propose(values: &[f64], offset: usize, bounds: &mut Vec<usize>) {
    if let Some((at, _)) = best_split(values).filter(|(_, z)| *z >= PROPOSAL_Z) {
        propose(&values[..at], offset, bounds);
        bounds.push(offset + at);
        propose(&values[at..], offset + at, bounds);
    }
}

/// The split with the largest standardized rank sum, and that statistic.
fn best_split(values: &[f64]) -> Option<(usize, f64)> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let centred_rank = |value: &f64| {
        let below = sorted.partition_point(|it| it < value);
        let up_to = sorted.partition_point(|it| it <= value);
        ((below + up_to) as f64 - values.len() as f64) / 2.0
    };
    let ranks: Vec<f64> = values.iter().map(centred_rank).collect();
    largest_cusum(&ranks).map(|(at, sum)| (at, sum / ((values.len() + 1) as f64 / 12.0).sqrt()))
}

/// The split into two levels that leaves the least squared error, with outliers clipped.
fn best_fit(values: &[f64]) -> usize {
    let (at, _) = best_split(values).expect("two segments have enough runs");
    let levels = [median(values[..at].to_vec()), median(values[at..].to_vec())];
    let clipped = values.iter().map(|value| value.clamp(levels[0].min(levels[1]), levels[0].max(levels[1])));
    let mean = clipped.clone().sum::<f64>() / values.len() as f64;
    largest_cusum(&clipped.map(|value| value - mean).collect::<Vec<_>>()).map_or(at, |(at, _)| at)
}

/// The split that maximizes `|sum of the left| / sqrt(left * right)`. The values must sum to zero.
fn largest_cusum(values: &[f64]) -> Option<(usize, f64)> {
    let sums = values.iter().scan(0.0, |sum, value| {
        *sum += value;
        Some(*sum)
    });
    let splits = (1..).zip(sums).filter(|(at, _)| *at >= MIN_RUNS && at + MIN_RUNS <= values.len());
    let scaled = splits.map(|(at, sum): (usize, f64)| (at, sum.abs() / ((at * (values.len() - at)) as f64).sqrt()));
    scaled.max_by(|a, b| a.1.total_cmp(&b.1))
}

/// The shift between two segments in standard errors; 0 if it is too small to matter.
fn score(left: &[f64], right: &[f64]) -> f64 {
    let before = median(left.to_vec());
    let after = median(right.to_vec());
    if (after - before).abs() < MIN_SHIFT {
        return 0.0;
    }
    let residuals = left.iter().map(|value| value - before).chain(right.iter().map(|value| value - after));
    let limit = 5.0 * median(residuals.clone().map(f64::abs).collect());
    let residuals: Vec<f64> = residuals.map(|residual| residual.clamp(-limit, limit)).collect();
    let squares = residuals.iter().map(|it| it * it).sum::<f64>().max(1e-12);
    let runs = residuals.len() as f64;
    // The estimate is biased downwards in short series.
    let correlation = residuals.windows(2).map(|pair| pair[0] * pair[1]).sum::<f64>() / squares + 4.0 / runs;
    let correlation = correlation.clamp(0.0, 0.9);
    let variance = squares / (runs - 2.0) * (1.0 + correlation) / (1.0 - correlation);
    (after - before).abs() / (variance * (1.0 / left.len() as f64 + 1.0 / right.len() as f64)).sqrt()
}

#[cfg(test)]
mod tests {
    use base::Seed;

    use super::*;

    /// Levels with their lengths, under autocorrelated noise; one run in twenty takes twice as long.
    fn series(seed: u64, levels: &[(f64, usize)], noise: f64, correlation: f64) -> Vec<f64> {
        let mut rng = Seed(seed).rng();
        let mut state = 0.0;
        let mut draw = |level: f64| {
            let normal = (0..12).map(|_| rng.below(1 << 20) as f64 / f64::from(1 << 20)).sum::<f64>() - 6.0;
            state = correlation * state + (1.0 - correlation * correlation).sqrt() * normal;
            level * (noise * state).exp() * if rng.below(20) == 0 { 2.0 } else { 1.0 }
        };
        levels.iter().flat_map(|(level, runs)| vec![*level; *runs]).map(&mut draw).collect()
    }

    #[test]
    fn noise_is_no_shift() {
        for (correlation, allowed) in [(0.0, 1), (0.5, 4), (0.8, 12)] {
            let found = (0..200).filter(|seed| !find(&series(*seed, &[(1.0, 100)], 0.15, correlation)).is_empty());
            let found = found.count();
            assert!(found <= allowed, "{found} of 200 series with a correlation of {correlation}");
        }
        assert_eq!(find(&[3.0; 50]), [0; 0]);
        assert_eq!(find(&[]), [0; 0]);
    }

    #[test]
    fn shifts_of_a_fifth_are_found_where_they_are() {
        for (levels, expected) in [
            (&[(1.0, 50), (1.2, 50)][..], &[50][..]),
            (&[(1.0, 90), (1.2, 10)], &[90]),
            (&[(1.0, 30), (1.2, 30), (1.0, 30)], &[30, 60]),
        ] {
            let is_right = |found: Vec<usize>| {
                found.len() == expected.len() && found.iter().zip(expected).all(|(a, b)| a.abs_diff(*b) <= 2)
            };
            let right = (0..100).filter(|seed| is_right(find(&series(*seed, levels, 0.04, 0.2)))).count();
            assert!(right >= 90, "{right} of 100 for {levels:?}");
        }
        assert_eq!(find(&[[1.0; 5], [1.2; 5]].concat()), [5]);
        assert_eq!(find(&[[1.0; 20], [1.02; 20]].concat()), [0; 0], "too small to matter");
    }
}
