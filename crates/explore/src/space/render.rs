//! Makes a plain plan from the user's plan and a case.

use std::cell::RefCell;
use std::collections::BTreeMap;

use api::{ApiSettings, SavedRecording, SecretVariable};
use plan::toml_text::{list, multiline_string, string};
use plan::{Diagnostics, Document, EffectivePlan, FromValue, Share};
use run::{PlanSource, REGISTRY, RunPlan};
use virtual_backend::versions::{self, RunVersions};

use super::REPLACED_SETTINGS;
use crate::case::{Case, LOAD};
use crate::space::BasePlan;
use crate::test_hold::TestHold;
use crate::thread_order::DrawnOrder;

/// Speed is not what is tested, so the other objectives are dropped. That on recovery counts from the
/// start of a fault, so a long drawn one would miss it: `running::recovery_objective` counts from the heal instead.
const KEPT_OBJECTIVES: [&str; 4] = ["model", "other_models", "lost_writes", "error_share"];
const ERROR_SHARE: &str = "objectives.error_share";
const RECOVERED_ERROR_SHARE: &str = "recovery.error_share";

/// A plan that is a regression test.
pub(crate) struct SavedPlan {
    pub text: String,
    /// The secrets of its recording that it needs.
    pub variables: Vec<SecretVariable>,
}

impl BasePlan {
    /// The plan of a case, with all its settings.
    pub(crate) fn render(&self, case: &Case) -> Result<String, Diagnostics> {
        Ok(self.read_case(case, &|document| document.remove("explore"))?.effective)
    }

    /// The plan of a case as a regression test. It has no defaults and no paths of this machine, and
    /// it cannot pass without the faults that had an effect. It keeps `[explore]`, for a search around it.
    /// It contains its API file and its recording, so it needs no other file of the search.
    pub(crate) fn render_for_saving(&self, case: &Case, found_with: &RunVersions) -> Result<SavedPlan, Diagnostics> {
        let mut case = Case { records_functions: false, ..case.clone() };
        case.settings.remove(crate::case::TESTS_FIXES);
        for idle in case.faults.iter_mut().filter(|fault| fault.began_ms.is_none()) {
            idle.options.insert("optional".into(), "true".into());
        }
        case.settings.extend(case.missed_recovery_ms.map(|ms| ("objectives.recovery".into(), format!("{ms}ms"))));
        let written = RefCell::new(Default::default());
        let plan = self.read_case(&case, &|document| *written.borrow_mut() = document.effective_plan())?;
        // The plan that was read has full paths, and placeholders instead of secrets.
        let mut document = EffectivePlan::document(&written.borrow());
        let texts = BTreeMap::from_iter(plan.settings.texts());
        document
            .edit_strings(&mut |setting, _, text| texts.get(setting).into_iter().for_each(|it| text.clone_from(it)));
        REGISTRY.make_paths_relative(&mut document, &self.source.file);
        document.remove("faults.optional");
        document.set("faults.required", "true")?;
        if self.testbed.is_traced && !found_with.is_empty() {
            document.set(versions::SETTING, &found_with.literal())?;
        }
        match plan.extensions.get::<ApiSettings>() {
            Some(api) => with_embedded_files(document, api),
            None => Ok(SavedPlan { text: document.effective(), variables: Vec::new() }),
        }
    }

    /// Whether a case changes more than the length and the rate of the plan's load.
    fn is_disturbed(&self, case: &Case) -> bool {
        !case.faults.is_empty() || self.has_lasting_disturbance(case)
    }

    /// Whether it changes something that does not end with its faults.
    fn has_lasting_disturbance(&self, case: &Case) -> bool {
        let has_schedule = case.thread_order.is_some() || case.test_hold.is_some();
        let has_settings = case.drawn_settings().any(|(key, _)| key != self.load.rate_setting);
        has_schedule || has_settings
    }

    fn set_faults(&self, case: &Case, document: &mut Document) -> Result<(), Diagnostics> {
        if !case.has_moves() {
            return document.set("faults.at", &case.faults_toml());
        }
        // A steady load ends with its moves, so this is only a limit.
        if self.load.is_steady {
            let recoveries_ms = (1 + case.sequence.len() as u64) * self.times.recovery_timeout_ms;
            let limit_ms = case.limit_of_moves_ms() + recoveries_ms + self.times.recover_ms;
            document.set(LOAD, &format!("{}s", limit_ms.div_ceil(1000)))?;
        }
        document.set("faults.moves", &case.moves_toml())
    }

