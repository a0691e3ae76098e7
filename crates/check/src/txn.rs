//! Checks transactions against every isolation level at once, like Elle, and explains violations.
//!
//! - [`check_transactions`] returns a [`TxnReport`]. [`LEVELS`] lists the levels, and [`Class`] the
//!   anomalies that they forbid. [`check_level`] spends long searches on one level only.
//! - `schedule`: the linear-time fast path; a serial order that explains every read proves all
//!   levels.
//! - `append`, [`register`]: infer dependencies (`facts`) from lists and from registers.
//! - `graph`: topological sort; `cycles`: the cycles that prevent it; `statements`, `updates`: the
//!   classes that look inside transactions.
//! - [`weak`]: read committed, read atomic and causal consistency, which need no version order.
//! - [`solve`]: searches for a version order when the data does not reveal it.
//! - `repeats`: values that were written twice; `rollbacks`: dirty reads of unknown transactions.
//! - `undecided`: levels that are neither violated nor proven; `prove`: commit orders for the
//!   verifier.
//! - `witness`, `support`, `part`: shrink an anomaly to a few transactions that show it alone.
//! - [`explain`], `overwrites`: a cycle in sentences; `picture`: as an SVG.

pub(crate) mod append;
pub(crate) mod cycles;
pub mod explain;
pub(crate) mod facts;
pub(crate) mod graph;
mod overwrites;
mod part;
pub(crate) mod picture;
pub(crate) mod prove;
pub mod register;
mod repeats;
mod rollbacks;
pub(crate) mod schedule;
pub mod solve;
pub(crate) mod statements;
mod support;
mod undecided;
pub(crate) mod updates;
pub mod weak;
mod witness;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use history::txn::{MicroOpKind, Transactions};
use history::verdicts::sort::sort_by_key;

pub use history::verdicts::{Class, Edge, EdgeKind, LEVELS, Level, TxnAnomaly, Variant, level};

use crate::report::{Anomaly, Isolation, IsolationAnomaly, Report};
use facts::Facts;
use history::verdicts::{Commits, Limit, Options, Rule, Verdict, class_bit};
use prove::ProofInputs;
use witness::Witnesses;

/// The verdict of every isolation level on one history.
#[derive(Clone, Debug, PartialEq)]
pub struct TxnReport {
    /// Every level and whether it holds, as in [`LEVELS`].
    pub levels: Vec<(&'static Level, Verdict)>,
    /// The anomalies, worst first: one per class of cycle, and the first few of other classes.
    pub anomalies: Vec<TxnAnomaly>,
    /// The number of anomalies of each name. Cycles count as one.
    pub counts: BTreeMap<String, usize>,
    /// The number of transactions checked.
    pub transactions: usize,
    /// The certificate: a serial order that explains every read and respects real time, if any.
    pub order: Option<Vec<u32>>,
    /// Commit orders that together prove the valid levels, when no single order proves all. Only
    /// with [`Options::recheck`] or [`Options::certificate`].
    pub commits: Vec<Commits>,
}

impl TxnReport {
    /// Whether a level holds.
    pub fn verdict(&self, level: &str) -> Verdict {
        let found = self.levels.iter().find(|(l, _)| l.name == level);
        found.map_or(Verdict::unknown(format!("no level `{level}`")), |(_, verdict)| verdict.clone())
    }

    /// The strongest levels that hold.
    pub fn strongest(&self) -> Vec<&'static Level> {
        let valid: Vec<&Level> =
            self.levels.iter().filter(|(_, verdict)| *verdict == Verdict::Valid).map(|(level, _)| *level).collect();
        let maximal = |level: &&&'static Level| !valid.iter().any(|other| other != *level && other.contains(level));
        valid.iter().filter(maximal).copied().collect()
    }

