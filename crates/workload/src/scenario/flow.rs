//! Reads the steps of a scenario as a tree of blocks: requests, pauses and groups, each with its
//! conditions and its loop.

use std::ops::Range;
use std::time::Duration;

use plan::template::is_name;
use plan::{DurationRange, Scalar, Share, Table};

use super::check::OneOrMore;
use super::condition::Condition;
use super::headers::SharedSettings;
use super::reference::STEP;
use super::scope::PlaceholderScope;
use super::script::find_data;
use super::step::Step;
use super::take;
use super::template::StepTemplate;
use crate::StepName;
use crate::mix::unit;
use crate::percentiles::latency_limits;

/// Groups nest at most this deep.
const MAX_DEPTH: usize = 32;

/// One table `step` of a plan, or a whole scenario.
#[derive(Clone, Debug, Default)]
pub(super) struct Block {
    pub name: String,
    /// The index of this block's request in `Script::steps`.
    pub step: Option<usize>,
    /// For a group, the indices of its child blocks.
    pub children: Vec<usize>,
    pub is_transaction: bool,
    pub choose: Option<Choice>,
    pub once: bool,
    /// With `once`: it is done when it begins, whatever comes of it.
    pub exactly_once: bool,
    pub conditions: Vec<Condition>,
    pub chance: Option<f64>,
    /// The minimum and maximum number of passes.
    pub repeat: Option<(i64, i64)>,
    pub while_conditions: Vec<Condition>,
    /// The name of the item, and the list.
    pub for_each: Option<(String, StepTemplate)>,
    /// The data sets from which each pass takes a row.
    pub next_row: Vec<usize>,
    /// The assignments at the start of each pass.
    pub set: Vec<(String, StepTemplate)>,
    /// The pause after each pass.
    pub think: Option<DurationRange>,
    /// The standard deviation of a normal distribution around `think`.
    pub deviation: Option<Duration>,
    /// The least time since the user's previous block with a pacing began.
    pub pacing: Option<DurationRange>,
    pub share_pacing: Option<PacingGroup>,
}

/// A group of steps with a name. Its time is the sum of the latencies of its requests.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// Its name, which is unique in its scenario, and its objectives.
    pub name: StepName,
    /// The keys of its steps.
    pub steps: Range<usize>,
}

/// The users that keep a pace together.
#[derive(Clone, Copy, Debug)]
pub(super) enum PacingGroup {
    Load,
    All,
}

/// How a group with `choose` picks the single child that runs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Choice {
    Random,
    InTurn,
}

impl Block {
    fn from_plan(name: String, table: &Table<'_>, scope: &mut PlaceholderScope) -> Block {
        let conditions = read_conditions(table, "if", scope);
        let mut lists = assignments(table, "for_each", scope);
        let repeat = read_repeat(table);
        if lists.len() + usize::from(repeat.is_some()) > 1 {
            table.error("for_each", "a step has one loop: one list, or `repeat`", "put it into a group with the other");
        }
        let once = table.get_or_declared(STEP.fields, "once");
        let exactly_once = table.get("exactly_once") == Some(true);
        if once && exactly_once {
            table.error("exactly_once", "a step has `once` or `exactly_once`", "leave one of them out");
        }
        let think = table.get("think");
        let deviation = table.get("deviation");
        if deviation.is_some() && think.is_none() {
            table.error("deviation", "`deviation` needs a mean", "add `think = \"1s\"`");
        }
        let share_pacing = table.choice("share_pacing", &[("load", PacingGroup::Load), ("all", PacingGroup::All)]);
        if share_pacing.is_some() && !table.keys().contains(&"pacing") {
            table.error("share_pacing", "there is no pacing to share", "add `pacing = \"100ms\"`");
        }
        Block {
            name,
            once: once || exactly_once,
            exactly_once,
            conditions,
            chance: table.get::<Share>("chance").map(|share| share.0),
            repeat,
            while_conditions: read_conditions(table, "while", scope),
            for_each: lists.pop(),
            next_row: read_next_row(table, scope),
            set: assignments(table, "set", scope),
            think,
            deviation,
            pacing: table.get("pacing"),
            share_pacing,
            ..Block::default()
        }
    }

