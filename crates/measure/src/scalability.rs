//! Fits the universal scalability law to throughputs measured at several sizes (Gunther 2007,
//! "Guerrilla Capacity Planning", chapter 4).
//!
//! X(N) = λN / (1 + σ(N - 1) + κN(N - 1)), where λ is the throughput of one worker, σ the serial
//! fraction (contention), and κ the cost per pair of workers (coherency). With κ > 0, throughput
//! peaks and then falls.
//!
//! N / X(N) is a polynomial in N, so linear least squares suffice. Errors are weighted relative to
//! X, because noise from a shared machine is multiplicative.

use std::ops::RangeInclusive;

use base::Seed;

/// The minimum number of distinct sizes for fitting three parameters.
pub const MIN_SIZES: usize = 6;

/// The fit is not extrapolated beyond this multiple of the largest measured size.
pub const REACH: f64 = 2.0;

/// The number of bootstrap resamples for a confidence interval.
const RESAMPLES: u64 = 1000;

/// The share of resamples cut from each end of an interval. A bootstrap of seven points
/// underestimates the variance: this share gives 95 % coverage, and the usual 0.025 only 91 %.
const TAIL_SHARE: f64 = 0.01;

/// The fitted parameters.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ScalabilityLaw {
    /// The throughput of one worker.
    pub lambda: f64,
    /// The serial fraction (contention).
    pub sigma: f64,
    /// The cost per pair of workers (coherency).
    pub kappa: f64,
}

/// A fit with its bootstrap distribution.
#[derive(Clone, Debug, PartialEq)]
pub struct ScalabilityFit {
    /// The best fit.
    pub law: ScalabilityLaw,
    /// The fits of the bootstrap resamples, in no order.
    resampled: Vec<ScalabilityLaw>,
    largest: f64,
}

/// Where throughput is greatest.
#[derive(Clone, Debug, PartialEq)]
pub enum ScalabilityPeak {
    /// At this size, with a 95 % interval. An interval that ends at [`REACH`] is open-ended.
    At(f64, RangeInclusive<f64>),
    /// Beyond the range of extrapolation ([`REACH`]), or too uncertain.
    NotInReach,
}

impl ScalabilityLaw {
    /// Throughput at a size.
    pub fn throughput(&self, size: f64) -> f64 {
        self.lambda * size / (1.0 + self.sigma * (size - 1.0) + self.kappa * size * (size - 1.0))
    }

    /// The size with the greatest throughput; infinite if it always grows.
    fn peak(&self) -> f64 {
        if self.kappa > 0.0 { ((1.0 - self.sigma).max(0.0) / self.kappa).sqrt().max(1.0) } else { f64::INFINITY }
    }

    /// A least-squares fit to (size, throughput) points, with σ, κ ≥ 0.
    fn fit(points: &[(f64, f64)]) -> Option<ScalabilityLaw> {
        // The terms are 1/λ, σ/λ and κ/λ. The best subset without negative coefficients wins.
        let terms: [&[usize]; 4] = [&[0, 1, 2], &[0, 2], &[0, 1], &[0]];
        let fits = terms.iter().filter_map(|terms| least_squares(points, terms));
        let feasible = fits.filter(|(coeffs, _)| coeffs[0] > 0.0 && coeffs[1] >= 0.0 && coeffs[2] >= 0.0);
        let ([a, b, c], _) = feasible.min_by(|x, y| x.1.total_cmp(&y.1))?;
        Some(ScalabilityLaw { lambda: 1.0 / a, sigma: b / a, kappa: c / a })
    }
}

