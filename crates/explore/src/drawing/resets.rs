//! Makes a service look up names while its lookups fail.

use crate::case::{Case, DrawnFault};
use crate::coverage::lookups::named_links;
use crate::coverage::services::ServiceGraph;
use crate::kinds::{RESET, Targets};
use crate::space::BasePlan;

/// From the start of a `dns` fault to its resets, and their length.
const RESET_MS: u64 = 50;

/// Resets the connections of each service that has a `dns` fault, since a full pool looks nothing up.
pub(crate) fn force_lookups(case: &mut Case, plan: &BasePlan, services: &ServiceGraph) {
    if !plan.allows(&RESET) || plan.faults.min_gap_ms.is_some() {
        return;
    }
    let links = named_links(plan, services);
    let mut resets = Vec::new();
    let on_lookups = case.faults.iter().filter(|fault| fault.kind.targets == Targets::LookupSource);
    for fault in on_lookups.filter(|fault| fault.lasts_ms > 2 * RESET_MS) {
        for (from, to) in links.iter().filter(|(from, _)| fault.name_in("target") == Some(from.as_str())) {
            let at_ms = fault.at_ms + RESET_MS;
            let mut reset = DrawnFault::new(&RESET, at_ms, RESET_MS);
            reset.put_on_link(from, to);
            resets.push(reset);
        }
    }
    case.faults.extend(resets);
    case.sort_faults();
}