    /// Reads the plan of a case. `finish` gets its settings before any default is added.
    fn read_case(&self, case: &Case, finish: &dyn Fn(&mut Document)) -> Result<RunPlan, Diagnostics> {
        let edit = |document: &mut Document| {
            REPLACED_SETTINGS.iter().chain(&["security"]).for_each(|path| document.remove(path));
            let objectives = document.root().section("objectives").keys().into_iter();
            let dropped = objectives.filter(|key| !KEPT_OBJECTIVES.contains(key));
            Vec::from_iter(dropped.map(|key| format!("objectives.{key}")))
                .iter()
                .for_each(|path| document.remove(path));
            if case.has_moves() {
                // They skip operations, so it cannot be measured.
                document.remove(ERROR_SHARE);
            } else if self.load.has_clients && !self.api.is_tested && self.is_disturbed(case) {
                // Drawn faults, latencies, timeouts and holds make the operations of a sound system fail.
                document.set(ERROR_SHARE, "100%")?;
                // But the errors of faults must end.
                if !self.has_lasting_disturbance(case) {
                    document.set(RECOVERED_ERROR_SHARE, &Share(self.load.recovered_error_share).literal())?;
                } else {
                    document.remove(RECOVERED_ERROR_SHARE);
                }
            }
            self.source.common.iter().try_for_each(|(key, value)| document.set(key, value))?;
            document.set("faults.recover", &format!("{}ms", self.times.recover_ms))?;
            self.set_faults(case, document)?;
            case.settings.iter().try_for_each(|(key, value)| document.set(key, &as_setting(key, value)))?;
            let of_order = case.thread_order.iter().flat_map(DrawnOrder::settings);
            for (key, value) in case.test_hold.iter().flat_map(TestHold::settings).chain(of_order) {
                document.set(&key, &value)?;
            }
            if let Some(calls) = case.max_calls
                && !document.has("virtual.max_calls")
            {
                document.set("virtual.max_calls", &calls.to_string())?;
            }
            if case.records_functions {
                document.set("virtual.functions", "true")?;
            }
            // With this setting, a run records where its time goes.
            if self.api.has_recording && !document.has("virtual.shortcuts") {
                document.set("virtual.shortcuts", "false")?;
            }
            for (setting, is_on) in
                [("virtual.shortcuts", case.takes_shortcuts), ("virtual.saved_start", case.uses_saved_start)]
            {
                if is_on && !document.has(setting) {
                    document.set(setting, "true")?;
                }
            }
            finish(document);
            Ok(())
        };
        let source = PlanSource {
            name: &self.source.file,
            text: &self.source.text,
            set: &self.source.set,
            seed: Some(case.seed),
        };
        REGISTRY.read_plan_with(&source, &edit, &[])
    }
}

/// The plan with the texts of its API file and its recording in place of their paths.
fn with_embedded_files(mut document: Document, api: &ApiSettings) -> Result<SavedPlan, Diagnostics> {
    let mut embedded = Vec::new();
    let mut variables = Vec::new();
    if let Some(text) = api.embedded_file() {
        ["api.file", "api.openapi"].iter().for_each(|setting| document.remove(setting));
        embedded.push(("api.text", text));
    }
    if let Some(recording) = api.saved_recording() {
        replace_har_files(&mut document, &recording)?;
        embedded.push(("api.recording", recording.text));
        variables = recording.variables;
    }
    for (setting, text) in &embedded {
        document.remove(setting);
        document.set(setting, &string(text))?;
    }
    // A document writes each value on one line.
    let unfold = |plan: String, (_, text): &(&str, String)| plan.replacen(&string(text), &multiline_string(text), 1);
    Ok(SavedPlan { text: embedded.iter().fold(document.effective(), unfold), variables })
}

/// The plan still names the HAR files if it needs their secrets, so that it runs on this machine without variables.
fn replace_har_files(document: &mut Document, recording: &SavedRecording) -> Result<(), Diagnostics> {
    let files: Option<Vec<String>> = document.root().section("api").unexpanded().get("har");
    let Some(files) = files else { return Ok(()) };
    ["api.har", "api.recorded_from"].iter().for_each(|setting| document.remove(setting));
    if recording.variables.is_empty() { Ok(()) } else { document.set("api.recorded_from", &list(&files)) }
}

/// Variables are texts, also if they look like numbers.
fn as_setting(key: &str, value: &str) -> String {
    let is_variable = key.rsplit('.').nth(1).is_some_and(|table| ["env", "vars"].contains(&table));
    if is_variable { value.to_string().literal() } else { value.into() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::case::DrawnFault;
    use crate::kinds::KILL;
    use crate::testing::cluster;

    #[test]
    fn errors_count_only_in_a_case_that_draws_nothing() {
        let plan = cluster("objectives.error_share = '30%'");
        let mut case = Case::default();
        assert!(plan.render(&case).unwrap().contains("30%"));
        case.settings.insert("client.timeout".into(), "20ms".into());
        assert!(plan.render(&case).unwrap().contains("100%"));
    }

    #[test]
    fn errors_must_end_after_faults_unless_a_drawn_setting_may_cause_them() {
        let plan = cluster("objectives.error_share = '30%'");
        let mut kill = DrawnFault::new(&KILL, 1000, 500);
        kill.options.insert("target".into(), string("n1"));
        let mut case = Case { faults: vec![kill], ..Case::default() };
        let limit = |case: &Case| plan.read_case(case, &|_| ()).unwrap().recovered_error_share();
        assert_eq!(limit(&case), 0.3);
        case.settings.insert("client.timeout".into(), "20ms".into());
        assert_eq!(limit(&case), 1.0);
    }
}
