//! The moves: a few faults that belong together.
//!
//! A role is a named node wherever that is enough. An outage that outlasts a failover moves the leader away
//! from its node, so most moves need not know who leads. And a fault keeps its node when minimising takes
//! another one out.

use super::timeline::FaultTimeline;
use crate::kinds::{Kind, KindProfile, SHORT, WIPE};

pub(super) struct Move {
    /// In `trials.jsonl`.
    pub name: &'static str,
    /// A move comes the earlier and the more often, the smaller this is.
    pub interval: u32,
    /// Returns `None` if the system or its failure model lacks something.
    pub add: fn(&mut FaultTimeline<'_>) -> Option<()>,
}

pub(super) const MOVES: &[Move] = &[
    Move { name: "stale-majority", interval: 2, add: stale_majority },
    Move { name: "crash-all", interval: 2, add: crash_all },
    Move { name: "interrupted-catch-up", interval: 4, add: interrupted_catch_up },
    Move { name: "restarted-node-leads", interval: 5, add: restarted_node_leads },
    Move { name: "lagging-node-leads", interval: 5, add: lagging_node_leads },
    Move { name: "successive-leaders", interval: 6, add: successive_leaders },
    FAILOVER,
];
pub(super) const FAILOVER: Move = Move { name: "failover", interval: 4, add: failover };
pub(super) const HELD_CRASH: Move = Move { name: "held-crash", interval: 1, add: held_crash };

/// Without a known leader, so many nodes are hit in turn.
const MAX_LEADER_CANDIDATES: usize = 3;

/// The leader is away until another node has taken over. This move also measures the times for the others.
fn failover(timeline: &mut FaultTimeline<'_>) -> Option<()> {
    let times = &timeline.coverage.failovers;
    let plan = timeline.plan;
    let mut kinds = Vec::from_iter(plan.kinds.iter().copied().filter(|kind| kind.causes_failover));
    timeline.rng.shuffle(&mut kinds);
    let kind = kinds.into_iter().max_by_key(|kind| times.probing_outage_ms(kind, plan))?;
    let lasts_ms = times.probing_outage_ms(kind, plan).unwrap_or(0).max(timeline.outage_ms(kind));
    for target in leader_candidates(timeline) {
        timeline.complete(kind, &[target], lasts_ms);
        timeline.wait_for_catch_up();
    }
    Some(())
}

/// A minority misses writes. Then a node that has them crashes or has a file damaged, and forms a majority
/// with that minority while the rest is cut off. Whatever it has lost unawares is now lost for good.
fn stale_majority(timeline: &mut FaultTimeline<'_>) -> Option<()> {
    let partition = timeline.kind(is_partition)?;
    // A node can notice damage. With an empty disk it cannot know that it has ever voted.
    let harm = draw_harm(timeline, |kind| kind.is_destructive() && *kind != WIPE)?;
    let roles = QuorumRoles::from_replicas(&timeline.replicas)?;
    let lag_ms = timeline.outage_ms(partition) + timeline.writes_ms();
    timeline.complete(partition, &roles.lagging, lag_ms);
    let down_ms = timeline.rng.within(SHORT);
    let cut_ms = down_ms + timeline.catch_up_ms(harm) + timeline.outage_ms(partition);
    timeline.begin(harm, &roles.shared, down_ms);
    timeline.begin(partition, &roles.rest, cut_ms);
    Some(())
}

/// A node crashes, or loses data, and catches up. Then it is the only one of a majority that has the latest
/// writes, so it must lead, and clients see what it has recovered.
fn restarted_node_leads(timeline: &mut FaultTimeline<'_>) -> Option<()> {
    let outage = draw_isolation(timeline)?;
    let harm = draw_harm(timeline, KindProfile::is_destructive)?;
    let replicas = timeline.replicas.clone();
    complete_short(timeline, harm, &replicas[..1]);
    timeline.wait_for_catch_up();
    let others = match QuorumRoles::from_replicas(&replicas) {
        Some(roles) => vec![roles.lagging, roles.rest],
        None => vec![replicas[1..].to_vec()],
    };
    for nodes in others {
        let lasts_ms = timeline.outage_ms(outage);
        timeline.complete(outage, &nodes, lasts_ms);
    }
    Some(())
}

/// A node misses writes, and the leader is lost just as that node returns. It must not take over without them.
fn lagging_node_leads(timeline: &mut FaultTimeline<'_>) -> Option<()> {
    let outage = draw_isolation(timeline)?;
    let lagging = [timeline.replicas[0].clone()];
    let lag_ms = timeline.outage_ms(outage) + timeline.writes_ms();
    timeline.complete(outage, &lagging, lag_ms);
    let source = leader(timeline).unwrap_or_else(|| timeline.replicas[1].clone());
    let loss = timeline.kind(|kind| kind.causes_failover)?;
    let lasts_ms = timeline.catch_up_ms(outage) + timeline.outage_ms(loss);
    timeline.begin(loss, &[source], lasts_ms);
    Some(())
}

/// A node falls behind, perhaps past a snapshot. While it catches up, it is hit again, or its source is.
fn interrupted_catch_up(timeline: &mut FaultTimeline<'_>) -> Option<()> {
    let outage = timeline.kind(|kind| kind.causes_failover)?;
    let lagging = [timeline.replicas[0].clone()];
    let source = timeline.replicas[1].clone();
    let lag_ms = timeline.outage_ms(outage);
    let action_ms = timeline.writes_ms();
    timeline.begin(outage, &lagging, lag_ms + action_ms);
    timeline.now_ms += lag_ms;
    if timeline.rng.chance(0.5) {
        timeline.begin_action(&source, action_ms);
    }
    timeline.now_ms += action_ms;
    for _ in 0..timeline.rng.below(3) {
        wait_within_catch_up(timeline, outage);
        let crash = timeline.kind(KindProfile::is_crash).unwrap_or(outage);
        complete_short(timeline, crash, &lagging);
    }
    wait_within_catch_up(timeline, outage);
    // `faults.max_down` would skip a crash while the other node is not ready.
    let kind = timeline.kind(is_partition).unwrap_or(outage);
    let lasts_ms = timeline.outage_ms(kind);
    timeline.begin(kind, &[leader(timeline).unwrap_or(source)], lasts_ms);
    Some(())
}

/// Each leader is lost as the one before comes back, so that several logs have ends that never committed.
fn successive_leaders(timeline: &mut FaultTimeline<'_>) -> Option<()> {
    let kind = timeline.kind(is_isolation)?;
    let count = timeline.rng.within(2..=3) as usize;
    for target in leader_candidates(timeline).into_iter().cycle().take(count) {
        let lasts_ms = timeline.coverage.failovers.outage_ms(kind, timeline.plan);
        timeline.complete(kind, &[target], lasts_ms);
    }
    Some(())
}

/// All replicas crash at once. They start together, or one has missed writes and starts first.
fn crash_all(timeline: &mut FaultTimeline<'_>) -> Option<()> {
    if !timeline.plan.beyond_quorum {
        return None;
    }
    let crash = timeline.kind(KindProfile::is_crash)?;
    let replicas = timeline.replicas.clone();
    let down_ms = timeline.rng.within(SHORT);
    if timeline.rng.chance(0.3) {
        let lag_ms = timeline.outage_ms(crash);
        timeline.begin(crash, &replicas[..1], lag_ms + down_ms);
        timeline.now_ms += lag_ms;
        timeline.complete(crash, &replicas[1..], down_ms + timeline.catch_up_ms(crash));
    } else if replicas.len() == timeline.plan.node_count {
        timeline.complete(crash, &["all".into()], down_ms);
    } else {
        timeline.complete(crash, &replicas, down_ms);
    }
    timeline.now_ms += timeline.outage_ms(crash);
    Some(())
}

/// One thread stops halfway through an update, the others store what they see, and the node crashes.
fn held_crash(timeline: &mut FaultTimeline<'_>) -> Option<()> {
    if !timeline.can_hold() {
        return None;
    }
    let crash = timeline.kind(KindProfile::is_crash)?;
    let node = timeline.replicas[0].clone();
    timeline.hold(&node);
    timeline.begin(crash, &[node], *SHORT.start());
    Some(())
}

/// Two majorities that overlap: `shared` with `rest`, and `shared` with `lagging`. Of an even number of
/// replicas, one more is in both, and has no role.
struct QuorumRoles {
    shared: [String; 1],
    lagging: Vec<String>,
    rest: Vec<String>,
}

impl QuorumRoles {
    /// `None` for a pair.
    fn from_replicas(replicas: &[String]) -> Option<QuorumRoles> {
        let (first, others) = replicas.split_first()?;
        let mut minorities = others.chunks((others.len() / 2).max(1)).map(<[String]>::to_vec);
        Some(QuorumRoles { shared: [first.clone()], lagging: minorities.next()?, rest: minorities.next()? })
    }
}

/// A crash, or as often such a loss of data. It is for the first replica, so for a loss that becomes the victim.
fn draw_harm(timeline: &mut FaultTimeline<'_>, is_loss: fn(&KindProfile) -> bool) -> Option<Kind> {
    let harm = match (timeline.kind(KindProfile::is_crash), timeline.kind(is_loss)) {
        (Some(crash), Some(loss)) => *timeline.rng.pick(&[crash, loss]),
        (crash, loss) => crash.or(loss)?,
    };
    if harm.is_destructive() {
        timeline.replicas.sort_by_key(|node| *node != timeline.victim);
    }
    Some(harm)
}

/// A partition, or a pause if the failure model has none.
fn draw_isolation(timeline: &mut FaultTimeline<'_>) -> Option<Kind> {
    timeline.kind(is_partition).or_else(|| timeline.kind(is_isolation))
}

fn is_isolation(kind: &KindProfile) -> bool {
    kind.causes_failover && !kind.restarts
}

fn is_partition(kind: &KindProfile) -> bool {
    kind.causes_failover && kind.fits_on_link()
}

fn leader(timeline: &FaultTimeline<'_>) -> Option<String> {
    (timeline.plan.has_leader && timeline.plan.may_hit_all()).then(|| "leader".into())
}

fn leader_candidates(timeline: &FaultTimeline<'_>) -> Vec<String> {
    match leader(timeline) {
        Some(leader) => vec![leader],
        None => timeline.replicas.iter().take(MAX_LEADER_CANDIDATES).cloned().collect(),
    }
}

fn complete_short(timeline: &mut FaultTimeline<'_>, kind: Kind, nodes: &[String]) {
    let lasts_ms = timeline.rng.within(SHORT);
    timeline.complete(kind, nodes, lasts_ms);
}

/// The transfer is often a small part of the time, near its start.
fn wait_within_catch_up(timeline: &mut FaultTimeline<'_>, healed: Kind) {
    let longest_ms = timeline.catch_up_ms(healed) >> timeline.rng.below(4);
    timeline.now_ms += timeline.rng.within(1..=longest_ms);
}
