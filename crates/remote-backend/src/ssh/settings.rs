//! Reads the section `[ssh]`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use load::remote::SshHost;
use plan::reference::{Section, field};
use plan::{FromValue, Item, Table, ValueError};
use runner::{Extension, TextKind};

/// Resolves the paths of the section. The backend itself holds its settings.
pub(crate) const EXTENSION: Extension = {
    let mut extension = Extension::new(SECTION.path, |_| Box::new(()));
    extension.text_kind = |keys| match keys {
        ["copy"] => Some(TextKind::File),
        ["options"] => Some(TextKind::Path),
        _ => None,
    };
    extension
};

pub(crate) const SECTION: Section = Section {
    path: "ssh",
    when: None,
    about: "The hosts of `testbed = \"ssh\"`, and how hosts and load agents are reached.",
    fields: &[
        field(
            "hosts",
            "a list like `[\"db1\", \"admin@db2\", { host = \"db3\", address = \"10.0.0.3\" }]`",
            "none",
            "where the nodes run, in turn; `address` is where they listen, by default the one that ssh connects to",
        ),
        field("options", "list of texts", "none", "further arguments of `ssh`, like `[\"-F\", \"ssh.conf\"]`"),
        field("sudo", "`true` or `false`", "`false`", "becomes root with `sudo -n`, which network faults need"),
        field("max_silence", "duration", "`\"10s\"`", "after this long without the controller, a host cleans up"),
        field("copy", "list of paths", "none", "files and folders to copy, beside the files that `[system]` names"),
        field("folder", "a path on the hosts", "`$TMPDIR` or `/tmp`", "where the run's temporary folder is created"),
        field("fetch_data", "`true` or `false`", "`false`", "also fetches the nodes' data folders at the end"),
    ],
};

/// Four heartbeats.
const MIN_MAX_SILENCE: Duration = Duration::from_secs(1);

/// The settings of `[ssh]`, with `{env.NAME}` unexpanded.
pub(crate) struct SshSettings {
    pub hosts: Vec<HostEntry>,
    options: Vec<String>,
    sudo: bool,
    pub max_silence: Duration,
    pub copy: Vec<String>,
    folder: Option<String>,
    pub fetch_data: bool,
}

impl SshSettings {
    pub fn from_plan(plan: &Table<'_>, is_chosen: bool) -> SshSettings {
        let table = plan.section("ssh");
        let hosts: Option<Vec<HostEntry>> = table.get("hosts");
        if is_chosen && hosts.as_ref().map_or(!table.keys().contains(&"hosts"), Vec::is_empty) {
            let help = "write `ssh.hosts = [\"db1\", \"db2\", \"db3\"]`, or add `--hosts db1,db2,db3`";
            table.error("hosts", "the testbed `ssh` needs hosts", help);
        }
        let max_silence = table.get_or_declared::<Duration>(SECTION.fields, "max_silence");
        if max_silence < MIN_MAX_SILENCE {
            table.error("max_silence", "a short pause would end the run", "write `\"1s\"` or more");
        }
        SshSettings {
            hosts: hosts.unwrap_or_default(),
            options: table.get("options").unwrap_or_default(),
            sudo: table.get_or_declared(SECTION.fields, "sudo"),
            max_silence,
            copy: table.get("copy").unwrap_or_default(),
            folder: table.get("folder"),
            fetch_data: table.get_or_declared(SECTION.fields, "fetch_data"),
        }
    }

    /// How to reach one of the hosts.
    pub fn ssh_host(&self, entry: &HostEntry) -> Result<SshHost, String> {
        let mut host = SshHost::new(&expand_variables(&entry.host))?;
        host.options = self.options.iter().map(|option| expand_variables(option)).collect();
        host.sudo = self.sudo;
        host.folder = self.folder.as_deref().map(expand_variables);
        Ok(host)
    }
}

/// An element of `ssh.hosts`.
pub(crate) struct HostEntry {
    host: String,
    address: Option<String>,
}

impl HostEntry {
    /// The host without the user, in lower case.
    pub fn name(&self) -> String {
        expand_variables(&self.host).rsplit('@').next().unwrap_or_default().to_lowercase()
    }

    pub fn address(&self) -> Result<Option<IpAddr>, String> {
        let parse = |text: String| text.parse().map_err(|_| format!("`{text}` is no IP address"));
        self.address.as_deref().map(expand_variables).map(parse).transpose()
    }
}

impl FromValue for HostEntry {
    fn kind() -> String {
        "a host like `\"admin@db1\"` or `{ host = \"db1\", address = \"10.0.0.1\" }`".into()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        let mut keys: BTreeMap<String, String> = match item.as_str() {
            Some(host) => BTreeMap::from([("host".into(), host.into())]),
            None => FromValue::from_value(item).map_err(|_| ValueError::kind::<Self>(item))?,
        };
        let invalid = |message: String| ValueError::new(item, message, format!("write {}", Self::kind()));
        let host = keys.remove("host").ok_or_else(|| invalid("`host` is missing".into()))?;
        let entry = HostEntry { host, address: keys.remove("address") };
        if let Some(key) = keys.keys().next() {
            return Err(invalid(format!("a host has no setting `{key}`")));
        }
        SshHost::new(&entry.host).map_err(|message| ValueError::new(item, message, ""))?;
        if entry.address.as_ref().is_some_and(|address| plan::variables(address).next().is_none()) {
            entry.address().map_err(invalid)?;
        }
        Ok(entry)
    }

    fn literal(&self) -> String {
        match &self.address {
            Some(address) => format!("{{ host = {}, address = {} }}", self.host.literal(), address.literal()),
            None => self.host.literal(),
        }
    }
}

/// Expands each `{env.NAME}`. A backend reads the stored plan, which does not have their values.
pub(crate) fn expand_variables(text: &str) -> String {
    let mut expanded = text.to_string();
    for (range, name) in Vec::from_iter(plan::variables(text)).into_iter().rev() {
        expanded.replace_range(range, &std::env::var(name).unwrap_or_default());
    }
    expanded
}