    pub(super) fn is_loop(&self) -> bool {
        self.repeat.is_some() || self.for_each.is_some() || !self.while_conditions.is_empty()
    }

    /// Whether it may be skipped.
    fn is_optional(&self) -> bool {
        let has_condition = !(self.conditions.is_empty() && self.while_conditions.is_empty());
        has_condition || self.chance.is_some() || self.for_each.is_some() || self.repeat.is_some_and(|it| it.0 == 0)
    }

    /// The (name, template) pairs of `for_each` and `set`.
    pub(super) fn assignments(&self) -> impl Iterator<Item = &(String, StepTemplate)> {
        self.for_each.iter().chain(&self.set)
    }

    pub(super) fn templates(&self) -> impl Iterator<Item = &StepTemplate> {
        let sides = self.conditions.iter().chain(&self.while_conditions).flat_map(|condition| &condition.sides);
        sides.chain(self.assignments().map(|(_, value)| value))
    }

    /// The sum of its own longest pauses and those of its children, which are among `blocks`.
    pub(super) fn longest_pauses(&self, blocks: &[Block]) -> Duration {
        let children = self.children.iter().map(|child| blocks[*child].longest_pauses(blocks));
        let inside = if self.choose.is_some() { children.max() } else { children.reduce(Duration::saturating_add) };
        let spread = self.deviation.map(|deviation| deviation.saturating_mul(2));
        let parts = [inside, self.think.map(|think| think.max), spread, self.pacing.map(|pacing| pacing.max)];
        let passes = self.repeat.map_or(1, |(_, most)| u32::try_from(most).unwrap_or(u32::MAX));
        parts.into_iter().flatten().fold(Duration::ZERO, Duration::saturating_add).saturating_mul(passes)
    }

    /// The pause after a pass, for a random number in `[0, 1)`.
    pub(super) fn pause(&self, random: f64) -> Duration {
        let mean = self.think.map_or(Duration::ZERO, |think| within(think, random));
        let Some(deviation) = self.deviation else { return mean };
        // The Box-Muller transform.
        let [radius, angle] = [0, 1].map(|nth| unit(base::mix(random.to_bits(), nth)));
        let normal = (-2.0 * (1.0 - radius).ln()).sqrt() * (std::f64::consts::TAU * angle).cos();
        Duration::try_from_secs_f64((mean.as_secs_f64() + normal * deviation.as_secs_f64()).abs()).unwrap_or(mean)
    }
}

/// The duration in a range, for a random number in `[0, 1)`.
pub(super) fn within(range: DurationRange, random: f64) -> Duration {
    range.min + range.max.saturating_sub(range.min).mul_f64(random)
}

/// When a step is sent, given its enclosing blocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct StepSchedule {
    /// A condition, a chance or an empty loop may skip it in every iteration.
    pub is_optional: bool,
    /// Each user sends it once, which may be in the warm-up.
    pub is_once: bool,
    /// The user keeps the data rows that it uses.
    keeps_rows: bool,
}

impl StepSchedule {
    /// Whether an iteration can do without the step.
    pub fn may_be_skipped(self) -> bool {
        self.is_optional || self.is_once
    }
}

/// Reads the steps of one scenario, and adds them to those of the script.
pub(super) struct FlowReader<'a, 's> {
    pub scenario: &'a str,
    pub scope: PlaceholderScope<'s>,
    pub blocks: &'a mut Vec<Block>,
    /// `None` for a step with an error.
    pub steps: &'a mut Vec<Option<Step>>,
    pub transactions: &'a mut Vec<Transaction>,
    /// The names of its requests so far.
    pub names: Vec<String>,
    /// The names of the values that `once` steps define.
    pub kept_values: Vec<String>,
    /// The placeholders that `once` steps use.
    pub used_once: Vec<String>,
}

