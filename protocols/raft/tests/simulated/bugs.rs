//! Tests that every planted bug is caught within a bounded number of seeds, by the oracle or
//! checker that its registry entry names.

use std::time::Duration;

use crate::common::{actions, assert_all_caught, check_linearizable, load, lossy, ms, settings, world};
use base::{NodeId, NodeSet};
use check::Verdict;
use fault::LinkRule;
use history::{AdminAction, Request};
use proto::kv::Kv;
use proto::{Address, Context, Protocol, RecoveredState, Target};
use raft::{Client, Message, PlantedBug, RaftKv, Replica, Settings};
use sim::{Clock, CrashRetention, Disk, Failure, FaultMix, Network, Options, TwoPhaseRun, Violation, World};

/// The conditions under which a bug is searched for: the cluster, the faults, the network and the
/// disks.
struct SearchConditions {
    settings: Settings,
    faults: FaultMix,
    network: Network,
    sync: (Duration, Duration),
    /// The first leader is partitioned while the other clocks run three times as fast, so it still
    /// acts as leader long after another is elected.
    cut_off: bool,
    clients: usize,
    think: Duration,
    /// The interval between admin operations.
    operator: Option<Duration>,
    /// Clients only write, and must get answers when the faults are over.
    progress: bool,
}

/// The default: frequent faults, and crashes near writes.
fn conditions(bug: PlantedBug) -> SearchConditions {
    let rough = SearchConditions {
        settings: settings(3, Some(bug)),
        faults: FaultMix { crash_after_write: 0.01, ..FaultMix::rough() },
        network: Network::lossy(),
        sync: (ms(1), ms(20)),
        cut_off: false,
        clients: 5,
        think: ms(10),
        operator: None,
        progress: false,
    };
    let snapshots = Settings { snapshot_entries: 3, snapshot_keep: 0, ..rough.settings.clone() };
    match bug {
        // Two simultaneous candidates, and a crash of the voter between their requests.
        PlantedBug::VoteInTwoWrites | PlantedBug::VoteNotSaved => SearchConditions {
            settings: Settings { election_timeout: ms(100)..=ms(120), ..rough.settings },
            faults: FaultMix { crash: (ms(500), (ms(1), ms(5))), crash_after_write: 0.2, ..FaultMix::none() },
            network: Network { tail: (0.2, ms(100)), ..rough.network },
            sync: (ms(1), ms(5)),
            think: ms(100),
            ..rough
        },
        // Split votes, and answers that come late.
        PlantedBug::PreVoteCounts => SearchConditions {
            settings: Settings { election_timeout: ms(100)..=ms(104), ..rough.settings },
            faults: FaultMix { crash: (ms(300), (ms(1), ms(10))), crash_after_write: 0.2, ..FaultMix::rough() },
            network: Network { tail: (0.1, ms(400)), ..rough.network },
            ..rough
        },
        PlantedBug::StaleVoteReply => SearchConditions {
            settings: Settings { election_timeout: ms(100)..=ms(104), nodes: 5, ..rough.settings },
            faults: FaultMix { crash: (ms(200), (ms(50), ms(300))), ..FaultMix::none() },
            network: Network { tail: (0.3, ms(500)), ..rough.network },
            think: ms(100),
            ..rough
        },
        // Figure 8 of the paper: leaders that last for a few messages, and one entry under way at a
        // time.
        PlantedBug::OldTermCommit => SearchConditions {
            settings: Settings { append_bytes: 1, nodes: 5, ..rough.settings },
            faults: FaultMix {
                crash: (ms(200), (ms(20), ms(200))),
                partition: (ms(300), (ms(50), ms(400))),
                crash_after_write: 0.1,
                ..FaultMix::none()
            },
            network: Network { latency: (ms(1), ms(20)), loss: 0.2, ..rough.network },
            ..rough
        },
        // An entry a message, so that some arrive and some do not.
        PlantedBug::CommitUnchecked | PlantedBug::AcksUnchecked => SearchConditions {
            settings: Settings { append_bytes: 1, nodes: 5, ..rough.settings },
            faults: FaultMix {
                crash: (ms(700), (ms(50), ms(500))),
                partition: (ms(600), (ms(100), ms(800))),
                ..rough.faults
            },
            ..rough
        },
        // A deposed leader that does not know it, and acknowledgements that come late.
        PlantedBug::ReadUnconfirmed | PlantedBug::ReadContextReused => SearchConditions {
            settings: Settings { heartbeat: ms(20), election_timeout: ms(200)..=ms(400), ..rough.settings },
            faults: FaultMix::none(),
            network: Network { tail: (0.1, ms(1500)), ..rough.network },
            cut_off: true,
            // Many clients, because those that write to the deposed leader block.
            clients: 30,
            think: ms(50),
            ..rough
        },
        // The leader and some followers reach different entries, one at a time.
        PlantedBug::StaleOrder => SearchConditions {
            settings: Settings { append_bytes: 1, nodes: 5, ..rough.settings },
            network: Network { latency: (ms(1), ms(30)), tail: (0.1, ms(300)), ..rough.network },
            sync: (ms(1), ms(40)),
            ..rough
        },
        // Frequent snapshots, and late or duplicated messages.
        PlantedBug::BoundaryOffByOne
        | PlantedBug::AppendsBlindlyAtZero
        | PlantedBug::OldSnapshotTruncates
        | PlantedBug::SnapshotSetsTerm
        | PlantedBug::IndexBeforeApply
        | PlantedBug::FlushesUncommitted
        | PlantedBug::CommitNotSynced => SearchConditions {
            settings: snapshots,
            network: Network { tail: (0.3, ms(300)), duplicate: 0.3, ..rough.network },
            ..rough
        },
        // A partitioned leader appends a few entries, while the others commit fewer and snapshot
        // them.
        PlantedBug::SnapshotKeepsConflict => SearchConditions {
            settings: snapshots,
            faults: FaultMix { partition: (ms(200), (ms(100), ms(500))), ..FaultMix::none() },
            clients: 15,
            think: ms(30),
            ..rough
        },
        PlantedBug::CompactsBeforeSnapshot => SearchConditions {
            settings: snapshots,
            faults: FaultMix { crash_after_write: 0.2, ..FaultMix::none() },
            ..rough
        },
        PlantedBug::LeavesJointEarly => {
            SearchConditions { settings: Settings { nodes: 5, ..rough.settings }, operator: Some(ms(200)), ..rough }
        }
        // An even number of members, of which two leaders take one out each: see `change_twice`.
        PlantedBug::ChangesBeforeNoop => {
            SearchConditions { settings: Settings { nodes: 4, ..rough.settings }, faults: FaultMix::none(), ..rough }
        }
        // All but the old leader learn of the new one immediately: see `hand_over_unheard`.
        PlantedBug::LeaseOutlivesTransfer => SearchConditions {
            settings: Settings { lease_drift: Some(0.1), ..rough.settings },
            faults: FaultMix::none(),
            network: Network { latency: (ms(0), ms(2)), ..Network::reliable() },
            sync: (ms(0), ms(1)),
            clients: 30,
            ..rough
        },
        // A leader is paused during an election, and partitioned when it resumes.
        PlantedBug::LeaseByTicks => SearchConditions {
            settings: Settings { lease_drift: Some(0.1), ..rough.settings },
            faults: FaultMix {
                pause: (ms(150), (ms(150), ms(400))),
                partition: (ms(400), (ms(200), ms(600))),
                ..FaultMix::none()
            },
            clients: 30,
            ..rough
        },
        PlantedBug::TransferOutlivesOffice => SearchConditions { operator: Some(ms(100)), progress: true, ..rough },
        // Acknowledged writes that the next crash loses.
        PlantedBug::LeaderCountsUnsynced => SearchConditions {
            faults: FaultMix { crash: (ms(300), (ms(1), ms(100))), crash_after_write: 0.1, ..FaultMix::none() },
            sync: (ms(5), ms(40)),
            ..rough
        },
        PlantedBug::IgnoresDiskErrors => SearchConditions {
            faults: FaultMix {
                crash: (ms(300), (ms(1), ms(100))),
                fail_disk: (ms(200), (ms(1), ms(10))),
                ..FaultMix::none()
            },
            ..rough
        },
        _ => rough,
    }
}

