//! Reads and validates the scenarios, audits and drawn values of a plan.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use base::mix;
use history::{Datum, Invocation};
use plan::{FromValue, Item, Scalar, Table, ValueError};

use crate::StepName;

use super::data::DataFile;
use super::scope::PlaceholderScope;
use super::secrets::SecretPlaceholders;
use super::step::{self, Step};
use super::template::{StepTemplate, Values, typed};
use crate::percentiles::latency_limits;

/// Everything that `[workload]` says of scenarios.
#[derive(Clone, Debug)]
pub(super) struct Script {
    pub data: Vec<DataFile>,
    pub draw: Vec<(String, Draw)>,
    pub scenarios: Vec<Scenario>,
    /// The steps of all scenarios, one after another, and then the audits. Records name a step by
    /// its place here.
    pub steps: Vec<Step>,
    pub audits: Vec<Audit>,
    /// The values of `{env.NAME}`, by the names of their placeholders.
    variables: Values,
    pub secrets: SecretPlaceholders,
}

/// One scenario.
#[derive(Clone, Debug)]
pub(super) struct Scenario {
    pub weight: f64,
    pub steps: Range<usize>,
    /// The data of which it needs a row.
    pub data: Vec<usize>,
}

/// A step that runs before the load and after it.
#[derive(Clone, Debug)]
pub(super) struct Audit {
    pub step: usize,
    /// Once for each row of this data.
    pub each: Option<usize>,
}

/// A value that is drawn when a scenario begins.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Draw {
    Between(i64, i64),
    OneOf(Vec<Datum>),
}

impl Draw {
    pub(super) fn value(&self, random: u64) -> Datum {
        match self {
            Draw::Between(least, most) => (least + (random % (most.abs_diff(*least) + 1)) as i64).into(),
            Draw::OneOf(values) => {
                values.get((random % values.len().max(1) as u64) as usize).cloned().unwrap_or_default()
            }
        }
    }
}

impl FromValue for Draw {
    fn kind() -> String {
        "a range like `1..50`, or a list of values".to_string()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        if let Ok(values) = Vec::<Scalar>::from_value(item) {
            let values: Vec<Datum> = values.into_iter().map(|value| typed(&value.0)).collect();
            return if values.is_empty() { Err(ValueError::kind::<Self>(item)) } else { Ok(Draw::OneOf(values)) };
        }
        let ends = item.as_str().and_then(|text| text.split_once(".."));
        let ends = ends.and_then(|(least, most)| Some((least.trim().parse().ok()?, most.trim().parse().ok()?)));
        match ends {
            Some((least, most)) if least <= most => Ok(Draw::Between(least, most)),
            _ => Err(ValueError::kind::<Self>(item)),
        }
    }

    fn literal(&self) -> String {
        match self {
            Draw::Between(least, most) => format!("\"{least}..{most}\""),
            Draw::OneOf(values) => Datum::list(values.iter().cloned()).to_string(),
        }
    }
}

