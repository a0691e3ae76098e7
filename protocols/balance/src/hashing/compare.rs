//! Measures a scheme: how evenly it spreads keys, and how many move when a member joins or leaves.

use std::collections::BTreeMap;

use base::Seed;

use crate::hashing::member::Member;
use crate::hashing::scheme::{Scheme, Settings};

/// A random group of members, with keys to place.
#[derive(Clone, Debug)]
pub struct MemberGroup {
    /// The members, in the order in which they joined.
    pub members: Vec<Member>,
    /// The member that joins.
    pub newcomer: Member,
    /// The member that leaves: not the last to have joined, if there is a choice.
    pub leaver: u64,
    /// The keys.
    pub keys: Vec<u64>,
}

impl MemberGroup {
    /// Generates members with these weights and random names, and this many keys.
    pub fn random(seed: Seed, weights: &[u32], keys: usize) -> Self {
        let mut names = seed.derive("members").rng();
        let members: Vec<Member> =
            weights.iter().map(|weight| Member::new(names.next_u64()).with_weight(*weight)).collect();
        let leaver = members.get(members.len() / 2).map_or(0, |member| member.id);
        let mut key_rng = seed.derive("keys").rng();
        let keys = (0..keys).map(|_| key_rng.next_u64()).collect();
        MemberGroup { newcomer: Member::new(names.next_u64()), leaver, members, keys }
    }
}

/// The balance and key movement of a scheme on one group. Shares are of all keys, from 0 to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct SchemeMetrics {
    /// The load of the fullest member, relative to its share: 1 is even.
    pub fullest: f64,
    /// The same for the emptiest member.
    pub emptiest: f64,
    /// Keys that moved when a member joined.
    pub joined: f64,
    /// Keys that had to move then: the newcomer's share.
    pub join_share: f64,
    /// Keys that moved when a member left.
    pub left: f64,
    /// Keys that had to move then: the leaver's share.
    pub leave_share: f64,
    /// Keys that moved between members that stayed, in either case.
    pub needless: f64,
    /// Keys with another owner if the same members join in another order.
    pub disputed: f64,
    /// The size of the lookup structure, in bytes.
    pub memory: usize,
}

/// The median and the worst of each metric over the groups, of which there must be at least one.
pub fn median_and_worst(
    scheme: &Scheme,
    settings: &Settings,
    groups: &[MemberGroup],
) -> (SchemeMetrics, SchemeMetrics) {
    let all: Vec<SchemeMetrics> = groups.iter().map(|group| compare(scheme, settings, group)).collect();
    let nth = |rank: usize, metric: fn(&SchemeMetrics) -> f64| {
        let mut values: Vec<f64> = all.iter().map(metric).collect();
        values.sort_by(f64::total_cmp);
        values[rank]
    };
    // Lower is better for every metric but `emptiest`.
    let at_rank = |rank: usize, rank_of_emptiest: usize| SchemeMetrics {
        fullest: nth(rank, |it| it.fullest),
        emptiest: nth(rank_of_emptiest, |it| it.emptiest),
        joined: nth(rank, |it| it.joined),
        left: nth(rank, |it| it.left),
        needless: nth(rank, |it| it.needless),
        disputed: nth(rank, |it| it.disputed),
        ..all[0]
    };
    (at_rank(all.len() / 2, all.len() / 2), at_rank(all.len() - 1, 0))
}

/// Places the keys of a group, lets one member join and one leave, and counts.
pub fn compare(scheme: &Scheme, settings: &Settings, group: &MemberGroup) -> SchemeMetrics {
    let mut placement = scheme.build(settings, &group.members);
    let memory = placement.memory();
    let before = placement.place(&group.keys);
    placement.join(group.newcomer);
    let joined = placement.place(&group.keys);
    placement.leave(group.newcomer.id);
    placement.leave(group.leaver);
    let left = placement.place(&group.keys);
    let backwards: Vec<Member> = group.members.iter().rev().copied().collect();
    let again = scheme.build(settings, &backwards).place(&group.keys);

    let moved = |after: &[u64], is_counted: &dyn Fn(u64, u64) -> bool| {
        let count = before.iter().zip(after).filter(|(from, to)| from != to && is_counted(**from, **to)).count();
        count as f64 / group.keys.len().max(1) as f64
    };
    let weight = |id: u64| {
        f64::from(group.members.iter().find(|member| member.id == id).map_or(1, |member| member.effective_weight()))
    };
    let total_weight: f64 = group.members.iter().map(|member| weight(member.id)).sum();
    let (fullest, emptiest) = extremes(&before, &group.members, total_weight);
    SchemeMetrics {
        fullest,
        emptiest,
        joined: moved(&joined, &|_, _| true),
        join_share: f64::from(group.newcomer.effective_weight())
            / (total_weight + f64::from(group.newcomer.effective_weight())),
        left: moved(&left, &|_, _| true),
        leave_share: weight(group.leaver) / total_weight.max(1.0),
        needless: moved(&joined, &|_, to| to != group.newcomer.id) + moved(&left, &|from, _| from != group.leaver),
        disputed: moved(&again, &|_, _| true),
        memory,
    }
}

/// The loads of the fullest and the emptiest member, each relative to its share.
fn extremes(owners: &[u64], members: &[Member], total_weight: f64) -> (f64, f64) {
    let mut loads: BTreeMap<u64, u64> = members.iter().map(|member| (member.id, 0)).collect();
    owners.iter().for_each(|id| *loads.entry(*id).or_default() += 1);
    let share = |member: &Member| {
        let fair = owners.len() as f64 * f64::from(member.effective_weight()) / total_weight;
        loads[&member.id] as f64 / fair.max(f64::MIN_POSITIVE)
    };
    let shares = members.iter().map(share);
    shares.fold((0.0, f64::INFINITY), |(max, min), share| (share.max(max), share.min(min)))
}
