//! Decides levels when the version order is unknown, because of blind writes or unread appends.
//!
//! Serializability and snapshot isolation are then NP-complete (Papadimitriou 1979; Biswas & Enea
//! 2019). A level holds if *some* version order leaves a graph without the cycles that it forbids;
//! [`form`] defines these graphs. Only `ok` transactions and observed unknown ones are considered.
//!
//! - [`greedy`]: guesses and repairs an order; proves nearly every valid history in near-linear
//!   time.
//! - [`windows`]: repairs an almost correct order locally; a window that cannot be repaired
//!   refutes.
//! - [`problem`]: the input: reads-from, session or real-time order, versions and their readers.
//! - [`saturate`], [`rules`], [`clocks`]: derive the version orders that every solution shares.
//! - [`search`], [`clauses`], [`acyclic`]: conflict-driven clause learning for the remaining pairs.
//! - [`replay`]: checks an order against the history before a level is called valid.
//! - [`explain`]: why no order exists, for a minimal set of transactions.

pub mod acyclic;
pub mod clauses;
pub mod clocks;
pub mod explain;
pub mod form;
pub mod greedy;
pub mod problem;
pub mod replay;
pub mod rules;
pub mod saturate;
pub mod search;
pub mod windows;

use base::delta_debug::{Attempt, minimize};
use std::collections::BTreeSet;

use history::txn::Transactions;
use history::verdicts::{Class, Commits, Level, Limit, TxnAnomaly, Variant};

use form::Form;

pub use problem::Data;
use problem::Problem;
use saturate::{Graph, Saturation};
use search::SearchOutcome;

/// Every form, strongest first.
const FORMS: [Form; 4] = [Form::Serial, Form::Snapshot, Form::Prefix, Form::Parallel];

/// A short search solves at most this many transactions together.
const SHORT_SEARCH_TRANSACTIONS: usize = 250;

/// Whether the transactions have an order of one form and variant.
#[derive(Clone, Debug)]
pub enum Solution {
    /// A replayed order: of transactions for the serial and parallel forms, else of starts (`2 t`)
    /// and commits (`2 t + 1`).
    Order(Vec<u32>),
    /// No order exists, not even of these transactions alone.
    None(Vec<u32>),
    /// Undecided, for this reason.
    Unknown(String),
}

/// The budget of the solver.
#[derive(Clone, Debug, Default)]
pub struct Effort {
    /// Steps of one search: edges and literals visited, some nanoseconds each.
    pub steps: u64,
    /// The maximum number of transactions that are solved together, if there is one.
    pub max_transactions: Option<usize>,
    /// Cancels the search.
    pub limit: Limit,
}

impl Effort {
    /// The budget for a level that was not requested. Its cost is linear in the history, and it
    /// decides most local anomalies.
    fn short(&self) -> Effort {
        let max_transactions = Some(SHORT_SEARCH_TRANSACTIONS);
        Effort { steps: self.steps.min(1 << 22), max_transactions, limit: self.limit.clone() }
    }
}

/// The results for all requested forms and variants.
#[derive(Default)]
pub struct SolveResults {
    /// The goals that have no order, each with a minimal set of transactions that has none by
    /// itself. Stronger forms and variants have none either, and are not listed.
    pub broken: Vec<(Form, Variant, TxnAnomaly)>,
    /// The undecided goals, and why.
    pub unknown: Vec<(Class, Variant, String)>,
    /// An order of transactions that respects real time, if one was requested and exists.
    pub order: Option<Vec<u32>>,
    /// The orders of the goals that have one.
    pub commits: Vec<Commits>,
    /// The goals that have an order.
    valid: Vec<(Form, Variant)>,
}

