//! Warns about unknown names in `[security]`, which would have no effect.

use std::cell::RefCell;

use plan::{Diagnostics, Document};
use runner::secrets::Redact;
use runner::{PlanSource, Registry};
use sut::{Launch, System};

use crate::checks::RULES;
use crate::checks::advisories::{ecosystem, has_advisory};
use crate::settings::Security;

/// Parses the plan again to get line numbers, because port names are known only after the first
/// parse.
pub fn warnings(registry: &Registry, source: &PlanSource<'_>, security: &Security, system: &System) -> Diagnostics {
    let ports: Vec<&str> = match &system.info().launch {
        Launch::Processes { ports, .. } => ports.iter().map(|port| port.name.as_str()).collect(),
        Launch::Attached(_) => Vec::new(),
    };
    let warnings = RefCell::<Diagnostics>::default();
    let collect_warnings = |document: &mut Document| {
        let table = document.root().section("security");
        for (index, rule) in security.accept.iter().enumerate() {
            let is_advisory = || security.advisories.as_ref().is_some_and(|folder| has_advisory(folder, rule));
            if !RULES.contains(&rule.as_str()) && !is_advisory() {
                let message = format!("`security.accept`: there is no rule or advisory `{rule}`");
                table.element_warning("accept", index, message, hint(rule, RULES));
            }
        }
        for (index, port) in security.ports.iter().flatten().enumerate() {
            if !ports.contains(&port.as_str()) && port.strip_prefix("udp/").unwrap_or(port).parse::<u16>().is_err() {
                let message = format!("`security.ports`: there is no port `{port}`");
                table.element_warning("ports", index, message, hint(port, &ports));
            }
        }
        let known = Vec::from_iter(ecosystem::names());
        for (table, package) in table.tables("packages").iter().zip(&security.packages) {
            if let Some(name) = package.ecosystem.as_deref().map(ecosystem::name).filter(|it| !known.contains(it)) {
                table.warning("ecosystem", format!("the ecosystem `{name}` is not known"), hint(name, &known));
            }
        }
        warnings.replace(document.warnings());
        // Abort parsing: only the warnings are needed.
        Err(Diagnostics::default())
    };
    drop(registry.read_plan_with(source, &collect_warnings, &[]));
    warnings.into_inner().redacted()
}

fn hint(name: &str, known: &[&str]) -> String {
    plan::nearest(name, known.iter().copied())
        .map_or_else(|| format!("known: {}", known.join(", ")), |near| format!("did you mean `{near}`?"))
}
