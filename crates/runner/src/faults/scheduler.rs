//! The fault scheduler (Jepsen's nemesis). It starts and heals the plan's faults and sends its
//! admin operations at their times or events, and records evidence that each fault took effect. It
//! also polls the hooks of extensions, and carries out their requests for faults.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use base::{NodeId, Time};
use fault::{ActiveFaults, FaultAction, FaultTarget, Injection, LinkRule, PacketRule, Trigger, TriggerHit};
use sut::{LinkCounters, RunError};

use self::admin::AdminQueue;
use self::after_start::RestartHooks;
use self::down_limit::DownLimit;
use self::events::EventFaults;
use self::probe_guard::ProbeGuard;
use self::recovery::RecoveringNodes;
use self::rolling_restart::RestartProgress;
use self::scrapes::NodeScraper;
use self::supervisor::NodeSupervisor;
use crate::backend::fault_support::FaultSupport;
use crate::backend::interface::{Cluster, FaultEvidence, PacketTraffic, ResolvedFault, Restartable, Traffic};
use crate::backend::journal::Journal;
use crate::extension::fault_control::{FaultControl, FaultState};
use crate::extension::hook::{HookContext, Outages, RunHooks};
use crate::faults::moves::{MoveEnd, MoveSequence};
use crate::plan::budgets::ObjectiveBudget;
use crate::plan::{AdminStep, RunPlan};
use crate::run_folder::event::Event;
use crate::run_folder::fault_facts::FaultFacts;
use crate::run_folder::output_line::OutputLine;
use crate::run_folder::record::{FaultRecord, LeaderRecord};

mod admin;
mod after_start;
mod down_limit;
mod early_stop;
mod events;
mod member_change;
mod member_faults;
mod missing_mechanism;
mod move_orders;
mod probe_guard;
mod recovery;
mod requests;
mod rolling_restart;
mod scrapes;
mod supervisor;

/// How often the scheduler polls for a new leader and for the result of an admin operation.
pub const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a fault that targets the leader waits until there is one.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an interrupted run waits for the nodes that it has restarted, before its teardown.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);

/// Applies the faults and admin operations of a plan to a [`Cluster`].
pub struct FaultScheduler {
    /// The start of the load phase, to which the plan's times are relative.
    start: Option<Time>,
    /// The faults that wait for that start.
    planned: Vec<Injection>,
    moves: Option<MoveSequence>,
    next_poll: Time,
    transitions: VecDeque<FaultTransition>,
    events: EventFaults,
    down_limit: DownLimit,
    /// The ids of the faults that may hit another node if no leader is known.
    loosely_aimed: Vec<u32>,
    /// The ids of the faults that may be skipped.
    optional: Vec<u32>,
    /// By node, if the system has its own.
    grace_periods: Vec<Duration>,
    in_force: ActiveFaults,
    open: BTreeMap<u32, ActiveFault>,
    /// The ids of open faults that are still being healed. No fault begins meanwhile.
    healing: BTreeSet<u32>,
    admin: AdminQueue,
    /// Whether the plan has teardown commands, which need the nodes to be up.
    has_teardown: bool,
    /// After an interrupt: the nodes that are not ready yet, each with its deadline.
    restarting: Vec<(NodeId, Time)>,
    is_interrupted: bool,
    /// While this is set, the faults that come due are skipped.
    is_suspended: bool,
    after_start: RestartHooks,
    supervisor: NodeSupervisor,
    hooks: RunHooks,
    control: FaultControl,
    /// `None` without a plan.
    support: Option<FaultSupport>,
    recovering: RecoveringNodes,
    probe_guard: ProbeGuard,
    scraper: Option<NodeScraper>,
    /// The ends of the faults that are over.
    outages: Outages,
    /// The schedule ends when one of these is exceeded.
    budgets: Vec<ObjectiveBudget>,
}

/// The start or end of a fault.
#[derive(Clone, Debug)]
struct FaultTransition {
    /// The time since the start of the run. So is the `at` of the injection.
    at: Duration,
    begins: bool,
    injection: Injection,
    /// The event that triggered the start, if the fault has a trigger.
    hit: Option<TriggerHit>,
}