impl Script {
    /// Reads the section. If the result is `None`, an error has been reported.
    pub(super) fn from_plan(section: &Table<'_>) -> Option<Script> {
        let files = section.section("data");
        // Each value is escaped for its position when a request is made.
        let section = &section.unexpanded();
        let texts: Vec<StepTemplate> = section.texts().into_iter().map(StepTemplate::plain).collect();
        let placeholders: BTreeSet<(&str, &str)> =
            texts.iter().flat_map(StepTemplate::placeholders).filter_map(|it| it.split_once('.')).collect();
        let columns =
            |of: &str| placeholders.iter().filter(|(name, _)| *name == of).map(|it| it.1).collect::<Vec<&str>>();
        let names = files.keys();
        let data: Vec<DataFile> =
            names.iter().map(|name| DataFile::from_plan(name, &files.section(name), &columns(name))).collect();
        let variables = if names.contains(&"env") { Values::new() } else { variables(section) };
        let draw = section.get::<BTreeMap<String, Draw>>("draw").unwrap_or_default();
        let tables = section.tables("scenario");
        if tables.is_empty() && !section.keys().contains(&"scenario") {
            let help =
                "add `[[workload.scenario]]` with a `name`, and below it `[[workload.scenario.step]]` with a `request`";
            section.error("kind", "there is no scenario", help);
        }
        let drawn = || draw.keys().chain(variables.keys()).cloned();
        let mut steps = Vec::new();
        let mut scenarios: Vec<(String, f64, Range<usize>)> = Vec::new();
        for (number, table) in (1..).zip(&tables) {
            let name = table.get("name").unwrap_or_else(|| format!("scenario {number}"));
            let first = steps.len();
            if scenarios.iter().any(|(other, ..)| *other == name) {
                table.error("name", format!("there are two scenarios `{name}`"), "give each a name of its own");
            }
            steps.extend(steps_of(&name, table, PlaceholderScope::new(&data, drawn())));
            let weight = table.get("weight").unwrap_or(1.0);
            scenarios.push((name, weight, first..steps.len()));
            if !(0.0..=1e9).contains(&weight) {
                table.error("weight", "the weight is out of range", "choose 0 or more: 2 is twice as often as 1");
            }
        }
        if !scenarios.is_empty() && scenarios.iter().all(|(_, weight, _)| *weight <= 0.0) {
            section.error("scenario", "no scenario has a weight", "give one of them a `weight` above 0");
        }
        let mut audits = Vec::new();
        for (number, table) in (1..).zip(section.tables("audit")) {
            let each = table.get::<String>("each").map(|name| named(&data, &table, &name));
            let name = table.get("name").unwrap_or_else(|| format!("audit {number}"));
            let name = StepName { step: name, ..StepName::default() };
            let step = Step::from_plan(name, &table, &PlaceholderScope::new(&data, variables.keys().cloned()));
            audits.push(Audit { step: steps.len(), each: each.flatten() });
            check_audit(&table, step.as_ref(), audits.last().and_then(|audit| data.get(audit.each?)), &variables);
            steps.push(step);
        }
        let mut steps: Vec<Step> = steps.into_iter().collect::<Option<_>>()?;
        scenarios.iter().for_each(|(.., range)| link(&mut steps[range.clone()]));
        let secrets = SecretPlaceholders::find(section, &steps, &data, &variables);
        let with_data = |(_, weight, range): (String, f64, Range<usize>)| {
            let of_data =
                |data: &DataFile, place: &str| place.split_once('.').is_some_and(|(name, _)| name == data.name);
            let placeholders = || steps[range.clone()].iter().flat_map(Step::placeholders);
            let needs = |at: &usize| placeholders().any(|place| of_data(&data[*at], place));
            Scenario { weight, data: (0..data.len()).filter(needs).collect(), steps: range.clone() }
        };
        let scenarios = scenarios.into_iter().map(with_data).collect();
        Some(Script { draw: draw.into_iter().collect(), scenarios, audits, steps, data, variables, secrets })
    }

    /// The operation of the step at this place, for a user with these values.
    pub(super) fn invocation(&self, step: usize, values: &Values, redacted: &Values) -> Invocation {
        self.steps[step].invocation(step as u32, values, redacted, &self.secrets)
    }

    /// The scenario that begins with this random number in `[0, 1)`.
    pub(super) fn choose(&self, random: f64) -> usize {
        let total: f64 = self.scenarios.iter().map(|scenario| scenario.weight).sum();
        let mut left = random * total;
        let found = self.scenarios.iter().position(|scenario| {
            left -= scenario.weight;
            left < 0.0
        });
        // Rounding may leave a little at the end, which belongs to the last that has a weight.
        found.or_else(|| self.scenarios.iter().rposition(|scenario| scenario.weight > 0.0)).unwrap_or(0)
    }

    /// The values with which a scenario begins: what is drawn, and the rows of its data.
    pub(super) fn values(&self, seed: u64, rows: &[(usize, usize)]) -> Values {
        let drawn = self.draw.iter().zip(0..).map(|((name, draw), place)| (name.clone(), draw.value(mix(seed, place))));
        let of_rows = rows.iter().flat_map(|(data, row)| self.row(*data, *row));
        drawn.chain(of_rows).chain(self.variables.clone()).collect()
    }

