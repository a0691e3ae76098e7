//! A case whose plan was read: its command line, how long it takes, and what it needs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use plan::{Document, EffectivePlan, FromValue};
use report::Verdict;
use runner::{PlanSource, RunPlan};

use crate::suite::case::{Case, CaseSettings, Target};
use crate::suite::error::SuiteError;
use crate::suite::overrides::{Setting, unquoted};
use crate::suite::record::GivenOptions;

/// A seed search tries consecutive seeds, so repetitions of it start far apart.
const SEARCH_SEED_DISTANCE: u64 = 1_000_000;

/// The durations of `assize sim` and `assize explore` without `--for`.
const SEARCH_TIME: Duration = Duration::from_secs(10);
const EXPLORE_TIME: Duration = Duration::from_secs(600);

/// A case without `timeout` may take ten times its estimate, and at least this.
const MIN_TIMEOUT: Duration = Duration::from_secs(600);

/// One execution of a case, as a child process.
#[derive(Clone, Debug)]
pub struct Job {
    /// The id of the case; with `times`, followed by `/1`, `/2`, ...
    pub id: String,
    /// The testbed of its plan, or `sim` for a seed search.
    pub testbed: &'static str,
    /// Whether it runs alone.
    pub exclusive: bool,
    /// How long it is expected to take.
    pub estimate: Duration,
    pub(crate) case_id: String,
    /// The suite file, as it was named.
    pub(crate) suite: PathBuf,
    pub(crate) settings: CaseSettings,
    /// The part of `settings` that comes from the command line.
    pub(crate) options: GivenOptions,
    /// The plan path in it is relative to the current folder.
    pub(crate) target: Target,
    pub(crate) seed: u64,
    /// Whether the case or its plan sets the seed.
    pub(crate) has_own_seed: bool,
    /// The seed of its plan, if that is a failure which a search has saved.
    pub(crate) saved_seed: Option<u64>,
    /// The name of the system under test.
    pub(crate) system: String,
    /// The effective plan; empty for a seed search.
    pub(crate) effective: String,
    /// The effective plan, parsed.
    pub(crate) plan: Arc<EffectivePlan>,
    /// Cached missing dependencies. Shared by repetitions, because detection may start programs.
    pub(crate) missing: Arc<OnceLock<Vec<String>>>,
    /// The same for [`programs_fingerprint`](Job::programs_fingerprint).
    pub(crate) programs: Arc<OnceLock<String>>,
}

impl Job {
    /// Reads the plan of a case. `suite` is the file that names it.
    pub(crate) fn prepare(case: &Case, suite: &Path) -> Result<Job, SuiteError> {
        let in_case = |text: &str| SuiteError::BadData(format!("in the case `{}`: {text}", case.id));
        let settings = &case.settings;
        let target = settings
            .target
            .clone()
            .ok_or_else(|| in_case("it runs nothing; add `plan`, `audit`, `explore` or `sim`"))?;
        let mut job = Job {
            id: case.id.clone(),
            testbed: "sim",
            exclusive: false,
            estimate: search_time(&settings.args, SEARCH_TIME),
            case_id: case.id.clone(),
            suite: suite.into(),
            settings: settings.clone(),
            options: GivenOptions::default(),
            target,
            seed: 1,
            has_own_seed: false,
            saved_seed: None,
            system: String::new(),
            effective: String::new(),
            plan: Arc::default(),
            missing: Arc::default(),
            programs: Arc::default(),
        };
        let mut explicit_seed = settings.seed;
        match &mut job.target {
            Target::SeedSearch(protocol) => job.system.clone_from(protocol),
            Target::Plan(_) if settings.has_option("--times") || settings.has_option("--until-invalid") => {
                return Err(in_case("`args` may not repeat a plan; set `times` in the case"));
            }
            Target::Plan(name) | Target::Audit(name) | Target::Explore(name) => {
                let sibling_path = suite.with_file_name(&name);
                if sibling_path.is_file() {
                    *name = sibling_path.display().to_string();
                }
                let (plan, has_seed) = read_plan(name, &settings.set).map_err(|text| in_case(&text))?;
                explicit_seed = explicit_seed.or(has_seed.then_some(plan.seed.0));
                job.saved_seed = (has_seed && plan.settings.has("virtual.found_with")).then_some(plan.seed.0);
                job.testbed = plan.backend.name;
                job.exclusive = !plan.backend.virtual_time;
                job.estimate = estimate(&plan);
                job.system.clone_from(&plan.system.info().name);
                job.effective = plan.effective;
                job.plan = Arc::new(plan.settings);
            }
        }
        if matches!(job.target, Target::Explore(_)) {
            job.exclusive = true;
            job.estimate = search_time(&settings.args, EXPLORE_TIME);
        }
        job.seed = explicit_seed.unwrap_or(1);
        job.has_own_seed = explicit_seed.is_some();
        job.exclusive = settings.exclusive.unwrap_or(job.exclusive);
        job.estimate = settings.estimate.unwrap_or(job.estimate);
        Ok(job)
    }

