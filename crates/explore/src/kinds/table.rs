//! One row for each kind of fault. No column has a default: a row fills in all of them, or names the
//! kind that it is like.

use std::ops::RangeInclusive;

use super::DefaultIf::{
    Always, Application, Containers, ContainersWithoutTests, Pods, Scheduled, Services, VirtualTime,
};
use super::{Crash, Kind, KindProfile, LONG, Lengths, MEDIUM, Needs, Overlap, SHORT, SweepProfile, Targets, options};

/// The order decides which kind a seed draws at a failpoint.
pub(crate) const KINDS: &[Kind] = &[
    &POWER_CUT,
    &KILL,
    &PAUSE,
    &ROLLING_RESTART,
    &KILL_PROCESS,
    &PARTITION,
    &LOSS,
    &DELAY,
    &FLAKY,
    &BANDWIDTH,
    &DUPLICATE,
    &REORDER,
    &RESET,
    &LOST_REPLY,
    &HTTP_ERROR,
    &DNS,
    &NEW_ADDRESS,
    &CLOCK,
    &SLOW_DISK,
    &FULL_DISK,
    &FAILING_DISK,
    &WIPE,
    &FLIP_BIT,
    &TRUNCATE_FILE,
    &LIE,
    &HOLD,
    &ACTION,
    &DELETE_POD,
    &EVICT,
    &ROLLOUT,
    &SCALE,
    &MEMBERS,
    &SLOW_CPU,
    &LOW_MEMORY,
];

// The lengths in a sweep, in milliseconds.
const INSTANT: RangeInclusive<u64> = 50..=100;
const USUAL: RangeInclusive<u64> = 300..=1_500;
const MANY_REQUESTS: RangeInclusive<u64> = 1_000..=2_500;
const WHOLE_RESTART: RangeInclusive<u64> = 4_000..=6_000;
/// The first outage outlasts the usual timeouts, and so does every third after it.
const OUTAGES: &[RangeInclusive<u64>] = &[5_000..=7_000, USUAL, USUAL];

pub(crate) const KILL: KindProfile = KindProfile {
    fault: &fault::KILL,
    default_if: &[Always],
    since: 0,
    needs: Needs::Nothing,
    targets: Targets::Nodes,
    overlap: Overlap::Any,
    crash: Some(Crash::KeepsWrites),
    restarts: true,
    causes_failover: true,
    weight: 4,
    lengths: Lengths::MostlyShort,
    needs_gaps: true,
    options: options::none,
    sweep: Some(SweepProfile { interval: 5, lengths_ms: &[USUAL], options_in_turn: None }),
    // To a kill, a sync changes nothing.
    failpoint_weight: Some(|point| usize::from(!point.is_sync()) + usize::from(!point.is_on_file())),
    milder: None,
};

const POWER_CUT: KindProfile = KindProfile {
    fault: &fault::POWER_CUT,
    default_if: &[Scheduled],
    crash: Some(Crash::LosesUnsyncedWrites),
    failpoint_weight: Some(|_| 2),
    milder: Some(&KILL),
    ..KILL
};

pub(crate) const PAUSE: KindProfile = KindProfile {
    fault: &fault::PAUSE,
    default_if: &[Always],
    since: 0,
    needs: Needs::Nothing,
    targets: Targets::Nodes,
    overlap: Overlap::Any,
    crash: None,
    restarts: false,
    causes_failover: true,
    weight: 2,
    lengths: Lengths::MostlyLong,
    needs_gaps: true,
    options: options::none,
    sweep: Some(SweepProfile { interval: 8, lengths_ms: OUTAGES, options_in_turn: None }),
    failpoint_weight: Some(|point| usize::from(!point.is_on_file())),
    milder: None,
};

