//! Reads `[security.access]`: the identities, their rights, and the commands that manage them.

use std::collections::BTreeSet;
use std::time::Duration;

use plan::Table;
use serde::Serialize;

use super::reference::ACCESS;

/// An action on keys that a right can permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Read,
    Write,
}

impl Action {
    pub const ALL: [Action; 2] = [Action::Read, Action::Write];

    pub fn name(self) -> &'static str {
        match self {
            Action::Read => "read",
            Action::Write => "write",
        }
    }
}

pub struct AccessSettings {
    pub identities: Vec<Identity>,
    /// The names of all sets of keys.
    pub key_sets: Vec<String>,
    /// Shell commands. Those of `grant` are in the order of [`Action::ALL`].
    pub create: Option<String>,
    pub grant: [Option<String>; 2],
    pub revoke: Option<String>,
    pub remove: Option<String>,
    /// Whether a command must succeed on each node, or only on one.
    pub on_each_node: bool,
    /// How an identity logs in over HTTP.
    pub headers: Vec<String>,
    pub certificates: bool,
    /// The time between two revocations.
    pub every: Duration,
    /// For how long a revoked credential may go on working.
    pub within: Duration,
    /// Attempts per second and node.
    pub rate: f64,
}

pub struct Identity {
    pub name: String,
    /// Each names a set of keys.
    pub rights: BTreeSet<(Action, String)>,
    /// The user and password of an account that exists without the audit.
    pub existing: Option<(String, String)>,
}

/// Names become parts of user and table names.
const MAX_NAME_BYTES: usize = 20;

impl AccessSettings {
    pub fn from_plan(table: &Table<'_>) -> AccessSettings {
        let listed = table.section("identities");
        let commands = table.unexpanded();
        let identities: Vec<Identity> = listed.keys().into_iter().map(|name| read_identity(&listed, name)).collect();
        let named = identities.iter().flat_map(|identity| &identity.rights).map(|(_, keys)| keys.clone());
        let key_sets: BTreeSet<String> = named.chain(read_names(table, "keys")).collect();
        let settings = AccessSettings {
            key_sets: key_sets.into_iter().collect(),
            create: commands.get("create"),
            grant: Action::ALL.map(|action| commands.section("grant").get(action.name())),
            revoke: commands.get("revoke"),
            remove: commands.get("remove"),
            on_each_node: table.choice("on", &[("any", false), ("each", true)]).unwrap_or_default(),
            headers: table.get_or_declared(ACCESS.fields, "headers"),
            certificates: table.get("certificates").unwrap_or_default(),
            every: table.get_or_declared(ACCESS.fields, "every"),
            within: table.get("within").unwrap_or_default(),
            rate: super::read_rate(table, ACCESS.fields),
            identities,
        };
        settings.check(table);
        settings
    }

    fn check(&self, table: &Table<'_>) {
        if self.identities.is_empty() || self.key_sets.is_empty() {
            table.error("identities", "no identity has a right", "add `identities.alice = { read = [\"orders\"] }`");
        }
        if self.every < Duration::from_millis(50) {
            table.error("every", "`every` is too short", "write at least `50ms`");
        }
        for identity in self.identities.iter().filter(|identity| identity.existing.is_none()) {
            let name = &identity.name;
            if self.create.is_none() {
                let help = "add the command `create`, or give it the `user` and `password` of an account";
                return table.error("create", format!("nothing creates the identity `{name}`"), help);
            }
            if let Some((action, _)) = identity.rights.iter().find(|(it, _)| self.grant[*it as usize].is_none()) {
                let help = format!("add the command `grant.{}`", action.name());
                return table.error("grant", format!("nothing lets `{name}` {}", action.name()), help);
            }
        }
    }
}

fn read_identity(identities: &Table<'_>, name: &str) -> Identity {
    check_name(identities, name, name);
    let table = identities.section(name);
    let rights = |action: Action| read_names(&table, action.name()).into_iter().map(move |keys| (action, keys));
    let user = table.get::<String>("user");
    let password = table.get::<String>("password");
    password.iter().for_each(|password| table.add_secret(password));
    let existing =
        (user.is_some() || password.is_some()).then(|| (user.unwrap_or_default(), password.unwrap_or_default()));
    Identity { name: name.to_string(), rights: Action::ALL.into_iter().flat_map(rights).collect(), existing }
}

fn read_names(table: &Table<'_>, key: &str) -> Vec<String> {
    let names: Vec<String> = table.get(key).unwrap_or_default();
    names.iter().for_each(|name| check_name(table, key, name));
    names
}

fn check_name(table: &Table<'_>, key: &str, name: &str) {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    if !is_plain || !(1..=MAX_NAME_BYTES).contains(&name.len()) {
        let help = format!("use up to {MAX_NAME_BYTES} lower-case letters and digits");
        table.error(key, format!("`{name}` cannot be part of the name of a user or a key"), help);
    }
}
