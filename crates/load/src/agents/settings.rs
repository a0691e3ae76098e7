//! Reads where the agents run: `load.agents` of a plan, or `--agents`.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use crate::remote::SshHost;
use plan::{FromValue, Item, Share, Table, ValueError};

/// The host name that stands for a child process of the controller.
const LOCAL: &str = "local";
/// Each thread of each agent has a recorder at the controller.
const MAX_AGENTS: usize = 256;
/// Twice the 500 ppm by which the kernel may slew one clock.
const DEFAULT_MAX_DRIFT: f64 = 0.001;
const DEFAULT_MAX_SILENCE: Duration = Duration::from_secs(10);

/// The agents of a load, and how they are reached.
#[derive(Clone, Debug)]
pub struct AgentSettings {
    /// Invariant: at least one.
    pub agents: Vec<AgentSpec>,
    /// Further arguments of `ssh`.
    pub ssh_options: Vec<String>,
    /// Where an agent's temporary folder is created, if not in the default place.
    pub folder: Option<String>,
    /// Each side considers the other lost after this long without a message.
    pub max_silence: Duration,
    /// The largest relative difference between the rates of two clocks.
    pub max_drift: f64,
    /// Set by a backend that has hosts of its own for the agents.
    pub launcher: Option<AgentLauncher>,
}

/// Starts agents in place of `ssh`.
#[derive(Clone)]
pub struct AgentLauncher(pub Arc<LaunchAgent>);

/// Runs assize with these arguments on the host of this name, and returns its standard input and output.
type LaunchAgent = dyn Fn(&str, &[&str]) -> io::Result<UnixStream> + Send + Sync;

impl std::fmt::Debug for AgentLauncher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AgentLauncher")
    }
}

/// One agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentSpec {
    /// A destination of `ssh`, or `local`.
    pub host: String,
    /// The group that reports count it in.
    pub region: Option<String>,
}

impl AgentSettings {
    /// These agents with the default settings.
    ///
    /// # Errors
    /// If there are none or too many.
    pub fn new(agents: Vec<AgentSpec>) -> Result<AgentSettings, String> {
        if !(1..=MAX_AGENTS).contains(&agents.len()) {
            return Err(format!("there may be 1 to {MAX_AGENTS} agents, not {}", agents.len()));
        }
        Ok(AgentSettings {
            agents,
            ssh_options: Vec::new(),
            folder: None,
            max_silence: DEFAULT_MAX_SILENCE,
            max_drift: DEFAULT_MAX_DRIFT,
            launcher: None,
        })
    }

    /// Reads the settings from a plan's root table, which gets the errors. `None` without agents.
    pub fn from_plan(root: &Table<'_>) -> Option<AgentSettings> {
        let load = root.table("load")?;
        let agents = load.get::<Vec<AgentSpec>>("agents");
        let max_drift = load.get::<Share>("max_drift");
        let settings = AgentSettings::new(agents.filter(|agents| !agents.is_empty())?);
        let settings = settings.map_err(|message| load.error("agents", message, "use `client.threads`")).ok()?;
        let max_drift = max_drift.map_or(settings.max_drift, |share| share.0);
        if max_drift <= 0.0 || max_drift > 0.1 {
            load.error("max_drift", "`load.max_drift` is out of range", "choose a share above 0, and at most 10%");
        }
        let ssh = root.section("ssh");
        let ssh_options = ssh.get("options").unwrap_or_default();
        let max_silence = ssh.get("max_silence").unwrap_or(settings.max_silence);
        Some(AgentSettings { ssh_options, folder: ssh.get("folder"), max_silence, max_drift, ..settings })
    }

    /// An agent's name in reports: its host, with a number if that has several agents.
    pub(crate) fn name(&self, agent: usize) -> String {
        let host = &self.agents[agent].host;
        let count = |agents: &[AgentSpec]| agents.iter().filter(|other| other.host == *host).count();
        if count(&self.agents) == 1 { host.clone() } else { format!("{host}#{}", count(&self.agents[..=agent])) }
    }
}

impl AgentSpec {
    /// Reads `HOST` or `HOST=REGION`.
    ///
    /// # Errors
    /// If `ssh` would not take the host.
    pub fn parse(text: &str) -> Result<AgentSpec, String> {
        let (host, region) = text.split_once('=').map_or((text, None), |(host, region)| (host, Some(region)));
        AgentSpec::new(host, region.map(String::from))
    }

    fn new(host: &str, region: Option<String>) -> Result<AgentSpec, String> {
        SshHost::new(host).map(|_| AgentSpec { host: host.to_string(), region })
    }

    /// Whether it is a child process of the controller, which sees the same files and network.
    pub fn is_local(&self) -> bool {
        self.host == LOCAL
    }
}

impl FromValue for AgentSpec {
    fn kind() -> String {
        "a host, or a table like `{ host = \"h5\", region = \"eu\" }`".into()
    }

    fn from_value(item: &Item) -> Result<AgentSpec, ValueError> {
        let mut fields = match String::from_value(item) {
            Ok(host) => BTreeMap::from([("host".to_string(), host)]),
            Err(_) => BTreeMap::from_value(item).map_err(|_| ValueError::kind::<AgentSpec>(item))?,
        };
        let host = fields.remove("host");
        let region = fields.remove("region");
        let invalid = |message| ValueError::new(item, message, "write it like `{ host = \"h5\", region = \"eu\" }`");
        if let Some(unknown) = fields.keys().next() {
            return Err(invalid(format!("an agent has no setting `{unknown}`")));
        }
        AgentSpec::new(&host.ok_or_else(|| invalid("an agent needs a `host`".into()))?, region).map_err(invalid)
    }

    fn literal(&self) -> String {
        match &self.region {
            Some(region) => format!("{{ host = {}, region = {} }}", self.host.literal(), region.literal()),
            None => self.host.literal(),
        }
    }
}