pub(crate) const ROLLING_RESTART: KindProfile = KindProfile {
    fault: &fault::ROLLING_RESTART,
    default_if: &[Always],
    since: 1,
    needs: Needs::Nothing,
    targets: Targets::AllNodes,
    // It waits for nodes that are down, and would not be done in time. `strategies::upgrade` allows for that.
    overlap: Overlap::Nothing,
    crash: None,
    restarts: true,
    causes_failover: false,
    weight: 1,
    // It ends as soon as it is done, and `lasts` only limits it.
    lengths: Lengths::Always(LONG),
    needs_gaps: true,
    options: options::rolling_restart,
    sweep: Some(SweepProfile { interval: 12, lengths_ms: &[WHOLE_RESTART], options_in_turn: None }),
    failpoint_weight: None,
    milder: None,
};

pub(crate) const KILL_PROCESS: KindProfile = KindProfile {
    fault: &fault::KILL_PROCESS,
    default_if: &[VirtualTime],
    since: 2,
    needs: Needs::VirtualTime,
    targets: Targets::Workers,
    // It takes a node down in a way that `faults.max_down` does not count.
    overlap: Overlap::Nothing,
    crash: None,
    restarts: true,
    causes_failover: false,
    weight: 1,
    lengths: Lengths::Alone(MEDIUM),
    needs_gaps: true,
    options: options::none,
    sweep: Some(SweepProfile { interval: 5, lengths_ms: &[INSTANT], options_in_turn: None }),
    failpoint_weight: None,
    milder: None,
};

pub(crate) const PARTITION: KindProfile = KindProfile {
    fault: &fault::PARTITION,
    needs: Needs::SeveralNodes,
    targets: Targets::SomeNodesOrLink,
    weight: 6,
    options: options::partition,
    sweep: Some(SweepProfile { interval: 3, lengths_ms: OUTAGES, options_in_turn: None }),
    ..PAUSE
};

const LOSS: KindProfile = KindProfile {
    fault: &fault::LOSS,
    default_if: &[VirtualTime, Scheduled],
    since: 0,
    needs: Needs::SeveralNodes,
    targets: Targets::NodesOrLink,
    overlap: Overlap::Any,
    crash: None,
    restarts: false,
    causes_failover: false,
    weight: 1,
    lengths: Lengths::MostlyLong,
    needs_gaps: true,
    options: options::loss,
    sweep: Some(SweepProfile { interval: 12, lengths_ms: &[USUAL], options_in_turn: None }),
    failpoint_weight: None,
    milder: None,
};

pub(crate) const DELAY: KindProfile = KindProfile {
    fault: &fault::DELAY,
    default_if: &[VirtualTime, Application, Services, Scheduled],
    options: options::delay,
    sweep: Some(SweepProfile { interval: 8, lengths_ms: &[USUAL], options_in_turn: None }),
    ..LOSS
};

const FLAKY: KindProfile = KindProfile { fault: &fault::FLAKY, options: options::flaky, ..LOSS };

const BANDWIDTH: KindProfile =
    KindProfile { fault: &fault::BANDWIDTH, default_if: &[Scheduled], options: options::none, ..LOSS };

const DUPLICATE: KindProfile = KindProfile { fault: &fault::DUPLICATE, targets: Targets::Nodes, ..BANDWIDTH };

const REORDER: KindProfile = KindProfile { fault: &fault::REORDER, ..DUPLICATE };

pub(crate) const RESET: KindProfile = KindProfile {
    fault: &fault::RESET,
    default_if: &[Application, Services, Scheduled],
    since: 0,
    needs: Needs::Nothing,
    targets: Targets::Link,
    overlap: Overlap::Any,
    crash: None,
    restarts: false,
    causes_failover: false,
    weight: 2,
    lengths: Lengths::Alone(SHORT),
    needs_gaps: true,
    options: options::none,
    sweep: Some(SweepProfile { interval: 2, lengths_ms: &[INSTANT], options_in_turn: None }),
    failpoint_weight: None,
    milder: None,
};

pub(crate) const LOST_REPLY: KindProfile = KindProfile {
    fault: &fault::LOST_REPLY,
    lengths: Lengths::MostlyLong,
    options: options::lost_reply,
    sweep: Some(SweepProfile { interval: 2, lengths_ms: &[MANY_REQUESTS], options_in_turn: None }),
    ..RESET
};

