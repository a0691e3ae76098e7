//! How the heavy load is spread over time, which its means do not show.

use super::{LoadLevels, ratio};
use crate::ObservedLoad;
use crate::clients::ClientIntervals;

/// Fewer spells of heavy load are no pattern.
const MIN_SPELLS: usize = 3;
/// A burst or a peak has this many times the rate of the rest.
const PEAK_FACTOR: f64 = 1.5;
/// A system has had its chance to recover after so long.
const MIN_SECONDS_AFTER_PEAK: f64 = 3.0;
/// The offered rate is a mean over so many intervals, since one may have only a few requests.
const SMOOTHED_INTERVALS: usize = 3;

/// Rates are requests a second, and times are seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum LoadPattern {
    /// Queues form only while requests come much faster than on average.
    Bursts { every: f64, peak_rate: f64, mean_rate: f64 },
    /// Queues form again and again, although the load is even.
    Stalls { every: f64 },
    /// The queue stays after a peak, at a rate with which the system has kept up before.
    NoRecovery { rate: f64, seconds: f64 },
}

/// One interval.
#[derive(Clone, Copy)]
struct Moment {
    seconds: f64,
    due: f64,
    answered: f64,
    in_flight: f64,
    is_heavy: bool,
}

impl LoadPattern {
    pub fn find(load: &ObservedLoad<'_>, clients: &ClientIntervals, levels: &LoadLevels) -> Option<LoadPattern> {
        let moment = |index: &usize| Moment {
            seconds: load.activity[*index].seconds(),
            due: clients.intervals[*index].due,
            answered: clients.intervals[*index].answered,
            in_flight: clients.intervals[*index].in_flight,
            is_heavy: levels.heavy.binary_search(index).is_ok(),
        };
        let moments = Vec::from_iter(levels.all.iter().map(moment));
        without_recovery(&moments).or_else(|| in_spells(&moments))
    }
}

fn seconds(moments: &[Moment]) -> f64 {
    moments.iter().map(|it| it.seconds).sum()
}

fn rate(moments: &[Moment]) -> f64 {
    ratio(moments.iter().map(|it| it.due).sum(), seconds(moments))
}

fn without_recovery(moments: &[Moment]) -> Option<LoadPattern> {
    let last_spell = moments.iter().rposition(|it| !it.is_heavy)? + 1;
    let kept_up = rate(&moments[..last_spell]);
    let is_peak = |some: &[Moment]| rate(some) >= PEAK_FACTOR * kept_up;
    let peak = moments.windows(SMOOTHED_INTERVALS).rposition(is_peak).filter(|start| start + 1 >= last_spell)?;
    let after = &moments[peak + SMOOTHED_INTERVALS..];
    let (earlier, later) = after.split_at(after.len() / 2);
    let sum = |some: &[Moment], figure: fn(&Moment) -> f64| some.iter().map(figure).sum::<f64>();
    let queue = |some: &[Moment]| ratio(sum(some, |it| it.in_flight), some.len() as f64);
    // A backlog that drains is answered faster than new requests come.
    let drains = sum(later, |it| it.answered) > 1.1 * sum(later, |it| it.due) || queue(later) < queue(earlier) / 2.0;
    let stays = seconds(after) >= MIN_SECONDS_AFTER_PEAK && rate(after) <= 1.2 * kept_up && !drains;
    stays.then(|| LoadPattern::NoRecovery { rate: rate(after), seconds: seconds(after) })
}

fn in_spells(moments: &[Moment]) -> Option<LoadPattern> {
    const MIN_QUEUE: f64 = 3.0;
    const MIN_CONTRAST: f64 = 8.0;
    let mut sorted = Vec::from_iter(moments.iter().map(|it| it.in_flight));
    sorted.sort_by(f64::total_cmp);
    let threshold = MIN_QUEUE.max(MIN_CONTRAST * sorted.get(sorted.len() / 4)?);
    let spells = moments.chunk_by(|one, next| one.is_heavy == next.is_heavy);
    let spells = Vec::from_iter(spells.filter(|spell| spell.iter().any(|it| it.is_heavy && it.in_flight >= threshold)));
    if spells.len() < MIN_SPELLS {
        return None;
    }
    let every = seconds(moments) / spells.len() as f64;
    let highest = |spell: &&[Moment]| spell.iter().map(|it| ratio(it.due, it.seconds)).fold(0.0, f64::max);
    let peak_rate = spells.iter().map(highest).sum::<f64>() / spells.len() as f64;
    let mean_rate = rate(moments);
    if peak_rate >= PEAK_FACTOR * mean_rate {
        return Some(LoadPattern::Bursts { every, peak_rate, mean_rate });
    }
    Some(LoadPattern::Stalls { every })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each second has its offered requests, answers and requests in flight.
    fn pattern(seconds: &[[u32; 3]]) -> Option<LoadPattern> {
        let moment = |figures: &[u32; 3]| {
            let [due, answered, in_flight] = figures.map(f64::from);
            Moment { seconds: 1.0, due, answered, in_flight, is_heavy: in_flight >= 10.0 }
        };
        let moments = Vec::from_iter(seconds.iter().map(moment));
        without_recovery(&moments).or_else(|| in_spells(&moments))
    }

    #[test]
    fn bursts_are_told_from_stalls_and_from_an_even_overload() {
        let bursts = [[100, 60, 40], [10, 50, 5], [10, 10, 1]].repeat(3);
        assert_eq!(pattern(&bursts), Some(LoadPattern::Bursts { every: 3.0, peak_rate: 100.0, mean_rate: 40.0 }));
        let stalls = [[40, 0, 20], [40, 80, 5], [40, 40, 1]].repeat(3);
        assert_eq!(pattern(&stalls), Some(LoadPattern::Stalls { every: 3.0 }));
        assert_eq!(pattern(&[[40, 20, 50]; 9]), None);
    }

    #[test]
    fn a_queue_that_outlasts_its_peak_is_told_from_one_that_drains() {
        let peak = [[[10, 10, 1]; 4], [[60, 20, 100]; 4]].concat();
        let stuck = [&peak[..], &[[10, 2, 100]; 8]].concat();
        assert_eq!(pattern(&stuck), Some(LoadPattern::NoRecovery { rate: 10.0, seconds: 6.0 }));
        assert_eq!(pattern(&[&peak[..], &[[10, 20, 100]; 8]].concat()), None);
        assert_eq!(pattern(&peak), None);
    }
}
