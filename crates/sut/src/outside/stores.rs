//! Finds the stores that the nodes are configured to use, by the names and values of their settings.

use std::collections::{BTreeMap, BTreeSet};

use super::allowed::AllowedHosts;
use super::references::{HOST_VARIABLES, HostReference};
use crate::error::RunError;
use crate::words::Words;

/// Words of the schemes and variables that lead to a store.
const STORES: &str = "*db dbhost database* datasource *sql mysql* sqlserver pg* postg* jdbc oracle cockroach* redis* \
    valkey* memcache* cache mongo* cassandra scylla clickhouse neo bolt elastic* opensearch solr meili* qdrant etcd \
    supabase minio s gs storage bucket amqp* rabbit* kafka nats broker* queue bootstrap smtp*";
/// Those of them that also lead to the build caches and mirrors of a CI job.
const ALSO_OF_TOOLS: &str = "cache storage";
/// Words of variables that say where a server is found or who may use it.
const OF_SERVERS: &str = "advertised listen* bind root allowed origin origins";
/// The keys of a connection string that name its host.
const HOST_KEYS: [&str; 4] = ["host", "hostaddr", "server", "source"];

/// A store that a run does not start, and that its nodes are configured to use.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OutsideStore {
    /// Its name or address, in lower case.
    pub host: String,
    /// The service that would use it; `None` for all nodes.
    pub service: Option<String>,
    /// The variable or setting that names it. The value may have a password, and is not kept.
    pub setting: String,
    /// Where that is set.
    pub origin: SettingOrigin,
}

/// Where a setting of the nodes is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettingOrigin {
    /// In the plan or in the Compose project.
    Project,
    /// In the environment of assize.
    Environment,
    /// In this file of the current folder, such as `.env`, which many programs read themselves.
    Dotenv(&'static str),
}

impl OutsideStore {
    fn describe(&self) -> String {
        let user = self.service.as_ref().map_or("the nodes".into(), |service| format!("`{service}`"));
        let place = match self.origin {
            SettingOrigin::Project => String::new(),
            SettingOrigin::Environment => " in your environment".into(),
            SettingOrigin::Dotenv(file) => format!(" in `{file}`"),
        };
        format!("`{}`{place} points {user} to `{}`", self.setting, self.host)
    }
}

/// Refuses a run that could write to a store which the plan does not allow. `obstacle` says why
/// connections cannot be blocked.
///
/// # Errors
/// If there is such a store.
pub fn refuse_stores(mut stores: Vec<OutsideStore>, allowed: &AllowedHosts, obstacle: &str) -> Result<(), RunError> {
    stores.retain(|store| !allowed.contains(&store.host));
    if stores.is_empty() {
        return Ok(());
    }
    let lines = BTreeSet::from_iter(stores.iter().map(|store| format!("  {}\n", store.describe())));
    Err(RunError::Unavailable(format!(
        "the run could write to a store outside itself, so nothing was started:\n{}\
         {obstacle}\n\
         remove that setting, or point it to a store that the run starts; \
         if the run may write there, add `{}` to the plan or with `--set`",
        String::from_iter(lines),
        allowed.setting_with(stores.iter().map(|store| store.host.as_str())),
    )))
}

/// The variables in the text of a `.env` file.
pub fn dotenv_variables(text: &str) -> BTreeMap<String, String> {
    let lines = text.lines().map(|line| line.trim_start_matches('\u{feff}').trim_start().trim_start_matches("export "));
    let pairs = lines.filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once('='));
    let value = |text: &str| text.split(" #").next().unwrap_or(text).trim().trim_matches(['"', '\'']).to_string();
    pairs.map(|(name, text)| (name.trim().to_string(), value(text))).collect()
}