const HTTP_ERROR: KindProfile = KindProfile {
    fault: &fault::HTTP_ERROR,
    default_if: &[Services, Scheduled],
    since: 3,
    needs: Needs::SeveralNodes,
    targets: Targets::HttpLink,
    options: options::http_error,
    sweep: Some(SweepProfile {
        interval: 2,
        lengths_ms: &[MANY_REQUESTS],
        options_in_turn: Some(options::http_error_in_turn),
    }),
    ..LOST_REPLY
};

const DNS: KindProfile = KindProfile {
    fault: &fault::DNS,
    default_if: &[Containers, Scheduled],
    since: 3,
    needs: Needs::Nothing,
    targets: Targets::LookupSource,
    overlap: Overlap::Any,
    crash: None,
    restarts: false,
    causes_failover: false,
    weight: 1,
    lengths: Lengths::MostlyLong,
    needs_gaps: true,
    options: options::dns,
    sweep: Some(SweepProfile { interval: 8, lengths_ms: OUTAGES, options_in_turn: Some(options::dns_in_turn) }),
    failpoint_weight: None,
    milder: None,
};

const NEW_ADDRESS: KindProfile = KindProfile {
    fault: &fault::NEW_ADDRESS,
    default_if: &[ContainersWithoutTests, Scheduled],
    since: 3,
    needs: Needs::VirtualTime,
    targets: Targets::LookupTarget,
    overlap: Overlap::Any,
    crash: None,
    restarts: true,
    causes_failover: false,
    weight: 1,
    lengths: Lengths::MostlyLong,
    needs_gaps: true,
    options: options::none,
    sweep: Some(SweepProfile { interval: 8, lengths_ms: &[USUAL], options_in_turn: None }),
    failpoint_weight: None,
    milder: Some(&KILL),
};

const CLOCK: KindProfile = KindProfile {
    fault: &fault::CLOCK,
    default_if: &[Scheduled],
    since: 0,
    needs: Needs::Nothing,
    targets: Targets::Nodes,
    overlap: Overlap::Any,
    crash: None,
    restarts: false,
    causes_failover: false,
    weight: 1,
    lengths: Lengths::MostlyLong,
    needs_gaps: true,
    options: options::clock,
    sweep: Some(SweepProfile { interval: 12, lengths_ms: &[USUAL], options_in_turn: None }),
    failpoint_weight: None,
    milder: None,
};

const SLOW_CPU: KindProfile = KindProfile {
    fault: &fault::SLOW_CPU,
    default_if: &[Scheduled],
    since: 0,
    needs: Needs::Nothing,
    targets: Targets::Nodes,
    overlap: Overlap::Any,
    crash: None,
    restarts: false,
    causes_failover: false,
    weight: 1,
    lengths: Lengths::MostlyLong,
    needs_gaps: true,
    options: options::slow_cpu,
    sweep: Some(SweepProfile { interval: 12, lengths_ms: &[MANY_REQUESTS], options_in_turn: None }),
    failpoint_weight: None,
    milder: None,
};

const LOW_MEMORY: KindProfile = KindProfile {
    fault: &fault::LOW_MEMORY,
    needs: Needs::RealTime,
    // The kernel may kill the node, which `faults.max_down` does not count.
    overlap: Overlap::Nothing,
    restarts: true,
    options: options::low_memory,
    ..SLOW_CPU
};

pub(crate) const SLOW_DISK: KindProfile = KindProfile {
    fault: &fault::SLOW_DISK,
    default_if: &[VirtualTime, Scheduled],
    since: 0,
    needs: Needs::Nothing,
    targets: Targets::Nodes,
    // Slowdowns that overlap multiply, and one sync could then outlast the time for recovery.
    overlap: Overlap::OtherKinds,
    crash: None,
    restarts: false,
    causes_failover: false,
    weight: 1,
    lengths: Lengths::MostlyLong,
    needs_gaps: true,
    options: options::slow_disk,
    sweep: Some(SweepProfile { interval: 12, lengths_ms: &[USUAL], options_in_turn: None }),
    failpoint_weight: None,
    milder: None,
};

