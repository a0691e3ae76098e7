//! Detects overload: when a system fell behind the offered load, and when it was back to normal.
//!
//! This applies to an open loop whose rate changes. In windows of one second:
//!
//! - the system **falls behind** when it is offered more than it had kept up with before, and for
//!   two windows completes less than 90 % of that, leaves 5 % without an answer, or has a median
//!   latency of ten times what it was;
//! - the overload **ends when the load falls** to a rate that it had kept up with;
//! - it is **back to normal** when goodput and p99 are again as they were under the load that it
//!   fell to, for two seconds: [recovery](crate::recovery) as from a fault, but counted from when
//!   the load fell, and compared with the last two seconds of such a load before.

use std::time::Duration;

use crate::histogram::Latency;
use crate::median::median;
use crate::recovery::{LoopMode, RecoveryOutcome, recovered_from_load};
use crate::series::{Series, Span, Window};

/// How a system coped with a load that changes.
#[derive(Clone, Debug, PartialEq)]
pub struct Stress {
    /// The highest offered rate, per second.
    pub asked: f64,
    /// The peak goodput per second, averaged over two seconds.
    pub best: f64,
    /// The first overload; `None` if the system kept up with everything.
    pub overload: Option<Overload>,
}

/// A period in which the offered load exceeded the capacity.
#[derive(Clone, Debug, PartialEq)]
pub struct Overload {
    /// From when it fell behind until the load fell, or the end.
    pub span: Span,
    /// The median goodput during it.
    pub completed: f64,
    /// The highest rate that it had kept up with before.
    pub kept_up: f64,
    /// How long after the load fell everything was back to normal; `None` if the load never fell.
    pub recovered: Option<RecoveryOutcome>,
}

/// The share of the best throughput that is left when a system collapses under load.
pub const COLLAPSE: f64 = 0.5;

impl Stress {
    /// The share of the best throughput that remained beyond capacity.
    pub fn remained(&self) -> Option<f64> {
        self.overload.as_ref().filter(|_| self.best > 0.0).map(|overload| overload.completed / self.best)
    }

    /// Whether more load made the system do far less.
    pub fn collapsed(&self) -> bool {
        self.remained().is_some_and(|remained| remained < COLLAPSE)
    }
}

const WINDOW: Duration = Duration::from_secs(1);
/// The number of windows at the start that define the normal latency.
const BASELINE_WINDOWS: usize = 30;

/// Looks for an overload. `None` for a closed loop, which cannot overload, and for a constant load.
pub(crate) fn stress(series: &Series, mode: LoopMode) -> Option<Stress> {
    let mut windows = series.windows(WINDOW);
    windows.retain(|window| window.length >= WINDOW);
    let offered = || windows.iter().map(offered_rate);
    let peak = offered().fold(0.0, f64::max);
    let load_varies = offered().filter(|offered| *offered < peak / 1.5).count() >= 2;
    if mode == LoopMode::Closed || !load_varies {
        return None;
    }
    let best = windows.windows(2).map(|pair| (pair[0].goodput() + pair[1].goodput()) / 2.0);
    // Draining a backlog after the load has fallen is not sustainable throughput.
    let overload = first_overload(&windows);
    let until = overload.as_ref().map_or(windows.len(), |(_, end, _)| *end);
    let best = best.take(until.saturating_sub(1)).fold(0.0, f64::max);
    let overload = overload.map(|(first, end, kept_up)| {
        let at = |index: usize| windows.get(index).map_or(series.span().end, |it| series.span().start + it.start);
        let span = Span { start: at(first), end: at(end) };
        let recovered = (end < windows.len()).then(|| {
            let has_similar_load = |before: &Window| offered_rate(before) <= offered_rate(&windows[end]) * 1.2;
            let baseline_end = windows[..first].iter().rposition(has_similar_load).map_or(first, |index| index + 1);
            recovered_from_load(series, mode, at(baseline_end), span.end)
        });
        let completed = median(windows[first..end].iter().map(Window::goodput).collect());
        Overload { span, completed, kept_up, recovered }
    });
    Some(Stress { asked: peak, best, overload })
}

/// The range of windows of the first overload, and the highest rate sustained before it.
fn first_overload(windows: &[Window]) -> Option<(usize, usize, f64)> {
    let mut kept_up = 0.0f64;
    let mut baseline = Vec::new();
    for index in 0..windows.len() {
        let window = &windows[index];
        let baseline_p50 = median(baseline.to_vec());
        let lasts = || windows.get(index + 1).is_none_or(|next| falls_behind(next, baseline_p50));
        if !baseline.is_empty() && offered_rate(window) > kept_up * 1.1 && falls_behind(window, baseline_p50) && lasts()
        {
            let load_drop = windows[index..].iter().position(|later| offered_rate(later) <= kept_up * 1.05);
            return Some((index, load_drop.map_or(windows.len(), |after| index + after), kept_up));
        }
        if !falls_behind(window, baseline_p50) {
            kept_up = kept_up.max(offered_rate(window));
        }
        if baseline.len() < BASELINE_WINDOWS {
            baseline.extend(window.p50.map(Latency::micros).filter(|micros| micros.is_finite()));
        }
    }
    None
}