/// Decides the forms that `levels` need, strongest first: an order settles weaker ones too.
pub fn decide(transactions: &Transactions, data: &Data, levels: &[&'static Level], effort: &Effort) -> SolveResults {
    let mut decided = SolveResults::default();
    for goal in goals(transactions, levels) {
        decided.attempt(transactions, data, goal, effort);
    }
    decided
}

/// Like [`decide`], but begins with a short search for each goal. The full `effort` is spent only
/// until `is_decided` says that the `requested` level has a verdict. A small history gets the full
/// effort for every goal.
pub(super) fn decide_requested(
    transactions: &Transactions,
    data: &Data,
    levels: &[&'static Level],
    effort: &Effort,
    requested: &Level,
    is_decided: impl Fn(&SolveResults) -> bool,
) -> SolveResults {
    if data.members.len() <= SHORT_SEARCH_TRANSACTIONS {
        return decide(transactions, data, levels, effort);
    }
    let mut decided = decide(transactions, data, levels, &effort.short());
    if effort.limit.exceeded().is_none() {
        for (.., reason) in &mut decided.unknown {
            *reason = format!("only a short search was made, because the requested level is {}", requested.name);
        }
    }
    // The goals of other levels count too, because their orders can prove the requested level. Those
    // without session order or real time cost the most, so they come last.
    let mut goals = goals(transactions, levels);
    goals.sort_by_key(|(form, variant)| *variant == Variant::Plain && !requested.forbids(form.class(), *variant));
    for goal in goals {
        if is_decided(&decided) {
            break;
        }
        decided.attempt(transactions, data, goal, effort);
    }
    decided
}

impl SolveResults {
    /// Solves a goal, unless its result follows from the results so far.
    fn attempt(&mut self, transactions: &Transactions, data: &Data, (form, variant): (Form, Variant), effort: &Effort) {
        self.unknown.retain(|(class, v, _)| (*class, *v) != (form.class(), variant));
        let implies = |(f, v): &(Form, Variant)| f.contains(form) && *v >= variant;
        let refutes = |(f, v, _): &(Form, Variant, TxnAnomaly)| form.contains(*f) && variant >= *v;
        if self.valid.iter().any(implies) || self.broken.iter().any(refutes) {
            return;
        }
        match solve(transactions, data, form, variant, effort) {
            Solution::Order(order) => self.add_order(transactions, (form, variant), order),
            Solution::None(core) => match refutation(transactions, data, (form, variant), &core, effort) {
                Ok(broken) => self.broken.push(broken),
                Err(reason) => self.unknown.push((form.class(), variant, reason.to_string())),
            },
            Solution::Unknown(reason) => self.unknown.push((form.class(), variant, reason)),
        }
    }

    /// Records the order of a goal. It also proves the weaker goals that are still undecided.
    fn add_order(&mut self, transactions: &Transactions, (form, variant): (Form, Variant), order: Vec<u32>) {
        if form == Form::Serial && (variant == Variant::Realtime || !transactions.timed) {
            self.order = Some(order.clone());
        }
        for weaker in FORMS.into_iter().filter(|other| form.contains(*other)) {
            self.unknown.retain(|(class, v, _)| *class != weaker.class() || *v > variant);
        }
        self.valid.push((form, variant));
        self.commits.push(Commits { rule: form.rule(), keep: variant, order });
    }
}

/// Confirms, shrinks and explains the `core` of a goal that has no order. Returns the weakest goal that it
/// refutes. `Err`: why it is not confirmed.
fn refutation(
    transactions: &Transactions,
    data: &Data,
    (form, variant): (Form, Variant),
    core: &[u32],
    effort: &Effort,
) -> Result<(Form, Variant, TxnAnomaly), &'static str> {
    // Cores and explanations are incomplete once the check is stopped.
    let poll = || effort.limit.exceeded().map_or(Ok(()), Err);
    poll()?;
    let core = shrink(transactions, data, form, variant, core, effort);
    poll()?;
    let core = core.ok_or("a contradiction was found, but its transactions alone do not show it")?;
    let core_data = data.without(&|t| core.binary_search(&t).is_err());
    let (form, variant) = weakest_refuted(transactions, &core_data, (form, variant), effort);
    let anomaly = explain::explain_no_order(transactions, &core_data, form, variant, effort);
    poll()?;
    Ok((form, variant, anomaly))
}

/// The weakest form and variant, up to `refuted`, in which `data` has no order. It names the
/// anomaly: a violation of snapshot isolation also violates serializability, but is not write skew.
fn weakest_refuted(
    transactions: &Transactions,
    data: &Data,
    refuted: (Form, Variant),
    effort: &Effort,
) -> (Form, Variant) {
    let forms = [Form::Parallel, Form::Snapshot, Form::Serial].into_iter().filter(|form| refuted.0.contains(*form));
    let pairs = forms.flat_map(|form| Variant::ALL.map(|variant| (form, variant)));
    let has_no_order = |(form, variant): &(Form, Variant)| {
        let problem = Problem::new(transactions, data, *variant);
        matches!(order(&mut Graph::new(&problem, *form), effort), SearchOutcome::None { .. })
    };
    pairs.filter(|pair| pair.1 <= refuted.1 && *pair != refuted).find(has_no_order).unwrap_or(refuted)
}

/// The goals, strongest first: for each form, the strongest variant that a level needs. Without
/// times, session order stands for real time.
fn goals(transactions: &Transactions, levels: &[&'static Level]) -> Vec<(Form, Variant)> {
    let mut goals = Vec::new();
    for form in FORMS {
        for variant in Variant::ALL.into_iter().rev() {
            let is_strongest = |level: &&&'static Level| {
                level.forbids(form.class(), variant)
                    && Variant::ALL.into_iter().all(|v| v <= variant || !level.forbids(form.class(), v))
            };
            let effective = if transactions.timed { variant } else { variant.min(Variant::Process) };
            if levels.iter().any(|level| is_strongest(&level)) && !goals.contains(&(form, effective)) {
                goals.push((form, effective));
            }
        }
    }
    goals
}

/// Decides one form and variant.
pub fn solve(transactions: &Transactions, data: &Data, form: Form, variant: Variant, effort: &Effort) -> Solution {
    let stopped = || effort.limit.exceeded().map(|reason| Solution::Unknown(reason.to_string()));
    if let Some(unknown) = stopped() {
        return unknown;
    }
    let is_valid = |order: &Vec<u32>| replays(transactions, data, (form, variant), order, &effort.limit) == Some(true);
    let guessed = greedy::schedule(transactions, data, form, variant, &effort.limit);
    if let Some(order) = guessed.map(|events| if form.split() { events } else { commits(events) }).filter(is_valid) {
        return Solution::Order(order);
    }
    if let Some(order) = topological(transactions, data, form, variant).filter(is_valid) {
        return Solution::Order(order);
    }
    match windows::repair(transactions, data, form, variant, effort) {
        Some(Solution::Order(order)) if is_valid(&order) => return Solution::Order(order),
        Some(Solution::Order(_)) | None => {}
        Some(other) => return other,
    }
    if let Some(unknown) = stopped() {
        return unknown;
    }
    if let Some(max) = effort.max_transactions.filter(|max| data.members.len() > *max) {
        return Solution::Unknown(format!("more than {max} transactions would have to be solved together"));
    }
    let order = match search(transactions, data, form, variant, effort) {
        Solution::Order(order) => order,
        other => return other,
    };
    match replays(transactions, data, (form, variant), &order, &effort.limit) {
        Some(true) => Solution::Order(order),
        Some(false) => Solution::Unknown("an order was found, but its replay failed".to_string()),
        None => {
            let reason = format!("an order of {} transactions is too long to be replayed", data.members.len());
            Solution::Unknown(effort.limit.exceeded().map_or(reason, str::to_string))
        }
    }
}

/// For lists, a guess: a topological order of the known edges. It usually suits unread appends too.
fn topological(transactions: &Transactions, data: &Data, form: Form, variant: Variant) -> Option<Vec<u32>> {
    if data.edges.is_empty() || form == Form::Parallel {
        return None;
    }
    let problem = Problem::new(transactions, data, variant);
    let graph = Graph::new(&problem, form);
    let positions = graph.positions(&graph.adjacency(graph.edges.len()));
    let mut nodes: Vec<u32> = (0..positions.len() as u32).collect();
    nodes.sort_unstable_by_key(|node| positions[*node as usize]);
    // Nodes on or after a cycle get no position.
    let is_acyclic = nodes.last().is_some_and(|last| positions[*last as usize] as usize + 1 == nodes.len());
    is_acyclic.then(|| graph.members(&nodes))
}

/// Reduces starts and commits to the order of commits.
fn commits(events: Vec<u32>) -> Vec<u32> {
    events.into_iter().filter(|event| event % 2 == 1).map(|event| event / 2).collect()
}

/// How many attempts assume session order (minus the edges that contradictions blame) in the plain
/// variant, which otherwise has little to start from. An attempt costs transactions times chains,
/// so large histories get fewer. Small ones use bit-set clocks and need none.
fn session_attempts(transactions: usize, form: Form) -> usize {
    // Contradictions of the parallel form are found late, and each attempt takes longer.
    let max = if form == Form::Parallel { 8 } else { 64 };
    match transactions {
        0..=windows::MAX_WINDOW => 0,
        many => (64 * 20_000 * 20_000 / (many * many)).clamp(1, max),
    }
}

/// Decides one form and variant by saturation and search. The caller replays the order.
fn search(transactions: &Transactions, data: &Data, form: Form, variant: Variant, effort: &Effort) -> Solution {
    let session_attempts = if variant == Variant::Plain { session_attempts(data.members.len(), form) } else { 0 };
    let assume_sessions = session_attempts > 0;
    let mut except = BTreeSet::new();
    for _ in 0..session_attempts.max(1) {
        let problem = if assume_sessions {
            Problem::with_sessions(transactions, data, &except)
        } else {
            Problem::new(transactions, data, variant)
        };
        let mut graph = Graph::new(&problem, form);
        match order(&mut graph, effort) {
            SearchOutcome::GaveUp(reason) => return Solution::Unknown(reason),
            SearchOutcome::Order(nodes) => return Solution::Order(graph.members(&nodes)),
            SearchOutcome::None { edges, pairs, .. }
                if !assume_sessions || !graph.blames_sessions(edges.clone(), &effort.limit) =>
            {
                return Solution::None(graph.transactions(edges, pairs, &effort.limit));
            }
            SearchOutcome::None { edges, others, .. } => {
                except.extend(graph.sessions_near(edges.into_iter().chain(others), &effort.limit))
            }
        }
    }
    Solution::Unknown("every order that was supposed contradicts the data".to_string())
}

/// Orders the nodes by saturation, then searches for the pairs that remain open.
fn order(graph: &mut Graph, effort: &Effort) -> SearchOutcome {
    match graph.saturate(&effort.limit) {
        Saturation::Contradiction(found) => {
            SearchOutcome::None { pairs: found.pairs(), edges: found.walk, others: found.others }
        }
        Saturation::GaveUp(reason) => SearchOutcome::GaveUp(reason),
        Saturation::Open(open) => search::search(graph, &open, effort.steps, &effort.limit),
    }
}

/// A minimal subset of `core` without an order; `None` if `core` by itself has one.
fn shrink(
    transactions: &Transactions,
    data: &Data,
    form: Form,
    variant: Variant,
    core: &[u32],
    effort: &Effort,
) -> Option<Vec<u32>> {
    let subset = data.without(&|t| core.binary_search(&t).is_err());
    let find_core = |core: &[u32]| {
        let data = subset.without(&|t| core.binary_search(&t).is_err());
        let problem = Problem::new(transactions, &data, variant);
        let mut graph = Graph::new(&problem, form);
        match order(&mut graph, effort) {
            SearchOutcome::None { edges, pairs, .. } => Some(graph.transactions(edges, pairs, &effort.limit)),
            _ => None,
        }
    };
    let core = find_core(core)?;
    let chunk = (core.len() / 2).max(1);
    Some(minimize(core, chunk, &mut |rest| match effort.limit.exceeded() {
        Some(_) => Attempt::OutOfBudget,
        None => find_core(&rest).map_or(Attempt::Passes, Attempt::Fails),
    }))
}

/// Whether an order explains the history; `None` if it is too long to tell.
fn replays(
    transactions: &Transactions,
    data: &Data,
    (form, variant): (Form, Variant),
    order: &[u32],
    limit: &Limit,
) -> Option<bool> {
    let events = |order: &[u32]| replay::events(transactions, &data.members, order, form != Form::Prefix, variant);
    match form {
        Form::Parallel => replay::parallel(transactions, &data.members, order, variant, limit),
        Form::Serial => Some(events(&order.iter().flat_map(|t| [2 * t, 2 * t + 1]).collect::<Vec<u32>>())),
        Form::Snapshot | Form::Prefix => Some(events(order)),
    }
}
