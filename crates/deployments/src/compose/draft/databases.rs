//! Finds the services that can be asked whether they have recovered.

use std::collections::BTreeMap;

use super::facts::ServiceFacts;
use crate::compose::database_probe::{DatabaseLogin, KnownDatabase};
use crate::compose::project::ComposeProject;
use crate::compose::service::scalar;

/// Signs of a Redis that may speak only TLS, and would never answer the probe.
const TLS_SIGNS: [&str; 5] = ["--tls", "_tls_", "/tls", "/ssl", "/cert"];

pub(crate) fn known_databases(project: &ComposeProject) -> BTreeMap<String, KnownDatabase> {
    let database = |facts: &ServiceFacts<'_>| Some(KnownDatabase { port: facts.certain_port()?, login: login(facts)? });
    let services = ServiceFacts::collect(project);
    services.iter().filter_map(|facts| Some((facts.name.to_string(), database(facts)?))).collect()
}

fn login(facts: &ServiceFacts<'_>) -> Option<DatabaseLogin> {
    let product = facts.product?;
    if product.is_named("postgres") {
        let user = variable(facts, "POSTGRES_USER").unwrap_or_else(|| "postgres".into());
        return Some(DatabaseLogin::Postgres { user });
    }
    let settings = facts.service.spec.to_string().to_lowercase();
    let may_need_tls = TLS_SIGNS.iter().any(|sign| settings.contains(sign));
    (product.is_named("redis") && !may_need_tls).then(|| DatabaseLogin::Redis { password: redis_password(facts) })
}

fn redis_password(facts: &ServiceFacts<'_>) -> Option<String> {
    let options = format!("{} {}", facts.command.text, variable(facts, "REDIS_ARGS").unwrap_or_default());
    let argument = options.split_whitespace().skip_while(|word| *word != "--requirepass").nth(1);
    match argument {
        Some(name) if name.starts_with('$') => variable(facts, name.trim_matches(['$', '{', '}'])),
        Some(password) => Some(password.into()),
        None => variable(facts, "REDIS_PASSWORD").or_else(|| variable(facts, "VALKEY_PASSWORD")),
    }
}

fn variable(facts: &ServiceFacts<'_>, name: &str) -> Option<String> {
    scalar(&facts.service.spec["environment"][name]).filter(|value| !value.is_empty())
}