    /// One job per repetition, with seeds from `seed` on unless the case sets its own seed.
    pub(crate) fn repetitions(&self, seed: Option<u64>) -> Vec<Job> {
        let times = self.settings.times.unwrap_or(if self.is_deterministic() { 2 } else { 1 });
        let id = |index: u32| if times == 1 { self.id.clone() } else { format!("{}/{}", self.id, index + 1) };
        (0..times).map(|index| Job { id: id(index), ..self.repetition(seed, index) }).collect()
    }

    /// The job with the seed of one of its repetitions, which are counted from 0.
    pub(crate) fn repetition(&self, seed: Option<u64>, index: u32) -> Job {
        let first = seed.filter(|_| !self.has_own_seed).unwrap_or(self.seed);
        Job { seed: first.wrapping_add(u64::from(index) * self.seed_distance()), ..self.clone() }
    }

    pub(crate) fn seed_distance(&self) -> u64 {
        match self.target {
            _ if self.is_deterministic() => 0,
            Target::SeedSearch(_) | Target::Explore(_) => SEARCH_SEED_DISTANCE,
            _ => 1,
        }
    }

    /// Its plan: a path from the current folder, or the name of a built-in one. A seed search has none.
    pub fn plan(&self) -> Option<&str> {
        let (Target::Plan(name) | Target::Audit(name) | Target::Explore(name)) = &self.target else { return None };
        Some(name)
    }

    pub(crate) fn expected(&self) -> Verdict {
        self.settings.expect.as_ref().map_or(Verdict::Valid, |expect| expect.verdict)
    }

    pub(crate) fn is_deterministic(&self) -> bool {
        self.settings.deterministic == Some(true)
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.settings.timeout.unwrap_or(MIN_TIMEOUT.max(self.estimate.saturating_mul(10)))
    }

    /// The arguments of `assize` that run it, without those that say where the output goes.
    pub(crate) fn arguments(&self) -> Vec<String> {
        let (command, subject) = match &self.target {
            Target::Plan(plan) => ("run", plan),
            Target::Audit(plan) => ("audit", plan),
            Target::Explore(plan) => ("explore", plan),
            Target::SeedSearch(protocol) => ("sim", protocol),
        };
        let mut words = vec![command.into(), subject.clone()];
        // With a seed, a saved failure that does not repeat would pass without its variations.
        if command != "run" || self.saved_seed != Some(self.seed) {
            words.extend(["--seed".into(), self.seed.to_string()]);
        }
        let mut set = self.settings.set.clone();
        if !self.settings.is_seed_search() {
            words.extend((self.settings.strict != Some(false) && command != "explore").then(|| "--strict".into()));
            // Runs are listed and compared by name, and cases of one plan differ.
            set.insert(0, ("name".into(), self.case_id.literal()));
        } else if !self.settings.has_option("--threads") {
            words.extend(["--threads".into(), "1".into()]);
        }
        for (key, value) in &set {
            // The parameters of a seed search are plain text, not TOML.
            let text = serde_json::from_str::<String>(value).ok().filter(|_| self.settings.is_seed_search());
            words.extend(["--set".into(), format!("{key}={}", text.as_deref().unwrap_or(unquoted(value)))]);
        }
        words.extend(self.settings.args.iter().cloned());
        words
    }

    /// The arguments of `assize` that run it as a case, with its expectations and its timeout.
    pub(crate) fn suite_arguments(&self) -> Vec<String> {
        let number = self.id.strip_prefix(&self.case_id).and_then(|rest| rest.strip_prefix('/')?.parse::<u32>().ok());
        // The repetitions of a deterministic case are compared with each other.
        let filter = if self.is_deterministic() { &self.case_id } else { &self.id };
        let mut words = vec!["suite".into(), self.suite.display().to_string(), filter.clone(), "--exact".into()];
        let earlier = number.unwrap_or(1).saturating_sub(1);
        let first_seed = self.seed.wrapping_sub(u64::from(earlier) * self.seed_distance());
        if !self.has_own_seed {
            words.extend(["--seed".into(), first_seed.to_string()]);
        }
        if let Some(number) = number {
            words.extend(["--times".into(), number.max(2).to_string()]);
        }
        for (key, value) in &self.options.set {
            words.extend(["--set".into(), format!("{key}={}", unquoted(value))]);
        }
        words
    }

