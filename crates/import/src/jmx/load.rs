//! Translates the threads, loops and schedules of thread groups into loads.

use super::Translator;
use super::element::Element;
use crate::draft::{NameCounts, unique_name};
use crate::toml::{Settings, Value};

/// The length of a test that JMeter runs until it is stopped.
const ENDLESS_MS: u64 = 600_000;
/// The time limit of a test that ends after its loops. JMeter has none.
const COUNTED_MS: u64 = 86_400_000;
const MAX_RAMPS: u64 = 1000;

/// So many threads come, or go if the number is negative, evenly from a time on and for so long.
struct Ramp {
    threads: i64,
    at_ms: u64,
    over_ms: u64,
}

/// JMeter runs the thread groups of each kind after those of the kinds before it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GroupOrder {
    SetUp,
    #[default]
    Main,
    TearDown,
}

/// The load of one thread group.
#[derive(Default)]
pub(super) struct GroupLoad {
    line: usize,
    pub order: GroupOrder,
    /// The most at one time.
    pub users: u64,
    /// The number of users that each reaches, and its milliseconds. Empty if all start at once.
    stages: Vec<(u64, u64)>,
    start_ms: u64,
    /// `None` is for ever.
    pub iterations: Option<u64>,
    /// The most iterations of all users together.
    pub count: Option<u64>,
    duration_ms: Option<u64>,
}

impl GroupLoad {
    /// Whether its steps are the plan's setup, which one user goes through once.
    pub(super) fn is_setup(&self) -> bool {
        self.order == GroupOrder::SetUp && self.users == 1 && self.iterations == Some(1) && self.start_ms == 0
    }

    /// The load that is the sum of these ramps, until the last has ended.
    fn from_ramps(ramps: &[Ramp]) -> GroupLoad {
        let times =
            std::collections::BTreeSet::from_iter(ramps.iter().flat_map(|it| [it.at_ms, it.at_ms + it.over_ms]));
        let users = |ms: u64, is_after: bool| {
            let share = |ramp: &Ramp| match ramp.over_ms {
                0 => f64::from(ms + u64::from(is_after) > ramp.at_ms),
                over => (ms.saturating_sub(ramp.at_ms) as f64 / over as f64).min(1.0),
            };
            ramps.iter().map(|ramp| ramp.threads as f64 * share(ramp)).sum::<f64>().round() as u64
        };
        let mut stages = Vec::new();
        let mut last = 0;
        for ms in times {
            let before = users(ms, false);
            let after = users(ms, true);
            stages.extend((ms > last).then_some((before, ms - last)));
            stages.extend((after != before).then_some((after, 0)));
            last = ms;
        }
        stages.pop_if(|stage| *stage == (0, 0));
        let users = stages.iter().map(|(users, _)| *users).max().filter(|_| last > 0).unwrap_or(0);
        GroupLoad { users, stages, duration_ms: Some(last), ..GroupLoad::default() }
    }

    fn settings(&self) -> Settings {
        let mut load = Settings::of("profile", "closed");
        let stage = |(users, ms): &(u64, u64)| Settings::of("users", *users).with("over", Value::duration(*ms));
        if self.stages.is_empty() {
            load.set("processes", self.users)
        } else {
            load.set("stages", Value::list(self.stages.iter().map(stage)))
        }
        self.iterations.into_iter().for_each(|count| load.set("iterations", count));
        self.count.into_iter().for_each(|count| load.set("count", count));
        load
    }
}

