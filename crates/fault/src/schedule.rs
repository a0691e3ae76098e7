//! Builds the fault schedule of a run. It is a pure function of the plan, the seed, the length of
//! the load phase and the number of nodes.

use crate::action::FaultAction;
use crate::call::CallAim;
use crate::fault::{FaultEffect, FaultSpec};
use crate::flow::FlowFault;
use crate::kinds::command::{self, COMMAND, CommandFault};
use crate::link::LinkFaults;
use crate::moves::{MOVE_SECTION, STEP_SECTION};
use crate::registry::{FAULTS, FaultKind, Requirement};
use crate::target::{ClusterView, FaultTarget, Topology};
use crate::trigger::Trigger;
use base::units::show_duration;
use base::{NodeId, Rng, Seed};
use plan::reference::{Section, field};
use plan::{DurationRange, Table};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// One scheduled fault.
#[derive(Clone, Debug, PartialEq)]
pub struct Injection {
    /// Counts from 1 in the order of time.
    pub id: u32,
    /// When it begins, from the start of the load phase.
    pub at: Duration,
    /// How long it lasts.
    pub lasts: Duration,
    /// What happens, and to which nodes.
    pub spec: FaultSpec,
    /// The seed for the fault's random choices.
    pub seed: Seed,
}

impl Injection {
    /// When it ends, from the start of the load phase.
    pub fn end(&self) -> Duration {
        self.at.saturating_add(self.lasts)
    }

    /// The actions that inject the fault into `cluster`. The same cluster gives the same actions.
    pub fn actions(&self, cluster: &ClusterView) -> Vec<FaultAction> {
        self.spec.actions(cluster, &mut self.seed.rng())
    }

    /// Its combined link faults in a cluster of `nodes` nodes, which a backend must support.
    pub fn link_faults(&self, nodes: usize) -> LinkFaults {
        let actions = self.actions(&ClusterView::new(nodes, Some(NodeId(0))));
        actions.iter().filter_map(FaultAction::link_faults).fold(LinkFaults::default(), |all, (_, it)| all.and(it))
    }
}

impl fmt::Display for Injection {
    /// `#2 kill leader at 5.00 s for 2.00 s`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{} {} at {} for {}", self.id, self.spec, show_duration(self.at), show_duration(self.lasts))
    }
}

/// The faults of a run in the order of time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Schedule {
    /// Sorted by [`Injection::at`], with those that wait from the start last; ids count from 1.
    pub injections: Vec<Injection>,
    /// Whether the plan asks for random faults, and none fits into the load.
    pub lacks_random_faults: bool,
}

