//! Draws the options of each kind of fault. Those that are not drawn keep their defaults.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use base::Rng;
use fault::DnsAnswer;
use plan::FromValue;

use crate::space::BasePlan;

/// The values are TOML.
pub(crate) type FaultOptions = BTreeMap<String, String>;

/// The status, `when`, and the share in percent. With a low share retries succeed, and with the highest
/// they run out. Clients most often assume that a 503 is safe to retry, so that comes first. A 429
/// promises that the server has not acted, so it never replaces a response.
const HTTP_ERRORS: [(u16, &str, u32); 8] = [
    (503, "after", 50),
    (429, "before", 100),
    (500, "after", 50),
    (503, "before", 100),
    (502, "after", 50),
    (503, "after", 100),
    (504, "after", 50),
    (500, "before", 20),
];

pub(super) fn none(_: &BasePlan, _: &mut Rng) -> FaultOptions {
    FaultOptions::new()
}

pub(super) fn delay(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    options([("delay", millis(10..=400, rng)), ("jitter", millis(0..=10, rng))])
}

pub(super) fn loss(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    options([("loss", percent(5..=50, rng))])
}

pub(super) fn flaky(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    options([("loss", percent(5..=40, rng)), ("delay", millis(10..=200, rng))])
}

pub(super) fn lost_reply(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    options([("share", percent(5..=40, rng))])
}

pub(super) fn clock(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    let step = millis(1..=10_000, rng);
    options([(*rng.pick(&["ahead", "behind"]), step)])
}

pub(super) fn rolling_restart(plan: &BasePlan, rng: &mut Rng) -> FaultOptions {
    let mut options = options([("pause", millis(0..=500, rng)), ("optional", "true".into())]);
    options.extend(plan.faults.restarts.grace.map(|grace| ("grace".into(), grace.literal())));
    options
}

/// Without a share the node gets half of what it uses, so it falls behind. The small shares nearly stop it.
pub(super) fn slow_cpu(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    let share = *rng.pick(&[None, None, Some("1%"), Some("0.1%")]);
    share.map_or_else(FaultOptions::new, |share| options([("share", quoted(share))]))
}

pub(super) fn low_memory(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    options([("loss", percent(10..=70, rng))])
}

pub(super) fn slow_disk(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    options([("times", rng.pick(&[10, 100]).to_string())])
}

pub(super) fn partition(plan: &BasePlan, rng: &mut Rng) -> FaultOptions {
    let shapes = ["isolate", "isolate", "isolate", "isolate", "one-way-in", "one-way-out", "bridge", "halves", "ring"];
    // The last three need more nodes to cut any link.
    let shape_count = match plan.nodes.count {
        // The last three would also cut links between nodes that are not targets.
        _ if !plan.nodes.may_hit_all() => 6,
        ..3 => 6,
        3 => 7,
        _ => 9,
    };
    let shape = *rng.pick(&shapes[..shape_count]);
    options([("shape", quoted(shape)), ("reset_on_heal", rng.chance(0.25).to_string())])
}

pub(super) fn dns(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    options([("answer", quoted(rng.pick(DnsAnswer::ALL).name()))])
}

/// The long fault of a sweep is the one that hangs.
pub(super) fn dns_in_turn(number: u64) -> FaultOptions {
    let answer = [DnsAnswer::Hang, DnsAnswer::Fail, DnsAnswer::NotFound][(number % 3) as usize];
    options([("answer", quoted(answer.name()))])
}

pub(super) fn http_error(_: &BasePlan, rng: &mut Rng) -> FaultOptions {
    http_error_in_turn(rng.next_u64())
}

pub(super) fn http_error_in_turn(number: u64) -> FaultOptions {
    let (status, when, share) = HTTP_ERRORS[(number % HTTP_ERRORS.len() as u64) as usize];
    options([("status", status.to_string()), ("when", quoted(when)), ("share", format!("{share}%").literal())])
}

fn options<const N: usize>(pairs: [(&str, String); N]) -> FaultOptions {
    pairs.map(|(key, value)| (key.to_string(), value)).into()
}

fn millis(range: RangeInclusive<u64>, rng: &mut Rng) -> String {
    format!("{}ms", rng.within(range)).literal()
}

fn percent(range: RangeInclusive<u64>, rng: &mut Rng) -> String {
    format!("{}%", rng.within(range)).literal()
}

fn quoted(text: &str) -> String {
    text.to_string().literal()
}