    /// The weakest levels that are violated.
    pub fn weakest_violated(&self) -> Vec<&'static Level> {
        let invalid: Vec<&Level> =
            self.levels.iter().filter(|(_, verdict)| *verdict == Verdict::Invalid).map(|(level, _)| *level).collect();
        let minimal = |level: &&&'static Level| !invalid.iter().any(|other| other != *level && level.contains(other));
        invalid.iter().filter(minimal).copied().collect()
    }

    /// The report for one level, with the anomalies that it forbids. `limit` stops the shrinking of
    /// their witnesses.
    pub fn report_for(&self, transactions: &Transactions, level: &str, limit: &Limit) -> Report {
        let (name, verdict) = match Level::find(level) {
            Some(level) => (level.name, self.verdict(level.name)),
            None => ("", self.verdict(level)),
        };
        let forbidden = |anomaly: &&TxnAnomaly| Level::find(level).is_some_and(|level| self.violates(anomaly, level));
        let evidence: Vec<TxnAnomaly> = self.anomalies.iter().filter(forbidden).cloned().collect();
        let is_reported = |found: &TxnAnomaly| forbidden(&found) && !self.is_subsumed(found);
        let witnesses = self.witnesses(transactions, limit, is_reported);
        let anomalies: Vec<Anomaly> =
            witnesses.iter().filter(|(_, reported)| *reported).map(|(witness, _)| witness.clone()).collect();
        let order = self.order.clone();
        let isolation = Some(Box::new(Isolation { evidence, ..self.isolation(&witnesses) }));
        let broken = self.anomalies.iter().filter(|found| is_reported(found)).count();
        Report { broken, anomalies, order, isolation, ..Report::new(name, verdict, self.transactions) }
            .unless_stopped(limit)
    }

    /// The witnesses to show, each with whether it is `reported`. Of unreported anomalies, only the
    /// first of each name is shown. Long cycles are omitted if a short anomaly is reported.
    fn witnesses(
        &self,
        transactions: &Transactions,
        limit: &Limit,
        reported: impl Fn(&TxnAnomaly) -> bool,
    ) -> Vec<(Anomaly, bool)> {
        let witnesses = LazyCell::new(|| Witnesses::new(transactions, limit));
        let mut names = BTreeSet::new();
        let is_short = |found: &TxnAnomaly| witness::is_short(transactions, found);
        let has_short = self.anomalies.iter().any(|found| reported(found) && is_short(found));
        let readable = self.anomalies.iter().filter(|found| !has_short || is_short(found));
        let shown = readable.filter(|found| names.insert(found.name()) || reported(found));
        shown.map(|found| (witnesses.witness(found).to_anomaly(), reported(found))).collect()
    }

    /// The summary of all levels and anomalies for the report.
    fn isolation(&self, witnesses: &[(Anomaly, bool)]) -> Isolation {
        let names = |levels: Vec<&'static Level>| levels.into_iter().map(|level| level.name).collect();
        let found = |(name, count): (&String, &usize)| IsolationAnomaly {
            name: name.clone(),
            count: *count,
            witness: witnesses.iter().map(|(witness, _)| witness).find(|witness| witness.name == *name).cloned(),
        };
        Isolation {
            levels: self.levels.iter().map(|(level, verdict)| (level.name, verdict.clone())).collect(),
            strongest: names(self.strongest()),
            weakest_violated: names(self.weakest_violated()),
            found: self.counts.iter().map(found).collect(),
            evidence: Vec::new(),
            commits: self.commits.clone(),
        }
    }

    /// Whether an anomaly is a special case of another one on the same transactions.
    fn is_subsumed(&self, anomaly: &TxnAnomaly) -> bool {
        let members = |anomaly: &TxnAnomaly| anomaly.transactions.iter().copied().collect::<BTreeSet<u32>>();
        let other = |other: &TxnAnomaly| !other.class.is_aspect() && members(other) == members(anomaly);
        anomaly.class.is_aspect() && self.anomalies.iter().any(other)
    }

    /// Replays the order; if it fails, the verdicts that rest on it become `unknown`.
    fn replay(&mut self, transactions: &Transactions) {
        let flaw = self.order.as_ref().and_then(|order| verifier::transaction::refute_order(transactions, order));
        if let Some(flaw) = flaw {
            self.order = None;
            // An order that leaves some versions unordered proves nothing, and no verdict uses it.
            let timed = self.verdict("strict-serializable") == Verdict::Valid;
            let relies_on_order = timed || self.verdict("strong-session-serializable") == Verdict::Valid;
            let valid = self.levels.iter_mut().filter(|(_, verdict)| relies_on_order && *verdict == Verdict::Valid);
            valid.for_each(|(_, verdict)| *verdict = Verdict::bug(&flaw));
        }
    }

    /// Proves the valid levels by commit orders; a level whose order is rejected becomes `unknown`.
    fn prove(&mut self, transactions: &Transactions, inputs: &ProofInputs, limit: &Limit) {
        let valid = |levels: &[(&'static Level, Verdict)]| {
            let valid = levels.iter().filter(|(_, verdict)| *verdict == Verdict::Valid);
            valid.fold(0, |all, (level, _)| all | level.forbidden())
        };
        let present = self.anomalies.iter().fold(0, |all, found| all | class_bit(found.class, found.variant));
        let proven = prove::prove(transactions, (valid(&self.levels), present), inputs, limit);
        for (level, verdict) in self.levels.iter_mut().filter(|(_, verdict)| *verdict == Verdict::Valid) {
            let unproven = level.forbidden() & !proven.absent;
            if let Some((_, flaw)) = proven.rejected.iter().find(|(classes, _)| classes & unproven != 0) {
                *verdict = Verdict::bug(flaw);
            }
        }
        self.commits = proven.accepted;
    }

    /// Whether a replayed order proves the level.
    pub fn is_proven(&self, transactions: &Transactions, level: &'static Level) -> bool {
        self.order.is_some() || verifier::isolation::proves(transactions, &self.commits, level)
    }

    /// The first anomaly that a level forbids.
    pub fn first_violation(&self, level: &Level) -> Option<&TxnAnomaly> {
        self.anomalies.iter().find(|anomaly| self.violates(anomaly, level))
    }

    /// Whether an anomaly violates a level. If a rollback can explain it, even the weakest level
    /// that forbids it is not `invalid`, and it violates only the levels that forbid dirty reads.
    fn violates(&self, anomaly: &TxnAnomaly, level: &Level) -> bool {
        let forbids = |level: &Level| level.forbids(anomaly.class, anomaly.variant);
        let weakest = self.levels.iter().find(|(level, _)| forbids(level));
        let is_certain = weakest.is_none_or(|(_, verdict)| *verdict == Verdict::Invalid);
        forbids(level) && (is_certain || !rollbacks::allows_dirty_reads(level))
    }
}