impl Schedule {
    /// Reads the `[faults]` section, which may name these `kinds`. Errors are reported to the table.
    ///
    /// `load` is the length of the load phase. Every fault ends before that phase does.
    pub fn from_plan(
        kinds: &[&'static FaultKind],
        faults: &Table<'_>,
        seed: Seed,
        load: Duration,
        topology: &Topology,
    ) -> Schedule {
        if !faults.is_present() {
            return Schedule::default();
        }
        let seed = faults.get("seed").map_or_else(|| seed.derive("faults"), Seed);
        let commands = CommandFault::all_from_plan(faults);
        let constraints = Constraints {
            kinds: KindChoice::all(kinds, &commands),
            load,
            nodes: topology.nodes,
            topology,
            recover: faults.or_declared(FAULTS_SECTION.fields, "recover"),
            beyond_quorum: faults.or_declared(FAULTS_SECTION.fields, "beyond_quorum"),
        };
        let mut planned: Vec<PlannedFault> =
            faults.tables("at").iter().filter_map(|entry| constraints.explicit(entry)).collect();
        let random = faults.table("random");
        let drawn = random.and_then(|random| constraints.random(&random, &planned, &mut seed.derive("random").rng()));
        let lacks_random_faults = drawn.as_ref().is_some_and(Vec::is_empty);
        planned.extend(drawn.into_iter().flatten());
        // Adding a fault that waits from the start changes neither the ids nor the seeds of the others.
        planned.sort_by_key(|it| (it.fault.trigger.as_ref().is_some_and(|it| it.from_start), it.at, it.lasts));
        let numbered = planned.into_iter().zip(1..).map(|(PlannedFault { at, lasts, fault }, id)| Injection {
            id,
            at,
            lasts,
            spec: fault,
            seed: seed.nth(u64::from(id)),
        });
        // Ids and seeds are kept, so omitting a fault does not affect the others.
        let only: Option<Vec<u64>> = faults.get("only");
        let injections = numbered.filter(|it| only.as_ref().is_none_or(|only| only.contains(&u64::from(it.id))));
        Schedule { injections: injections.collect(), lacks_random_faults }
    }

    /// Reads a fault that is not in the schedule: an entry like those of `[[faults.at]]`, without its
    /// times. It waits for its event without a limit. Errors are reported to the table.
    pub fn read_fault(
        kinds: &[&'static FaultKind],
        commands: &[CommandFault],
        entry: &Table<'_>,
        topology: &Topology,
    ) -> Option<FaultSpec> {
        let constraints = Constraints {
            kinds: KindChoice::all(kinds, commands),
            load: Duration::MAX,
            nodes: topology.nodes,
            topology,
            recover: Duration::ZERO,
            beyond_quorum: true,
        };
        constraints.read_fault(entry, Duration::MAX)
    }

    /// The ids of those `injections` whose entry in the `[faults]` section has `failover = true`.
    pub fn failovers(faults: &Table<'_>, injections: &[Injection]) -> Vec<u32> {
        let marked = faults.tables("at").into_iter().filter(|entry| entry.get("failover") == Some(true));
        let normalize = |text: String| text.parse::<FaultTarget>().map_or(text, |target| target.to_string());
        let target = |entry: &Table<'_>| entry.get("target").map_or(FaultTarget::Random.to_string(), normalize);
        let keys: Vec<(Duration, Option<Duration>, String)> =
            marked.map(|it| (it.get("at").unwrap_or_default(), it.get("lasts"), target(&it))).collect();
        injections
            .iter()
            .filter(|it| keys.contains(&(it.at, Some(it.lasts), it.spec.target.to_string())))
            .map(|it| it.id)
            .collect()
    }

    /// The capabilities that a testbed needs for all scheduled faults.
    pub fn needs(&self) -> BTreeSet<Requirement> {
        self.injections.iter().flat_map(|injection| injection.spec.kind.needs).copied().collect()
    }

    /// When the last fault ends, from the start of the load phase.
    pub fn end(&self) -> Duration {
        self.injections.iter().map(Injection::end).max().unwrap_or_default()
    }
}

struct PlannedFault {
    at: Duration,
    lasts: Duration,
    fault: FaultSpec,
}

/// A kind that a plan can name: built in, or defined by commands.
#[derive(Clone, Copy)]
enum KindChoice<'k> {
    BuiltIn(&'static FaultKind),
    Commands(&'k CommandFault),
}

impl<'k> KindChoice<'k> {
    /// By their names. Commands replace the built-in kind of their name.
    fn all(kinds: &[&'static FaultKind], commands: &'k [CommandFault]) -> Vec<(&'k str, KindChoice<'k>)> {
        let built_in = kinds.iter().filter(|kind| commands.iter().all(|commands| commands.name != kind.name));
        let kinds = commands.iter().map(KindChoice::Commands).chain(built_in.map(|kind| KindChoice::BuiltIn(kind)));
        kinds.map(|kind| (kind.name(), kind)).collect()
    }

    fn name(self) -> &'k str {
        match self {
            KindChoice::BuiltIn(kind) => kind.name,
            KindChoice::Commands(commands) => &commands.name,
        }
    }

    fn kind(self) -> &'static FaultKind {
        match self {
            KindChoice::BuiltIn(kind) => kind,
            KindChoice::Commands(_) => &COMMAND,
        }
    }

    /// `read_options` is for a built-in kind; commands have no options.
    fn effect(self, read_options: impl FnOnce(&FaultKind) -> Option<SharedEffect>) -> Option<SharedEffect> {
        match self {
            KindChoice::BuiltIn(kind) => read_options(kind),
            KindChoice::Commands(commands) => Some(Arc::new(commands.clone())),
        }
    }
}

type SharedEffect = Arc<dyn FaultEffect>;

/// The constraints that every fault of one schedule must satisfy.
struct Constraints<'k> {
    kinds: Vec<(&'k str, KindChoice<'k>)>,
    load: Duration,
    nodes: usize,
    topology: &'k Topology,
    recover: Duration,
    beyond_quorum: bool,
}

/// Enough for an hour with one fault per second, and a bound for absurd settings.
const MAX_RANDOM_FAULTS: usize = 3600;

/// How often to draw a fault before giving up on finding one with an effect. If one kind in ten has
/// an effect, all draws miss once in 10^22 schedules.
const MAX_DRAWS: usize = 500;

impl<'k> Constraints<'k> {
    /// One entry `[[faults.at]]`.
    fn explicit(&self, entry: &Table<'_>) -> Option<PlannedFault> {
        let at_event = Trigger::is_named(entry);
        let at = if at_event { Some(entry.or("at", Duration::ZERO)) } else { entry.need("at") };
        let lasts = entry.need::<Duration>("lasts");
        if let (Some(at), Some(lasts)) = (at, lasts) {
            self.check_time(entry, at, lasts);
        }
        let until = self.load.saturating_sub(lasts.unwrap_or_default()).saturating_sub(self.recover);
        let fault = self.read_fault(entry, until.max(at.unwrap_or_default()))?;
        Some(PlannedFault { at: at?, lasts: lasts?, fault })
    }