/// A fault in force.
struct ActiveFault {
    record: FaultRecord,
    fault: ResolvedFault,
    /// Whether every action on a process or a machine was confirmed.
    confirmed: bool,
    /// The link counters at its start.
    before: Traffic,
    packets_before: PacketTraffic,
    restart: Option<RestartProgress>,
    /// Whether the backend has a mechanism for it.
    has_mechanism: bool,
    /// The evidence collected so far while healing.
    end_evidence: Vec<FaultEvidence>,
}

impl FaultScheduler {
    /// Before [`begin`](FaultScheduler::begin), only faults that wait from the start can happen.
    pub fn new(faults: &[Injection], admin: &[AdminStep]) -> FaultScheduler {
        let (early, planned): (Vec<_>, _) =
            faults.iter().cloned().partition(|it| it.spec.trigger.as_ref().is_some_and(|trigger| trigger.from_start));
        FaultScheduler {
            start: None,
            next_poll: Time::ZERO,
            planned,
            moves: None,
            transitions: early.into_iter().map(FaultTransition::beginning).collect(),
            events: EventFaults::default(),
            down_limit: DownLimit::default(),
            loosely_aimed: Vec::new(),
            optional: Vec::new(),
            grace_periods: Vec::new(),
            in_force: ActiveFaults::default(),
            open: BTreeMap::new(),
            healing: BTreeSet::new(),
            admin: AdminQueue::from_steps(admin),
            has_teardown: false,
            restarting: Vec::new(),
            is_interrupted: false,
            is_suspended: false,
            after_start: RestartHooks::default(),
            supervisor: NodeSupervisor::default(),
            hooks: RunHooks::default(),
            control: FaultControl::default(),
            support: None,
            recovering: RecoveringNodes::default(),
            probe_guard: ProbeGuard::default(),
            scraper: None,
            outages: Outages::default(),
            budgets: Vec::new(),
        }
    }

    /// The scheduler of a plan's faults and admin operations, with its `faults.max_down` and its hooks.
    pub fn from_plan(plan: &RunPlan) -> FaultScheduler {
        let moves = MoveSequence::from_plan(plan);
        let timed = if moves.is_some() { &[] } else { &plan.schedule.faults[..] };
        let is_loosely_aimed = |id: &u32| plan.schedule.drawn_faults.contains(id) || plan.is_optional_fault(*id);
        let admin = AdminQueue::from_plan(plan);
        let mut down_limit =
            DownLimit::new(plan.schedule.fault_policy.max_down, plan.schedule.fault_policy.beyond_quorum);
        down_limit.set_members(admin.member_sets());
        FaultScheduler {
            moves,
            admin,
            down_limit,
            loosely_aimed: plan.schedule.faults.iter().map(|fault| fault.id).filter(is_loosely_aimed).collect(),
            optional: plan
                .schedule
                .faults
                .iter()
                .map(|fault| fault.id)
                .filter(|id| plan.is_optional_fault(*id))
                .collect(),
            grace_periods: plan.system.info().grace_periods.clone(),
            has_teardown: !plan.system.fixture.teardown.is_empty(),
            hooks: plan.start_hooks(),
            supervisor: NodeSupervisor::from_plan(plan),
            budgets: plan.budgets(),
            scraper: NodeScraper::from_plan(plan),
            control: FaultControl::new(plan.schedule.fault_catalog.clone(), plan.system.clone()),
            support: Some(FaultSupport::from_plan(plan)),
            recovering: RecoveringNodes::new(plan.checks.recovery.timeout.max(plan.system.info().start_timeout)),
            ..FaultScheduler::new(timed, &[])
        }
    }

    /// Starts the schedule at the start of the load phase.
    pub fn begin(&mut self, start: Time) {
        self.start = Some(start);
        for mut injection in std::mem::take(&mut self.planned) {
            injection.at = injection.at.saturating_add(start.since(Time::ZERO));
            self.schedule(FaultTransition::beginning(injection));
        }
        self.events.waiting().into_iter().for_each(|injection| self.schedule_deadline(injection));
    }

