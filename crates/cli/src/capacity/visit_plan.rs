//! The plan of a load from a recording: the system of a Compose file or of a plan, without a route out.

use std::path::Path;

use deployments::compose::{ComposeSystem, Egress};
use experiments::PlanText;
use import::{RecordedVisit, VisitChanges};
use plan::Document;
use plan::toml_text::{list, string};
use run::{RunError, RunPlan};
use terminal::exit::{CliResult, Exit, usage};

use super::CapacityOptions;
use super::plan_file::PlanFile;
use crate::arguments::Setting;
use crate::explore::har::published_port;
use crate::secret_files::SecretFile;
use crate::test_command::{from_compose_file, is_compose_file};

const RUNNING_SERVER: &str = "a recording is never replayed on a running server: a thousand visits might send real mail \
    or payments. Give a Compose file or a plan that starts the application. For a server that you may load, make a plan \
    with `assize import FILE.har`, read it, and give that to `assize capacity`";

/// The visits take the place of these parts of a plan.
const REPLACED: [&str; 10] =
    ["load", "workload", "client", "api", "check", "phases", "tests", "tasks", "admin", "faults"];
const DEFAULTS: [(&str, &str); 4] =
    [("client.timeout", "10s"), ("load.rate", "1/s"), ("load.graceful_stop", "2s"), ("phases.settle", "0s")];
const USUAL_LATENCY: (&str, &str) = ("objectives.p95", "1s");
const USUAL_ERRORS: (&str, &str) = ("objectives.error_share", "1%");

pub(super) struct VisitPlan {
    file: PlanFile,
    /// The passwords of the recording. The file stays only if the plan is saved.
    secrets: Option<SecretFile>,
    /// `extends` and `remove`, if the system is a plan's.
    base: String,
    /// The name, and the system of a Compose file.
    system: String,
    set: Vec<Setting>,
    /// These come last.
    user_set: Vec<Setting>,
}

impl VisitPlan {
    pub fn refuse_url(target: &str) -> CliResult<()> {
        if target.contains("://") { Err(usage(RUNNING_SERVER)) } else { Ok(()) }
    }

    pub fn new(target: &str, har: &str, visit: &RecordedVisit, options: &CapacityOptions) -> CliResult<VisitPlan> {
        let stem = format!("{}-load", Path::new(har).file_stem().unwrap_or_default().to_string_lossy());
        let user_set = &options.set;
        let mut plan = VisitPlan {
            file: PlanFile::new(&stem, target),
            secrets: None,
            base: String::new(),
            system: String::new(),
            set: Vec::new(),
            user_set: user_set.clone(),
        };
        let mut objectives = Vec::from_iter(user_set.iter().map(|(key, _)| key.clone()));
        if is_compose_file(target) {
            let here = format!("\"{}/", std::env::current_dir().unwrap_or_default().display());
            plan.system = from_compose_file(target)?.replace(&here, "\"");
        } else {
            objectives.extend(plan.extend(target)?);
        }
        plan.add(DEFAULTS);
        plan.add(Some(USUAL_LATENCY).filter(|_| !objectives.iter().any(|key| is_latency(key))));
        plan.add(Some(USUAL_ERRORS).filter(|(usual, _)| !objectives.iter().any(|key| key == usual)));
        let recorded = visit.workload(&VisitChanges::default());
        plan.add_credentials(&options.runs, &format!("{stem}.secrets.jsonl"), &recorded.credentials)?;

        let read = |plan: &VisitPlan| CliResult::Ok(plan.with(&recorded.workload)?.read(1)?);
        plan.isolate(&read(&plan)?, har)?;
        if !has_no_route_out(&read(&plan)?) {
            return Err(usage(
                "with `--har` the services must have no route out; leave `testbed`, `system.offline` and `system.allow_hosts` out",
            ));
        }
        Ok(plan)
    }

    /// Takes the system of a plan. Returns the objectives that stay.
    fn extend(&mut self, target: &str) -> CliResult<Vec<String>> {
        let (name, text) = crate::run::plan_text(target)?;
        let document = run::REGISTRY.parse_document(&name, &text).map_err(RunError::Plan)?;
        let objectives =
            document.root().section("objectives").keys().into_iter().map(|key| format!("objectives.{key}"));
        let (kept, others): (Vec<_>, Vec<_>) = objectives.partition(|key| is_latency(key) || key == USUAL_ERRORS.0);
        let removed =
            Vec::from_iter(REPLACED.into_iter().filter(|part| document.has(part)).map(String::from).chain(others));
        self.base = format!("extends = {}\n", string(target));
        self.base.extend((!removed.is_empty()).then(|| format!("remove = {}\n", list(&removed))));
        Ok(kept)
    }