    /// Identifies the system under test, whatever its number of nodes.
    pub(crate) fn system_fingerprint(&self) -> String {
        let mut settings = self.plan.values();
        settings.retain(|path, _| path.starts_with("system.") && path != "system.nodes");
        format!("{:016x}", base::Fingerprint::of(&(&self.system, settings)))
    }

    /// Changes when the case or its plan does.
    pub(crate) fn fingerprint(&self) -> String {
        let mut conditions = self.settings.require.literal();
        conditions.extend(self.settings.expect.iter().flat_map(|expect| expect.names()).map(|name| name.literal()));
        format!(
            "{:016x}",
            base::Fingerprint::of(&(self.arguments(), &self.effective, self.expected().name(), conditions))
        )
    }

    /// Changes when a program or a file does that its plan names.
    pub(crate) fn programs_fingerprint(&self, runs: &Path) -> String {
        let find = || {
            let versions = runner::snapshot::named_file_versions(&self.plan, runs).unwrap_or_default();
            format!("{:016x}", base::Fingerprint::of(&versions))
        };
        self.programs.get_or_init(find).clone()
    }

    /// The dependencies missing on this machine, each with an install hint.
    pub fn missing(&self) -> Vec<String> {
        let Some(name) = self.plan() else { return Vec::new() };
        let find = || read_plan(name, &self.settings.set).map(|(plan, _)| plan.missing_here()).unwrap_or_default();
        self.missing.get_or_init(find).clone()
    }
}

/// The packages that the plans of the jobs name, by package manager, whether installed or not.
pub fn packages(jobs: &[Job]) -> BTreeMap<&'static str, BTreeSet<String>> {
    let mut packages: BTreeMap<&'static str, BTreeSet<String>> = BTreeMap::new();
    for document in jobs.iter().map(|job| job.plan.document()) {
        let sections = ["system", "client"].map(|name| document.root().section(name));
        // The one built-in system that is not part of this binary.
        if sections[0].get::<String>("kind").as_deref() == Some("etcd") {
            packages.entry("apt").or_default().insert("etcd-server".into());
        }
        for entry in sections.iter().flat_map(|section| section.one_or_more("requires")) {
            let named = ["apt", "conda", "pip"].into_iter().find_map(|manager| Some((manager, entry.get(manager)?)));
            if let Some((manager, package)) = named {
                packages.entry(manager).or_default().insert(package);
            }
        }
    }
    packages
}

/// A plan from a file or a built-in one, and whether it sets a seed.
fn read_plan(name: &str, set: &[Setting]) -> Result<(RunPlan, bool), String> {
    let (name, text) = match base::text::read(name) {
        Ok(text) => (name.to_string(), text),
        Err(error) => {
            run::registry::plans::find_text(name).map(|(name, text)| (name, text.into())).ok_or_else(|| {
                format!("the plan `{name}` is not built in, and cannot be read: {}", base::io_error::explain(&error))
            })?
        }
    };
    let has_seed = set.iter().any(|(key, _)| key == "seed")
        || Document::parse_with(&name, &text, &run::registry::plans::load).is_ok_and(|document| document.has("seed"));
    let source = PlanSource { name: &name, text: &text, set, seed: (!has_seed).then_some(1) };
    let plan = run::REGISTRY.read_plan(&source).map_err(|errors| format!("its plan is wrong\n{errors}"))?;
    Ok((plan, has_seed))
}

/// Estimates the duration from the phases. It must not depend on the machine or earlier runs,
/// because budgets and shards use it to choose cases.
fn estimate(plan: &RunPlan) -> Duration {
    let phases = plan.phases.total();
    match plan.backend.name {
        "simulated" => phases / 25 + Duration::from_millis(100),
        _ if plan.backend.virtual_time => phases / 2 + Duration::from_secs(2),
        _ => phases + Duration::from_secs(3),
    }
}

fn search_time(args: &[String], default: Duration) -> Duration {
    let mut words = args.iter().flat_map(|word| word.splitn(2, '=')).skip_while(|word| *word != "--for");
    words.nth(1).and_then(|text| base::units::parse_duration(text).ok()).unwrap_or(default)
}