impl FlowReader<'_, '_> {
    /// Reads a list of steps, and returns their block indices.
    pub(super) fn read_all(
        &mut self,
        tables: &[Table<'_>],
        shared: &SharedSettings,
        outer: StepSchedule,
    ) -> Vec<usize> {
        (1..).zip(tables).map(|(number, table)| self.read(number, table, shared, outer)).collect()
    }

    fn read(&mut self, number: usize, table: &Table<'_>, shared: &SharedSettings, outer: StepSchedule) -> usize {
        let mut block = Block::from_plan(step_name(number, table), table, &mut self.scope);
        let is_optional = outer.is_optional || block.is_optional();
        let keeps_rows = outer.keeps_rows || (block.once && !block.exactly_once);
        let schedule = StepSchedule { is_optional, is_once: outer.is_once || block.once, keeps_rows };
        let has = |key| table.keys().contains(&key);
        if has("step") {
            self.read_group(&mut block, table, shared, schedule);
        } else if has("request") || !["think", "set", "next_row", "pacing"].into_iter().any(has) {
            self.read_request(&mut block, table, shared, schedule);
        } else if !block.while_conditions.is_empty() && block.think.is_none() {
            table.error("while", "this loop neither sends a request nor pauses", "add a `request`, or `think`");
        }
        if schedule.is_once {
            self.kept_values.extend(block.assignments().map(|(name, _)| name.clone()));
        }
        if keeps_rows {
            self.used_once.extend(block.templates().flat_map(StepTemplate::placeholders).map(str::to_string));
        }
        self.blocks.push(block);
        self.blocks.len() - 1
    }

    fn read_group(&mut self, block: &mut Block, table: &Table<'_>, shared: &SharedSettings, mut inner: StepSchedule) {
        let tables = table.tables("step");
        let error = match () {
            () if table.keys().contains(&"request") => Some(("has a `request` and steps", "make the request a step")),
            () if tables.is_empty() => Some(("has no steps", "add one, or take the group out")),
            () if table.path().matches(".step[").count() > MAX_DEPTH => Some(("is nested too deep", "32 is the limit")),
            () => None,
        };
        if let Some((message, help)) = error {
            table.error("", format!("the group `{}` {message}", block.name), help);
            return table.give_up();
        }
        block.choose = table.choice("choose", &[("random", Choice::Random), ("in-turn", Choice::InTurn)]);
        inner.is_optional |= block.choose.is_some();
        // The setup has no scenario, and is not measured.
        block.is_transaction = table.keys().contains(&"name") && !self.scenario.is_empty();
        let transaction = block.is_transaction.then(|| self.begin_transaction(block, table));
        block.children = self.read_all(&tables, &shared.with(table, &self.scope.with_later_values()), inner);
        if let Some(index) = transaction {
            self.transactions[index].steps.end = self.steps.len();
        }
    }

    /// Adds a transaction that has no steps yet, and returns its index.
    fn begin_transaction(&mut self, block: &mut Block, table: &Table<'_>) -> usize {
        let of_scenario = self.transactions.iter().filter(|it| it.name.scenario == self.scenario);
        block.name = unused_name(&block.name, |name| of_scenario.clone().any(|it| it.name.step == name));
        let name =
            StepName { scenario: self.scenario.into(), step: block.name.clone(), objectives: latency_limits(table) };
        self.transactions.push(Transaction { name, steps: self.steps.len()..self.steps.len() });
        self.transactions.len() - 1
    }

    fn read_request(&mut self, block: &mut Block, table: &Table<'_>, shared: &SharedSettings, schedule: StepSchedule) {
        block.name = unused_name(&block.name, |name| self.names.iter().any(|used| used == name));
        self.names.push(block.name.clone());
        let name =
            StepName { scenario: self.scenario.into(), step: block.name.clone(), objectives: latency_limits(table) };
        let step = Step::from_plan(name, table, shared, &self.scope).map(|step| step.scheduled(schedule));
        self.scope.add(&take::names(table));
        if let Some(step) = step.as_ref().filter(|_| schedule.is_once) {
            self.kept_values.extend(step.takes.iter().cloned());
            self.used_once.extend(step.placeholders().filter(|_| schedule.keeps_rows).map(str::to_string));
        }
        block.step = Some(self.steps.len());
        self.steps.push(step);
    }
}

/// Reports and exports tell steps apart by their names, so a name that is taken gets a number.
fn unused_name(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..).map(|number| format!("{name} ({number})"));
    std::iter::once(name.to_string()).chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}