    /// All of an entry but its times. `until` ends the wait for its event.
    fn read_fault(&self, entry: &Table<'_>, until: Duration) -> Option<FaultSpec> {
        let target = match self.topology.read_target(entry, "target") {
            None if Trigger::is_named(entry) => Some(FaultTarget::Random),
            None if !entry.keys().contains(&"target") => entry.need("target"),
            target => target,
        };
        let kind = entry.choice_needed("kind", &self.kinds);
        let effect = kind.and_then(|kind| kind.effect(|kind| read_options(entry, kind)));
        let effect = FlowFault::narrow(entry, self.topology, kind.map(KindChoice::kind).zip(effect));
        let trigger = Trigger::from_plan(entry, until);
        if let Some(node) = trigger.as_ref().and_then(|trigger| trigger.node) {
            self.check_target(entry, "node", &FaultTarget::Node(node));
        }
        if let Some(node) = trigger.as_ref().and_then(|trigger| trigger.to) {
            self.check_target(entry, "to", &FaultTarget::Node(node));
        }
        let seed = entry.get("seed").map(Seed);
        let optional = entry.get("optional") == Some(true);
        let fault = FaultSpec { trigger, seed, optional, ..self.fault(kind?, effect?, target?) };
        if self.check_target(entry, "target", &fault.target) {
            self.check_effect(entry, &fault);
        }
        Some(fault)
    }

    fn fault(&self, kind: KindChoice<'k>, effect: SharedEffect, target: FaultTarget) -> FaultSpec {
        FaultSpec { spared: self.topology.spared.clone(), ..FaultSpec::new(kind.kind(), effect, target) }
    }

    fn check_time(&self, entry: &Table<'_>, at: Duration, lasts: Duration) {
        let load = show_duration(self.load);
        let end = at.saturating_add(lasts);
        if lasts.is_zero() {
            entry.error("lasts", format!("`{}.lasts` is 0: nothing would happen", entry.path()), "write it like `2s`");
        } else if at >= self.load {
            let message = format!("`{}.at` is after the end of the load phase, which lasts {load}", entry.path());
            entry.error("at", message, "start it earlier or make the load phase longer");
        } else if end > self.load {
            let message =
                format!("`{}` would end at {}, after the load phase of {load}", entry.path(), show_duration(end));
            entry.error("lasts", message, "start it earlier, shorten it, or make the load phase longer");
        } else if end.saturating_add(self.recover) > self.load {
            let left = show_duration(self.load - end);
            let message = format!(
                "`{}` ends {left} before the load does, which is too late to see whether the system recovers",
                entry.path()
            );
            let help = format!("end it at least {} before the end of the load phase", show_duration(self.recover));
            entry.warning("lasts", message, help);
        }
    }

    fn check_target(&self, entry: &Table<'_>, key: &str, target: &FaultTarget) -> bool {
        let nodes = self.nodes;
        match target {
            FaultTarget::Node(node) if node.index() >= nodes => {
                let message = format!("`{}.{key}`: there is no node `{node}` among {nodes}", entry.path());
                entry.error(key, message, format!("the last one is `n{nodes}`"));
                false
            }
            _ => true,
        }
    }

