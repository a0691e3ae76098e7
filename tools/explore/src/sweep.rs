//! Gives each service and each link every kind of fault, one after another. Most mistakes of an
//! application need only one fault, but the right one in the right place.

use std::ops::RangeInclusive;

use base::Rng;
use fault::{DnsAnswer, FlowFault};
use plan::FromValue;
use virtual_backend::saved_start::DESTRUCTIVE_FAULTS;

use crate::base_plan::BasePlan;
use crate::case::{Case, DrawnFault};
use crate::coverage::Coverage;
use crate::services::FaultPlacement;
use crate::{fault_options, lookups};

const SHORT_GAP_MS: RangeInclusive<u64> = 200..=600;
/// Long enough for a run to notice that the system has not recovered.
const CHECK_GAP_MS: u64 = 2_000;
const FAULTS_PER_CHECK: usize = 5;
/// A restart may repair what an earlier fault has broken, and takes time.
const RESTARTS: [&str; 7] =
    ["kill", "new-address", "power-cut", "kill-process", "rolling-restart", "full-disk", "failing-disk"];

/// A case without settings; `None` unless the system has services that use each other.
pub(crate) fn draw(plan: &BasePlan, coverage: &Coverage, rounds: u64, rng: &mut Rng) -> Option<Case> {
    let mut placements = placements(plan, coverage);
    rng.shuffle(&mut placements);
    let mut draws = coverage.services.swept.clone();
    let end_ms = rounds * plan.load_ms - plan.recover_ms;
    let mut case = Case::default();
    loop {
        let next = placements.iter().min_by_key(|it| (2 * draws.get(it).unwrap_or(&0) + 1) * interval(&it.kind))?;
        let earlier_draws = draws.entry(next.clone()).or_default();
        let mut fault = fault(plan, next, *earlier_draws, rng);
        *earlier_draws += 1;
        let Some(last) = case.faults.last() else {
            fault.at_ms = rng.within(SHORT_GAP_MS).min(end_ms / 2);
            fault.lasts_ms = fault.lasts_ms.min(end_ms - fault.at_ms);
            case.faults.push(fault);
            continue;
        };
        let is_at_outage =
            [last, &fault].iter().any(|it| RESTARTS.contains(&&*it.kind) || it.lasts_ms > 2 * CHECK_GAP_MS);
        let is_check_due = is_at_outage || case.faults.len().is_multiple_of(FAULTS_PER_CHECK);
        let gap_ms = if is_check_due { CHECK_GAP_MS } else { rng.within(SHORT_GAP_MS) };
        fault.at_ms = last.end_ms() + gap_ms.max(plan.min_gap_ms.unwrap_or(0));
        if fault.end_ms() > end_ms {
            break;
        }
        case.faults.push(fault);
    }
    lookups::force_lookups(&mut case, plan, &coverage.services);
    if rounds > 1 {
        case.set_load_ms(rounds * plan.load_ms);
    }
    Some(case)
}

fn placements(plan: &BasePlan, coverage: &Coverage) -> Vec<FaultPlacement> {
    let links = coverage.services.links_to_break(plan);
    let mut all = Vec::new();
    for kind in coverage.possible_kinds(plan) {
        let on_node = |node| FaultPlacement { kind: kind.into(), from: None, node };
        match kind {
            _ if links.is_empty() || kind == "hold" || DESTRUCTIVE_FAULTS.contains(&kind) => {}
            _ if FlowFault::is_possible(kind) => {
                let links = coverage.services.links_for(kind, plan);
                all.extend(links.into_iter().map(|(from, to)| FaultPlacement { from: Some(from), ..on_node(to) }));
            }
            "dns" | "new-address" => {
                all.extend(lookups::targets(kind, plan, &coverage.services).into_iter().map(on_node))
            }
            "action" => all.extend(plan.actions.keys().cloned().map(on_node)),
            "kill-process" => all.extend(coverage.services.with_workers(plan).into_iter().map(on_node)),
            _ => all.extend(plan.targets.iter().cloned().map(on_node)),
        }
    }
    all
}

/// A kind comes the earlier and the more often, the more it finds for its cost.
fn interval(kind: &str) -> u32 {
    match kind {
        "lost-reply" | "http-error" | "reset" => 2,
        "partition" => 3,
        "kill" | "power-cut" | "kill-process" => 5,
        "pause" | "delay" | "action" | "dns" | "new-address" => 8,
        _ => 12,
    }
}

fn fault(plan: &BasePlan, placement: &FaultPlacement, earlier_draws: u32, rng: &mut Rng) -> DrawnFault {
    let FaultPlacement { kind, from, node } = placement;
    // The first outage outlasts the usual timeouts, and so does every third after it.
    let length_ms = match kind.as_str() {
        "reset" | "kill-process" => 50..=100,
        "partition" | "pause" | "dns" if earlier_draws.is_multiple_of(3) => 5_000..=7_000,
        "rolling-restart" => 4_000..=6_000,
        "lost-reply" | "http-error" => 1_000..=2_500,
        _ => 300..=1_500,
    };
    let options = fault_options::draw(plan, kind, rng);
    let mut fault =
        DrawnFault { lasts_ms: rng.within(length_ms), kind: kind.clone(), options, ..DrawnFault::default() };
    match from {
        Some(from) => fault.put_on_link(from, node),
        None if kind == "action" => fault.options = fault_options::of_action(plan, node, earlier_draws.into(), rng),
        None => _ = fault.options.insert("target".into(), node.literal()),
    }
    if kind == "http-error" {
        let in_turn = crate::http_errors::options(earlier_draws.into());
        fault.options.extend(in_turn.map(|(key, value)| (key.to_string(), value)));
    }
    if kind == "dns" {
        // The answers come in turn, and the long fault is the one that hangs.
        let answer = [DnsAnswer::Hang, DnsAnswer::Fail, DnsAnswer::NotFound][earlier_draws as usize % 3];
        fault.options.insert("answer".into(), answer.name().to_string().literal());
    }
    fault
}