/// Checks every level of [`LEVELS`]. Linear in micro-operations and list elements for a valid
/// history with a known version order; see [`weak`] and [`solve`] for other histories.
pub fn check_transactions(transactions: &Transactions) -> TxnReport {
    check_transactions_with(transactions, &Options::default())
}

/// Like [`check_transactions`], with options. Levels that the limit leaves undecided are `unknown`.
pub fn check_transactions_with(transactions: &Transactions, options: &Options) -> TxnReport {
    check(transactions, None, options)
}

/// Like [`check_transactions_with`], but long searches end as soon as `level` is decided. Other
/// levels that would need one are `unknown`.
pub fn check_level(transactions: &Transactions, level: &Level, options: &Options) -> TxnReport {
    check(transactions, Some(level), options)
}

/// Checks all levels. If one is `requested`, the others get only short searches.
pub(crate) fn check(transactions: &Transactions, requested: Option<&Level>, options: &Options) -> TxnReport {
    if let Some(order) = schedule::schedule(transactions) {
        let mut result = report(transactions, Facts::default(), OpenClasses::default(), Some(order));
        if options.recheck {
            result.replay(transactions);
        }
        return result;
    }
    let (mut result, inputs) = search(transactions, requested, options);
    if options.recheck {
        result.replay(transactions);
    }
    if (options.recheck || options.certificate) && result.order.is_none() {
        result.prove(transactions, &inputs, &options.limit);
    }
    rollbacks::recheck_read_uncommitted(transactions, &inputs.committed, &mut result, requested, options);
    result
}