/// What caught the bug with this seed: the name of an oracle or a model.
fn catch(bug: PlantedBug, seed: u64) -> Option<String> {
    catch_with(bug, Some(bug), seed)
}

/// The same under the conditions of `bug`, with another bug planted, or none.
fn catch_with(bug: PlantedBug, planted: Option<PlantedBug>, seed: u64) -> Option<String> {
    let SearchConditions { settings, faults, network, sync, cut_off, clients, think, operator, progress } =
        conditions(bug);
    let mut options = Options { network, ..lossy(seed) };
    options.disk.sync = sync;
    let nodes = settings.nodes;
    let mut world = world(Settings { bug: planted, ..settings }, options);
    if progress {
        world.drive(clients, (ms(0), think), |index| Some((Request::write(0, index + 1), Target::Leader)));
    } else {
        world.drive(clients, (ms(0), think), load(seed, nodes));
    }
    if cut_off {
        cut_off_leader(&mut world);
    }
    if let Some(pause) = operator {
        world.add_admin_client((pause, pause * 3), actions(seed, nodes, 5_000));
    }
    if bug == PlantedBug::LeaseOutlivesTransfer {
        let _ = (1..=10).try_for_each(|late| hand_over_unheard(&mut world, ms(late)));
    }
    if bug == PlantedBug::ChangesBeforeNoop {
        let _ = (0..10).try_for_each(|_| change_twice(&mut world));
    }
    let storm = ms(if cut_off { 1_500 } else { 10_000 });
    match world.run_two_phase(&TwoPhaseRun { faults, storm, progress_within: ms(if progress { 5_000 } else { 1 }) }) {
        Err(Failure::Unsafe(violation)) => Some(violation.oracle),
        Err(Failure::Stuck { .. }) if progress => Some("progress".into()),
        _ => matches!(check_linearizable(&world).verdict, Verdict::Invalid).then(|| "linearizable".into()),
    }
}

