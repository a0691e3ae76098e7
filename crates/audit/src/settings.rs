//! Reads the section `[security]`.

use std::path::PathBuf;
use std::time::Duration;

use plan::reference::Field;
use plan::{Rate, Scalar, Size, Table};
use runner::Extension;

use self::reference::MALFORMED;
use crate::checks::CHECKS;

mod access;
mod reference;

pub use access::{AccessSettings, Action};
pub use reference::SECTIONS;

/// Reads [`Security`], which other commands ignore.
pub const READER: Extension = Extension::new("security", |input| {
    let settings = Security::from_plan(&input.section);
    input.section.get::<bool>("permitted");
    if input.root.section("system").keys().contains(&"endpoints") {
        crate::scope::check_endpoint_settings(&input.section, &settings);
    }
    Box::new(settings)
});

/// What the plan expects of its cluster.
pub struct Security {
    /// The only checks to run, if the plan lists them.
    pub checks: Option<Vec<&'static str>>,
    pub skip: Vec<&'static str>,
    pub accept: Vec<String>,
    /// Names of ports, numbers, and `udp/NUMBER`.
    pub ports: Option<Vec<String>>,
    /// The actions that need no credentials.
    pub anonymous: Vec<Action>,
    pub client_certificates: Option<bool>,
    /// The certificate and key files of an expired client certificate.
    pub expired: Option<(String, String)>,
    /// Further log files, below each node's data folder.
    pub logs: Vec<String>,
    pub access: Option<AccessSettings>,
    pub replay: bool,
    pub forgery: bool,
    pub malformed: MalformedSettings,
    pub advisories: Option<PathBuf>,
    pub packages: Vec<PackageSettings>,
    pub lock: Option<PathBuf>,
    pub programs: Vec<String>,
    pub signatures: Option<String>,
}

pub struct MalformedSettings {
    pub count: usize,
    pub rate: f64,
    pub max_size: usize,
    pub memory: u64,
    pub timeout: Duration,
    pub samples: Vec<String>,
    pub inputs: Vec<String>,
}

pub struct PackageSettings {
    pub ecosystem: Option<String>,
    pub name: String,
    pub version: Option<String>,
}

/// The bounds of `security.malformed`.
const MAX_RATE: f64 = 100_000.0;
const MAX_REQUEST_BYTES: u64 = 64 << 20;

impl Security {
    pub fn from_plan(table: &Table<'_>) -> Security {
        let names: Vec<(&str, &'static str)> = CHECKS.iter().map(|check| (check.name, check.name)).collect();
        let expired = |files: Table<'_>| {
            let cert: String = files.need("cert")?;
            Some((cert.clone(), files.get("key").unwrap_or(cert)))
        };
        let package = |package: &Table<'_>| {
            let ecosystem = package.get("ecosystem");
            let version = package.get("version");
            Some(PackageSettings { ecosystem, version, name: package.need("name")? })
        };
        Security {
            checks: table.choices("checks", &names),
            skip: table.choices("skip", &names).unwrap_or_default(),
            accept: table.get("accept").unwrap_or_default(),
            ports: table.get::<Vec<Scalar>>("ports").map(|ports| ports.into_iter().map(|port| port.0).collect()),
            anonymous: table.choices("anonymous", &Action::ALL.map(|it| (it.name(), it))).unwrap_or_default(),
            client_certificates: table.get("client_certificates"),
            expired: table.table("expired").and_then(expired),
            logs: table.get("logs").unwrap_or_default(),
            access: table.table("access").map(|access| AccessSettings::from_plan(&access)),
            replay: table.get("replay").unwrap_or_default(),
            forgery: table.get("forgery").unwrap_or_default(),
            malformed: MalformedSettings::from_plan(&table.section("malformed")),
            advisories: table.get::<String>("advisories").map(PathBuf::from),
            packages: table.tables("packages").iter().filter_map(package).collect(),
            lock: table.get::<String>("lock").map(PathBuf::from),
            programs: table.get("programs").unwrap_or_default(),
            signatures: table.get("signatures"),
        }
    }
}

impl MalformedSettings {
    fn from_plan(table: &Table<'_>) -> MalformedSettings {
        let Size(max_size) = table.get_or_declared(MALFORMED.fields, "max_size");
        if !(1024..=MAX_REQUEST_BYTES).contains(&max_size) {
            table.error("max_size", "`max_size` is out of range", "write a size from `1KiB` to `64MiB`");
        }
        let samples: Vec<String> = table.get("samples").unwrap_or_default();
        if samples.iter().any(String::is_empty) {
            table.error("samples", "a sample is empty", "write a whole request, like `\"PING\\r\\n\"`");
        }
        MalformedSettings {
            count: table.get_or_declared(MALFORMED.fields, "count"),
            rate: read_rate(table, MALFORMED.fields),
            max_size: max_size as usize,
            memory: table.get_or_declared::<Size>(MALFORMED.fields, "memory").0,
            timeout: table.get_or_declared(MALFORMED.fields, "timeout"),
            samples,
            inputs: table.get("inputs").unwrap_or_default(),
        }
    }
}

fn read_rate(table: &Table<'_>, fields: &[Field]) -> f64 {
    let Rate(rate) = table.get_or_declared(fields, "rate");
    if !(1.0..=MAX_RATE).contains(&rate) {
        table.error("rate", format!("`{}.rate` is out of range", table.path()), "write a rate from `1/s` to `100k/s`");
    }
    rate
}