/// The slow path, for histories without a serial schedule.
fn search(transactions: &Transactions, requested: Option<&Level>, options: &Options) -> (TxnReport, ProofInputs) {
    let lists = is_list_append(transactions);
    let (mut facts, mut reads) = if lists {
        (append::facts(transactions), None)
    } else {
        let (facts, reads) = register::facts(transactions);
        (facts, Some(reads))
    };
    if let Some(unknown) = facts.ambiguous.take() {
        let (mut found, inputs) = search(&repeats::without_repeats(transactions), requested, options);
        let open = found.levels.iter_mut().filter(|(_, verdict)| *verdict != Verdict::Invalid);
        open.for_each(|(_, verdict)| *verdict = unknown.clone());
        return (TxnReport { order: None, ..found }, inputs);
    }
    let limit = &options.limit;
    let mut undecided = Vec::new();
    let mut unread_matters = false;
    let mut commit_orders = Vec::new();
    let mut components = Vec::new();
    let mut weak_cycles = Vec::new();
    let sorted = sort_transactions(transactions, &facts);
    // A complete order proves the weak levels too. Otherwise they run first, being the cheapest.
    if sorted.is_err() || facts.unordered.is_some() {
        let reads = reads.get_or_insert_with(|| append::reads(transactions, &facts));
        (commit_orders, weak_cycles) = check_weak_levels(&facts, reads, &mut undecided, (lists, limit));
    }
    if let Err(prefix) = &sorted {
        let mut placed = vec![false; transactions.len()];
        prefix.iter().for_each(|t| placed[*t as usize] = true);
        let cycles = cycles::cycles(transactions, &facts.live, &placed, &facts.edges, limit);
        let reason_for = |class: Class| match limit.exceeded() {
            Some(reason) => format!("{reason} before this level was decided"),
            None => format!("the search for {} ran out of its budget", class.name()),
        };
        undecided.extend(cycles.undecided.into_iter().map(|(class, variant)| (class, variant, reason_for(class))));
        unread_matters = unread_order_matters(&facts, &cycles.components);
        components = cycles.components;
        cycles.found.into_iter().for_each(|found| note_cycle(transactions, &mut facts, found));
    }
    weak_cycles.retain(|found| !is_reported_as_g1(&facts, found));
    weak_cycles.into_iter().for_each(|found| note_cycle(transactions, &mut facts, found));
    if options.recheck {
        verify_anomalies(transactions, &mut facts);
    }
    let open = facts.unordered.is_some() || unread_matters;
    if !open {
        order_unread(&mut facts, sorted.as_ref().unwrap_or_else(|prefix| prefix), &components);
    }
    let mut order = sorted.ok();
    if open && facts.ambiguous.is_none() {
        let data = match &reads {
            Some(reads) if !lists => solve::Data::from_registers(&facts, reads),
            _ => solve::Data::new(transactions, &facts),
        };
        let solved = solve_version_order(transactions, &facts, &data, &undecided, requested, options);
        for (form, variant, anomaly) in solved.broken {
            facts.counts.insert((form.class(), variant), 1);
            facts.direct.push(anomaly);
        }
        undecided.extend(solved.unknown);
        commit_orders.splice(0..0, solved.commits);
        order = solved.order;
    }
    let edges = std::mem::take(&mut facts.edges);
    let inputs = ProofInputs { committed: facts.live.clone(), edges, has_version_order: !open, commit_orders };
    (report(transactions, facts, OpenClasses { classes: undecided, open }, order), inputs)
}

/// Adds ww edges between each key's unread versions, in topological order of their writers.
fn order_unread(facts: &mut Facts, placed: &[u32], components: &[(u32, u32)]) {
    if !facts.unread.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        return;
    }
    let mut rank = vec![u64::MAX; facts.live.len()];
    placed.iter().zip(0..).for_each(|(t, position)| rank[*t as usize] = position);
    components.iter().for_each(|(t, component)| rank[*t as usize] = u64::MAX - u64::from(*component));
    for group in facts.unread.chunk_by(|a, b| a.0 == b.0).filter(|group| group.len() > 1) {
        let mut group = group.to_vec();
        sort_by_key(&mut group, |(_, writer)| rank[*writer as usize]);
        let next = |pair: &[(u32, u32)]| Edge::new(EdgeKind::Ww, pair[0].1, pair[1].1, pair[0].0);
        facts.edges.extend(group.windows(2).map(next));
    }
}

/// Whether the order of two unread versions can matter, which needs their writers in one component.
fn unread_order_matters(facts: &Facts, components: &[(u32, u32)]) -> bool {
    let component = |t: u32| components.binary_search_by_key(&t, |(t, _)| *t).ok().map(|at| components[at].1);
    facts.unread.chunk_by(|a, b| a.0 == b.0).any(|group| {
        let mut ids: Vec<u32> = group.iter().filter_map(|(_, writer)| component(*writer)).collect();
        ids.sort_unstable();
        ids.windows(2).any(|pair| pair[0] == pair[1])
    })
}

