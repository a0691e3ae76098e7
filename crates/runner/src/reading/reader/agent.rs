//! Reads `load.agents`, and carries a plan to its load agents. They read it with the same code as the
//! controller, but without the controller's files and environment.

use std::collections::BTreeMap;

use history::Datum;
use load::agents::AgentSettings;
use plan::{Diagnostics, Document, Table};
use serde::{Deserialize, Serialize};

use super::{PlanSource, read_extension};
use crate::plan::RunPlan;
use crate::reading::sessions;
use crate::registry::{BackendKind, Registry};
use crate::run_folder::secrets::{Redact, adopt_generated_secrets, generated_secret, read_environment};

/// The keys of `[load]` that are no part of the load profile.
const AGENT_KEYS: [&str; 2] = ["agents", "max_drift"];

/// A plan with what it needs from the controller's machine. It holds secrets.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct PortablePlan {
    /// The effective plan.
    text: String,
    /// The values of `{env.NAME}`.
    pub variables: BTreeMap<String, String>,
    /// The values of `{secret.NAME}`.
    generated_secrets: BTreeMap<String, String>,
    /// The texts of traces, data files and scripts, by their settings.
    attached: BTreeMap<String, String>,
    /// Settings whose text differs for the agent, such as the path of a file.
    pub replaced: BTreeMap<String, String>,
    /// The values that the workload's setup extracted, as JSON.
    pub setup_values: String,
}

impl PortablePlan {
    /// A plan that was read in this process.
    pub fn from_plan(plan: &RunPlan) -> PortablePlan {
        let hidden = plan::secret::hidden_credentials();
        let value = |name: &str| hidden.get(name).cloned().or_else(|| std::env::var(name).ok());
        let variables = plan::variables(&plan.effective).filter_map(|(_, name)| Some((name.into(), value(name)?)));
        let generated = plan::template::placeholders(&plan.effective).filter_map(|placeholder| {
            let name = placeholder.name().strip_prefix("secret.")?;
            Some((name.to_string(), generated_secret(name)))
        });
        PortablePlan {
            text: plan.effective.clone(),
            variables: variables.collect(),
            generated_secrets: generated.collect(),
            attached: plan.load.attached.clone(),
            replaced: BTreeMap::new(),
            setup_values: String::new(),
        }
    }
}

impl RunPlan {
    /// Whether the run has a load. A trial sends only one operation of each kind.
    pub fn sends_load(&self) -> bool {
        self.load.is_sent && self.execution.tap.is_none()
    }

    /// Why this many agents cannot share the load, for a backend that starts agents of its own.
    pub fn agent_obstacle(&self, agents: usize) -> Option<&'static str> {
        let sessions = self.load.generator.sessions();
        let has_own_loads = sessions.is_some_and(|sessions| !sessions.loads().is_empty());
        let engines = agents * self.load.client.threads;
        let obstacles = [
            (!self.schedule.moves.is_empty(), "moves must see each operation"),
            (self.system.driver_properties().has_script, "its requests depend on earlier responses"),
            (self.load.workload.name == "custom", "the workload `custom` draws from earlier results"),
            (self.settings.has("client.add.id"), "agents do not report the ids of `client.add.id`"),
            (!self.system.info().init_output.values().is_empty(), "agents do not get the output of `system.init`"),
            (self.fixture.build.is_some(), "agents do not get the files of `[build]`"),
            (has_own_loads && engines > 1, "its scenarios have loads of their own"),
            (self.load.client.processes < engines, "`client.processes` is less than the threads of all agents"),
        ];
        obstacles.into_iter().find(|(applies, _)| *applies).map(|(_, reason)| reason)
    }
}

impl Registry {
    /// Reads a plan in a load agent.
    ///
    /// # Errors
    /// What is wrong with it on this machine, such as an endpoint that has no address here.
    pub fn read_portable_plan(&self, portable: &PortablePlan) -> Result<RunPlan, Diagnostics> {
        adopt_generated_secrets(portable.generated_secrets.clone());
        let attach = |document: &mut Document, _: &str| {
            document.edit_strings(&mut |setting, _, text| {
                portable.replaced.get(setting).into_iter().for_each(|replaced| text.clone_from(replaced));
            });
            read_environment(document, &self.sections_with_secrets(), &|name| portable.variables.get(name).cloned());
            portable
                .attached
                .iter()
                .for_each(|(setting, text)| document.attach(setting, Ok::<_, String>(text.clone())));
            Ok(Vec::new())
        };
        let source = PlanSource { name: "plan.toml", text: &portable.text, ..PlanSource::default() };
        let mut plan = self.read_with(&source, &attach, &read_extension).map_err(Redact::redacted)?;
        sessions::share(&mut *plan.load.generator, &Datum::parse(&portable.setup_values).unwrap_or_default());
        Ok(plan)
    }
}

/// Reads the agents of a plan, and checks that they can share its load.
pub(super) fn read(root: &Table<'_>, backend: &BackendKind, client: Option<&load::Settings>) -> Option<AgentSettings> {
    let settings = AgentSettings::from_plan(root)?;
    let load = root.section("load");
    if backend.virtual_time {
        let message = format!("agents send load by the wall clock, and testbed `{}` has its own time", backend.name);
        load.error("agents", message, "take them out with `--set 'load.agents=[]'`, or choose another testbed");
    }
    if root.section("client").table("add").is_some_and(|add| add.keys().contains(&"id")) {
        load.error(
            "agents",
            "agents do not report the ids of `client.add.id`",
            "take them out with `--set 'load.agents=[]'`",
        );
    }
    let threads = settings.agents.len() * client?.threads;
    let closed_loop = load.keys().contains(&"processes").then(|| load.get::<usize>("processes")).flatten();
    let (processes, setting) = closed_loop.map_or((client?.processes, "client"), |processes| (processes, "load"));
    if processes < threads {
        let message = format!("the {threads} threads of the agents cannot share {processes} processes");
        load.error("agents", message, format!("`{setting}.processes` counts those of all agents: raise it"));
    }
    Some(settings)
}

/// Whether the plan says when operations are due.
pub(super) fn has_profile(root: &Table<'_>) -> bool {
    root.table("load").is_some_and(|load| load.keys().iter().any(|key| !AGENT_KEYS.contains(key)))
}

/// The texts of the files that workload and clients are built from, by their settings.
pub(super) fn attached_files(root: &Table<'_>) -> BTreeMap<String, String> {
    let workload = root.section("workload");
    let uploads = super::files::uploads(&workload);
    let data = workload.keys().contains(&"data").then(|| workload.table("data")).flatten();
    let data_files = data.iter().flat_map(|data| data.keys().into_iter().filter_map(|name| data.table(name)));
    let settings = data_files
        .chain([workload])
        .map(|table| (table, "file"))
        .chain(["script", "proto"].map(|key| (root.section("client"), key)));
    let text = |(table, key): (Table<'_>, &str)| {
        Some((format!("{}.{key}", table.path()), table.attached(key)?.ok()?.to_string()))
    };
    settings.chain(uploads).filter_map(text).collect()
}
