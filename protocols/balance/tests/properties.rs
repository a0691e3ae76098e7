//! Tests the properties of every scheme on many random groups, and that those properties catch the
//! planted bugs.

use balance::hashing::{MemberGroup, PlantedBug, SCHEMES, Scheme, SchemeMetrics, Settings, compare, find};
use base::{Rng, Seed};

/// A group of one to forty members of small weights, and some keys.
fn draw(seed: u64) -> MemberGroup {
    let mut rng = Rng::new(Seed(seed));
    let weights: Vec<u32> = (0..rng.within(1..=40)).map(|_| rng.within(1..=3) as u32).collect();
    MemberGroup::random(Seed(seed), &weights, 2_000)
}

/// So few bits that points and draws collide in every group.
fn coarse(bug: Option<PlantedBug>) -> Settings {
    Settings { points: 20, slots: 1_009, bits: 12, bug, ..Settings::default() }
}

/// The property that the scheme violates with this seed.
fn broken(scheme: &Scheme, settings: &Settings, seed: u64) -> Option<&'static str> {
    let SchemeMetrics { needless, disputed, .. } = compare(scheme, settings, &draw(seed));
    let is_smooth = matches!(scheme.name, "ring-1" | "ring" | "rendezvous");
    match () {
        () if disputed > 0.0 && !scheme.ordered => Some("order"),
        () if needless > 0.0 && is_smooth => Some("smoothness"),
        () => None,
    }
}

#[test]
fn placements_depend_only_on_membership_and_move_few_keys() {
    for scheme in SCHEMES {
        for settings in [coarse(None), Settings { points: 20, slots: 1_009, ..Settings::default() }] {
            let found = (0..60).find_map(|seed| Some((seed, broken(scheme, &settings, seed)?)));
            assert_eq!(found, None, "{}", scheme.name);
        }
    }
}

#[test]
fn planted_bugs_are_found() {
    for bug in PlantedBug::ALL {
        let name = if *bug == PlantedBug::PointTaken { "ring" } else { "rendezvous" };
        let scheme = find(name).expect("it is registered");
        let found = (0..20).find_map(|seed| broken(scheme, &coarse(Some(*bug)), seed));
        let found = found.unwrap_or_else(|| panic!("{bug:?} is not found"));
        assert!(bug.about().caught_by.split(", ").any(|property| property == found), "{bug:?}: {found}");
    }
}

#[test]
fn fallbacks_are_distinct_and_cover_all_members() {
    for scheme in SCHEMES {
        for seed in 0..20 {
            let group = draw(seed);
            let placement = scheme.build(&coarse(None), &group.members);
            for key in &group.keys[..50] {
                let mut owners = placement.owners(*key, usize::MAX >> 40);
                assert_eq!(owners.first().copied(), placement.owner(*key), "{}", scheme.name);
                assert_eq!(placement.owners(*key, 2), owners[..owners.len().min(2)], "{}", scheme.name);
                owners.sort_unstable();
                let mut all: Vec<u64> = group.members.iter().map(|member| member.id).collect();
                all.sort_unstable();
                assert_eq!(owners, all, "{}: everybody once", scheme.name);
            }
        }
        let nobody = scheme.build(&Settings::default(), &[]);
        assert_eq!(
            (nobody.owner(7), nobody.owners(7, 3), nobody.place(&[7])),
            (None, vec![], vec![]),
            "{}",
            scheme.name
        );
    }
}

#[test]
fn schemes_are_as_even_as_they_say() {
    let group = MemberGroup::random(Seed(1), &[1, 1, 1, 1, 1, 1, 1, 1, 2, 4], 200_000);
    let of = |name: &str| compare(find(name).expect("it is registered"), &Settings::default(), &group);
    for name in ["modulo", "jump", "rendezvous", "maglev"] {
        let found = of(name);
        assert!(found.fullest < 1.03 && found.emptiest > 0.97, "{name}: {found:?}");
    }
    let ring = of("ring");
    let bounded = of("bounded");
    assert!(ring.fullest < 1.4 && ring.emptiest > 0.6, "{ring:?}");
    assert!(bounded.fullest <= 1.2501, "{bounded:?}");
    assert!(of("modulo").joined > 0.7 && of("modulo").needless > 0.7, "nearly everything moves");
    for name in ["ring", "jump", "rendezvous", "maglev"] {
        let found = of(name);
        assert!(found.joined < found.join_share * 1.5 && found.joined > found.join_share * 0.5, "{name}: {found:?}");
    }
}