fn cut_off_leader(world: &mut World) {
    let _ = world.run_for(ms(3000));
    let Some(leader) = world.leader() else { return };
    for node in NodeId::all(world.servers()).filter(|node| *node != leader) {
        world.set_clock(node, Clock { drift_ppm: 2_000_000, ..Clock::default() });
        world.set_link(Address::Node(leader), Address::Node(node), LinkRule::CUT);
        world.set_link(Address::Node(node), Address::Node(leader), LinkRule::CUT);
    }
}

/// Transfers leadership, and from `late` afterwards drops the messages that would depose the old
/// leader, until its lease is over.
fn hand_over_unheard(world: &mut World, late: Duration) -> Result<(), Violation> {
    let operator = world.add_client();
    world.run_for(ms(500))?;
    let Some(old) = world.leader() else { return Ok(()) };
    let others: Vec<NodeId> = NodeId::all(world.servers()).filter(|node| *node != old).collect();
    world.administer(operator, AdminAction::Transfer(others[0]), Target::Node(old));
    world.run_for(late)?;
    others.iter().for_each(|from| world.set_link(Address::Node(*from), Address::Node(old), LinkRule::CUT));
    world.run_for(ms(300))?;
    world.heal();
    Ok(())
}

/// Ongaro's counterexample: two leaders each remove one server, and the majorities of the two
/// results need not overlap. The first is partitioned with its change, and the second makes its own
/// before it has committed an entry.
fn change_twice(world: &mut World) -> Result<(), Violation> {
    let all = NodeSet::first(4);
    let one = world.add_client();
    let two = world.add_client();
    world.run_for(ms(2_000))?;
    let Some(old) = world.leader() else { return Ok(()) };
    let others: Vec<NodeId> = NodeId::all(4).filter(|node| *node != old).collect();
    // Nobody's entries reach the first of them for a while.
    for from in &others {
        world.drop_kind(Address::Node(*from), Address::Node(others[0]), "append");
    }
    world.partition(&[vec![old], others.clone()]);
    world.administer(one, AdminAction::Members(all.without(NodeSet::only(others[2]))), Target::Node(old));
    world.run_until(ms(1_000), |world| world.leader().is_some_and(|leader| leader != old))?;
    let Some(new) = world.leader().filter(|leader| *leader != old && *leader != others[0]) else {
        world.heal();
        return Ok(());
    };
    world.administer(two, AdminAction::Members(all.without(NodeSet::only(old))), Target::Node(new));
    let rest = others.iter().copied().filter(|node| *node != others[0]).collect();
    world.heal();
    world.partition(&[vec![old, others[0]], rest]);
    world.run_for(ms(1_000))?;
    world.heal();
    world.run_for(ms(1_000))
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn every_planted_bug_is_caught_by_what_the_registry_says() {
    let of_registers = PlantedBug::ALL.iter().copied().filter(|bug| !NON_REGISTER_BUGS.contains(bug));
    // Figure 8 needs five events in order, and a stale vote needs a tie, so both need more seeds.
    let seeds = |bug| if bug == PlantedBug::OldTermCommit { 3_000 } else { 500 };
    assert_all_caught(of_registers, PlantedBug::about, seeds, catch);
}

/// Bugs that only show on objects other than registers. The tests of `run` catch these.
const NON_REGISTER_BUGS: &[PlantedBug] = &[PlantedBug::WriteSkew, PlantedBug::LostElement];

#[test]
fn bugs_of_other_objects_show_in_no_history_of_registers() {
    for &bug in NON_REGISTER_BUGS {
        for seed in 0..30 {
            assert_eq!(catch(bug, seed), None, "{}, seed {seed}", bug.about().name);
        }
    }
}

#[test]
fn the_same_conditions_raise_no_alarm_without_a_bug() {
    for (&bug, seed) in PlantedBug::ALL.iter().zip(0..) {
        assert_eq!(catch_with(bug, None, seed), None, "where {} is searched for, seed {seed}", bug.about().name);
    }
}

/// Without oracles, as on a real cluster, the history alone must reveal these bugs.
#[test]
#[ignore = "slow: cargo xtask test"]
fn the_checker_alone_catches_the_bugs_of_the_red_plans() {
    for bug in [PlantedBug::StaleRead, PlantedBug::LostWrite, PlantedBug::Forgets] {
        let invalid = (0..20).filter(|&seed| is_invalid(Some(bug), seed)).count();
        assert!(invalid >= 19, "{}: {invalid} of 20", bug.about().name);
    }
    assert_eq!((0..20).filter(|&seed| is_invalid(None, seed)).count(), 0, "the same without a bug");
}

fn is_invalid(bug: Option<PlantedBug>, seed: u64) -> bool {
    // A network that is faster than the disks, as on loopback: what is not synced is acknowledged
    // meanwhile.
    let network = Network { latency: (ms(0), ms(2)), ..Network::reliable() };
    let disk = Disk { sync: (ms(5), ms(20)), unsynced: CrashRetention::Lost };
    let options = Options { network, disk, ..lossy(seed) };
    let mut world = World::new(WithoutOracles(RaftKv::new(settings(3, bug))), 3, options);
    world.drive(5, (ms(0), ms(10)), load(seed, 3));
    for _ in 0..6 {
        world.run_for(ms(1_000)).expect("nobody looks");
        // A leader cut off, then power lost everywhere at once.
        let Some(leader) = world.leader() else { continue };
        let others: Vec<NodeId> = NodeId::all(3).filter(|node| *node != leader).collect();
        world.partition(&[vec![leader], others]);
        world.run_for(ms(600)).expect("nobody looks");
        world.heal();
        world.run_for(ms(600)).expect("nobody looks");
        NodeId::all(3).for_each(|node| world.crash(node));
        NodeId::all(3).for_each(|node| world.restart(node));
    }
    matches!(check_linearizable(&world).verdict, Verdict::Invalid)
}

/// Raft without its oracles.
struct WithoutOracles(RaftKv);

impl Protocol for WithoutOracles {
    type Message = Message;
    type Server = Replica<Kv>;
    type Client = Client<Kv>;

    fn boot(&self, me: NodeId, disk: RecoveredState, ctx: &mut Context<'_, Message>) -> Replica<Kv> {
        self.0.boot(me, disk, ctx)
    }

    fn client(&self, ctx: &mut Context<'_, Message>) -> Client<Kv> {
        self.0.client(ctx)
    }
}
