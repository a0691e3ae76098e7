//! The guard against writes to a server on another machine, which may be a production system.
//!
//! It protects the plans whose requests the user has not written: those of the workload `api`, and imported ones.

use std::net::SocketAddr;

use base::escape::shell_word;
use plan::toml_text::list;
use plan::{FromValue, Item, ValueError};
use sut::{Launch, RunError, System};
use workload::scenario;

use crate::backend::addresses;
use crate::plan::RunPlan;

/// The key of the setting in `[api]` and in `[workload]`.
pub const SETTING: &str = "allow_remote";

/// The servers on other machines that may get writes. By default there are none.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemoteWrites {
    allows_all: bool,
    /// Each may have a scheme and a port.
    hosts: Vec<String>,
}

impl RemoteWrites {
    /// The error message, if some of the `remote_hosts` are not allowed. The setting is in `section`.
    pub fn refusal(&self, section: &str, remote_hosts: &[String]) -> Option<String> {
        let refused = Vec::from_iter(remote_hosts.iter().filter(|host| !self.allows(host)).cloned());
        if refused.is_empty() {
            return None;
        }
        let setting = format!("{section}.{SETTING}={}", list(&[&self.hosts[..], &refused].concat()));
        Some(format!(
            "this test writes to `{}`, which is not on loopback; if you may do that, confirm it with `--set {}`",
            refused.join("` and `"),
            shell_word(&setting)
        ))
    }

    /// A host without a port allows all its ports.
    fn allows(&self, authority: &str) -> bool {
        let name = authority.rsplit_once(':').filter(|_| !authority.ends_with(']')).map_or(authority, |(name, _)| name);
        let is_meant = |allowed: &String| {
            let allowed = allowed.rsplit("://").next().unwrap_or_default().trim_end_matches('/');
            allowed.eq_ignore_ascii_case(authority) || allowed.eq_ignore_ascii_case(name)
        };
        self.allows_all || self.hosts.iter().any(is_meant)
    }
}

impl FromValue for RemoteWrites {
    fn kind() -> String {
        "a list of hosts like `[\"staging.test\"]`, or `true` for all".into()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        if let Ok(allows_all) = bool::from_value(item) {
            return Ok(RemoteWrites { allows_all, hosts: Vec::new() });
        }
        let hosts = Vec::<String>::from_value(item).map_err(|_| ValueError::kind::<Self>(item))?;
        Ok(RemoteWrites { allows_all: false, hosts })
    }

    fn literal(&self) -> String {
        if self.allows_all { true.literal() } else { self.hosts.literal() }
    }
}

/// The running servers of a plan that are on other machines, as the plan names them. A name that does not
/// resolve is among them.
pub fn remote_hosts(system: &System) -> Vec<String> {
    let mut hosts = Vec::new();
    if let Launch::Attached(attached) = &system.info().launch {
        let endpoints = addresses::names_before_run(system).into_iter().zip(attached);
        hosts.extend(endpoints.filter(|(_, address)| !is_local(address)).map(|(name, _)| name));
    }
    let further =
        system.further_hosts.iter().filter(|host| !host.addresses().is_ok_and(|all| all.iter().all(is_local)));
    hosts.extend(further.map(|host| host.authority.clone()));
    hosts
}

fn is_local(address: &SocketAddr) -> bool {
    let ip = address.ip().to_canonical();
    ip.is_loopback() || ip.is_unspecified()
}

/// Refuses scenarios that have a write, unless all their hosts are allowed. A redirect or a URL from a response can
/// take a write to any of them.
pub(crate) fn check_scenarios(plan: &RunPlan) -> Result<(), RunError> {
    if !plan.settings.has(&format!("workload.{SETTING}")) {
        return Ok(());
    }
    let document = plan.settings.document();
    let section = document.root().section("workload");
    if !scenario::has_write(&section) {
        return Ok(());
    }
    let allowed: RemoteWrites = section.get(SETTING).unwrap_or_default();
    allowed.refusal("workload", &remote_hosts(&plan.system)).map_or(Ok(()), |why| Err(RunError::Unavailable(why)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(setting: &str, host: &str) -> bool {
        let document = plan::Document::parse("plan.toml", &format!("{SETTING} = {setting}")).unwrap();
        let allowed: RemoteWrites = document.root().get(SETTING).unwrap();
        allowed.refusal("api", &[host.into()]).is_none()
    }

    #[test]
    fn only_the_named_hosts_are_allowed() {
        assert!(allows("true", "shop.test"));
        assert!(!allows("false", "shop.test"));
        assert!(!allows("[]", "shop.test"));
        assert!(allows("['Shop.test']", "shop.test:8443"));
        assert!(allows("['https://shop.test/']", "shop.test"));
        assert!(allows("['[fd00::1]']", "[fd00::1]:80"));
        assert!(!allows("['shop.test:8443']", "shop.test:443"));
        assert!(!allows("['shop.test']", "www.shop.test"));
    }
}
