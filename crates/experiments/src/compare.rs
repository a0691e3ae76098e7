//! Runs the rounds of a comparison (`assize compare`), and reads the runs of an earlier build as its
//! baseline. The statistics are in [`report::compare`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use plan::{Document, EffectivePlan};
use report::RunResults;

use crate::{PlanText, RunSeries};
use run::{PlanSource, RunError, RunPlan};

/// Refuses plans that cannot run here, and plans in virtual time: computing takes no time there, so
/// latencies would only repeat the settings in `[virtual]`.
pub fn require_comparable(plan: &RunPlan) -> Result<(), RunError> {
    if plan.backend.name == virtual_backend::NAME {
        return Err(RunError::Unavailable(format!(
            "`{}` runs in virtual time, where latencies are those of the plan's settings and say nothing of how fast a system is; \
             compare it in real time: `--set testbed=auto`, or only its calls: `--fail-if 'calls > +0%'`",
            plan.name
        )));
    }
    require_runnable(plan)
}

/// Refuses plans that cannot run here.
pub fn require_runnable(plan: &RunPlan) -> Result<(), RunError> {
    match plan.missing_here() {
        missing if missing.is_empty() => Ok(()),
        missing => Err(RunError::Unavailable(missing.join("\n"))),
    }
}

/// Runs every plan once in each round, with the round's seed. Every second round runs in reverse
/// order, so that a machine that keeps slowing down does not penalise the last plan. `on_run` gets
/// the round, the index of the plan and the results.
///
/// Returns each plan's results from the complete rounds, and the error that ended the rounds early.
pub fn run_rounds(
    plans: &[&PlanText],
    rounds: u32,
    series: RunSeries<'_>,
    on_run: &mut dyn FnMut(u32, usize, &RunResults),
) -> (Vec<Vec<RunResults>>, Result<(), RunError>) {
    let mut runs = vec![Vec::new(); plans.len()];
    for round in 0..rounds {
        for turn in 0..plans.len() {
            let index = if round % 2 == 0 { turn } else { plans.len() - 1 - turn };
            match series.run(plans[index], round.into()) {
                Ok(results) => {
                    on_run(round, index, &results);
                    runs[index].push(results);
                }
                Err(error) => {
                    runs.iter_mut().for_each(|runs| runs.truncate(round as usize));
                    return (runs, Err(error));
                }
            }
        }
    }
    (runs, Ok(()))
}

/// Earlier runs of a plan, from `assize run --times` or a comparison.
#[derive(Clone, Debug, Default)]
pub struct BaselineRuns {
    /// In order of time.
    pub runs: Vec<RunResults>,
    /// Notes for the report.
    pub notes: Vec<String>,
    /// Whether some ran on another machine, so that their measurements are not comparable.
    pub elsewhere: bool,
}

/// The settings that may differ between runs of the same plan. The `system.*` entries (`[3..]`)
/// identify the build.
const IGNORED_SETTINGS: [&str; 9] = [
    "format",
    "name",
    "seed",
    "system.bin",
    "system.start",
    "system.stop",
    "system.ready",
    "system.arguments",
    "system.endpoints",
];

impl BaselineRuns {
    /// Reads the runs of this plan from a run folder, or from a folder of run folders.
    ///
    /// # Errors
    /// If there are no such runs, or they come from several builds.
    pub fn read(folder: &Path, settings: &EffectivePlan) -> Result<BaselineRuns, RunError> {
        let all = results_in(folder)?;
        let current = settings.values();
        let mut runs = Vec::new();
        let mut builds = BTreeSet::new();
        let mut mismatches = Vec::new();
        for results in all {
            let stored = stored_settings(&results.reproduction.plan).values();
            match difference(&stored, &current) {
                None => {
                    builds.insert(
                        IGNORED_SETTINGS[3..].iter().filter_map(|key| stored.get(*key)).cloned().collect::<Vec<_>>(),
                    );
                    runs.push(results);
                }
                Some(difference) => mismatches.push(difference),
            }
        }
        let folder_name = folder.display();
        if runs.is_empty() {
            let why = mismatches
                .first()
                .map_or("it holds no finished run".to_string(), |why| format!("in those it has, {why}"));
            return Err(RunError::NotFound(format!("`{folder_name}` has no run of this plan: {why}")));
        }
        if builds.len() > 1 {
            let builds: Vec<String> = builds.into_iter().map(|build| build.join(" ")).collect();
            return Err(RunError::History(format!(
                "`{folder_name}` has runs of several builds ({}); keep those of one in a folder of their own",
                builds.join("; ")
            )));
        }
        runs.sort_by(|a, b| a.info.started.cmp(&b.info.started));
        let (mut notes, elsewhere) = machine_notes(&runs, &runner::machine::describe());
        match mismatches.len() {
            0 => {}
            1 => notes.push(format!("1 run in `{folder_name}` is of another plan and left out")),
            count => notes.push(format!("{count} runs in `{folder_name}` are of other plans and left out")),
        }
        Ok(BaselineRuns { runs, notes, elsewhere })
    }
}

