//! Tests whether a metric changes over a long run, and estimates the slope with a confidence
//! interval.
//!
//! A leak, a cache that fills, a garbage collector's sawtooth and mere noise may all end higher
//! than they began. They are distinguished as follows:
//!
//! - **Warm-up truncation**: of the cuts up to the middle, take the one that minimizes the squared
//!   residuals of a line over the squared number of remaining points (as MSER does for a level).
//! - **The slope** is the Theil-Sen estimate, the median over all pairs, which resists outliers.
//! - **Significance** is by the Mann-Kendall test, with Sen's confidence interval. Both use the
//!   effective sample size, because neighbouring values are autocorrelated.
//! - **A random walk**, such as memory usage, has a small effective sample size. Its steps must
//!   then also have a significant mean (seven equal steps suffice), or the line must explain nearly
//!   all of the change.
//! - **The change must persist**: it shows between nearly all sixths of the time, and does not slow
//!   to less than half.

use serde::{Deserialize, Serialize};

use crate::median::{median, median_of_sorted};

/// More points are merged down to this number, because the fit compares all pairs.
const MAX_POINTS: usize = 120;
/// With fewer points, noise can look like a trend.
const MIN_POINTS: usize = 45;
/// The candidate warm-up lengths, in eighths of the points.
const CUTS: [usize; 5] = [0, 1, 2, 3, 4];
/// The z-value of a 95 % interval.
const Z_95: f64 = 1.96;
/// A slope this many standard errors from zero is a trend. Chance produces that once in a thousand;
/// the limit is strict because a run has many metrics.
const MIN_Z: f64 = 3.0;
/// The same threshold for the mean step of a random walk, which must pass both.
const MIN_STEP_Z: f64 = 2.6;
/// A rise of this many times the residual spread needs no further test: no random walk is so
/// straight.
const OBVIOUS_RISE: f64 = 20.0;
/// With a smaller effective sample size, a metric is treated as a random walk.
const MIN_EFFECTIVE_SIZE: f64 = 40.0;
/// The change must continue across this many parts of the time.
const PARTS: usize = 6;

/// The value of a metric at one time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    /// Seconds, from any origin.
    pub at: f64,
    /// The metric's value at that time.
    pub value: f64,
}

/// The direction in which a metric moves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TrendDirection {
    /// It grows, with no sign of levelling off.
    Grows,
    /// It falls, with no sign of levelling off.
    Falls,
    /// No relevant change: only noise, or a finished warm-up.
    Steady,
    /// Undecided between growth, warm-up and noise. A longer run would tell.
    #[default]
    TooShort,
}

/// How a metric changes after its warm-up.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Trend {
    /// The direction.
    pub course: TrendDirection,
    /// The change in a second.
    pub per_second: f64,
    /// The lower bound of its 95 % interval.
    pub low: f64,
    /// The upper bound.
    pub high: f64,
    /// How many points there were, the warm-up included.
    pub points: usize,
    /// The median value.
    pub level: f64,
    /// The start of the fitted range, after the warm-up.
    pub start: f64,
    /// The end of the fitted range.
    pub end: f64,
}

impl Trend {
    /// Fits a trend to points in order of time, at about equal distances. `min_change` maps the
    /// median value to the smallest change over the whole time that is reported.
    pub fn new(points: &[Point], min_change: impl Fn(f64) -> f64) -> Trend {
        let downsampled = downsample(points);
        let lines = CUTS.iter().map(|cut| Line::fit(&downsampled[downsampled.len() * cut / 8..]));
        let line = lines.min_by(|a, b| a.fit_error().total_cmp(&b.fit_error())).expect("there are cuts");
        let mut trend = line.trend();
        trend.points = points.len();
        let min_change = min_change(trend.level);
        // The threshold is for the whole time, so the slope is extrapolated over the warm-up.
        let duration = downsampled.last().map_or(0.0, |last| last.at - downsampled[0].at);
        let change = (trend.per_second * duration).abs();
        trend.course = match line.z_score() {
            _ if !trend.has_enough() => TrendDirection::TooShort,
            z_score if z_score.abs() < MIN_Z || change < min_change => {
                let is_inconclusive = (trend.high - trend.low) * (trend.end - trend.start) > 6.0 * min_change;
                if is_inconclusive { TrendDirection::TooShort } else { TrendDirection::Steady }
            }
            _ if !line.is_sustained() || slows_down(&downsampled) => TrendDirection::TooShort,
            z_score if z_score > 0.0 => TrendDirection::Grows,
            _ => TrendDirection::Falls,
        };
        trend
    }

    /// The change over the fitted range.
    pub fn change(&self) -> f64 {
        self.per_second * (self.end - self.start)
    }

    /// Whether there were enough points for a result.
    pub fn has_enough(&self) -> bool {
        self.points >= MIN_POINTS
    }
}

/// A straight line through points.
struct Line<'a> {
    points: &'a [Point],
    /// The slopes between all pairs of points, sorted.
    slopes: Vec<f64>,
    slope: f64,
    /// How far each point lies above the line.
    residuals: Vec<f64>,
    effective_size: f64,
}