    fn add<'a>(&mut self, settings: impl IntoIterator<Item = (&'a str, &'a str)>) {
        self.set.extend(settings.into_iter().map(|(key, value)| (key.into(), value.into())));
    }

    /// The passwords of the recording go into a file that only the user can read.
    fn add_credentials(&mut self, runs: &Path, name: &str, credentials: &[(String, String)]) -> CliResult<()> {
        if credentials.is_empty() {
            return Ok(());
        }
        let row = serde_json::Value::from_iter(credentials.iter().cloned());
        let secrets = self.secrets.insert(SecretFile::write(runs, name, &format!("{row}\n"))?);
        let file = secrets.path().display().to_string();
        let columns = Vec::from_iter(credentials.iter().map(|(name, _)| name));
        let data = format!("{{ file = {}, share = true, secret = {} }}", string(&file), list(&columns));
        self.add([("workload.data.recorded", &*data)]);
        Ok(())
    }

    /// Cuts the routes out, and aims the load at the service that was recorded.
    fn isolate(&mut self, read: &RunPlan, har: &str) -> CliResult<()> {
        if matches!(read.system.info().launch, sut::Launch::Attached(_))
            || read.backend.name == remote_backend::ssh::BACKEND.name
        {
            return Err(usage(RUNNING_SERVER));
        }
        // A host that may get one recorded visit must not get thousands.
        if !read.system.info().allowed_hosts.is_empty() {
            self.add([("system.allow_hosts", "[]")]);
        }
        if explore::has_outgoing_calls(har) {
            self.add([("system.stand_ins", &*list(&[har]))]);
        }
        let origins = explore::recorded_origins(&[har.into()]).map_err(|why| Exit::BadData.error(why))?;
        self.add(origins.first().filter(|origin| origin.has_tls).map(|_| ("client.insecure", "true")));
        let Some(system) = ComposeSystem::from_deployment(&*read.system.deployment) else {
            self.add([("testbed", if read.backend.name == "namespaces" { "namespaces" } else { "auto" })]);
            return Ok(());
        };
        self.add([("testbed", "compose"), ("system.offline", "true")]);
        if let Some(port) = origins.first().and_then(|origin| published_port(read, origin)) {
            let endpoint = list(&[format!("{}:{}", port.service, port.target)]);
            self.add([("system.services", &*list(&system.selection.nodes)), ("system.endpoints", &endpoint)]);
        }
        Ok(())
    }

    pub fn with(&self, workload: &str) -> CliResult<PlanText> {
        Ok(PlanText::new(self.file.free_name(), self.text(workload, &[])?))
    }

    pub fn for_search(&self, workload: &str, set: &[Setting]) -> CliResult<PlanText> {
        // As overrides, the user's settings also win over those of the search.
        Ok(PlanText::new(self.file.free_name(), self.text(workload, set)?).with(self.user_set.iter().cloned()))
    }

    /// Returns the name of the file.
    pub fn save(self, workload: &str, set: &[Setting]) -> CliResult<String> {
        let name = self.file.write(&self.text(workload, set)?)?;
        self.secrets.into_iter().for_each(SecretFile::keep);
        Ok(name)
    }

    fn text(&self, workload: &str, set: &[Setting]) -> CliResult<String> {
        let text = format!("{}{workload}", self.system);
        let mut document = Document::parse(&self.file.free_name(), &text).map_err(RunError::Plan)?;
        let mut all = self.set.iter().chain(set).chain(&self.user_set);
        all.try_for_each(|(key, value)| document.set(key, value)).map_err(RunError::Plan)?;
        Ok(format!("{}{}", self.base, document.effective()))
    }
}

fn is_latency(key: &str) -> bool {
    key.strip_prefix("objectives.p").is_some_and(|rest| rest.starts_with(char::is_numeric))
}

fn has_no_route_out(plan: &RunPlan) -> bool {
    match ComposeSystem::from_deployment(&*plan.system.deployment) {
        Some(system) => system.egress == Egress::Blocked && plan.system.info().allowed_hosts.is_empty(),
        None => ["auto", "namespaces"].contains(&plan.backend.name) && plan.system.info().allowed_hosts.is_empty(),
    }
}