    /// Whether no fault is in force.
    pub fn is_healed(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether a hook has requested a fault, so that more may follow after the schedule.
    pub fn has_had_requests(&self) -> bool {
        self.control.has_had_requests()
    }

    /// Whether `faults.max_down` lets this node go down now.
    pub fn may_take_down(&self, node: NodeId) -> bool {
        !self.down_limit.is_exceeded_by(self.down_nodes().into_iter().chain([node]).collect())
    }

    /// Sets whether faults at fixed times are skipped, because the system has not recovered from the last.
    pub fn set_suspended(&mut self, is_suspended: bool) {
        self.is_suspended = is_suspended;
    }

    /// The latest time at which [`run_due`](Self::run_due) must be called again.
    pub fn next(&self) -> Time {
        self.next_poll.min(self.next_transition())
    }

    /// Whether the schedule is complete and its faults are healed. Hooks wait for their own.
    pub fn is_over(&self) -> bool {
        let mut unfinished = self.transitions.iter().map(|it| it.injection.id).chain(self.open.keys().copied());
        unfinished.all(|id| self.control.is_requested(id))
            && self.healing.is_empty()
            && self.restarting.is_empty()
            && (self.is_interrupted || (self.after_start.is_idle() && self.supervisor.is_idle()))
            && self.planned.is_empty()
            && self.moves.as_ref().is_none_or(MoveSequence::is_over)
            && self.admin.is_over()
    }

    /// Performs everything that is due.
    ///
    /// # Errors
    /// If the journal cannot be written. An action that fails on the cluster is recorded as
    /// evidence that does not hold.
    pub fn run_due(&mut self, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let now = cluster.now();
        let is_poll_due = now >= self.next_poll;
        if is_poll_due {
            self.next_poll = now + POLL_INTERVAL;
            for change in cluster.leader_changes() {
                journal.leader(&change)?;
                // The first leader that is seen is no change.
                if !journal.metrics.leaders.is_empty() {
                    self.events.leader_changed(&change);
                }
                journal.metrics.leaders.push(change);
            }
            self.events.read_logs(cluster.nodes(), journal.folder());
            self.down_limit.poll(&self.down_nodes(), cluster);
            self.restarting
                .retain(|(node, until)| now < *until && !matches!(cluster.poll_readiness(*node), Some(Ok(()))));
            self.administer(cluster, journal)?;
            self.supervise(cluster, journal)?;
            self.poll_after_start(cluster, journal)?;
            self.follow_requests(cluster)?;
            self.call_hooks(RunHooks::poll, cluster, journal)?;
            self.carry_out_requests(cluster, journal)?;
            self.advance_restarts(cluster, journal)?;
            self.poll_scrapes(cluster, journal)?;
            self.healing.clone().into_iter().try_for_each(|id| self.end_fault(id, cluster, journal))?;
        }
        while let Some((mut injection, hit)) = self.events.take_due(cluster) {
            self.transitions.retain(|deadline| deadline.injection.id != injection.id);
            injection.at = now.since(Time::ZERO);
            self.begin_fault(injection, Some(hit), cluster, journal)?;
        }
        while self.next_transition() <= now {
            let Some(FaultTransition { begins, injection, hit, .. }) = self.transitions.pop_front() else { break };
            let awaited_trigger = if hit.is_none() { injection.spec.trigger.clone() } else { None };
            match awaited_trigger {
                // The end of a rolling restart does not shorten a grace period.
                _ if !begins && self.is_stopping_node(injection.id, now) => {
                    self.schedule(FaultTransition {
                        at: now.since(Time::ZERO) + POLL_INTERVAL,
                        begins,
                        injection,
                        hit,
                    });
                }
                _ if !begins => self.end_fault(injection.id, cluster, journal)?,
                _ if self.awaits_scrape(&injection.spec, cluster) => self.postpone(injection, hit, now),
                Some(trigger) => self.arm(injection, trigger, cluster, journal),
                None => self.begin_fault(injection, hit, cluster, journal)?,
            }
        }
        if self.moves.as_ref().is_some_and(|moves| moves.has_news() || is_poll_due) {
            self.advance_moves(cluster, journal)?;
        }
        Ok(())
    }

    /// A node that exits before the load is a mistake of the plan, or a crash that no fault explains.
    fn supervise(&mut self, cluster: &mut dyn Cluster, journal: &Journal<'_>) -> Result<(), RunError> {
        if self.start.is_none() || self.is_interrupted {
            return Ok(());
        }
        let now = cluster.now();
        let is_healed = self.is_healed();
        let Some(nodes) = cluster.as_restartable() else { return Ok(()) };
        for line in self.supervisor.poll(now, is_healed, nodes) {
            journal.folder().append(OutputLine::FILE)?.push(&line)?;
        }
        Ok(())
    }

    fn poll_after_start(&mut self, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let now = cluster.now();
        cluster.as_command_host().map_or(Ok(()), |host| self.after_start.poll(now, host, journal))
    }

    fn call_hooks(
        &mut self,
        call: fn(&RunHooks, &mut HookContext<'_>) -> Result<(), RunError>,
        cluster: &mut dyn Cluster,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let mut context = HookContext {
            now: cluster.now(),
            outages: &self.current_outages(),
            faults: &mut self.control,
            calls: cluster.call_log(),
            commands: cluster.as_command_host(),
            folder: journal.folder(),
            progress: Vec::new(),
        };
        call(&self.hooks, &mut context)?;
        context.progress.into_iter().try_for_each(|text| journal.emit(Event::Note { text }))
    }

    fn current_outages(&self) -> Outages {
        let mut outages = self.outages.clone();
        self.open.values().for_each(|open| outages.add(taken_down(&open.fault.actions), Time::MAX));
        outages
    }

    /// Heals the active faults and drops the rest of the schedule.
    ///
    /// # Errors
    /// If the journal cannot be written.
    pub fn cancel(&mut self, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        if let Some(end) = self.stop_moves(cluster) {
            self.end_move(MoveEnd { missed: Vec::new(), ..end }, cluster, journal)?;
        }
        self.planned.clear();
        self.transitions.clear();
        self.admin.clear();
        let cancelled = self.call_hooks(RunHooks::cancel, cluster, journal);
        self.active_ids().into_iter().try_for_each(|id| self.end_fault(id, cluster, journal))?;
        cancelled
    }

    /// Heals the active faults of the schedule, and records the others as missed. Hooks, their faults
    /// and admin operations go on.
    ///
    /// # Errors
    /// If the journal cannot be written.
    pub fn end_faults(&mut self, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        if let Some(end) = self.stop_moves(cluster) {
            self.end_move(end, cluster, journal)?;
        }
        let is_scheduled = |transition: &FaultTransition| !self.control.is_requested(transition.injection.id);
        let (scheduled, requested): (VecDeque<_>, _) = self.transitions.drain(..).partition(is_scheduled);
        self.transitions = requested;
        for transition in scheduled.iter().filter(|transition| transition.begins) {
            self.record_missed(&transition.injection, "the load had ended before its time", cluster.now(), journal)?;
        }
        let mut active = self.active_ids();
        active.retain(|id| !self.control.is_requested(*id));
        active.into_iter().try_for_each(|id| self.end_fault(id, cluster, journal))
    }

    /// The faults that are in force, or wait for their events.
    fn active_ids(&self) -> Vec<u32> {
        self.open.keys().copied().chain(self.events.waiting().iter().map(|it| it.id)).collect()
    }

    fn record_missed(
        &mut self,
        injection: &Injection,
        why: &str,
        now: Time,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let record = FaultRecord::missed(injection, now, why);
        self.control.update(&record, FaultState::Missed);
        journal.fault_missed(&record)
    }

    /// As [`cancel`](Self::cancel), for a run that is interrupted. Call [`run_due`](Self::run_due)
    /// until [`is_over`](Self::is_over): then heal commands have ended, and the teardown finds its nodes.
    ///
    /// # Errors
    /// If the journal cannot be written.
    pub fn interrupt(&mut self, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        self.restarting.clear();
        if self.has_teardown {
            let down = self.open.values().flat_map(|open| taken_down(&open.fault.actions));
            self.restarting.extend(down.map(|node| (node, cluster.now() + RESTART_TIMEOUT)));
        }
        self.is_interrupted = true;
        self.cancel(cluster, journal)
    }

    /// When the next fault begins or ends.
    pub fn next_transition(&self) -> Time {
        self.transitions.front().map_or(Time::MAX, |transition| Time::ZERO + transition.at)
    }

    /// Arms a fault's trigger. If the event does not occur in time, the fault is recorded as
    /// missed.
    fn arm(&mut self, injection: Injection, trigger: Trigger, cluster: &mut dyn Cluster, journal: &Journal<'_>) {
        if self.control.is_requested(injection.id) && !self.probe_guard.may_arm(injection.id, &trigger, cluster) {
            self.postpone(injection, None, cluster.now());
            return;
        }
        log::debug!("fault #{} waits for its event", injection.id);
        self.schedule_deadline(injection.clone());
        self.control.set_state(injection.id, FaultState::Waiting);
        self.events.arm(injection, trigger, cluster, journal.folder());
    }

    /// Schedules the end of a fault's wait for its event, once the start of the load is known.
    fn schedule_deadline(&mut self, injection: Injection) {
        if let Some((start, trigger)) = self.start.zip(injection.spec.trigger.as_ref()) {
            let at = trigger.until.saturating_add(start.since(Time::ZERO));
            self.schedule(FaultTransition { at, begins: false, injection, hit: None });
        }
    }

    fn begin_fault(
        &mut self,
        mut injection: Injection,
        hit: Option<TriggerHit>,
        cluster: &mut dyn Cluster,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let now = cluster.now();
        let elapsed = cluster.now().since(Time::ZERO);
        let leader = cluster.leader();
        let trigger = injection.spec.trigger.clone();
        if let Some(hit) = &hit
            && trigger.as_ref().is_some_and(|it| it.targets_event_node)
        {
            injection.spec.target = FaultTarget::Node(hit.node);
        }
        let awaits_leader =
            injection.spec.target == FaultTarget::Leader && leader.is_none() && cluster.expects_leader();
        let awaits_operator = self.awaits_operator(&injection);
        if awaits_operator && self.optional.contains(&injection.id) {
            return self.record_missed(&injection, "it was skipped, because the members were changing", now, journal);
        }
        let may_find_leader = awaits_leader && elapsed < injection.at.saturating_add(LEADER_TIMEOUT);
        if awaits_operator || may_find_leader || !self.healing.is_empty() {
            self.postpone(injection, hit, now);
            return Ok(());
        }
        if matches!(injection.spec.target, FaultTarget::Leader | FaultTarget::Follower) && leader.is_none() {
            self.aim_at_random_node(&mut injection, cluster.expects_leader(), journal)?;
        }
        let actions = self.actions_on_members(&injection, &fault::ClusterView::new(cluster.nodes(), leader));
        let new_members = self.new_members(&injection, &actions, cluster);
        let obstacle = new_members.and_then(Result::err);
        if let Some(why) = obstacle.or_else(|| self.reason_to_skip(&injection, &actions, cluster)) {
            if self.control.is_paused(now) {
                journal.make_optional(injection.id)?;
            }
            let Some(mut trigger) = trigger else { return self.record_missed(&injection, why, now, journal) };
            trigger.nth = 1;
            self.arm(injection, trigger, cluster, journal);
            return Ok(());
        }
        if self.control.is_requested(injection.id)
            && !self.probe_guard.may_begin(injection.id, &injection.spec, &actions, cluster)
        {
            self.postpone(injection, hit, now);
            return Ok(());
        }
        // A fault that begins late still lasts its whole time.
        let began = if elapsed > injection.at + POLL_INTERVAL / 2 { elapsed } else { injection.at };
        let end = began.saturating_add(injection.lasts);
        self.schedule(FaultTransition { at: end, begins: false, injection: injection.clone(), hit: None });
        log::debug!("fault #{} begins: {} {}", injection.id, injection.spec.kind_name(), injection.spec.target);
        let mut active = self.inject(&injection, actions, cluster);
        if let Some(Ok(goal)) = new_members {
            let changed = self.begin_member_change(injection.id, goal, cluster);
            active.record.nodes = changed.iter().map(NodeId::to_string).collect();
            active.confirmed = false;
        }
        if let Some(hit) = &hit {
            active.record.set_trigger(&hit.text);
        }
        journal.fault_began(&active.record, &FaultFacts::from_spec(injection.id, &injection.spec, hit.as_ref()))?;
        // `follow_requests` waits until a requested fault has taken effect.
        let state = if self.control.is_requested(injection.id) { FaultState::Starting } else { FaultState::Active };
        self.control.update(&active.record, state);
        self.open.insert(injection.id, active);
        Ok(())
    }

    /// For a fault that aims at the leader or a follower while no leader is known.
    fn aim_at_random_node(
        &self,
        injection: &mut Injection,
        expects_leader: bool,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let reason = random_target_note(injection, expects_leader);
        if self.loosely_aimed.contains(&injection.id) {
            journal.note(report::NoteKind::Exemption.note(reason))?;
        } else {
            let name = format!("{} {}", injection.spec.kind_name(), injection.spec.target);
            journal.untested(report::Untested::new(report::UntestedKind::MissedTarget, name, reason))?;
        }
        injection.spec.target = FaultTarget::Random;
        Ok(())
    }

    /// Tries the start of a fault again at the next poll.
    fn postpone(&mut self, injection: Injection, hit: Option<TriggerHit>, now: Time) {
        self.schedule(FaultTransition { at: now.since(Time::ZERO) + POLL_INTERVAL, begins: true, injection, hit });
    }

    fn reason_to_skip(
        &self,
        injection: &Injection,
        actions: &[FaultAction],
        cluster: &dyn Cluster,
    ) -> Option<&'static str> {
        let spec = &injection.spec;
        let restarting = self.nodes_in_restart();
        let hits_restart =
            spec.effect.rolling_restart().is_none() && taken_down(actions).any(|it| restarting.contains(&it));
        let stopped = cluster.stopped_by_damage();
        // An empty disk may repair such a node.
        let hits_stopped =
            taken_down(actions).any(|it| stopped.contains(&it) && !actions.contains(&FaultAction::Wipe(it)));
        let down = self.down_nodes().into_iter().chain(restarting).chain(stopped).chain(taken_down(actions)).collect();
        if self.control.is_requested(injection.id) {
            None
        } else if self.control.is_paused(cluster.now()) {
            Some("it was skipped, because a test had paused the faults")
        } else if hits_stopped {
            Some("it was skipped, because its node had stopped after damage to its files")
        } else if spec.effect.rolling_restart().is_none() && self.down_limit.is_exceeded_by(down) {
            Some("it was skipped, because more than `faults.max_down` nodes would be down")
        } else if hits_restart && (spec.optional || self.down_limit.is_set()) {
            Some("it was skipped, because its node was in a rolling restart")
        } else if self.is_suspended && spec.trigger.is_none() {
            Some("it was skipped, because the system had not recovered from the last fault")
        } else {
            None
        }
    }

    fn is_stopping_node(&self, id: u32, now: Time) -> bool {
        self.open.get(&id).and_then(|open| open.restart.as_ref()).is_some_and(|restart| restart.is_stopping(now))
    }

    /// The nodes that rolling restarts have stopped, and that are not ready yet.
    fn nodes_in_restart(&self) -> BTreeSet<NodeId> {
        self.open.values().filter_map(|open| open.restart.as_ref()?.down_node()).collect()
    }

    /// The nodes that the faults in force have killed or paused, without rolling restarts.
    fn down_nodes(&self) -> BTreeSet<NodeId> {
        self.open
            .values()
            .filter(|open| open.restart.is_none())
            .flat_map(|open| taken_down(&open.fault.actions))
            .collect()
    }

    fn inject(&mut self, injection: &Injection, actions: Vec<FaultAction>, cluster: &mut dyn Cluster) -> ActiveFault {
        let now = cluster.now();
        let before = if links(&actions).next().is_some() { cluster.traffic() } else { Traffic::new() };
        let packets_before = packet_rules(&actions).next().map(|_| cluster.packet_traffic()).unwrap_or_default();
        let fault = ResolvedFault { id: injection.id, spec: injection.spec.clone(), actions };
        let effect = &fault.spec.effect;
        let restart = effect
            .rolling_restart()
            .map(|settings| RestartProgress::new(settings.clone(), fault.killed(), &self.grace_periods));
        // The actions of these faults only say which nodes are affected.
        let names_nodes = restart.is_some()
            || effect.commands().is_some()
            || effect.member_change().is_some()
            || !fault.failing_disks().is_empty()
            || fault::PodChange::from_fault(&fault.spec).is_some();
        let mut observed =
            if names_nodes { Vec::new() } else { cluster.apply(&self.in_force.begin(fault.id, &fault.actions)) };
        let injected = cluster.inject_fault(&fault);
        let has_mechanism = injected.is_some();
        observed.extend(injected.unwrap_or_else(|| missing_mechanism::evidence_at_start(&fault)));
        let record = FaultRecord {
            nodes: fault.affected().iter().map(NodeId::to_string).collect(),
            evidence: observed.iter().map(|evidence| evidence.text.clone()).collect(),
            ..FaultRecord::beginning(injection, now)
        };
        let confirmed = !fault.actions.is_empty() && observed.iter().all(|evidence| evidence.holds);
        ActiveFault {
            record,
            fault,
            confirmed,
            before,
            packets_before,
            restart,
            has_mechanism,
            end_evidence: Vec::new(),
        }
    }

    /// A rolling restart waits for a node that another fault has killed or paused, and for
    /// `faults.max_down`. It ends as soon as it is done.
    fn advance_restarts(&mut self, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let down = self.down_nodes();
        let mut done = Vec::new();
        let busy = &down | &self.nodes_in_restart();
        let must_wait = |node| busy.contains(&node) || self.down_limit.is_exceeded_by(&busy | &[node].into());
        for (id, restart) in self.open.iter_mut().filter_map(|(id, open)| Some((*id, open.restart.as_mut()?))) {
            match restart.current() {
                Some(node) if down.contains(&node) => {}
                Some(node) if restart.is_waiting() && must_wait(node) => {}
                Some(_) => restart.advance(cluster),
                None => done.push(id),
            }
        }
        // This runs at every poll, and a long run has thousands of transitions.
        if !done.is_empty() {
            self.transitions.retain(|transition| !done.contains(&transition.injection.id));
        }
        done.into_iter().try_for_each(|id| self.end_fault(id, cluster, journal))
    }

    fn schedule(&mut self, transition: FaultTransition) {
        let index = self.transitions.partition_point(|other| other.order() <= transition.order());
        self.transitions.insert(index, transition);
    }

    fn end_fault(&mut self, id: u32, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        if let Some(injection) = self.events.disarm(id, cluster) {
            let why = events::why_missed(&injection, cluster);
            return self.record_missed(&injection, &why, cluster.now(), journal);
        }
        if self.admin.change().is_some_and(|change| change.fault == Some(id)) {
            return Ok(());
        }
        let Entry::Occupied(mut entry) = self.open.entry(id) else { return Ok(()) };
        let open = entry.get_mut();
        if self.healing.insert(id) && open.fault.spec.effect.commands().is_none() {
            open.end_evidence.extend(cluster.apply(&self.in_force.end(id)));
        }
        let healed = if open.has_mechanism {
            self.probe_guard.heal(&open.fault, cluster)?
        } else {
            Some(missing_mechanism::evidence_at_end(&open.fault))
        };
        let Some(healed) = healed else { return Ok(()) };
        self.healing.remove(&id);
        let ActiveFault { mut record, fault, confirmed, before, packets_before, restart, end_evidence, .. } =
            entry.remove();
        let mut observed = [end_evidence, healed].concat();
        match restart {
            Some(mut restart) => {
                self.down_limit.restarted(Vec::from_iter(restart.down_node()), cluster.now());
                if fault.spec.optional && !restart.has_begun() {
                    record.nodes.clear();
                }
                observed.extend(restart.finish(cluster, fault.spec.optional));
                restart.warnings.into_iter().for_each(|warning| journal.warn_of_node(warning));
            }
            None => self.down_limit.restarted(fault.killed(), cluster.now()),
        }
        let actions = &fault.actions;
        if packet_rules(actions).next().is_some() {
            observed.extend(packet_evidence(actions, &packets_before, &cluster.packet_traffic()));
        }
        for node in observed.iter().filter_map(|evidence| evidence.memory_kill) {
            journal.warn_of_node(report::Finding::new(report::FindingKind::MemoryKill).with("node", node));
        }
        record.is_cut_off = observed.iter().any(|evidence| evidence.is_cut_off);
        record.restart_wait_ns = observed.iter().find_map(|it| it.restart_wait).map(|wait| wait.as_nanos() as u64);
        record.proven = confirmed && observed.iter().all(|evidence| evidence.holds);
        if links(actions).next().is_some() {
            let affected = affected_links(actions, &before, &cluster.traffic());
            if affected.is_empty() && cluster.routes_messages() {
                record.evidence.push("nobody sent anything over these links while it lasted".into());
            } else {
                record.proven &= !affected.is_empty();
            }
            record.evidence.extend(affected);
        }
        record.evidence.extend(observed.into_iter().map(|FaultEvidence { text, .. }| text));
        record.end_ns = cluster.now().nanos();
        self.outages.add(taken_down(actions), cluster.now());
        // The schedule is not over while a restart needs its command.
        self.poll_after_start(cluster, journal)?;
        record.evidence.extend(elections_since(&journal.metrics.leaders, record.start_ns));
        log::debug!("fault #{id} is healed; proven: {}", record.proven);
        self.note_healed(&fault, &record, cluster.now());
        journal.fault_ended(&record)
    }
}

impl FaultTransition {
    /// The start of a fault. Its end is scheduled when it starts.
    fn beginning(injection: Injection) -> FaultTransition {
        FaultTransition { at: injection.at, begins: true, injection, hit: None }
    }