/// The results of a run folder, or of every run folder in a folder.
fn results_in(folder: &Path) -> Result<Vec<RunResults>, RunError> {
    let read = |folder: &Path| {
        RunResults::from_json(&std::fs::read_to_string(folder.join("results.json")).ok()?)
            .ok()
            .filter(|results| !results.scope.cut_short)
    };
    if let Some(results) = read(folder) {
        return Ok(vec![results]);
    }
    if !folder.exists() {
        return Err(RunError::NotFound(format!("there is no folder `{}`", folder.display())));
    }
    let entries = std::fs::read_dir(folder).map_err(|error| base::io_error::at(folder, error))?;
    // `latest` points to one of the others.
    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).filter(|path| !path.is_symlink()).collect();
    paths.sort();
    Ok(paths.iter().filter_map(|path| read(path)).collect())
}

/// The settings of a stored plan, with the defaults of this version if it can run here.
fn stored_settings(text: &str) -> EffectivePlan {
    let source = PlanSource { name: "plan.toml", text, ..PlanSource::default() };
    match run::read_plan(&source) {
        Ok(plan) => plan.settings,
        Err(_) => Document::parse(source.name, text).map(|document| document.effective_plan()).unwrap_or_default(),
    }
}

/// Describes the first setting in which the two plans differ.
fn difference(stored: &BTreeMap<String, String>, current: &BTreeMap<String, String>) -> Option<String> {
    let keys: BTreeSet<&String> =
        stored.keys().chain(current.keys()).filter(|key| !IGNORED_SETTINGS.contains(&key.as_str())).collect();
    let key = keys.into_iter().find(|key| stored.get(*key) != current.get(*key))?;
    let describe =
        |settings: &BTreeMap<String, String>| settings.get(key).map_or("not set".into(), |value| format!("`{value}`"));
    Some(format!("`{key}` is {} and here {}", describe(stored), describe(current)))
}

/// Notes on how the runs' machine differs from this one, and whether that affects measurements.
/// Another processor does; another kernel only gets a note.
fn machine_notes(runs: &[RunResults], this_machine: &[(String, String)]) -> (Vec<String>, bool) {
    let mut notes = BTreeSet::new();
    let mut elsewhere = false;
    for fact in runs.iter().flat_map(|run| &run.reproduction.machine) {
        let Some((name, value)) = this_machine.iter().find(|(name, value)| *name == fact.name && *value != fact.value)
        else {
            continue;
        };
        elsewhere |= matches!(name.as_str(), "cores" | "processor");
        notes.insert(format!("recorded on another machine: its {name} is `{}`, here `{value}`", fact.value));
    }
    (notes.into_iter().collect(), elsewhere)
}

#[cfg(test)]
mod tests {
    use report::Fact;

    use super::*;

    const PLAN: &str = "[system]\nkind = \"raft-kv\"\n[workload]\nkind = \"register\"\n[load]\nrate = \"100/s\"\n";

    fn plan(set: &[(&str, &str)]) -> RunPlan {
        let set: Vec<_> = set.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        run::read_plan(&PlanSource { name: "p.toml", text: PLAN, set: &set, seed: Some(3) }).expect("reads")
    }

    fn save_run(folder: &Path, name: &str, plan: &RunPlan, processor: &str) {
        let mut results = RunResults::default();
        results.reproduction.plan = plan.effective.clone();
        results.info.started = name.into();
        results.reproduction.machine = vec![Fact::new("processor", processor)];
        std::fs::create_dir(folder.join(name)).expect("a folder");
        std::fs::write(folder.join(name).join("results.json"), results.to_json()).expect("written");
    }

    #[test]
    fn runs_of_this_plan_are_found_among_others() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path();
        let read = |plan: &RunPlan| BaselineRuns::read(path, &plan.settings).map_err(|error| error.to_string());
        assert!(read(&plan(&[])).is_err_and(|error| error.contains("no finished run")));
        save_run(path, "1", &plan(&[("phases.load", "5s")]), "Z80");
        save_run(path, "2", &plan(&[("seed", "9")]), "Z80");
        let error = read(&plan(&[("phases.load", "7s")])).expect_err("no such run");
        assert!(error.contains("`phases.load` is `5s` and here `7s`"), "{error}");
        let baseline = read(&plan(&[])).expect("one run");
        assert_eq!((baseline.runs.len(), baseline.runs[0].info.started.as_str(), baseline.elsewhere), (1, "2", true));
        assert!(
            baseline.notes[0].contains("its processor is `Z80`") && baseline.notes[1].contains("1 run in"),
            "{:?}",
            baseline.notes
        );
        assert_eq!(BaselineRuns::read(&path.join("2"), &plan(&[]).settings).expect("a run folder").runs.len(), 1);
    }
}
