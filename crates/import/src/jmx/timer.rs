//! Translates timers into pauses, and throughput timers into pacing.

use super::element::Element;
use super::{GroupState, Translator};
use crate::draft::Step;
use crate::toml::{Settings, Value, duration};

pub(super) fn is_timer(kind: &str) -> bool {
    matches!(kind, "ConstantTimer" | "UniformRandomTimer" | "GaussianRandomTimer" | "PoissonRandomTimer")
        || is_throughput_timer(kind)
}

fn is_throughput_timer(kind: &str) -> bool {
    matches!(kind, "ConstantThroughputTimer" | "PreciseThroughputTimer")
}

impl<'a> Translator<'a> {
    /// The steps of a sampler after the pauses of the timers in its scope, which add up.
    pub(super) fn after_timers(&mut self, scope: &[Element<'a>], own: impl IntoIterator<Item = Step>) -> Vec<Step> {
        let mut fixed = 0.0;
        let mut random = Vec::new();
        let mut pacing = None;
        for timer in scope.iter().copied().filter(|element| is_timer(element.kind())) {
            if is_throughput_timer(timer.kind()) {
                pacing = pacing.max(self.pacing(timer));
                continue;
            }
            let (low, high) = self.range(timer, "ConstantTimer.delay");
            if low == high && low > 0.0 && self.numeral(timer.text("ConstantTimer.delay"), timer.line()).contains('.') {
                let message = format!("{}: JMeter reads a delay with a decimal point as 0", timer.label());
                self.draft.notes.approximate(timer.line(), message);
            }
            let range = self.number(timer, "RandomTimer.range").unwrap_or(0.0).abs();
            match timer.kind() {
                "GaussianRandomTimer" => random.push((low, high, range)),
                // Its mean is a number of milliseconds, at which the distribution is close to normal.
                "PoissonRandomTimer" => random.push((low + range, high + range, range.sqrt())),
                _ if low == high && range == 0.0 => fixed += low,
                _ => random.push((low, high + range, 0.0)),
            }
        }
        match random.iter_mut().find(|(_, _, deviation)| *deviation == 0.0) {
            Some((low, high, _)) => (*low, *high) = (*low + fixed, *high + fixed),
            None => random.push((fixed, fixed, 0.0)),
        }
        let mut steps = Vec::from_iter(random.into_iter().filter_map(pause).chain(own));
        if let Some((us, sharing)) = pacing {
            if steps.is_empty() {
                steps.push(Step::default());
            }
            steps[0].control.set("pacing", if us % 1000 == 0 { duration(us / 1000) } else { format!("{us}us") });
            sharing.into_iter().for_each(|sharing| steps[0].control.set("share_pacing", sharing));
        }
        steps
    }

    /// The least and the greatest value of a number that may be a call of `__Random`.
    pub(super) fn range(&mut self, element: Element<'a>, name: &str) -> (f64, f64) {
        let text = self.setting(element, name);
        let drawn = text.strip_prefix("{random.").and_then(|it| it.strip_suffix('}')?.split_once(".."));
        let drawn = drawn.and_then(|(low, high)| low.parse().ok().zip(high.parse().ok()));
        drawn.unwrap_or_else(|| self.number(element, name).map_or((0.0, 0.0), |number| (number, number)))
    }

    /// The microseconds between two samples, and the users that keep this pace together.
    fn pacing(&mut self, timer: Element<'a>) -> Option<(u64, Option<&'static str>)> {
        const MODES: [&str; 5] = ["calcMode.1", "calcMode.2", "calcMode.3", "calcMode.4", "calcMode.5"];
        let is_precise = timer.kind() == "PreciseThroughputTimer";
        let period_ms = if is_precise { self.number(timer, "throughputPeriod")? * 1000.0 } else { 60_000.0 };
        let samples = self.number(timer, "throughput").filter(|samples| *samples > 0.0);
        let mode = timer.text("calcMode");
        let mode = mode.parse().ok().or(MODES.iter().position(|name| *name == mode)).or(mode.is_empty().then_some(0));
        let (Some(samples), Some(mode)) = (samples, if is_precise { Some(4) } else { mode }) else {
            self.draft.notes.not_translated(timer.line(), format!("{}: its throughput or mode", timer.label()));
            return None;
        };
        let (threads, sharing) = match mode {
            0 => (1, None),
            1 | 3 => (self.all_users, Some("all")),
            _ => (self.group.users, Some("load")),
        };
        let differences = [
            (is_precise, "each user keeps an even pace, without random arrivals"),
            (mode >= 3 && threads > 1, "each user keeps its own pace, and none makes up for a slow one"),
            (*self.group.pacer.get_or_insert(timer.line()) != timer.line(), "a user has one pace for all such timers"),
        ];
        if let Some((_, difference)) = differences.iter().find(|(applies, _)| *applies) {
            self.draft.notes.approximate(timer.line(), format!("{}: {difference}", timer.label()));
        }
        Some(((1000.0 * period_ms / samples).clamp(1.0, 1e12).round() as u64, sharing))
    }
}

fn whole_ms(ms: f64) -> u64 {
    ms.clamp(0.0, 1e9).round() as u64
}

/// A pause from `low` to `high` milliseconds, unless it has no length.
pub(super) fn pause((low, high, deviation): (f64, f64, f64)) -> Option<Step> {
    let [low, high, deviation] = [low, high, deviation].map(whole_ms);
    let think = if low >= high { duration(high) } else { format!("{}..{}", duration(low), duration(high)) };
    let mut settings = Settings::of("think", think);
    if deviation > 0 {
        settings.set("deviation", Value::duration(deviation));
    }
    (high + deviation > 0).then(|| Step { settings, ..Step::default() })
}

impl GroupState<'_> {
    /// Makes each pause the `think` of the request before it, unless an error there must skip the pause.
    pub(super) fn merge_pauses(&self, steps: Vec<Step>) -> Vec<Step> {
        if self.ends_on_error {
            return steps;
        }
        let mut merged: Vec<Step> = Vec::new();
        for mut step in steps {
            let is_pause = step.request.is_none() && step.steps.is_empty() && step.control.is_empty();
            match merged
                .last_mut()
                .filter(|last| is_pause && last.request.is_some() && last.settings.get("think").is_none())
            {
                Some(last) => last.settings.0.append(&mut step.settings.0),
                None => merged.push(step),
            }
        }
        merged
    }
}
