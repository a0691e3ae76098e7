//! Tells a project's own hosts from those outside it, and finds the outside stores that its services use.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use sut::outside::{OutsideStore, SettingOrigin, dotenv_variables, store_hosts};

use crate::compose::dockerfile::read_small_file;
use crate::compose::draft::{host_names, joined};
use crate::compose::project::ComposeProject;
use crate::compose::service::{ComposeService, texts};

impl ComposeProject {
    /// The names and fixed addresses by which its services find each other, in lower case.
    pub fn own_hosts(&self) -> BTreeSet<String> {
        let mut hosts = BTreeSet::new();
        for (name, service) in &self.services {
            hosts.extend(host_names(service).into_iter().chain([name.as_str()]).map(String::from));
            hosts.extend(texts(&service.spec["links"]).filter_map(|link| link.rsplit(':').next()).map(String::from));
            for network in service.networks() {
                hosts.extend(service.spec["networks"][network]["ipv4_address"].as_str().map(String::from));
                let suffix = self.network_name(network);
                hosts.extend(self.names_in_network(name, network).into_iter().map(|name| format!("{name}.{suffix}")));
            }
        }
        hosts.iter().chain(&self.source.skip).map(|host| host.to_lowercase()).collect()
    }

    /// The stores outside the project that its services are configured to use.
    pub fn outside_stores(&self) -> Vec<OutsideStore> {
        let own_hosts = self.own_hosts();
        let mut stores = Vec::new();
        for service in self.services.values() {
            let is_inside = |host: &String| {
                let is_own = own_hosts.contains(host) || host == "localhost" || host.starts_with("127.");
                // `extra_hosts` come before the names of services.
                is_own && !service.extra_hosts().iter().any(|(name, _)| name == host)
            };
            for (setting, value) in settings(service) {
                let hosts = store_hosts(&setting, &value).into_iter().filter(|host| !is_inside(host));
                stores.extend(hosts.map(|host| OutsideStore {
                    host,
                    service: Some(service.written_as.clone()),
                    setting: setting.clone(),
                    origin: SettingOrigin::Project,
                }));
            }
        }
        stores
    }
}

/// Its command, its variables, and those of the `.env` files that it may read itself.
fn settings(service: &ComposeService) -> BTreeMap<String, String> {
    let context = service.spec["build"]["context"].as_str().map(PathBuf::from);
    let paths = service.bind_mounts().into_iter().map(|mount| mount.source).chain(context);
    let files = paths.map(|path| if path.ends_with(".env") { path } else { path.join(".env") });
    let mut settings = BTreeMap::new();
    for text in files.filter_map(|file| read_small_file(&file)) {
        settings.extend(dotenv_variables(&text));
    }
    let environment = service.spec["environment"].as_object().into_iter().flatten();
    settings.extend(environment.map(|(name, value)| (name.clone(), joined(value))));
    settings.extend(["entrypoint", "command"].map(|key| (key.to_string(), joined(&service.spec[key]))));
    settings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::compose::ComposeSource;

    #[test]
    fn a_store_is_outside_unless_its_name_leads_to_a_service() {
        let environment = json!({ "DB_HOST": "pg", "REDIS_URL": "redis://cache", "MONGO_HOST": "localhost" });
        let config = json!({ "services": {
            "app": { "environment": environment, "extra_hosts": ["cache=host-gateway"] },
            "db": { "networks": { "default": { "aliases": ["pg"] } } },
            "cache": {},
        } });
        let source = ComposeSource { files: vec!["/shop/compose.yaml".into()], ..ComposeSource::default() };
        let stores = ComposeProject::from_config(source, &config).unwrap().outside_stores();
        let found = Vec::from_iter(stores.iter().map(|store| (&*store.setting, &*store.host)));
        assert_eq!(found, [("REDIS_URL", "cache")]);
    }
}
