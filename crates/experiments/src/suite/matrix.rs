//! A matrix of cases, and the choice of a pairwise covering set: few combinations in which every two
//! values of different axes meet. The choice is greedy, as in AETG (Cohen et al., 1997), and depends
//! only on the suite and its plans, so that every shard and every machine makes the same one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use plan::{FromValue, Scalar, Table};

use crate::suite::case::{Case, CaseSettings, is_id, read_id, to_id};
use crate::suite::error::SuiteError;
use crate::suite::overrides::TomlValue;

/// Combinations are enumerated, so their number is limited.
const MAX_COMBINATIONS: usize = 20_000;

/// The total number of combinations examined across all shuffled greedy passes.
const SHUFFLE_BUDGET: usize = 4_000;
const MAX_SHUFFLES: usize = 20;

/// For each axis, the index of a value.
pub(crate) type Combination = Vec<usize>;

/// Two values, each as (axis, index). In a matrix of one axis, the same value twice.
pub(crate) type Pair = [(usize, usize); 2];

#[derive(Clone, Debug)]
pub(crate) struct Matrix {
    pub id: String,
    settings: CaseSettings,
    pub axes: Vec<Axis>,
    /// The limit on the sum of the estimates of the chosen cases.
    pub budget: Option<Duration>,
    /// All combinations that are not excluded, in lexical order.
    pub combinations: Vec<Combination>,
}

#[derive(Clone, Debug)]
pub(crate) struct Axis {
    pub name: String,
    pub values: Vec<(String, CaseSettings)>,
}

impl Matrix {
    pub fn read(table: &Table<'_>, defaults: &CaseSettings) -> Matrix {
        let section = table.section("axes");
        let axes: Vec<Axis> = section.keys().into_iter().map(|name| Axis::read(&section, name)).collect();
        let rules: Vec<_> = table.tables("exclude").iter().map(|rule| read_exclusion(rule, &axes)).collect();
        let size = axes.iter().fold(1usize, |size, axis| size.saturating_mul(axis.values.len()));
        let mut combinations = if size <= MAX_COMBINATIONS { product(&axes) } else { Vec::new() };
        combinations.retain(|values| {
            !rules.iter().any(|rule| rule.iter().all(|(axis, excluded)| excluded.contains(&values[*axis])))
        });
        if axes.is_empty() {
            table.error("", "this matrix has no axes", "add one, like `axes.\"system.nodes\" = [3, 5]`");
        } else if size > MAX_COMBINATIONS {
            table.error("", format!("a matrix can have {MAX_COMBINATIONS} combinations; this has {size}"), "split it");
        } else if combinations.is_empty() && size > 0 {
            table.error("exclude", "every combination is excluded", "");
        }
        let id = read_id(table, "id").unwrap_or_else(|| "matrix".into());
        let settings = defaults.clone().overlay(&CaseSettings::read(table));
        Matrix { id, settings, axes, budget: table.get("budget"), combinations }
    }

    /// The id of a combination: `matrix/etcd/register/kill`.
    pub fn case_id(&self, combination: &[usize]) -> String {
        let names = self.axes.iter().zip(combination).map(|(axis, value)| axis.values[*value].0.as_str());
        std::iter::once(self.id.as_str()).chain(names).collect::<Vec<_>>().join("/")
    }

    pub fn case(&self, combination: &[usize]) -> Case {
        let values = self.axes.iter().zip(combination).map(|(axis, value)| &axis.values[*value].1);
        Case { id: self.case_id(combination), settings: values.fold(self.settings.clone(), CaseSettings::overlay) }
    }

    /// The pairs that some combination has.
    pub fn possible_pairs(&self) -> BTreeSet<Pair> {
        self.combinations.iter().flat_map(|combination| pairs(combination)).collect()
    }

    /// Chooses a covering set. If it exceeds the budget, chooses the combinations with the most new
    /// pairs per second that fit.
    pub fn choose(
        &self,
        estimate: &dyn Fn(&Case) -> Result<Duration, SuiteError>,
    ) -> Result<Vec<&Combination>, SuiteError> {
        let count = self.combinations.len();
        let shuffles = (SHUFFLE_BUDGET / count.max(1)).clamp(1, MAX_SHUFFLES) as u64;
        let covers = (0..shuffles).map(|seed| self.greedy(seed, &vec![1.0; count], f64::INFINITY));
        let mut chosen = covers.min_by_key(Vec::len).unwrap_or_default();
        let cost = |index: usize| estimate(&self.case(&self.combinations[index])).map(|time| time.as_secs_f64());
        if let Some(budget) = self.budget.map(|budget| budget.as_secs_f64())
            && chosen.iter().map(|index| cost(*index)).sum::<Result<f64, _>>()? > budget
        {
            chosen = self.greedy(0, &(0..count).map(cost).collect::<Result<Vec<_>, _>>()?, budget);
        }
        if chosen.is_empty() {
            return Err(SuiteError::BadData(format!("no case of `{}` fits into its `budget`", self.id)));
        }
        chosen.sort_unstable();
        Ok(chosen.into_iter().map(|index| &self.combinations[index]).collect())
    }

