//! Tests the library of a client program: delays, stalls and resets its links to the nodes. Many bugs lie in what a
//! library does after its own timeout, such as a retry that is applied twice, or a late reply that it takes for the next.

use std::ops::RangeInclusive;

use base::Rng;
use plan::FromValue;

use crate::case::{Case, DrawnFault};
use crate::coverage::calls::CLIENTS;
use crate::drawing::DrawContext;
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::kinds::{DELAY, Kind, LOST_REPLY, PARTITION};
use crate::space::BasePlan;
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const CLIENT_LINKS: StrategyKind = StrategyKind {
    name: "client-links",
    description: "links from the clients",
    weights: Weights { one_node: 3.0, cluster: 4.0, application: 2.0 },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(ClientLinks),
};

/// No library gives up sooner.
const SHORTEST_WAIT_MS: u64 = 20;
/// Long enough for some requests to meet the fault, even at a low rate.
const EXPOSURE_MS: RangeInclusive<u64> = 200..=600;
const GAP_MS: RangeInclusive<u64> = 100..=500;
const MAX_FAULTS: usize = 40;
/// Matches every call, whatever its protocol is.
const ANY_CALL: &str = ".";
/// A fault at a call takes one of the next so many, so that it reaches the later calls of an operation.
const MAX_NTH: u64 = 4;
/// How many calls in a row it hits: the first attempt alone, or its retries too.
const LIMITS: [u32; 3] = [1, 1, 3];
/// Other value sizes and client options come with half of the runs.
const SETTINGS: SettingsPolicy = SettingsPolicy { variation: Variation::Share(0.5), needs_overlapping_requests: true };

struct ClientLinks;

impl Strategy for ClientLinks {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let plan = context.plan;
        let links = context.coverage.services.links.iter();
        let servers = links.filter(|(from, to)| from == CLIENTS && plan.nodes.names.contains(to));
        let servers = Vec::from_iter(servers.map(|(_, to)| to.clone()));
        if plan.faults.on_client_links.is_empty() || servers.is_empty() {
            return None;
        }
        let end_ms = context.rounds * plan.times.load_ms - plan.times.recover_ms;
        let mut case = Case::default();
        let mut at_ms = rng.within(GAP_MS).min(end_ms / 4);
        while at_ms < end_ms && case.faults.len() < MAX_FAULTS {
            let mut fault = draw_fault(rng.pick::<Kind>(&plan.faults.on_client_links), at_ms, plan, rng);
            fault.lasts_ms = fault.lasts_ms.min(end_ms - at_ms);
            fault.put_on_link(&CLIENTS.into(), &target(&servers, plan, rng));
            at_ms = fault.end_ms() + rng.within(GAP_MS).max(plan.faults.min_gap_ms.unwrap_or(0));
            case.faults.push(fault);
        }
        if context.rounds > 1 {
            case.set_load_ms((at_ms.min(end_ms) + plan.times.recover_ms).next_multiple_of(1000));
        }
        Some(context.complete(case, SETTINGS, rng))
    }
}

/// One server, so that the library may turn to another; or all of them.
fn target(servers: &[String], plan: &BasePlan, rng: &mut Rng) -> String {
    let are_all_alike = servers.len() > 1 && plan.nodes.applications.is_empty();
    if are_all_alike && rng.chance(0.5) { "all".into() } else { rng.pick(servers).clone() }
}

/// A fault without its link.
fn draw_fault(kind: Kind, at_ms: u64, plan: &BasePlan, rng: &mut Rng) -> DrawnFault {
    let mut fault = DrawnFault::new(kind, at_ms, rng.within(EXPOSURE_MS));
    let wait_ms = draw_wait_ms(plan, rng);
    if *kind == PARTITION {
        // TCP delivers the stalled requests or replies after the heal.
        let shape = *rng.pick(&["isolate", "one-way-in", "one-way-out"]);
        fault.options.insert("shape".into(), shape.to_string().literal());
        fault.lasts_ms += wait_ms;
        return fault;
    }
    if *kind == DELAY {
        fault.options.insert("delay".into(), format!("{wait_ms}ms").literal());
        fault.lasts_ms += wait_ms;
    }
    if *kind == LOST_REPLY || rng.chance(0.5) {
        fault.options.insert("matching".into(), ANY_CALL.to_string().literal());
        fault.options.insert("nth".into(), rng.within(1..=MAX_NTH).to_string());
        fault.options.insert("limit".into(), rng.pick(&LIMITS).to_string());
    }
    fault
}

/// The library's own timeout is unknown, so each order of magnitude up to `client.timeout` is equally likely.
fn draw_wait_ms(plan: &BasePlan, rng: &mut Rng) -> u64 {
    let longest_ms = plan.times.timeout_ms.max(2 * SHORTEST_WAIT_MS);
    let limit_ms = longest_ms >> rng.below(u64::from((longest_ms / SHORTEST_WAIT_MS).ilog2()));
    rng.within(limit_ms / 2..=limit_ms)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::testing::{DrySearch, cluster, passed_run, read};

    const SYSTEM: &str = "
        system = { kind = 'command', start = 'true {addr}' }
        client = { kind = 'stdio', command = 'true {addr}', timeout = '3s' }";

    fn faults(plan: BasePlan) -> Vec<DrawnFault> {
        let mut run = passed_run();
        run.reach.links.insert((CLIENTS.into(), "n1".into()));
        DrySearch::new(plan).after(run).cases(&CLIENT_LINKS).into_iter().flat_map(|case| case.faults).collect()
    }

    #[test]
    fn a_client_program_gets_the_kinds_of_the_failure_model() {
        let kinds = |plan| Vec::from_iter(BTreeSet::from_iter(faults(plan).iter().map(|fault| fault.kind.name())));
        assert_eq!(kinds(read(SYSTEM, "")), ["delay", "lost-reply", "partition", "reset"]);
        assert_eq!(kinds(read(SYSTEM, "explore.faults = ['kill', 'delay']")), ["delay"]);
        assert_eq!(kinds(read(SYSTEM, "explore.faults = ['kill']")), [""; 0]);
        assert_eq!(kinds(cluster("")), [""; 0], "a built-in client has no library");
    }

    #[test]
    fn the_delays_reach_from_a_few_milliseconds_to_the_timeout() {
        let delay_ms = |fault: &DrawnFault| fault.name_in("delay")?.strip_suffix("ms")?.parse::<u64>().ok();
        let delays = BTreeSet::from_iter(faults(read(SYSTEM, "")).iter().filter_map(delay_ms));
        assert!(delays.first() < Some(&40) && (2_500..=3_000).contains(delays.last().unwrap()), "{delays:?}");
    }
}