impl Line<'_> {
    fn fit(points: &[Point]) -> Line<'_> {
        let pairs = points.iter().enumerate().flat_map(|(i, a)| points[i + 1..].iter().map(move |b| (a, b)));
        let pairs = pairs.filter(|(a, b)| b.at > a.at);
        let mut slopes: Vec<f64> = pairs.map(|(a, b)| (b.value - a.value) / (b.at - a.at)).collect();
        slopes.sort_unstable_by(f64::total_cmp);
        let slope = median_of_sorted(&slopes);
        let intercepts: Vec<f64> = points.iter().map(|point| point.value - slope * point.at).collect();
        let offset = median(intercepts.to_vec());
        let residuals: Vec<f64> = intercepts.iter().map(|it| it - offset).collect();
        Line { points, slopes, slope, effective_size: effective_size(&residuals), residuals }
    }

    fn fit_error(&self) -> f64 {
        squares(&self.residuals) / (self.points.len() as f64).powi(2).max(1.0)
    }

    /// The standard error of Kendall's S under the null hypothesis, corrected for autocorrelation.
    fn error(&self) -> f64 {
        let n = self.points.len() as f64;
        (n * (n - 1.0) * (2.0 * n + 5.0) / 18.0 * n / self.effective_size).sqrt()
    }

    /// The Mann-Kendall z-score.
    fn z_score(&self) -> f64 {
        let rising = self.slopes.iter().filter(|slope| **slope > 0.0).count() as f64;
        let falling = self.slopes.iter().filter(|slope| **slope < 0.0).count() as f64;
        let kendall_s = rising - falling;
        if kendall_s == 0.0 { 0.0 } else { (kendall_s - kendall_s.signum()) / self.error() }
    }

    fn trend(&self) -> Trend {
        let pairs = self.slopes.len() as f64;
        let margin = Z_95 * self.error();
        let slope_at_rank = |rank: f64| {
            let last = self.slopes.len().saturating_sub(1) as f64;
            self.slopes.get(rank.clamp(0.0, last) as usize).copied().unwrap_or(0.0)
        };
        Trend {
            course: TrendDirection::TooShort,
            points: self.points.len(),
            per_second: self.slope,
            low: slope_at_rank((pairs - margin) / 2.0 - 1.0),
            high: slope_at_rank((pairs + margin) / 2.0),
            level: median(self.points.iter().map(|point| point.value).collect()),
            start: self.points.first().map_or(0.0, |point| point.at),
            end: self.points.last().map_or(0.0, |point| point.at),
        }
    }

    fn is_sustained(&self) -> bool {
        let parts = (0..PARTS).map(|part| part_of(self.points, part, PARTS));
        let parts: Vec<f64> = parts.map(|part| median(part.iter().map(|point| point.value).collect())).collect();
        let trend = self.trend();
        let expected = trend.change() / PARTS as f64;
        let flat_parts = parts.windows(2).filter(|pair| (pair[1] - pair[0]) / expected < 0.25).count();
        let is_obvious = || trend.change().abs() > OBVIOUS_RISE * self.residual_spread();
        flat_parts <= 1 && (self.effective_size >= MIN_EFFECTIVE_SIZE || self.has_drift() || is_obvious())
    }

    /// The RMS of the median residuals of twelve parts, which ignores short spikes.
    fn residual_spread(&self) -> f64 {
        let parts = (0..2 * PARTS).map(|part| median(part_of(&self.residuals, part, 2 * PARTS).to_vec()));
        let parts: Vec<f64> = parts.collect();
        (squares(&parts) / parts.len() as f64).sqrt()
    }

    /// Whether the mean step is significantly different from zero.
    fn has_drift(&self) -> bool {
        let steps: Vec<f64> = self.points.windows(2).map(|pair| pair[1].value - pair[0].value).collect();
        let count = steps.len() as f64;
        let mean = steps.iter().sum::<f64>() / count;
        let spread = (steps.iter().map(|step| (step - mean).powi(2)).sum::<f64>() / (count - 1.0)).sqrt();
        mean.abs() * count.sqrt() > MIN_STEP_Z * spread
    }
}

/// Whether the last quarter changes significantly less than half as much as the second, as when a
/// cache fills up.
fn slows_down(points: &[Point]) -> bool {
    let quarter = |quarter: usize| {
        let line = Line::fit(part_of(points, quarter, 4));
        let count = line.points.len() as f64;
        // The standard error of a line's rise over evenly spaced points.
        let error = (12.0 * squares(&line.residuals) / count / line.effective_size).sqrt();
        (line.trend().change(), error)
    };
    let (second, second_error) = quarter(1);
    let (last, last_error) = quarter(3);
    let error = last_error.hypot(second_error / 2.0);
    last.abs() + 2.0 * error < second.abs() / 2.0
}

fn part_of<T>(points: &[T], part: usize, parts: usize) -> &[T] {
    &points[points.len() * part / parts..points.len() * (part + 1) / parts]
}