impl ScalabilityFit {
    /// Fits points of size and throughput. `None` with fewer than [`MIN_SIZES`] different sizes,
    /// or with a number that is not positive and finite.
    pub fn from_points(points: &[(f64, f64)], seed: Seed) -> Option<ScalabilityFit> {
        let usable = |x: f64| x.is_finite() && x > 0.0;
        if sizes(points) < MIN_SIZES || !points.iter().all(|&(size, rate)| usable(size) && usable(rate)) {
            return None;
        }
        let mut rng = seed.rng();
        let mut resample = || points.iter().map(|_| *rng.pick(points)).collect::<Vec<_>>();
        // Fewer than four sizes would fit three parameters exactly, whatever the noise.
        let samples = (0..RESAMPLES).map(|_| resample()).filter(|sample| sizes(sample) >= 4);
        Some(ScalabilityFit {
            law: ScalabilityLaw::fit(points)?,
            resampled: samples.filter_map(|sample| ScalabilityLaw::fit(&sample)).collect(),
            largest: points.iter().map(|point| point.0).fold(0.0, f64::max),
        })
    }

    /// The throughput at a size, with a 95 % interval. `None` beyond [`REACH`].
    pub fn throughput(&self, size: f64) -> Option<(f64, RangeInclusive<f64>)> {
        let interval = || self.interval(|law| law.throughput(size));
        (size <= self.largest * REACH).then(|| (self.law.throughput(size), interval()))
    }

    /// Where throughput is greatest, if that is in reach.
    pub fn peak(&self) -> ScalabilityPeak {
        let peak = self.law.peak();
        let reach = self.largest * REACH;
        if peak > reach {
            return ScalabilityPeak::NotInReach;
        }
        ScalabilityPeak::At(peak, self.interval(|law| law.peak().min(reach)))
    }

    /// The largest size for which the fit makes predictions.
    pub fn reach(&self) -> f64 {
        self.largest * REACH
    }

    fn interval(&self, statistic: impl Fn(&ScalabilityLaw) -> f64) -> RangeInclusive<f64> {
        let mut values: Vec<f64> = self.resampled.iter().map(statistic).collect();
        values.sort_by(f64::total_cmp);
        let quantile = |share: f64| values.get((share * values.len() as f64) as usize).copied().unwrap_or(f64::NAN);
        quantile(TAIL_SHARE)..=quantile(1.0 - TAIL_SHARE)
    }
}

/// How many different sizes there are.
fn sizes(points: &[(f64, f64)]) -> usize {
    let mut sizes: Vec<u64> = points.iter().map(|point| point.0.to_bits()).collect();
    sizes.sort_unstable();
    sizes.dedup();
    sizes.len()
}

/// Fits N/X = a + b(N - 1) + cN(N - 1) using only the listed `terms`, weighting each point by
/// (X/N)². Returns `[a, b, c]` and the sum of squared errors.
fn least_squares(points: &[(f64, f64)], terms: &[usize]) -> Option<([f64; 3], f64)> {
    let rows: Vec<[f64; 3]> =
        points.iter().map(|&(n, x)| [1.0, n - 1.0, n * (n - 1.0)].map(|term| term * x / n)).collect();
    // The normal equations, with the right side as the last column: every row should sum up to one.
    let sum = |term_of: &dyn Fn(&[f64; 3]) -> f64| rows.iter().map(term_of).sum::<f64>();
    let equation = |&i: &usize| {
        let left = terms.iter().map(|&j| sum(&|row| row[i] * row[j]));
        left.chain([sum(&|row| row[i])]).collect::<Vec<f64>>()
    };
    let solved = solve(terms.iter().map(equation).collect())?;
    let mut coeffs = [0.0; 3];
    terms.iter().zip(solved).for_each(|(&term, value)| coeffs[term] = value);
    let error = sum(&|row| (row.iter().zip(coeffs).map(|(a, b)| a * b).sum::<f64>() - 1.0).powi(2));
    Some((coeffs, error))
}