impl Translator<'_> {
    pub(super) fn group_load(&mut self, group: Element<'_>) -> GroupLoad {
        let ramps = match group.kind() {
            "ThreadGroup" | "SetupThreadGroup" | "PostThreadGroup" | "jmeterTestPlan" => return self.plain_load(group),
            "ConcurrencyThreadGroup" => self.concurrency_ramps(group),
            "SteppingThreadGroup" => self.stepping_ramps(group),
            "UltimateThreadGroup" => self.ultimate_ramps(group),
            _ => None,
        };
        let Some(ramps) = ramps else {
            let message = format!("the schedule of {}; write it as `load.stages` or as a rate", group.label());
            self.draft.notes.not_translated(group.line(), message);
            return self.plain_load(group);
        };
        let iterations = self.count(group, "Iterations").filter(|count| *count > 0);
        if iterations.is_some() {
            let message = format!("{}: a user that has done its iterations is not replaced", group.label());
            self.draft.notes.approximate(group.line(), message);
        }
        GroupLoad { line: group.line(), iterations, ..GroupLoad::from_ramps(&ramps) }
    }

    fn plain_load(&mut self, group: Element<'_>) -> GroupLoad {
        let is_scheduled = group.flag("ThreadGroup.scheduler");
        let mut ms = |name: &str| self.count(group, name).filter(|seconds| *seconds > 0).map(|seconds| seconds * 1000);
        let ramp_ms = ms("ThreadGroup.ramp_time");
        let [duration_ms, start_ms] =
            ["ThreadGroup.duration", "ThreadGroup.delay"].map(|it| is_scheduled.then(|| ms(it))?);
        if is_scheduled && duration_ms.is_none() {
            self.draft
                .notes
                .not_translated(group.line(), format!("the scheduler of {} has no duration", group.label()));
        }
        let controller = group.property("ThreadGroup.main_controller").unwrap_or(group);
        let loops = self.number(controller, "LoopController.loops");
        for (owner, name) in [(group, "ThreadGroup.num_threads"), (controller, "LoopController.loops")] {
            let is_saved = owner.property(name).is_some() || group.attribute("guiclass") == "ThreadGroupGui";
            if is_saved && self.setting(owner, name).is_empty() {
                self.draft
                    .notes
                    .approximate(group.line(), format!("{}: `{name}` is empty, and taken as 1", group.label()));
            }
        }
        if controller.flag("LoopController.continue_forever") && loops > Some(0.0) {
            let message = format!("{}: it ends after its loops, although `continue_forever` is set", group.label());
            self.draft.notes.approximate(group.line(), message);
        }
        let iterations = Some(loops.unwrap_or(1.0)).filter(|loops| *loops >= 0.0).map(|loops| loops.min(1e15) as u64);
        let users = self.count(group, "ThreadGroup.num_threads").unwrap_or(1);
        let stages = Vec::from_iter(ramp_ms.filter(|_| users > 1).map(|ms| (users, ms)));
        let order = match group.kind() {
            "SetupThreadGroup" => GroupOrder::SetUp,
            "PostThreadGroup" => GroupOrder::TearDown,
            _ => GroupOrder::Main,
        };
        let start_ms = start_ms.unwrap_or(0);
        GroupLoad { line: group.line(), order, users, stages, start_ms, iterations, count: None, duration_ms }
    }

    fn concurrency_ramps(&mut self, group: Element<'_>) -> Option<Vec<Ramp>> {
        let unit_ms = if group.text("Unit") == "S" { 1000.0 } else { 60_000.0 };
        let [ramp_ms, hold_ms] =
            ["RampUp", "Hold"].map(|it| (self.number(group, it).unwrap_or(0.0).min(1e6) * unit_ms) as u64);
        let threads = self.count(group, "TargetLevel")?;
        let steps = self.count(group, "Steps").unwrap_or(0).min(MAX_RAMPS);
        let level = |step: u64| ((threads * step) as f64 / steps as f64).round() as i64;
        let step = |step| Ramp { threads: level(step + 1) - level(step), at_ms: ramp_ms * step / steps, over_ms: 0 };
        let line = (steps == 0).then_some(Ramp { threads: threads as i64, at_ms: 0, over_ms: ramp_ms });
        let end = Ramp { threads: -(threads as i64), at_ms: ramp_ms + hold_ms, over_ms: 0 };
        Some((0..steps).map(step).chain(line).chain([end]).collect())
    }

    fn stepping_ramps(&mut self, group: Element<'_>) -> Option<Vec<Ramp>> {
        let threads = self.count(group, "ThreadGroup.num_threads")?;
        let [starts, burst, stops] = ["Start users count", "Start users count burst", "Stop users count"]
            .map(|name| self.count(group, name).filter(|count| *count > 0));
        let [delay, period, ramp, hold, stop_period] =
            ["Threads initial delay", "Start users period", "rampUp", "flighttime", "Stop users period"]
                .map(|name| self.count(group, name).unwrap_or(0).min(1_000_000) * 1000);
        let starts = starts.unwrap_or(threads).max(1);
        let stops = stops.unwrap_or(threads).max(1);
        if threads / starts.min(stops) > MAX_RAMPS {
            return None;
        }
        let mut ramps = Vec::new();
        let mut left = threads;
        let mut size = burst.unwrap_or(starts);
        let mut end = 0;
        while left > 0 {
            let count = size.min(left);
            let at_ms = delay + ramps.len() as u64 * (period + ramp);
            ramps.push(Ramp { threads: count as i64, at_ms, over_ms: ramp * count / size });
            left -= count;
            end = at_ms + ramp * count / size + hold;
            size = starts;
        }
        let stop = |nth| Ramp {
            threads: -(stops.min(threads - nth * stops) as i64),
            at_ms: end + nth * stop_period,
            over_ms: 0,
        };
        Some(ramps.into_iter().chain((0..threads.div_ceil(stops)).map(stop)).collect())
    }

    /// Each row has threads, and the seconds of their delay, ramp-up, hold and ramp-down. The
    /// property `threads_schedule` replaces the rows, with `spawn(10, 0s, 1m, 5m, 30s) ...`.
    fn ultimate_ramps(&mut self, group: Element<'_>) -> Option<Vec<Ramp>> {
        let given = self.options.properties.iter().rfind(|(name, _)| name == "threads_schedule");
        let rows: Vec<Vec<&str>> = match given {
            Some((_, schedule)) => {
                let calls = schedule.split(')').filter(|call| !call.trim().is_empty());
                calls
                    .map(|call| Some(call.trim().strip_prefix("spawn(")?.split(',').collect()))
                    .collect::<Option<_>>()?
            }
            None => {
                let rows = group.items(&["ultimatethreadgroupdata"]).into_iter();
                rows.map(|row| row.items(&[]).into_iter().map(Element::value).collect()).collect()
            }
        };
        let mut ramps = Vec::new();
        for row in &rows {
            let number = |cell: &&str| match &*self.numeral(cell, group.line()) {
                "" => Some(0),
                text => {
                    let duration = || u32::try_from(text.parse::<jiff::SignedDuration>().ok()?.as_secs()).ok();
                    text.parse().ok().or_else(duration).map(u64::from)
                }
            };
            let [threads, delay, up, hold, down] = row.iter().map(number).collect::<Option<Vec<_>>>()?[..] else {
                return None;
            };
            if threads > 0 && up + hold + down == 0 {
                let message = format!("{}: a row without a duration starts no threads", group.label());
                self.draft.notes.approximate(group.line(), message);
            }
            ramps.push(Ramp { threads: threads as i64, at_ms: delay * 1000, over_ms: up * 1000 });
            ramps.push(Ramp { threads: -(threads as i64), at_ms: (delay + up + hold) * 1000, over_ms: down * 1000 });
        }
        (!rows.is_empty() && rows.len() as u64 <= MAX_RAMPS).then_some(ramps)
    }

    pub(super) fn is_serial(&self) -> bool {
        self.test_plan.flag("TestPlan.serialize_threadgroups")
    }

    /// Sets `[load]`, or the load of each scenario, and `[phases]`. There is a group for each scenario.
    pub(super) fn set_load(&mut self, groups: Vec<GroupLoad>) {
        let is_serial = self.is_serial();
        let mut counts = NameCounts::new();
        // The name of each scenario so far, and when it ends at the latest.
        let mut earlier = Vec::<(String, u64)>::new();
        for (at, (scenario, group)) in self.draft.scenarios.iter_mut().zip(&groups).enumerate() {
            let counted_ms = group.iterations.or(group.count).map(|_| COUNTED_MS);
            let length_ms = group.duration_ms.or(counted_ms).unwrap_or_else(|| {
                self.draft.notes.info(group.line, "JMeter runs this until it is stopped; the plan for ten minutes");
                group.stages.iter().map(|(_, ms)| ms).sum::<u64>() + ENDLESS_MS
            });
            let awaited = if is_serial {
                &earlier[at.saturating_sub(1)..]
            } else {
                &earlier[..groups.partition_point(|other| other.order < group.order)]
            };
            if groups.len() == 1 && group.start_ms == 0 {
                self.draft.load = group.settings();
            } else {
                let name = Some(unique_name(&scenario.name, &mut counts)).filter(|name| !name.is_empty());
                scenario.name = name.unwrap_or_else(|| format!("scenario {}", at + 1));
                scenario.control.set("load", group.settings());
                awaited.iter().for_each(|(name, _)| scenario.control.append("after", &**name));
                if group.start_ms > 0 {
                    scenario.control.set("start", Value::duration(group.start_ms));
                }
                scenario.control.set("lasts", Value::duration(length_ms));
            }
            let wait_ms = awaited.iter().map(|(_, end_ms)| *end_ms).max().unwrap_or(0);
            earlier.push((scenario.name.clone(), wait_ms + group.start_ms + length_ms));
        }
        let end_ms = earlier.iter().map(|(_, end_ms)| *end_ms).max().unwrap_or(0);
        self.draft.phases = Settings::of("warmup", "0s").with("load", Value::duration(end_ms));
    }

    /// Sets the one timeout of the plan. JMeter has one for each sampler, and none by default.
    pub(super) fn set_timeouts(&mut self) {
        for (at, (key, default_ms)) in [("timeout", 60_000), ("connect_timeout", 10_000)].into_iter().enumerate() {
            let longest =
                self.timeouts.iter().map(|(_, own)| own[at].unwrap_or(default_ms)).max().unwrap_or(default_ms);
            self.draft.client.set(key, Value::duration(longest));
            for (line, _) in self.timeouts.iter().filter(|(_, own)| own[at].is_some_and(|own| own != longest)) {
                self.draft.notes.approximate(*line, format!("all requests share the longest timeout, `client.{key}`"));
            }
        }
    }
}