/// The hosts of the stores that a variable or a command names.
pub fn store_hosts(name: &str, value: &str) -> BTreeSet<String> {
    let words = Words::new(name);
    if words.any_in(OF_SERVERS) || (plan::secret::is_secret_name(name) && !value.contains("://")) {
        return BTreeSet::new();
    }
    let value = Vec::from_iter(value.split(' ').map(without_login)).join(" ");
    let is_of_store = words.any_in(STORES);
    let mut hosts = hosts_of_connection_string(&value, is_of_store);
    for word in value.split([' ', '"', '\'']) {
        let scheme = word.split_once("://").map(|(start, _)| start.rsplit('=').next().unwrap_or(start));
        // Without a scheme, the other values of a connection string are no hosts.
        if scheme.map_or(is_of_store && !word.contains('='), |it| is_of_store || Words::new(it).any_in(STORES)) {
            let address = word.split(['?', ';']).next().unwrap_or(word);
            hosts.extend(HostReference::all_in(address).into_iter().map(|reference| reference.host));
        }
    }
    if is_of_store && words.any_in(HOST_VARIABLES) {
        hosts.extend(value.split(',').map(|host| host.trim().to_string()).filter(|host| is_host(host)));
    }
    hosts.into_iter().filter(|host| is_host(host)).map(|host| host.to_lowercase()).collect()
}

/// Whether an inherited variable only leads a build tool to a web server, as `ACTIONS_CACHE_URL` does.
pub fn is_of_build_tool(name: &str, value: &str) -> bool {
    value.starts_with("http") && Words::new(name).any_in(ALSO_OF_TOOLS)
}

/// A password may have any character, so it goes before the rest is split.
fn without_login(word: &str) -> String {
    let start = word.find("://").map_or(0, |at| at + "://".len());
    match word.rsplit_once('@') {
        Some((login, rest)) if login.len() >= start && !word[..start].contains('@') => {
            format!("{}{rest}", &word[..start])
        }
        _ => word.into(),
    }
}

/// `host=db dbname=shop`, or `Server=tcp:db,1433;Database=shop`.
fn hosts_of_connection_string(value: &str, is_of_store: bool) -> Vec<String> {
    let lower = value.to_lowercase();
    let pairs = Vec::from_iter(lower.split([';', ' ', '?', '&']).filter_map(|pair| pair.split_once('=')));
    let names_database = pairs.iter().any(|(key, _)| ["database", "dbname", "catalog"].contains(key));
    let hosts = pairs.iter().filter(|(key, _)| HOST_KEYS.contains(key) && (is_of_store || names_database));
    hosts.filter_map(|(_, host)| host.trim_start_matches("tcp:").split([':', ',']).next()).map(String::from).collect()
}

/// Not a path, a placeholder, a number or the address of all interfaces.
fn is_host(text: &str) -> bool {
    let is_name = text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    is_name && text.starts_with(char::is_alphanumeric) && text.parse::<u64>().is_err() && text != "0.0.0.0"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stores_are_found_in_every_usual_form() {
        for (name, value) in [
            ("DATABASE_URL", "postgresql://shop:p=a;s@s@far.example:5432/shop?sslmode=require"),
            ("PRIMARY", "mongodb+srv://far.example/shop"),
            ("SPRING_DATASOURCE_URL", "jdbc:sqlserver://far.example:1433;databaseName=shop"),
            ("SHOP", "mysql://far.example/shop"),
            ("PGHOST", "far.example"),
            ("KAFKA_BOOTSTRAP_SERVERS", "far.example:9092,far.example:9093"),
            ("MYSQL_DSN", "shop:secret@tcp(far.example:3306)/shop"),
            ("ConnectionStrings__Default", "Server=tcp:far.example,1433;Database=shop;Password=a:1"),
            ("S3_ENDPOINT", "https://far.example"),
            ("command", "serve --cache=redis://far.example/0 --docs https://other.example"),
        ] {
            assert_eq!(Vec::from_iter(store_hosts(name, value)), ["far.example"], "{name}");
        }
        for (name, value) in [
            ("DATABASE_URL", "sqlite:///data/shop.db"),
            ("DB_PASSWORD", "far.example:1"),
            ("DB_USER", "postgres"),
            ("MYSQL_ROOT_HOST", "far.example"),
            ("REDIS_HOST", "0.0.0.0"),
            ("PAYMENT_URL", "https://far.example"),
        ] {
            assert!(store_hosts(name, value).is_empty(), "{name}");
        }
    }

    #[test]
    fn a_dotenv_file_is_read_however_it_was_saved() {
        let text = "\u{feff}export A='1'\r\n# B=2\r\n  C = \"x=y\" # a comment\r\n";
        let expected = [("A", "1"), ("C", "x=y")].map(|(name, value)| (name.to_string(), value.to_string()));
        assert_eq!(dotenv_variables(text), expected.into());
    }
}