    /// At the same instant, ends come before beginnings.
    fn order(&self) -> (Duration, bool, u32) {
        (self.at, self.begins, self.injection.id)
    }
}

/// The changes of leader since a time, as lines of evidence.
fn elections_since(leaders: &[LeaderRecord], start_ns: u64) -> Vec<String> {
    let since = leaders.iter().filter(|leader| leader.at_ns > start_ns);
    let describe = |leader: &LeaderRecord| {
        format!("{} leads since {:.1} s, epoch {}", leader.node, Time(leader.at_ns).seconds(), leader.epoch)
    };
    since.map(describe).collect()
}

/// The links that a fault changes, and how.
fn links(actions: &[FaultAction]) -> impl Iterator<Item = ((NodeId, NodeId), LinkRule)> + '_ {
    actions.iter().filter_map(|action| match *action {
        FaultAction::Link { from, to, rule } => Some(((from, to), rule)),
        _ => None,
    })
}

/// A line of evidence for each of a fault's links on which it affected traffic.
fn affected_links(actions: &[FaultAction], before: &Traffic, after: &Traffic) -> Vec<String> {
    let count = |traffic: &Traffic, link| -> LinkCounters { traffic.get(&link).copied().unwrap_or_default() };
    let during = links(actions).map(|(link, rule)| (link, rule, count(after, link) - count(before, link)));
    let affected = during.filter(|(.., during)| during.touched() > 0);
    affected.map(|((from, to), rule, during)| format!("{from} → {to}: {rule} ended: {during}")).collect()
}

