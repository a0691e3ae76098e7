//! Draws the world of a new case: latencies, timeouts, the workload, and the plan's own ranges.

use std::collections::BTreeMap;

use base::Rng;
use fault::SettingRange;

use crate::case::Case;
use crate::coverage::Coverage;
use crate::running::value_size;
use crate::space::BasePlan;

/// Clients that wait through a fault need more processes, or the load stops.
const LONG_TIMEOUT_PROCESSES: usize = 100;
/// Breakpoints at all functions slow a run down.
const RECORDING_SHARE: f64 = 0.15;

/// What a strategy wants of the settings of its cases.
#[derive(Clone, Copy)]
pub(crate) struct SettingsPolicy {
    pub variation: Variation,
    /// If set, the rate is not lowered, and requests do not all wait for a slow disk.
    pub needs_overlapping_requests: bool,
}

/// Which cases get other latencies, timeouts and workloads than the plan's. All draw the plan's own ranges.
#[derive(Clone, Copy)]
pub(crate) enum Variation {
    Never,
    Share(f64),
    Always,
}

pub(super) struct SettingsDraw<'a> {
    pub plan: &'a BasePlan,
    pub coverage: &'a Coverage,
    pub rng: &'a mut Rng,
}

impl SettingsDraw<'_> {
    /// Completes a case that has its faults.
    pub(super) fn add_to(mut self, case: &mut Case, policy: SettingsPolicy) {
        let plan = self.plan;
        let costs = &self.coverage.costs;
        case.takes_shortcuts = costs.takes_shortcuts;
        case.uses_saved_start = !plan.varies_first_start() && self.rng.chance(costs.saved_start.share());
        let varies_settings = match policy.variation {
            Variation::Never => false,
            Variation::Share(share) => self.rng.chance(share),
            Variation::Always => true,
        };
        if varies_settings {
            case.records_functions = plan.records_functions() && self.rng.chance(RECORDING_SHARE);
            case.settings.extend(self.settings(case.longest_fault_ms()));
        }
        if policy.needs_overlapping_requests {
            case.settings.remove("virtual.sync");
        } else {
            case.settings
                .extend(self.coverage.rates.next_rate(plan).map(|rate| (plan.load.rate_setting.to_string(), rate)));
        }
        case.settings
            .extend(plan.ranges.iter().filter_map(|(key, range)| Some((key.clone(), self.value_of(key, range)?))));
    }

    /// Each listed value gets its turn before any gets a second.
    fn value_of(&mut self, key: &str, range: &SettingRange) -> Option<String> {
        let drawn = self.value_in(range)?;
        let (SettingRange::OneOf(listed), Some(earlier)) = (range, self.coverage.drawn_values.get(key)) else {
            return Some(drawn);
        };
        let untried = [&drawn].into_iter().chain(listed).find(|value| !earlier.contains(*value));
        Some(untried.unwrap_or(&drawn).clone())
    }

    fn settings(&mut self, longest_fault_ms: u64) -> BTreeMap<String, String> {
        let plan = self.plan;
        let mut settings = BTreeMap::new();
        if plan.testbed.is_traced {
            self.draw_setting(&mut settings, "virtual.threads", &["drawn".into(), "drawn".into()]);
            self.draw_setting(&mut settings, "virtual.sync", &["1ms..10ms".into(), "200us..100ms".into()]);
            self.draw_setting(&mut settings, "virtual.latency", &["200us..5ms".into(), "1ms..20ms".into()]);
        }
        self.draw_timeout(&mut settings, longest_fault_ms);
        // Few keys make conflicts. With many, a lost write is not overwritten before it is read.
        if let Some(keys) = plan.load.workload.keys {
            let counts = [(keys / 4).max(2), keys * 4].map(|count| count.to_string());
            self.draw_setting(&mut settings, "workload.keys", &counts);
        }
        if plan.load.workload.value_size.is_some_and(|size| size < 1024) {
            self.draw_value_size(&mut settings);
        }
        // Padding gives all values one length.
        if plan.load.workload.can_vary_length && !settings.contains_key(value_size::SETTING) {
            self.draw_setting(&mut settings, "workload.vary_length", &["true".into()]);
        }
        if plan.load.workload.can_delete {
            self.draw_setting(&mut settings, "workload.deletes", &["20%".into()]);
        }
        settings
    }

    /// Large values cost more. But files grow and are compacted only with them, so they come early.
    fn draw_value_size(&mut self, settings: &mut BTreeMap<String, String>) {
        const LARGEST: &str = "16KiB";
        let mut sizes = vec!["1KiB".to_string(), LARGEST.into()];
        // Mixed sizes would not show that the largest is too much for the system.
        if self.plan.load.workload.can_vary_size && self.coverage.has_worked(value_size::SETTING, LARGEST) {
            sizes.push(format!("16B..{LARGEST}"));
        }
        if !self.coverage.has_tried(value_size::SETTING) {
            settings.insert(value_size::SETTING.into(), LARGEST.into());
        } else if self.rng.chance(0.5) {
            self.draw_setting(settings, value_size::SETTING, &sizes);
        }
    }

    /// Draws the client timeout. A short one causes retries; a long one shows what a node answers
    /// after a fault. Most cases get a timeout longer than their faults.
    fn draw_timeout(&mut self, settings: &mut BTreeMap<String, String>, longest_fault_ms: u64) {
        let plan_timeout_ms = self.plan.times.timeout_ms;
        let long_timeout_ms = (2 * longest_fault_ms).next_multiple_of(5_000);
        if long_timeout_ms > plan_timeout_ms && self.rng.chance(0.65) {
            settings.insert("client.timeout".into(), format!("{}s", long_timeout_ms / 1000));
            let processes =
                self.plan.load.workload.cheap_processes.filter(|processes| *processes < LONG_TIMEOUT_PROCESSES);
            if processes.is_some()
                && !self.coverage.is_unusable("client.processes", &LONG_TIMEOUT_PROCESSES.to_string())
            {
                settings.insert("client.processes".into(), LONG_TIMEOUT_PROCESSES.to_string());
            }
        } else if plan_timeout_ms >= 2_000
            && !settings.contains_key("virtual.latency")
            && !settings.contains_key("virtual.sync")
        {
            self.draw_setting(settings, "client.timeout", &[format!("{}ms", plan_timeout_ms / 2)]);
        }
    }

    /// Draws one of these values or the plan's own, except those that the system cannot run with.
    fn draw_setting(&mut self, settings: &mut BTreeMap<String, String>, key: &str, values: &[String]) {
        let value = values.get(self.rng.below(values.len() as u64 + 1) as usize);
        let usable = value.filter(|value| !self.coverage.is_unusable(key, value));
        settings.extend(usable.map(|value| (key.to_string(), value.clone())));
    }

    /// Bugs sit at the ends of a range, so each end gets a fifth of the draws.
    fn value_in(&mut self, range: &SettingRange) -> Option<String> {
        match range {
            SettingRange::OneOf(values) => Some(self.rng.pick(values).clone()),
            SettingRange::Numbers(range, unit) => Some(match self.rng.below(5) {
                0 => format!("{}{unit}", range.start()),
                1 => format!("{}{unit}", range.end()),
                _ => format!("{}{unit}", self.rng.within(range.clone())),
            }),
        }
    }
}