/// Has the verifier confirm every anomaly. One that it rejects is dropped, and all levels that
/// nothing else violates become `unknown`.
///
/// The case analysis of a version order search is taken on trust. So are cycles through
/// self-contradictory versions, which are an anomaly of their own.
fn verify_anomalies(transactions: &Transactions, facts: &mut Facts) {
    let self_contradictory = [Class::FutureRead, Class::CyclicVersions, Class::Internal, Class::OwnWriteMissed];
    if facts.counts.keys().any(|(class, _)| self_contradictory.contains(class)) {
        return;
    }
    for anomaly in std::mem::take(&mut facts.direct) {
        match verifier::cycle::refute(transactions, &anomaly) {
            None => facts.direct.push(anomaly),
            Some(flaw) => {
                facts.counts.remove(&(anomaly.class, anomaly.variant));
                facts.ambiguous = Some(Verdict::bug(format!("{}: {flaw}", anomaly.name())));
            }
        }
    }
}

/// Searches for a version order for the levels that need one.
fn solve_version_order(
    transactions: &Transactions,
    facts: &Facts,
    data: &solve::Data,
    undecided: &[(Class, Variant, String)],
    requested: Option<&Level>,
    options: &Options,
) -> solve::SolveResults {
    let is_violated = |level: &Level| facts.counts.keys().any(|(class, variant)| level.forbids(*class, *variant));
    let levels: Vec<&'static Level> = LEVELS.iter().filter(|level| !is_violated(level)).collect();
    let steps = options.budget as u64 * STEPS_PER_BUDGET_UNIT;
    let effort = solve::Effort { steps, max_transactions: None, limit: options.limit.clone() };
    let Some(requested) = requested else { return solve::decide(transactions, data, &levels, &effort) };
    let is_decided = |solved: &solve::SolveResults| {
        let broken = solved.broken.iter().map(|(form, variant, _)| (form.class(), *variant));
        let present: Vec<(Class, Variant)> = facts.counts.keys().copied().chain(broken).collect();
        let undecided = OpenClasses { classes: [undecided, &solved.unknown].concat(), open: true };
        let verdicts = verdicts(transactions, &present, None, &undecided);
        verdicts.iter().any(|(level, verdict)| *level == requested && !matches!(verdict, Verdict::Unknown { .. }))
    };
    solve::decide_requested(transactions, data, &levels, &effort, requested, is_decided)
}

/// Solver steps per unit of [`Options::budget`]; the default takes seconds rather than minutes.
const STEPS_PER_BUDGET_UNIT: u64 = 1000;

/// The classes that were not decided, and why.
#[derive(Default)]
struct OpenClasses {
    classes: Vec<(Class, Variant, String)>,
    /// Whether the data leaves the order of some versions open.
    open: bool,
}

fn note_cycle(transactions: &Transactions, facts: &mut Facts, found: cycles::FoundCycle) {
    if facts.counts.insert((found.class, found.variant), 1).is_none() {
        facts.direct.push(explain::explain(transactions, found));
    }
}

/// Whether a weak level's cycle uses only edges that need no visibility rule. It is then G0 or G1c,
/// not a fractured read.
fn is_reported_as_g1(facts: &Facts, found: &cycles::FoundCycle) -> bool {
    let is_g1 =
        |(class, variant): &(Class, Variant)| matches!(class, Class::G0 | Class::G1c) && *variant <= found.variant;
    let is_plain = |edge: &Edge| match edge.kind() {
        EdgeKind::Ww => facts.edges.contains(edge),
        kind => kind != EdgeKind::Rw,
    };
    facts.counts.keys().any(is_g1) && found.cycle.iter().all(is_plain)
}