/// The links whose packets a fault changes, and how.
fn packet_rules(actions: &[FaultAction]) -> impl Iterator<Item = ((NodeId, NodeId), PacketRule)> + '_ {
    actions.iter().filter_map(|action| match *action {
        FaultAction::Packets { from, to, rule } => Some(((from, to), rule)),
        _ => None,
    })
}

/// The evidence for each of a fault's links on which it affected packets, or that there is none.
fn packet_evidence(actions: &[FaultAction], before: &PacketTraffic, after: &PacketTraffic) -> Vec<FaultEvidence> {
    let count = |traffic: &PacketTraffic, link| traffic.get(&link).copied().unwrap_or_default();
    let describe = |(link @ (from, to), rule): ((NodeId, NodeId), PacketRule)| {
        let effect = rule.evidence(count(after, link) - count(before, link))?;
        Some(FaultEvidence::new(true, format!("{from} → {to}: {rule} ended: {effect}")))
    };
    let affected: Vec<FaultEvidence> = packet_rules(actions).filter_map(describe).collect();
    if affected.is_empty() {
        vec![FaultEvidence::new(false, "no packet on these links was affected")]
    } else {
        affected
    }
}

fn taken_down(actions: &[FaultAction]) -> impl Iterator<Item = NodeId> + '_ {
    actions.iter().filter_map(|action| match *action {
        FaultAction::Kill(node) | FaultAction::Pause(node) | FaultAction::Wipe(node) => Some(node),
        _ => None,
    })
}

/// A note on why a fault that targets the leader or a follower hits a random node.
fn random_target_note(injection: &Injection, expects_leader: bool) -> String {
    let why = if expects_leader {
        "no single node reported itself as leader; check `system.leader`"
    } else {
        "assize cannot see who leads this system (for `kind = \"command\"`, set `system.leader`)"
    };
    format!("fault #{} hits a random node instead of the {}: {why}", injection.id, injection.spec.target)
}