const FULL_DISK: KindProfile = KindProfile {
    fault: &fault::FULL_DISK,
    default_if: &[Scheduled],
    since: 0,
    needs: Needs::Nothing,
    targets: Targets::Nodes,
    // A node may exit meanwhile, and another fault could delay that exit until it counts as a crash.
    overlap: Overlap::Nothing,
    crash: None,
    restarts: true,
    causes_failover: false,
    weight: 1,
    lengths: Lengths::MostlyLong,
    needs_gaps: true,
    options: options::none,
    sweep: Some(SweepProfile { interval: 12, lengths_ms: &[USUAL], options_in_turn: None }),
    failpoint_weight: None,
    milder: None,
};

const FAILING_DISK: KindProfile = KindProfile { fault: &fault::FAILING_DISK, ..FULL_DISK };

pub(crate) const WIPE: KindProfile = KindProfile {
    fault: &fault::WIPE,
    default_if: &[],
    since: 0,
    needs: Needs::Nothing,
    targets: Targets::Victim,
    overlap: Overlap::Any,
    crash: None,
    restarts: true,
    causes_failover: false,
    weight: 1,
    lengths: Lengths::MostlyLong,
    needs_gaps: true,
    options: options::none,
    sweep: None,
    failpoint_weight: None,
    milder: None,
};

/// A node gets to repair one damage before the next.
const FLIP_BIT: KindProfile = KindProfile { fault: &fault::FLIP_BIT, overlap: Overlap::OtherKinds, ..WIPE };

const TRUNCATE_FILE: KindProfile = KindProfile { fault: &fault::TRUNCATE_FILE, ..FLIP_BIT };

/// Never drawn: it is no default, and `explore.faults` rejects it.
const LIE: KindProfile = KindProfile { fault: &fault::LIE, targets: Targets::Nodes, ..WIPE };

pub(crate) const HOLD: KindProfile = KindProfile {
    fault: &fault::HOLD,
    default_if: &[VirtualTime],
    since: 1,
    needs: Needs::VirtualTime,
    targets: Targets::Threads,
    overlap: Overlap::Any,
    crash: None,
    restarts: false,
    causes_failover: false,
    weight: 2,
    lengths: Lengths::Alone(MEDIUM),
    needs_gaps: false,
    options: options::none,
    sweep: None,
    failpoint_weight: None,
    milder: None,
};

pub(crate) const ACTION: KindProfile = KindProfile {
    fault: &fault::ACTION,
    default_if: &[Always],
    since: 1,
    needs: Needs::Actions,
    targets: Targets::Actions,
    overlap: Overlap::Any,
    crash: None,
    restarts: false,
    causes_failover: false,
    weight: 2,
    lengths: Lengths::Alone(SHORT),
    needs_gaps: false,
    options: options::none,
    sweep: Some(SweepProfile { interval: 8, lengths_ms: &[USUAL], options_in_turn: None }),
    failpoint_weight: None,
    milder: None,
};

pub(crate) const MEMBERS: KindProfile = KindProfile {
    fault: &fault::MEMBERS,
    since: 4,
    needs: Needs::Members,
    targets: Targets::Nodes,
    // One that comes while another is going on is skipped.
    overlap: Overlap::OtherKinds,
    lengths: Lengths::Always(SHORT),
    needs_gaps: true,
    sweep: None,
    ..ACTION
};

const DELETE_POD: KindProfile = KindProfile {
    fault: &fault::DELETE_POD,
    default_if: &[Pods],
    // No earlier search had pods, so it changes no stored failure model.
    since: 0,
    needs: Needs::Pods,
    crash: None,
    weight: 2,
    lengths: Lengths::Always(MEDIUM),
    failpoint_weight: None,
    ..KILL
};
const EVICT: KindProfile = KindProfile { fault: &fault::EVICT, overlap: Overlap::Nothing, weight: 1, ..DELETE_POD };
const ROLLOUT: KindProfile =
    KindProfile { fault: &fault::ROLLOUT, causes_failover: false, lengths: Lengths::Always(LONG), ..EVICT };
const SCALE: KindProfile = KindProfile { fault: &fault::SCALE, restarts: false, ..ROLLOUT };
