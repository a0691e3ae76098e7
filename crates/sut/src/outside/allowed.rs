//! The setting `system.allow_hosts`.

use std::net::IpAddr;

use ipnet::IpNet;
use plan::Table;
use plan::reference::{Field, field};
use plan::toml_text::list;
use serde::{Deserialize, Serialize};

/// The declaration of the setting, for each kind of system that has it.
pub const ALLOW_HOSTS: Field = field(
    "allow_hosts",
    "a list of hosts",
    "none",
    "the [outside hosts](testbeds.md#outside-hosts) that the nodes may reach: names, addresses, subnets such as \
     `10.1.0.0/16`, and wildcards such as `*.example.com`",
);

/// The ways to name this machine's loopback device.
const LOCALHOST: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The outside hosts that the nodes may reach, in lower case.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AllowedHosts(Vec<String>);

impl AllowedHosts {
    /// Reads the setting of `[system]`, and reports the entries that are no hosts.
    pub fn from_plan(system: &Table<'_>) -> AllowedHosts {
        let written: Vec<String> = system.get("allow_hosts").unwrap_or_default();
        let hosts = AllowedHosts::new(&written);
        for entry in hosts.0.iter().filter(|entry| !is_valid(entry)) {
            let help =
                "write it without a scheme or a port: `db.example.com`, `*.example.com`, `10.1.2.3` or `10.1.0.0/16`";
            system.error("allow_hosts", format!("`{entry}` is not a host"), help);
        }
        hosts
    }

    /// From entries as a plan has them.
    pub fn new(entries: &[impl AsRef<str>]) -> AllowedHosts {
        AllowedHosts(entries.iter().map(|entry| entry.as_ref().trim_end_matches('.').to_lowercase()).collect())
    }

    /// Whether no host is allowed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether an address, or a name in lower case, is allowed.
    pub fn contains(&self, host: &str) -> bool {
        if let Ok(address) = host.parse::<IpAddr>() {
            return self.subnets().any(|subnet| subnet.contains(&address));
        }
        self.0.iter().any(|entry| match entry.strip_prefix('*') {
            Some(domain) => host.ends_with(domain),
            None => host == entry,
        })
    }

    /// Whether the servers on this machine's loopback device are allowed.
    pub fn has_localhost(&self) -> bool {
        LOCALHOST.iter().any(|host| self.contains(host))
    }

    /// Whether any other host is allowed.
    pub fn has_other_machine(&self) -> bool {
        self.0.iter().any(|entry| !LOCALHOST.contains(&entry.as_str()))
    }

    /// The entries that are whole names.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str).filter(|entry| !entry.starts_with('*') && parse_subnet(entry).is_none())
    }

    /// The entries that are addresses or subnets.
    pub fn subnets(&self) -> impl Iterator<Item = IpNet> {
        self.0.iter().filter_map(|entry| parse_subnet(entry))
    }

    /// The setting that also allows these hosts. It is valid in a plan and after `--set`.
    pub fn setting_with<'a>(&'a self, hosts: impl IntoIterator<Item = &'a str>) -> String {
        let mut entries = Vec::from_iter(self.0.iter().map(String::as_str));
        for host in hosts {
            if !entries.contains(&host) {
                entries.push(host);
            }
        }
        format!("system.allow_hosts={}", list(&entries))
    }
}

fn parse_subnet(entry: &str) -> Option<IpNet> {
    let subnet = entry.parse::<IpNet>().ok().or_else(|| entry.parse::<IpAddr>().ok().map(IpNet::from));
    subnet.map(|subnet| subnet.trunc())
}

fn is_valid(entry: &str) -> bool {
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    parse_subnet(entry).is_some() || entry.strip_prefix("*.").unwrap_or(entry).split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_allowed_by_name_address_subnet_or_wildcard() {
        let allowed = AllowedHosts::new(&["DB.example.com.", "*.pay.test", "10.1.2.3", "10.2.0.9/16", "fd00::/64"]);
        for host in ["db.example.com", "api.pay.test", "eu.api.pay.test", "10.1.2.3", "10.2.7.7", "fd00::5"] {
            assert!(allowed.contains(host), "{host}");
        }
        for host in ["example.com", "a.db.example.com", "pay.test", "repay.test", "pay.test.example", "10.1.2.4"] {
            assert!(!allowed.contains(host), "{host}");
        }
        assert!(allowed.0.iter().all(|entry| is_valid(entry)));
    }

    #[test]
    fn urls_ports_and_other_wildcards_are_no_hosts() {
        for entry in ["https://pay.test", "db:5432", "*", "*pay.test", "10.1.*", "", "10.0.0.0/33", "a b"] {
            assert!(!is_valid(entry), "{entry}");
        }
    }

    #[test]
    fn the_suggested_setting_keeps_the_hosts_that_are_allowed() {
        let setting = AllowedHosts::new(&["*.pay.test"]).setting_with(["db.test", "db.test"]);
        assert_eq!(setting, r#"system.allow_hosts=["*.pay.test", "db.test"]"#);
    }
}