    /// Greedy set cover within `budget`. Returns combination indexes; the seed breaks ties.
    fn greedy(&self, seed: u64, costs: &[f64], mut budget: f64) -> Vec<usize> {
        let mut combinations_by_pair: BTreeMap<Pair, Vec<usize>> = BTreeMap::new();
        for (index, combination) in self.combinations.iter().enumerate() {
            pairs(combination).for_each(|pair| combinations_by_pair.entry(pair).or_default().push(index));
        }
        let mut gains: Vec<usize> = self.combinations.iter().map(|combination| pairs(combination).count()).collect();
        let mut order: Vec<usize> = (0..gains.len()).collect();
        base::Seed(seed).rng().shuffle(&mut order);
        let mut chosen = Vec::new();
        loop {
            let gain_per_second = |index: usize| gains[index] as f64 / costs[index].max(1e-3);
            let useful = order.iter().copied().filter(|index| gains[*index] > 0 && costs[*index] <= budget);
            let Some(best) = useful.max_by(|a, b| gain_per_second(*a).total_cmp(&gain_per_second(*b))) else {
                return chosen;
            };
            let covered = pairs(&self.combinations[best]).filter_map(|pair| combinations_by_pair.remove(&pair));
            covered.flatten().for_each(|index| gains[index] -= 1);
            budget -= costs[best];
            chosen.push(best);
        }
    }
}

pub(crate) fn pairs(combination: &[usize]) -> impl Iterator<Item = Pair> + '_ {
    let axes = combination.len();
    let partners = move |a: usize| if axes == 1 { 0..1 } else { a + 1..axes };
    (0..axes).flat_map(move |a| partners(a).map(move |b| [(a, combination[a]), (b, combination[b])]))
}

fn product(axes: &[Axis]) -> Vec<Combination> {
    axes.iter().fold(vec![Vec::new()], |prefixes, axis| {
        let extend = |prefix: &Combination, value: usize| [prefix.as_slice(), &[value]].concat();
        prefixes.iter().flat_map(|prefix| (0..axis.values.len()).map(move |value| extend(prefix, value))).collect()
    })
}

impl Axis {
    /// An axis is a list of values of the setting that it is named after, or a table of named values.
    fn read(axes: &Table<'_>, name: &str) -> Axis {
        let values: Vec<(String, CaseSettings)> = match axes.get::<TomlValue>(name) {
            Some(TomlValue::Array(items)) => {
                let names = axes.get::<Vec<Scalar>>(name).unwrap_or_default();
                let value = |(Scalar(text), item): (Scalar, &TomlValue)| {
                    let id = to_id(&text);
                    (id, CaseSettings { set: vec![(name.into(), item.literal())], ..CaseSettings::default() })
                };
                names.into_iter().zip(&items).map(value).collect()
            }
            _ => {
                let table = axes.section(name);
                for key in table.keys().into_iter().filter(|key| !is_id(key)) {
                    table.error(key, format!("`{key}` cannot be part of an id"), "use letters, digits and `-_.+=:`");
                }
                table.keys().into_iter().map(|key| (key.into(), CaseSettings::read(&table.section(key)))).collect()
            }
        };
        if values.is_empty() || values.iter().map(|(id, _)| id).collect::<BTreeSet<_>>().len() < values.len() {
            axes.error(name, format!("the axis `{name}` needs values, each with a name of its own"), "");
        }
        Axis { name: name.into(), values }
    }
}

/// For each axis that a rule names, the values that it matches.
fn read_exclusion(rule: &Table<'_>, axes: &[Axis]) -> Vec<(usize, Vec<usize>)> {
    let read = |(axis_index, axis): (usize, &Axis)| {
        let key = axis.name.as_str();
        let names = if rule.is_nested(key) { rule.get::<Vec<Scalar>>(key)? } else { vec![rule.get(key)?] };
        let find = |Scalar(name): &Scalar| {
            let id = to_id(name);
            let found = axis.values.iter().position(|(value, _)| *value == id);
            if found.is_none() {
                let known: Vec<&str> = axis.values.iter().map(|(value, _)| value.as_str()).collect();
                rule.error(
                    key,
                    format!("the axis `{key}` has no value `{name}`"),
                    format!("it has {}", known.join(", ")),
                );
            }
            found
        };
        Some((axis_index, names.iter().filter_map(find).collect()))
    };
    axes.iter().enumerate().filter_map(read).collect()
}
