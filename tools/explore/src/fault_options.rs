//! Draws the options of a fault.

use std::collections::BTreeMap;

use base::Rng;
use plan::FromValue;

use crate::base_plan::BasePlan;

/// Kinds that are not named here keep their defaults.
pub(crate) fn draw(plan: &BasePlan, kind: &str, rng: &mut Rng) -> BTreeMap<String, String> {
    let mut number = |range, unit: &str| format!("\"{}{unit}\"", rng.within(range));
    let options = match kind {
        "delay" => vec![("delay", number(10..=400, "ms")), ("jitter", number(0..=10, "ms"))],
        "dns" => vec![("answer", format!("\"{}\"", rng.pick(fault::DnsAnswer::ALL).name()))],
        "loss" => vec![("loss", number(5..=50, "%"))],
        "flaky" => vec![("loss", number(5..=40, "%")), ("delay", number(10..=200, "ms"))],
        "clock" => {
            let step = number(1..=10_000, "ms");
            vec![(*rng.pick(&["ahead", "behind"]), step)]
        }
        "rolling-restart" => {
            vec![("pause", number(0..=500, "ms")), ("grace", number(500..=3_000, "ms")), ("optional", "true".into())]
        }
        "lost-reply" => vec![("share", number(5..=40, "%"))],
        "http-error" => crate::http_errors::options(rng.next_u64()).into(),
        "slow-disk" => vec![("times", rng.pick(&["10", "100"]).to_string())],
        "partition" => {
            let shapes =
                ["isolate", "isolate", "isolate", "isolate", "one-way-in", "one-way-out", "bridge", "halves", "ring"];
            // The last three need more nodes to cut any link.
            let shape_count = match plan.node_count {
                // The last three would also cut links between nodes that are not targets.
                _ if !plan.may_hit_all() => 6,
                ..3 => 6,
                3 => 7,
                _ => 9,
            };
            let shape = format!("\"{}\"", rng.pick(&shapes[..shape_count]));
            vec![("shape", shape), ("reset_on_heal", rng.chance(0.25).to_string())]
        }
        _ => Vec::new(),
    };
    options.into_iter().map(|(key, value)| (key.to_string(), value)).collect()
}

/// The options of a node's action with this number, counted round. If the node has none, another takes its place.
pub(crate) fn of_action(plan: &BasePlan, node: &str, number: u64, rng: &mut Rng) -> BTreeMap<String, String> {
    let (node, names) = plan.actions.get_key_value(node).unwrap_or_else(|| *rng.pick(&Vec::from_iter(&plan.actions)));
    let name = &names[(number % names.len() as u64) as usize];
    BTreeMap::from([("target".into(), node.literal()), ("name".into(), name.literal())])
}