    fn check_effect(&self, entry: &Table<'_>, fault: &FaultSpec) {
        if fault.is_idle(self.nodes) {
            let cluster = format!("a cluster of {}", self.nodes);
            let message = format!("`{}` would do nothing: `{fault}` has no effect in {cluster}", entry.path());
            entry.error("target", message, "take another target, other options, or more nodes");
        }
    }

    /// Draws the faults of `[faults.random]`, one after another with a gap between them. Returns
    /// `None` if the section offers nothing to draw.
    fn random(&self, random: &Table<'_>, explicit: &[PlannedFault], rng: &mut Rng) -> Option<Vec<PlannedFault>> {
        let gap = random.or_declared::<DurationRange>(RANDOM_SECTION.fields, "gap");
        let lasts = random.or_declared::<DurationRange>(RANDOM_SECTION.fields, "lasts");
        let overlap = random.or_declared::<bool>(RANDOM_SECTION.fields, "overlap");
        let (kinds, targets) = self.random_choices(random)?;
        if !self.random_is_possible(random, &kinds, &targets, gap, lasts, overlap) {
            return None;
        }
        let mut planned = Vec::new();
        let mut from = Duration::ZERO;
        while planned.len() < MAX_RANDOM_FAULTS {
            let at = from.saturating_add(rng.duration(gap.min..=gap.max));
            let lasts = rng.duration(lasts.min..=lasts.max);
            let Some(fault) = self.draw(random, &kinds, &targets, rng) else { return Some(planned) };
            let gap_after_explicit = rng.duration(gap.min..=gap.max);
            let at = if overlap { at } else { after_explicit(at, lasts, explicit, gap_after_explicit) };
            let end = at.saturating_add(lasts);
            if end.saturating_add(self.recover) > self.load {
                break;
            }
            planned.push(PlannedFault { at, lasts, fault });
            from = if overlap { at } else { end };
        }
        if planned.is_empty() {
            let help = "make the load phase longer, or `gap`, `lasts` or `faults.recover` shorter";
            random.warning("gap", format!("no random fault fits into {} of load", show_duration(self.load)), help);
        }
        Some(planned)
    }

