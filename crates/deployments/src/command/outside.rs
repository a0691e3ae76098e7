//! Finds the outside stores that nodes would use: by the plan, by the variables that they inherit,
//! and by a `.env` file that they may read themselves.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use sut::outside::{HostReference, OutsideStore, SettingOrigin, dotenv_variables, is_of_build_tool, store_hosts};

use crate::command::roles::NodeSettings;

/// Those of PostgreSQL, MySQL, Redis, MongoDB, Memcached, RabbitMQ and Kafka.
const USUAL_PORTS: [u16; 7] = [5432, 3306, 6379, 27017, 11211, 5672, 9092];
/// Those that frameworks read on a developer's machine. Later ones override earlier ones.
const DOTENV_FILES: [&str; 4] = [".env", ".env.development", ".env.local", ".env.development.local"];
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// The value and the origin of each setting, by its name.
type Settings = BTreeMap<String, (String, SettingOrigin)>;

pub(crate) fn stores(roles: &[NodeSettings]) -> Vec<OutsideStore> {
    let mut stores = Vec::new();
    for role in roles {
        let settings = settings_of(role);
        for (name, (value, origin)) in &settings {
            if *origin == SettingOrigin::Environment && is_of_build_tool(name, value) {
                continue;
            }
            // The name of a program or a file says nothing about its text.
            let hosts = store_hosts(if name.starts_with("system.") { "" } else { name }, value);
            let outside = hosts.into_iter().filter(|host| is_outside(host, name, &settings));
            stores.extend(outside.map(|host| OutsideStore {
                host,
                service: None,
                setting: name.clone(),
                origin: *origin,
            }));
        }
    }
    stores
}

/// The plan overrides the environment, and that overrides `.env`.
fn settings_of(role: &NodeSettings) -> Settings {
    let mut settings = Settings::new();
    for file in DOTENV_FILES {
        let dotenv = std::fs::read(file).unwrap_or_default();
        for (name, value) in dotenv_variables(&String::from_utf8_lossy(&dotenv)) {
            settings.insert(name, (value, SettingOrigin::Dotenv(file)));
        }
    }
    for (name, value) in std::env::vars_os() {
        settings.insert(name.display().to_string(), (value.display().to_string(), SettingOrigin::Environment));
    }
    let start = Vec::from_iter(role.programs.iter().map(|(_, command)| command.as_str())).join(" ");
    let commands = [
        ("start", Some(&start)),
        ("first_start", role.first_start.as_ref()),
        ("setup", role.setup.as_ref()),
        ("after_start", role.after_start.as_ref()),
    ];
    let commands = commands.into_iter().filter_map(|(key, command)| Some((format!("system.{key}"), command?.clone())));
    let files = role.files.iter().map(|(path, text)| (format!("system.files.{path}"), text.replace('\n', " ")));
    for (name, value) in commands.chain(files).chain(role.env.iter().cloned()) {
        settings.insert(name, (value, SettingOrigin::Project));
    }
    settings
}

/// A port of this machine is outside if it is open already, since the nodes have not started yet.
fn is_outside(host: &str, setting: &str, settings: &Settings) -> bool {
    let address = if host == "localhost" { Some(Ipv4Addr::LOCALHOST) } else { host.parse().ok() };
    let Some(address) = address.filter(Ipv4Addr::is_loopback) else { return true };
    let is_open = |port| TcpStream::connect_timeout(&(address, port).into(), CONNECT_TIMEOUT).is_ok();
    ports_of(host, setting, settings).into_iter().any(is_open)
}

fn ports_of(host: &str, setting: &str, settings: &Settings) -> Vec<u16> {
    let (value, origin) = &settings[setting];
    let references = HostReference::all_in(value).into_iter().filter(|it| it.host.eq_ignore_ascii_case(host));
    let written = Vec::from_iter(references.filter_map(|reference| reference.port));
    if !written.is_empty() {
        return written;
    }
    match settings.get(&setting.replace("HOST", "PORT")).filter(|_| setting.contains("HOST")) {
        Some((port, _)) => Vec::from_iter(port.parse().ok()),
        // The ports of the run's own nodes are placeholders.
        None if *origin == SettingOrigin::Project && value.contains('{') => Vec::new(),
        None => USUAL_PORTS.into(),
    }
}