/// Checks causal consistency and, if that fails, read atomic and monotonic atomic view, with and
/// without session order. Returns the commit orders of those that hold, and cycles of the others.
fn check_weak_levels(
    facts: &Facts,
    reads: &weak::Reads,
    undecided: &mut Vec<(Class, Variant, String)>,
    (lists, limit): (bool, &Limit),
) -> (Vec<Commits>, Vec<cycles::FoundCycle>) {
    use weak::Weak::{Causal, ReadAtomic, ReadCommitted};
    let ww_edges: Vec<Edge> = facts.edges.iter().copied().filter(|edge| lists && edge.kind() == EdgeKind::Ww).collect();
    let mut orders = Vec::new();
    let mut sessionless = None;
    let mut violations = Vec::new();
    for (level, class, variant, rule) in [
        (Causal, Class::StaleCausal, Variant::Process, Rule::Causal),
        (ReadAtomic, Class::FracturedRead, Variant::Process, Rule::Atomic),
        (ReadAtomic, Class::FracturedRead, Variant::Plain, Rule::Atomic),
        (ReadCommitted, Class::VanishedTransaction, Variant::Process, Rule::MonotonicAtomic),
        (ReadCommitted, Class::VanishedTransaction, Variant::Plain, Rule::MonotonicAtomic),
    ] {
        // A rule that holds implies all weaker rules and variants.
        if orders.iter().any(|commits: &Commits| commits.rule <= rule && commits.keep >= variant) {
            continue;
        }
        let reads = match variant {
            Variant::Plain => sessionless.get_or_insert_with(|| reads.without_sessions()),
            _ => reads,
        };
        match weak::commit_order(reads, level, &ww_edges, limit) {
            Err(weak::NoOrder::Stopped(reason)) => {
                undecided.push((class, variant, format!("{reason} before this level was decided")));
            }
            Err(weak::NoOrder::Cycle(cycle)) => violations.push(cycles::FoundCycle { class, variant, cycle }),
            Ok(mut order) => {
                order.retain(|t| facts.live[*t as usize]);
                orders.push(Commits { rule, keep: variant, order });
            }
        }
    }
    // Keep the weakest variant: a witness without session order is one with it, too.
    let plain: Vec<Class> =
        violations.iter().filter(|found| found.variant == Variant::Plain).map(|found| found.class).collect();
    violations.retain(|found| found.variant == Variant::Plain || !plain.contains(&found.class));
    (orders, violations)
}

/// Sorts topologically. Without times, session order needs explicit edges.
fn sort_transactions(transactions: &Transactions, facts: &Facts) -> Result<Vec<u32>, Vec<u32>> {
    if transactions.timed {
        return graph::order(transactions, &facts.live, &facts.edges);
    }
    let mut edges = facts.edges.clone();
    let mut last = BTreeMap::new();
    for t in (0..transactions.len() as u32).filter(|t| facts.live[*t as usize]) {
        let before = last.insert(transactions.process[t as usize], t);
        edges.extend(before.map(|before| Edge::new(EdgeKind::So, before, t, 0)));
    }
    graph::order(transactions, &facts.live, &edges)
}

fn report(transactions: &Transactions, facts: Facts, undecided: OpenClasses, order: Option<Vec<u32>>) -> TxnReport {
    let mut anomalies = facts.direct;
    sort_by_key(&mut anomalies, |anomaly| (anomaly.class as u8, anomaly.variant as u8));
    let present: Vec<(Class, Variant)> = facts.counts.keys().copied().collect();
    let levels = verdicts(transactions, &present, facts.ambiguous.as_ref(), &undecided);
    let name =
        |(class, variant)| TxnAnomaly { class, variant, story: vec![], transactions: vec![], cycle: vec![] }.name();
    let counts = facts.counts.iter().map(|(kind, count)| (name(*kind), *count)).collect();
    let order = if present.is_empty() { order } else { None };
    TxnReport { levels, anomalies, counts, transactions: transactions.len(), order, commits: Vec::new() }
}

/// The verdict of each level. `ambiguous` is the verdict of all levels that are not violated, if
/// the history cannot prove any.
fn verdicts(
    transactions: &Transactions,
    present: &[(Class, Variant)],
    ambiguous: Option<&Verdict>,
    undecided: &OpenClasses,
) -> Vec<(&'static Level, Verdict)> {
    let decide = |level: &'static Level| {
        if present.iter().any(|(class, variant)| level.forbids(*class, *variant)) {
            return Verdict::Invalid;
        }
        if let Some(unknown) = ambiguous {
            return unknown.clone();
        }
        match undecided.classes.iter().find(|(class, variant, _)| level.forbids(*class, *variant)) {
            Some((.., reason)) => Verdict::unknown(reason.clone()),
            None => Verdict::Valid,
        }
    };
    let mut levels: Vec<(&'static Level, Verdict)> = LEVELS.iter().map(|level| (level, decide(level))).collect();
    if undecided.open {
        undecided::downgrade_unchecked(&mut levels);
    }
    undecided::downgrade_unrecorded(transactions, &mut levels);
    levels
}

/// Whether any transaction works on lists, rather than registers.
pub fn is_list_append(transactions: &Transactions) -> bool {
    transactions.ops.iter().any(|op| matches!(op.kind, MicroOpKind::Append | MicroOpKind::ReadList))
}
