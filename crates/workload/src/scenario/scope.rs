//! Tracks which values are defined at each step of a scenario, so that an undefined placeholder is
//! reported before the run starts.

use plan::Table;

use super::data::DataFile;
use super::template::{PlaceholderStyle, StepTemplate};
use super::values::BuiltIn;

/// What every user has: a number of its own, and one for each time that a scenario begins.
pub(super) const BUILT_IN_NAMES: [&str; 2] = ["user", "unique"];

/// The names that are known at a step.
#[derive(Clone)]
pub(super) struct PlaceholderScope<'a> {
    data: &'a [DataFile],
    /// Drawn values, and those that were taken by earlier steps.
    known: Vec<String>,
    /// What is taken in this scenario, and by which step.
    taken: Vec<(String, String)>,
    /// For a step without a user: the data whose row it has, if any.
    only_data: Option<Option<String>>,
}

impl<'a> PlaceholderScope<'a> {
    pub(super) fn new(data: &'a [DataFile], drawn: impl IntoIterator<Item = String>) -> PlaceholderScope<'a> {
        PlaceholderScope {
            data,
            known: drawn.into_iter().chain(BUILT_IN_NAMES.map(str::to_string)).collect(),
            taken: Vec::new(),
            only_data: None,
        }
    }

    /// The same for a step that has no user, and at most a row of this data.
    pub(super) fn without_user(mut self, data: Option<String>) -> PlaceholderScope<'a> {
        self.only_data = Some(data);
        self
    }

    /// The same with the values that later steps take.
    pub(super) fn with_later_values(&self) -> PlaceholderScope<'a> {
        let mut scope = self.clone();
        scope.known.extend(self.taken.iter().map(|(name, _)| name.clone()));
        scope
    }

    /// Whether a placeholder that is valid somewhere in the plan has a value here.
    pub(super) fn has_value(&self, place: &str) -> bool {
        let has_row =
            |(data, _): (&str, &str)| self.only_data.as_ref().is_none_or(|only| only.as_deref() == Some(data));
        let lacks_user = self.only_data.is_some() && self.is_of_user(place);
        (self.is_known(place) && !lacks_user) || place.split_once('.').is_some_and(has_row)
    }

    /// Whether it is one of the numbers that only a user has.
    pub(super) fn is_of_user(&self, place: &str) -> bool {
        BUILT_IN_NAMES.contains(&place) && self.known.iter().filter(|known| *known == place).count() == 1
    }

    /// A built-in name is not known if the plan uses it for a value or for data of its own.
    fn is_known(&self, place: &str) -> bool {
        let is_data = place.split_once('.').is_some_and(|(name, _)| self.data.iter().any(|data| data.name == name));
        let is_built_in = BuiltIn::from_name(place).is_some() && !self.is_taken(place) && !is_data;
        is_built_in || self.known.iter().any(|known| known == place)
    }

    /// What the steps of the scenario take.
    pub(super) fn with_steps(mut self, taken: Vec<(String, String)>) -> PlaceholderScope<'a> {
        self.taken = taken;
        self
    }

    /// A step has taken these.
    pub(super) fn add(&mut self, names: &[String]) {
        self.known.extend(names.iter().cloned());
    }

    /// Whether a step of the scenario takes this value.
    pub(super) fn is_taken(&self, place: &str) -> bool {
        self.taken.iter().any(|(taken, _)| taken == place)
    }

    /// Reports the undefined placeholders in the template of the setting `key`.
    pub(super) fn check(&self, table: &Table<'_>, key: &str, text: &StepTemplate) {
        for (place, style) in text.styled_placeholders().filter(|(place, _)| !self.is_known(place)) {
            if let Some((message, help)) = self.wrong(place) {
                table.error(key, message, help);
            } else {
                self.check_cells(table, key, place, style);
            }
        }
    }

    fn check_cells(&self, table: &Table<'_>, key: &str, place: &str, style: PlaceholderStyle) {
        let Some((name, column)) = place.split_once('.') else { return };
        if let Some(data) = self.data.iter().find(|data| data.name == name) {
            data.check_column(table, key, column, style);
        }
    }

    fn wrong(&self, place: &str) -> Option<(String, String)> {
        if let Some((name, column)) = place.split_once('.') {
            let Some(data) = self.data.iter().find(|data| data.name == name) else {
                if matches!(name, "now" | "random") {
                    let help =
                        "write `{now}`, `{now.s}`, `{now.ms}`, or `{random 1..100}` with the smaller number first";
                    return Some((format!("nothing gives `{{{place}}}` a value"), help.to_string()));
                }
                let near = plan::nearest(name, self.data.iter().map(|data| data.name.as_str()));
                let help = near.map(|near| format!("did you mean `{{{near}.{column}}}`?"));
                let help = help.unwrap_or_else(|| format!("add `[workload.data.{name}]` with `file = \"{name}.csv\"`"));
                return Some((format!("there is no data `{name}` for `{{{place}}}`"), help));
            };
            let columns = data.columns.as_ref().filter(|columns| !columns.iter().any(|known| known == column))?;
            let help = match plan::nearest(column, columns.iter().map(String::as_str)) {
                Some(near) => format!("did you mean `{{{name}.{near}}}`?"),
                None => format!("it has {}", columns.join(", ")),
            };
            return Some((format!("`{}` has no column `{column}`", data.file), help));
        }
        if let Some((_, step)) = self.taken.iter().find(|(taken, _)| taken == place) {
            let message = format!("`{{{place}}}` is not known yet: the step `{step}` takes it");
            return Some((message, "use it in a later step".to_string()));
        }
        let columns = self.data.iter().flat_map(|data| {
            let named = data.columns.iter().flatten().filter(|column| *column == place);
            named.map(|column| format!("{}.{column}", data.name))
        });
        let known = columns.chain(self.known.iter().cloned()).collect::<Vec<_>>();
        let near = known.iter().find(|name| name.ends_with(&format!(".{place}"))).map(String::as_str);
        let near = near.or_else(|| plan::nearest(place, known.iter().map(String::as_str)));
        let help = match near {
            Some(near) => format!("did you mean `{{{near}}}`?"),
            None => format!(
                "take it from the answer of an earlier step: `take = {{ {place} = \"/{place}\" }}`; braces as such are `{{{{{place}}}}}`"
            ),
        };
        Some((format!("nothing gives `{{{place}}}` a value"), help))
    }
}