/// Gaussian elimination with partial pivoting. `None` if the system is singular.
fn solve(mut rows: Vec<Vec<f64>>) -> Option<Vec<f64>> {
    let size = rows.len();
    for column in 0..size {
        let pivot = (column..size).max_by(|&a, &b| rows[a][column].abs().total_cmp(&rows[b][column].abs()))?;
        rows.swap(column, pivot);
        let pivot_row = rows[column].clone();
        if pivot_row[column].abs() < 1e-300 {
            return None;
        }
        for (_, row) in rows.iter_mut().enumerate().filter(|(index, _)| *index != column) {
            let factor = row[column] / pivot_row[column];
            row.iter_mut().zip(&pivot_row).for_each(|(value, entry)| *value -= factor * entry);
        }
    }
    Some(rows.iter().enumerate().map(|(index, row)| row[size] / row[index]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAW: ScalabilityLaw = ScalabilityLaw { lambda: 1000.0, sigma: 0.05, kappa: 0.002 };

    /// What the law says at these sizes, each with an error of up to `noise`.
    fn measured(law: ScalabilityLaw, sizes: &[f64], noise: f64, seed: u64) -> Vec<(f64, f64)> {
        let mut rng = Seed(seed).rng();
        sizes.iter().map(|&n| (n, law.throughput(n) * (1.0 + noise * (2.0 * rng.unit() - 1.0)))).collect()
    }

    const SIZES: [f64; 7] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0];

    #[test]
    fn exact_points_give_the_law_back() {
        let fit = ScalabilityFit::from_points(&measured(LAW, &SIZES, 0.0, 1), Seed(1)).expect("seven sizes");
        let close = |a: f64, b: f64| (a - b).abs() < 1e-6 * b;
        assert!(close(fit.law.lambda, 1000.0) && close(fit.law.sigma, 0.05) && close(fit.law.kappa, 0.002), "{fit:?}");
        // √(0.95 / 0.002)
        assert!(matches!(fit.peak(), ScalabilityPeak::At(peak, _) if close(peak, 21.794_494_7)), "{:?}", fit.peak());
    }

    #[test]
    fn the_peak_lies_in_its_interval_most_of_the_time() {
        let held = (0..200).filter(|&seed| {
            let fit = ScalabilityFit::from_points(&measured(LAW, &SIZES, 0.05, seed), Seed(seed)).expect("seven sizes");
            matches!(fit.peak(), ScalabilityPeak::At(_, interval) if interval.contains(&LAW.peak()))
        });
        let held = held.count();
        assert!(held >= 180, "{held} of 200, 190 are expected");
    }

    #[test]
    fn it_does_not_speak_of_what_is_far_beyond_the_points() {
        let linear = ScalabilityLaw { lambda: 100.0, sigma: 0.0, kappa: 0.0 };
        let fit = ScalabilityFit::from_points(&measured(linear, &SIZES, 0.0, 1), Seed(1)).expect("seven sizes");
        assert_eq!(fit.peak(), ScalabilityPeak::NotInReach);
        assert!(fit.throughput(128.0).is_some_and(|(rate, _)| (rate - 12_800.0).abs() < 1.0));
        assert_eq!(fit.throughput(129.0), None);
        let late = ScalabilityLaw { lambda: 100.0, sigma: 0.0, kappa: 1e-5 };
        let fit = ScalabilityFit::from_points(&measured(late, &SIZES, 0.0, 1), Seed(1)).expect("seven sizes");
        assert_eq!(fit.peak(), ScalabilityPeak::NotInReach, "it is at 316");
    }

    #[test]
    fn few_or_impossible_points_give_no_law() {
        assert_eq!(ScalabilityFit::from_points(&measured(LAW, &SIZES[..5], 0.0, 1), Seed(1)), None);
        assert_eq!(ScalabilityFit::from_points(&[(1.0, 5.0); 9], Seed(1)), None);
        let mut points = measured(LAW, &SIZES, 0.0, 1);
        points[3].1 = 0.0;
        assert_eq!(ScalabilityFit::from_points(&points, Seed(1)), None);
    }
}