    fn row(&self, data: usize, row: usize) -> impl Iterator<Item = (String, Datum)> {
        let data = &self.data[data];
        let cells = data.rows.get(row).into_iter().flatten().cloned();
        data.columns.iter().flatten().zip(cells).map(|(column, cell)| (format!("{}.{column}", data.name), cell))
    }

    /// The values of an audit, once for each time that it runs.
    pub(super) fn rows_of(&self, audit: &Audit) -> Vec<Values> {
        match audit.each {
            None => vec![self.variables.clone()],
            Some(data) => (0..self.data[data].rows.len())
                .map(|row| self.row(data, row).chain(self.variables.clone()).collect())
                .collect(),
        }
    }
}

/// The variables that the section uses. In the plan of a finished run they have no values.
fn variables(section: &Table<'_>) -> Values {
    let names = section.texts().into_iter().flat_map(plan::variables).map(|(_, name)| name);
    names.map(|name| (format!("env.{name}"), section.variable(name).map(typed).unwrap_or_default())).collect()
}

/// Sets the fields of a scenario's steps that depend on their order.
fn link(steps: &mut [Step]) {
    for place in 0..steps.len() {
        let in_path = |name: &&String| steps[place + 1..].iter().flat_map(Step::segments).any(|it| it == *name);
        steps[place].nonempty = steps[place].takes.iter().filter(in_path).cloned().collect();
        steps[place].new_session = place == 0;
    }
}

fn steps_of(name: &str, table: &Table<'_>, scope: PlaceholderScope) -> Vec<Option<Step>> {
    let tables = table.tables("step");
    if tables.is_empty() {
        table.error(
            "step",
            format!("the scenario `{name}` has no steps"),
            "add `[[workload.scenario.step]]` below it, with a `request`",
        );
    }
    let called = |(number, table): (usize, &Table<'_>)| {
        table.get("name").or_else(|| table.get("request")).unwrap_or_else(|| format!("step {number}"))
    };
    // Reports and exports tell steps apart by their names.
    let mut names: Vec<String> = Vec::new();
    for name in (1..).zip(&tables).map(called) {
        let numbered = (2..).map(|number| format!("{name} ({number})"));
        names.extend(std::iter::once(name.clone()).chain(numbered).find(|name| !names.contains(name)));
    }
    let taken = names.iter().zip(&tables);
    let taken = taken.flat_map(|(name, table)| step::taken(table).into_iter().map(|taken| (taken, name.clone())));
    let mut scope = scope.with_steps(taken.collect());
    let read = names.iter().zip(&tables).map(|(step, table)| {
        let name = StepName { scenario: name.to_string(), step: step.clone(), objectives: latency_limits(table) };
        let read = Step::from_plan(name, table, &scope);
        scope.add(&step::taken(table));
        read
    });
    read.collect()
}

fn named(data: &[DataFile], table: &Table<'_>, name: &str) -> Option<usize> {
    let found = data.iter().position(|data| data.name == name);
    if found.is_none() {
        let near = plan::nearest(name, data.iter().map(|data| data.name.as_str()));
        let help = near.map(|near| format!("did you mean `{near}`?"));
        let help = help.unwrap_or_else(|| format!("add `[workload.data.{name}]` with `file = \"{name}.csv\"`"));
        table.error("each", format!("there is no data `{name}`"), help);
    }
    found
}

/// An audit has no user: it can use the row that it runs for, and nothing else.
fn check_audit(table: &Table<'_>, step: Option<&Step>, each: Option<&DataFile>, variables: &Values) {
    let Some(step) = step else { return };
    let of_row = |place: &str| each.is_some_and(|data| place.split('.').next() == Some(&data.name));
    if let Some(place) = step.placeholders().find(|place| !of_row(place) && !variables.contains_key(*place)) {
        let help = match place.split_once('.') {
            Some((data, _)) => format!("add `each = \"{data}\"`, and it is sent for every row"),
            None => "an audit has no user: take it out".to_string(),
        };
        table.error("request", format!("nothing gives `{{{place}}}` a value in an audit"), help);
    }
    if !step.has_meaning() {
        let help = "say what the answer means: `means = { function = \"read\", account = ..., value = \"{balance}\" }`";
        table.warning("request", "no checker sees the result of this audit", help);
    }
}