/// The effective sample size, from the autocorrelations summed while adjacent pairs of them are
/// positive (Geyer, 1992).
fn effective_size(values: &[f64]) -> f64 {
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count.max(1.0);
    let values: Vec<f64> = values.iter().map(|value| value - mean).collect();
    let total = squares(&values);
    if total <= 0.0 {
        return count.max(1.0);
    }
    let correlation =
        |lag: usize| values.iter().zip(&values[lag..]).map(|(early, late)| early * late).sum::<f64>() / total;
    let pairs = (1..values.len() / 2).step_by(2).map(|lag| correlation(lag) + correlation(lag + 1));
    let sum: f64 = pairs.take_while(|pair| *pair > 0.0).sum();
    (count / (1.0 + 2.0 * sum)).clamp(2.0, count.max(2.0))
}

/// Downsamples to at most [`MAX_POINTS`] by taking medians of neighbours.
fn downsample(points: &[Point]) -> Vec<Point> {
    let group_size = points.len().div_ceil(MAX_POINTS).max(1);
    let groups = points.chunks_exact(group_size);
    let merge = |group: &[Point]| Point {
        at: median(group.iter().map(|point| point.at).collect()),
        value: median(group.iter().map(|point| point.value).collect()),
    };
    groups.map(merge).collect()
}

fn squares(values: &[f64]) -> f64 {
    values.iter().map(|value| value * value).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The same noise in every run: between -1 and 1.
    fn noise(place: usize) -> f64 {
        let mixed = (place as u64 + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let mixed = (mixed ^ (mixed >> 29)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        (mixed >> 11) as f64 / (1u64 << 52) as f64 - 1.0
    }

    /// Two minutes, a point a second; 5 % of the level matters.
    fn checked(value: impl Fn(f64) -> f64) -> Trend {
        let points: Vec<Point> = (0..120).map(|at| Point { at: f64::from(at), value: value(f64::from(at)) }).collect();
        Trend::new(&points, |level| level * 0.05)
    }

    fn course(value: impl Fn(f64) -> f64) -> TrendDirection {
        checked(value).course
    }

    #[test]
    fn a_leak_is_found_and_its_rate_lies_in_the_interval() {
        let trend = checked(|at| 100.0 + at / 3.0 + noise(at as usize));
        assert_eq!(trend.course, TrendDirection::Grows);
        assert!(trend.low < 1.0 / 3.0 && 1.0 / 3.0 < trend.high && trend.high - trend.low < 0.02, "{trend:?}");
        assert_eq!(course(|at| 100.0 - at / 3.0 + noise(at as usize)), TrendDirection::Falls);
        assert_eq!(
            course(|at| 100.0 + (at / 12.0).floor() * 4.0),
            TrendDirection::Grows,
            "in steps, as allocators grow"
        );
        assert_eq!(
            course(|at| 100.0 + at / 3.0 + 50.0 * (1.0 - (-at / 10.0).exp())),
            TrendDirection::Grows,
            "after a warm-up"
        );
        let loud = |at: f64| if at < 55.0 { 6.0 } else { 0.3 };
        let slow = checked(|at| 100.0 + at / 14.0 + loud(at) * noise(at as usize));
        assert_eq!(
            slow.course,
            TrendDirection::Grows,
            "what the whole run makes of it counts, not what is left of it: {slow:?}"
        );
    }

    #[test]
    fn what_comes_to_an_end_is_no_leak() {
        assert_eq!(
            course(|at| 100.0 + 50.0 * (1.0 - (-at / 15.0).exp())),
            TrendDirection::Steady,
            "a cache that is full"
        );
        assert_eq!(
            course(|at| 100.0 + 50.0 * (1.0 - (-at / 60.0).exp())),
            TrendDirection::TooShort,
            "one that still fills"
        );
        assert_ne!(course(|at| if at < 70.0 { 100.0 } else { 130.0 }), TrendDirection::Grows, "one step");
        assert_ne!(
            course(|at| 100.0 + 20.0 * ((at > 30.0) as u8 + (at > 95.0) as u8) as f64),
            TrendDirection::Grows,
            "two"
        );
    }

    #[test]
    fn noise_is_no_leak() {
        assert_eq!(course(|_| 100.0), TrendDirection::Steady);
        assert_eq!(course(|at| 100.0 + 4.0 * noise(at as usize)), TrendDirection::Steady);
        assert_eq!(course(|at| 100.0 + 50.0 * (at / 8.0).fract()), TrendDirection::Steady, "a collector's teeth");
        let walk = |at: f64| 100.0 + (0..at as usize).map(|step| 2.0 * noise(step)).sum::<f64>();
        assert_ne!(course(walk), TrendDirection::Grows, "a random walk");
    }

    #[test]
    fn few_points_say_nothing() {
        let points: Vec<Point> = (0..30).map(|at| Point { at: f64::from(at), value: f64::from(at) }).collect();
        assert_eq!(Trend::new(&points, |_| 1.0).course, TrendDirection::TooShort);
        assert_eq!(Trend::new(&[], |_| 1.0).course, TrendDirection::TooShort);
    }
}
