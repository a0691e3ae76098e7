//! Tests that every planted bug is caught within a bounded number of seeds, by the oracle or
//! checker that its registry entry names.

use std::time::Duration;

use crate::common::{assert_all_caught, load, lossy, ms, violation_under, world};
use paxos::{PlantedBug, Settings};
use sim::{FaultMix, Network, Options};

/// The conditions under which a bug is searched for: the cluster, the faults, the network and the
/// disks.
struct SearchConditions {
    settings: Settings,
    faults: FaultMix,
    network: Network,
    sync: (Duration, Duration),
    keys: u64,
    clients: usize,
}

/// The default: frequent faults, contention for one key, and crashes near writes.
fn conditions(bug: PlantedBug) -> SearchConditions {
    let rough = SearchConditions {
        settings: Settings { bug: Some(bug), ..Settings::new(3) },
        faults: FaultMix { crash_after_write: 0.01, ..FaultMix::rough() },
        network: Network { tail: (0.05, ms(200)), ..Network::lossy() },
        sync: (ms(1), ms(5)),
        keys: 1,
        clients: 5,
    };
    match bug {
        // A crash between the promise to one proposer and the accept of another, which comes late.
        PlantedBug::PromiseNotSaved => SearchConditions {
            faults: FaultMix { crash: (ms(60), (ms(1), ms(5))), ..FaultMix::none() },
            network: Network { tail: (0.3, ms(60)), ..rough.network },
            ..rough
        },
        // A crash between an answer and the write that it should have waited for.
        PlantedBug::AcceptNotSaved | PlantedBug::BallotReused => SearchConditions {
            faults: FaultMix { crash: (ms(300), (ms(1), ms(10))), crash_after_write: 0.1, ..FaultMix::none() },
            sync: (ms(5), ms(40)),
            ..rough
        },
        // The disk is wiped after a promise or an acceptance.
        PlantedBug::WipedVotes => SearchConditions {
            faults: FaultMix {
                wipe: (ms(200), (ms(1), ms(20))),
                partition: (ms(300), (ms(20), ms(200))),
                ..FaultMix::none()
            },
            network: Network { tail: (0.3, ms(60)), ..rough.network },
            ..rough
        },
        // A failed write, and a later crash.
        PlantedBug::DiskErrorIgnored => SearchConditions {
            faults: FaultMix {
                fail_disk: (ms(150), (ms(1), ms(10))),
                crash: (ms(200), (ms(1), ms(10))),
                ..FaultMix::none()
            },
            network: Network { tail: (0.3, ms(60)), ..rough.network },
            ..rough
        },
        // Several ballots with values of their own, each at a minority.
        PlantedBug::FirstAcceptedWins | PlantedBug::OneBallot => SearchConditions {
            settings: Settings { nodes: 5, prepare_quorum: 3, accept_quorum: 3, ..rough.settings },
            network: Network { loss: 0.1, ..rough.network },
            ..rough
        },
        // Answers that arrive twice while the other side of a partition goes on.
        PlantedBug::AcksCountedTwice => SearchConditions {
            settings: Settings { nodes: 5, prepare_quorum: 3, accept_quorum: 3, ..rough.settings },
            faults: FaultMix { partition: (ms(200), (ms(20), ms(200))), ..FaultMix::none() },
            network: Network { duplicate: 0.3, ..rough.network },
            ..rough
        },
        // Acceptances that arrive when their proposer is at the next instance and partitioned.
        PlantedBug::AcksOfAnyInstance => SearchConditions {
            settings: Settings { nodes: 5, prepare_quorum: 3, accept_quorum: 3, repeat: ms(5), ..rough.settings },
            faults: FaultMix::none(),
            network: Network { tail: (0.3, ms(60)), duplicate: 0.3, ..rough.network },
            clients: 15,
            ..rough
        },
        _ => rough,
    }
}

/// What caught the bug with this seed: the name of an oracle or a model.
fn catch(bug: PlantedBug, seed: u64) -> Option<String> {
    let SearchConditions { settings, faults, network, sync, keys, clients } = conditions(bug);
    let mut options = Options { network, ..lossy(seed) };
    options.disk.sync = sync;
    let nodes = settings.nodes;
    let mut world = world(settings, options);
    world.drive(clients, (ms(0), ms(10)), load(seed, nodes, keys));
    violation_under(&mut world, faults)
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn every_planted_bug_is_caught_by_what_the_registry_says() {
    assert_all_caught(PlantedBug::ALL.iter().copied(), PlantedBug::about, |_| 500, catch);
}