/// Flattens nested steps into (name, table) pairs, in preorder.
pub(super) fn flatten<'d>(tables: &[Table<'d>]) -> Vec<(String, Table<'d>)> {
    let with_children = |(number, table): (usize, &Table<'d>)| {
        let children = if table.keys().contains(&"step") { flatten(&table.tables("step")) } else { Vec::new() };
        std::iter::once((step_name(number, table), table.clone())).chain(children)
    };
    (1..).zip(tables).flat_map(with_children).collect()
}

/// A (value name, step name) pair for each value that these steps or nested steps define.
pub(super) fn defined_values(tables: &[Table<'_>]) -> Vec<(String, String)> {
    let definitions = |(step, table): (String, Table<'_>)| {
        let keys = ["take", "set", "for_each"].into_iter().filter(|key| table.keys().contains(key));
        Vec::from_iter(keys.flat_map(|key| table.section(key).keys()).map(|name| (name.to_string(), step.clone())))
    };
    flatten(tables).into_iter().flat_map(definitions).collect()
}

fn step_name(number: usize, table: &Table<'_>) -> String {
    table.get("name").or_else(|| table.get("request")).unwrap_or_else(|| format!("step {number}"))
}

/// Reads conditions. They may use values that a later step extracts, which loops need.
fn read_conditions(table: &Table<'_>, key: &str, scope: &PlaceholderScope) -> Vec<Condition> {
    let texts = OneOrMore::<String>::read(table, key);
    let conditions = Vec::from_iter(texts.iter().filter_map(|text| Condition::from_plan(table, key, text)));
    for side in conditions.iter().flat_map(|condition| &condition.sides) {
        scope.with_later_values().check(table, key, side);
    }
    conditions
}

/// Reads a table of names and values, and adds the names to the scope.
fn assignments(table: &Table<'_>, key: &str, scope: &mut PlaceholderScope) -> Vec<(String, StepTemplate)> {
    let section = table.section(key);
    let read = |name: &str| {
        if !is_name(name) {
            section.error(name, format!("`{name}` cannot be written in braces"), "take letters, digits, `_` and `-`");
        }
        let value = StepTemplate::plain(&section.get::<Scalar>(name)?.0);
        scope.check(&section, name, &value);
        scope.add(&[name.to_string()]);
        Some((name.to_string(), value))
    };
    section.keys().into_iter().filter_map(read).collect()
}

fn read_next_row(table: &Table<'_>, scope: &PlaceholderScope) -> Vec<usize> {
    let names = OneOrMore::<String>::read(table, "next_row");
    let files = Vec::from_iter(names.iter().filter_map(|name| find_data(scope.data, table, "next_row", name)));
    for file in files.iter().map(|data| &scope.data[*data]).filter(|file| !file.takes_turns()) {
        let help = format!("set `workload.data.{}.order` to `in-turn` or `per-user`", file.name);
        table.error("next_row", format!("`{}` has one row for each iteration", file.name), help);
    }
    files
}

fn read_repeat(table: &Table<'_>) -> Option<(i64, i64)> {
    let Scalar(text) = table.get("repeat")?;
    let (min, max) = text.split_once("..").unwrap_or((&text, &text));
    let range = min.trim().replace('_', "").parse().ok().zip(max.trim().replace('_', "").parse().ok());
    let range = range.filter(|(min, max)| 0 <= *min && min <= max);
    if range.is_none() {
        table.error("repeat", format!("`{text}` is no number of passes"), "write it like `3` or `\"2..5\"`");
    }
    range
}