fn falls_behind(window: &Window, baseline_micros: f64) -> bool {
    let offered = window.asked as f64;
    let is_slow =
        window.p50.is_some_and(|p50| baseline_micros > 0.0 && p50.micros() > (baseline_micros * 10.0).max(10_000.0));
    (window.completed as f64) < offered * 0.9 || (window.answered as f64) < offered * 0.95 || is_slow
}

fn offered_rate(window: &Window) -> f64 {
    crate::series::per_second(window.asked, window.length)
}

/// The share of the operations due in a span that were answered within a limit; `None` when none
/// was due.
pub fn share_in_time(series: &Series, span: Span, limit: Duration) -> Option<f64> {
    let (offered, in_time) = series.answered_within(span, limit);
    (offered > 0).then(|| in_time as f64 / offered as f64)
}

#[cfg(test)]
mod tests {
    use base::Time;
    use history::{Completion, ErrorKind, NIL, Operation, Request};

    use super::*;

    /// A server that does 1000 operations a second in turn, as `speed` says at each second of the
    /// run, is asked at `rate`. What waits for a second is given up.
    fn served(rate: impl Fn(f64) -> f64, speed: impl Fn(f64) -> f64) -> Series {
        let mut at = 0.0f64;
        let mut free = 0.0f64;
        let mut all = Vec::new();
        while at < 20.0 {
            let start = free.max(at);
            let done = start + 1.0 / speed(at);
            let answered = done - at < 1.0;
            free = if answered { done } else { free };
            let time = |seconds: f64| Time((seconds * 1e9) as u64);
            let (done, completion) = if answered {
                (time(done), Completion::ok(NIL))
            } else {
                (Time::MAX, Completion::info(ErrorKind::Timeout))
            };
            all.push(Operation::new(0, Request::write(0, all.len() as u64), (time(at), done), completion));
            at += 1.0 / rate(at);
        }
        Series::new(all, Span { start: Time(0), end: Time(20_000_000_000) })
    }

    fn spike(at: f64) -> f64 {
        if (6.0..12.0).contains(&at) { 3000.0 } else { 500.0 }
    }

    #[test]
    fn a_spike_is_survived_and_what_waits_delays_the_rest() {
        let series = served(spike, |_| 1000.0);
        let found = stress(&series, LoopMode::Open).expect("the load changes");
        let overload = found.overload.clone().expect("three times what it can do");
        assert_eq!(overload.span, Span { start: Time(6_000_000_000), end: Time(12_000_000_000) });
        assert!(found.remained().is_some_and(|share| share > 0.95) && !found.collapsed(), "{found:?}");
        assert!((overload.kept_up - 500.0).abs() < 5.0, "{overload:?}");
        let recovered = overload.recovered.and_then(RecoveryOutcome::time).expect("it has 8 s for that");
        // A second of backlog, half a second of which is worked off in each second.
        assert!((1.7..2.2).contains(&recovered.as_secs_f64()), "{recovered:?}");
        let in_time = |limit| share_in_time(&series, overload.span, Duration::from_millis(limit)).expect("asked");
        assert!(in_time(100) < 0.1 && in_time(1100) > 0.3, "{} {}", in_time(100), in_time(1100));
    }

    #[test]
    fn a_system_that_collapses_is_told_from_one_that_holds() {
        let collapses = served(spike, |at| if (7.0..15.0).contains(&at) { 200.0 } else { 1000.0 });
        let found = stress(&collapses, LoopMode::Open).expect("the load changes");
        assert!(found.collapsed(), "{found:?}");
        let baseline_end = stress(&served(spike, |_| 9000.0), LoopMode::Open).expect("the load changes");
        assert!((baseline_end.asked - 3000.0).abs() < 5.0 && baseline_end.overload.is_none(), "{baseline_end:?}");
        assert_eq!(stress(&served(|_| 500.0, |_| 1000.0), LoopMode::Open), None);
        assert_eq!(stress(&collapses, LoopMode::Closed), None);
    }

    #[test]
    fn a_load_that_never_falls_shows_no_recovery() {
        let steps = served(|at| 400.0 * (1.0 + (at / 5.0).floor()), |_| 1000.0);
        let overload =
            stress(&steps, LoopMode::Open).and_then(|found| found.overload).expect("1200 and 1600 are too much");
        assert!((overload.kept_up - 800.0).abs() < 5.0 && overload.recovered.is_none(), "{overload:?}");
    }
}