    /// Draws a fault that has an effect on this cluster. If there is none, it reports to the table
    /// and returns `None`.
    fn draw(
        &self,
        random: &Table<'_>,
        kinds: &[KindChoice<'k>],
        targets: &[FaultTarget],
        rng: &mut Rng,
    ) -> Option<FaultSpec> {
        for _ in 0..MAX_DRAWS {
            let kind = *rng.pick(kinds);
            let target = rng.pick(targets).clone();
            let fault = self.fault(kind, kind.effect(|kind| (kind.draw)(random, rng))?, target);
            if !fault.is_idle(self.nodes) {
                return Some(fault);
            }
        }
        let message =
            format!("`faults.random`: nothing that could be drawn has an effect in a cluster of {}", self.nodes);
        random.error("kinds", message, "take other kinds or targets, or more nodes");
        None
    }

    fn random_choices(&self, random: &Table<'_>) -> Option<(Vec<KindChoice<'k>>, Vec<FaultTarget>)> {
        let commands = self.kinds.iter().filter(|(_, kind)| matches!(kind, KindChoice::Commands(_)));
        let commands: Vec<String> = commands.map(|(name, _)| name.to_string()).collect();
        let built_in = ["kill", "pause", "partition"].map(str::to_owned).to_vec();
        let names = random.or("kinds", if commands.is_empty() { built_in } else { commands });
        let targets = self.random_targets(random)?;
        let kinds = match random.choices("kinds", &self.kinds) {
            Some(kinds) => kinds,
            None if random.keys().contains(&"kinds") => return None,
            None => self.kinds.iter().filter(|(name, _)| names.iter().any(|it| it == name)).map(|it| it.1).collect(),
        };
        if kinds.is_empty() || targets.is_empty() {
            let key = if kinds.is_empty() { "kinds" } else { "targets" };
            random.error(
                key,
                format!("`faults.random.{key}` is empty: there is nothing to draw from"),
                "name at least one",
            );
            return None;
        }
        Some((kinds, targets))
    }

    fn random_targets(&self, random: &Table<'_>) -> Option<Vec<FaultTarget>> {
        let default = [FaultTarget::Leader, FaultTarget::Random];
        if self.topology.is_plain() {
            return Some(random.or("targets", default.into()));
        }
        let names: Vec<String> = random.or("targets", default.map(|target| target.to_string()).into());
        names.iter().map(|name| self.topology.parse_target(random, "targets", name)).collect()
    }

    fn random_is_possible(
        &self,
        random: &Table<'_>,
        kinds: &[KindChoice<'k>],
        targets: &[FaultTarget],
        gap: DurationRange,
        lasts: DurationRange,
        overlap: bool,
    ) -> bool {
        let shortest = if overlap { gap.min } else { gap.min.saturating_add(lasts.min) };
        if lasts.min.is_zero() || shortest < Duration::from_millis(1) {
            let key = if lasts.min.is_zero() { "lasts" } else { "gap" };
            random.error(key, format!("`faults.random.{key}` may be 0"), "write it like `1s..3s`");
            return false;
        }
        if !targets.iter().all(|target| self.check_target(random, "targets", target)) {
            return false;
        }
        let hint = "set `faults.beyond_quorum = true` to allow faults that take down a majority";
        let members = self.nodes - self.topology.spared.len();
        // A single server has no quorum, and neither have the dependencies of an application.
        let minority = (members.saturating_sub(1) / 2).max(usize::from(members == 1 || members < self.nodes));
        let disabling_kind = kinds.iter().find(|kind| {
            kind.kind().needs.iter().any(|need| {
                matches!(need, Requirement::ProcessControl | Requirement::Disk | Requirement::ResourceLimits)
            })
        });
        let wide_target = targets.iter().find(|target| target.max_nodes(members) > minority);
        if let (Some(kind), Some(target), false) = (disabling_kind, wide_target, self.beyond_quorum) {
            let message =
                format!("`faults.random`: `{}` of `{target}` leaves no majority of {members} nodes", kind.name());
            random.error("targets", message, hint);
        }
        if overlap && !self.beyond_quorum {
            let message = "`faults.random.overlap`: overlapping faults may leave no majority";
            random.error("overlap", message, hint);
        }
        true
    }
}

fn read_options(entry: &Table<'_>, kind: &FaultKind) -> Option<SharedEffect> {
    match CallAim::from_plan(entry, kind) {
        Some(aim) => Some(Arc::new(FlowFault::from_aim(aim))),
        None => (kind.read)(entry),
    }
}

/// The earliest start from `at` on at which a fault of this length overlaps no explicit fault.
fn after_explicit(at: Duration, lasts: Duration, explicit: &[PlannedFault], gap: Duration) -> Duration {
    let mut at = at;
    let mut sorted: Vec<&PlannedFault> = explicit.iter().collect();
    sorted.sort_by_key(|it| it.at);
    for other in sorted {
        let other_end = other.at.saturating_add(other.lasts);
        if at < other_end && other.at < at.saturating_add(lasts) {
            at = other_end.saturating_add(gap);
        }
    }
    at
}

/// The documentation of the `[faults]` section, for the reference pages.
pub fn reference() -> Vec<Section> {
    let mut sections = vec![FAULTS_SECTION, AT_SECTION];
    sections.extend(FAULTS.iter().map(|kind| options("faults.at[]", "kind", kind)));
    sections.push(RANDOM_SECTION);
    let with_options = FAULTS.iter().filter(|kind| !kind.options.is_empty());
    sections.extend(with_options.map(|kind| options("faults.random", "kinds", kind)));
    sections.extend([MOVE_SECTION, STEP_SECTION, command::SECTION]);
    sections
}

fn options(path: &'static str, key: &'static str, kind: &FaultKind) -> Section {
    Section { path, when: Some((key, kind.name)), about: kind.about, fields: kind.options }
}

const FAULTS_SECTION: Section = Section {
    path: "faults",
    when: None,
    about: "What goes wrong during the load phase, and when. `[[faults.at]]` and `[faults.random]` can be combined.",
    fields: &[
        field("seed", "whole number", "from the plan's seed", "the seed of the random faults"),
        field("recover", "duration", "`3s`", "how much of the load phase stays free of random faults at its end"),
        field("beyond_quorum", "`true` or `false`", "`false`", "whether random faults may leave no majority alive"),
        field("only", "list of numbers", "all", "which faults of this schedule happen, by their numbers in reports"),
        field(
            "optional",
            "`true` or `false`",
            "`false`",
            "whether a fault that was skipped or had no effect is dropped; otherwise it makes the run `unknown`",
        ),
        field(
            "required",
            "`true` or `false`",
            "`false`",
            "whether a fault that the testbed cannot inject is an error, as with `--strict`",
        ),
        field(
            "max_down",
            "whole number",
            "no limit",
            "how many nodes may be killed, paused or not yet ready again at once: a further fault is skipped, or waits for its next event",
        ),
    ],
};

const AT_SECTION: Section = Section {
    path: "faults.at[]",
    when: None,
    about: "One fault at a fixed time, or [at an event](../guides/exploring.md#faults-at-events). The [options of its kind](faults.md) go into the same table.",
    fields: &[
        field(
            "at",
            "duration",
            "required; `0s` with an event",
            "when it begins, from the start of the load phase; with an event, from when events count",
        ),
        field("lasts", "duration", "required", "how long it lasts; then it is undone"),
        field("kind", "a kind of fault", "required", "what goes wrong"),
        field(
            "target",
            "`leader`, `follower`, `random`, `minority`, `majority`, `all`, a node like `n1`, a role or service like `db`, or `all db`",
            "required; the node of the event",
            "which nodes it affects; of a role, one that the seed chooses",
        ),
        field(
            "from",
            "a node, a role or service, or `clients`",
            "all other nodes; with `port`, `reset`, `lost-reply` and `http-error` the clients too",
            "limits a network fault to [the link](../guides/applications.md#faults-on-one-link) between these and the target",
        ),
        field(
            "port",
            "whole number, or the name of a port",
            "all",
            "limits a network fault to this port of the target",
        ),
        field(
            "failover",
            "`true` or `false`",
            "`false`",
            "whether another node must [take over](reports.md#what-a-pass-needs) from those that it hits; if none does, the run is `unknown`",
        ),
        field(
            "after",
            "a call as for `before`, `log` or `leader-change`",
            "none",
            "the event right after which it begins",
        ),
        field(
            "before",
            "`create`, `write`, `truncate`, `allocate`, `fsync`, `link`, `rename`, `unlink`, `send` or `call`",
            "none",
            "the system call, or the [call to another node](calls.md), right before which it begins; both need virtual time",
        ),
        field(
            "matching",
            "regular expression",
            "all",
            "which events count, by their path below `{dir}`, receiver, log line, new leader or name of the call; without an event, [the calls](calls.md) that a `lost-reply`, `reset` or `delay` hits",
        ),
        field("call", "text", "any", "as `matching`, but the exact name of a call"),
        field("to", "a node like `n1`", "all", "with the event `call`: the node that is called"),
        field(
            "host",
            "a host name",
            "none",
            "an [outside host with a stand-in](../guides/outside-services.md#faults): the fault hits the target's connections to it, or awaits a `call` to it",
        ),
        field("pattern", "text", "any", "only the events that `crash-points.json` lists with this `matching` count"),
        field("node", "a node like `n1`", "all", "whose events count"),
        field(
            "following",
            "text",
            "any",
            "the calls on files that the thread made right before: `\"truncate data, write data\"`",
        ),
        crate::trigger::NTH,
        field(
            "from_start",
            "`true` or `false`",
            "`false`",
            "whether events count from the nodes' setup and first start on",
        ),
        field("seed", "whole number", "the run's", "decides which unsynced writes this power cut undoes"),
        field(
            "optional",
            "`true` or `false`",
            "`false`",
            "as `faults.optional`, for this fault alone; a rolling restart then need not finish",
        ),
    ],
};

const RANDOM_SECTION: Section = Section {
    path: "faults.random",
    when: None,
    about: "Random faults, one after another, chosen by the seed. The [options of each kind](faults.md) can be set here; others are chosen too.",
    fields: &[
        field("kinds", "list of kinds", "those of `faults.commands`, else kill, pause, partition", "what to draw from"),
        field("targets", "list of targets", "leader, random", "which nodes to affect"),
        field("lasts", "range of durations", "`1s..3s`", "how long each lasts"),
        field("gap", "range of durations", "`2s..4s`", "the pause between two faults"),
        field(
            "overlap",
            "`true` or `false`",
            "`false`",
            "whether a fault may begin while others last; the gap then counts from start to start",
        ),
    ],
};
