//! Tracks which values are defined at each step of a scenario, so that an undefined placeholder is
//! reported before the run starts.

use base::Problem;
use plan::Table;

use super::data::DataFile;
use super::functions::{CALL_START, FUNCTIONS};
use super::template::StepTemplate;
use super::values::BuiltIn;

/// The built-in values that need a user: its number, and a number unique to the iteration.
pub(super) const BUILT_IN_NAMES: [&str; 2] = ["user", "unique"];

/// The names that are known at a step.
#[derive(Clone)]
pub(super) struct PlaceholderScope<'a> {
    pub data: &'a [DataFile],
    /// The names defined so far: drawn values, and values that earlier steps extract.
    known: Vec<String>,
    /// The values that this scenario extracts, each with its step.
    taken: Vec<(String, String)>,
    /// `Some` for an audit, which has no user. The inner value names its `each` data set.
    audit_data: Option<Option<String>>,
}

impl<'a> PlaceholderScope<'a> {
    pub(super) fn new(data: &'a [DataFile], drawn: impl IntoIterator<Item = String>) -> PlaceholderScope<'a> {
        PlaceholderScope {
            data,
            known: drawn.into_iter().chain(BUILT_IN_NAMES.map(str::to_string)).collect(),
            taken: Vec::new(),
            audit_data: None,
        }
    }

    /// Restricts the scope for an audit, which has no user and at most one row, from `data`.
    pub(super) fn without_user(mut self, data: Option<String>) -> PlaceholderScope<'a> {
        self.audit_data = Some(data);
        self
    }

    /// A copy of the scope that also defines the values that later steps extract.
    pub(super) fn with_later_values(&self) -> PlaceholderScope<'a> {
        let mut scope = self.clone();
        scope.known.extend(self.taken.iter().map(|(name, _)| name.clone()));
        scope
    }

    /// Whether a placeholder that is valid somewhere in the plan has a value here.
    pub(super) fn has_value(&self, placeholder: &str) -> bool {
        let has_row =
            |(data, _): (&str, &str)| self.audit_data.as_ref().is_none_or(|only| only.as_deref() == Some(data));
        let lacks_user = self.audit_data.is_some() && self.needs_user(placeholder);
        (self.is_known(placeholder) && !lacks_user) || placeholder.split_once('.').is_some_and(has_row)
    }

    /// Whether it is a built-in value that needs a user.
    pub(super) fn needs_user(&self, placeholder: &str) -> bool {
        BUILT_IN_NAMES.contains(&placeholder) && self.known.iter().filter(|known| *known == placeholder).count() == 1
    }

    /// Whether the name is defined here. The plan's values and data sets shadow built-in names.
    fn is_known(&self, placeholder: &str) -> bool {
        let is_data = self.data_of(placeholder).is_some();
        let is_built_in = BuiltIn::from_name(placeholder).is_some() && !self.is_taken(placeholder) && !is_data;
        is_built_in || self.known.iter().any(|known| known == placeholder)
    }

    /// The data set that a placeholder names a column of.
    pub(super) fn data_of(&self, placeholder: &str) -> Option<&'a DataFile> {
        let (name, _) = placeholder.split_once('.')?;
        self.data.iter().find(|data| data.name == name)
    }

    /// Sets the values that the scenario's steps extract.
    pub(super) fn with_steps(mut self, taken: Vec<(String, String)>) -> PlaceholderScope<'a> {
        self.taken = taken;
        self
    }

    /// Defines these names.
    pub(super) fn add(&mut self, names: &[String]) {
        self.known.extend(names.iter().cloned());
    }

    /// Whether a step of the scenario takes this value.
    pub(super) fn is_taken(&self, placeholder: &str) -> bool {
        self.taken.iter().any(|(taken, _)| taken == placeholder)
    }

    /// Reports the undefined placeholders in the template of the setting `key`.
    pub(super) fn check(&self, table: &Table<'_>, key: &str, text: &StepTemplate) {
        check_calls(table, key, text);
        for (placeholder, style) in text.styled_placeholders().filter(|(placeholder, _)| !self.is_known(placeholder)) {
            if let Some(problem) = self.describe_undefined(placeholder) {
                table.problem(key, problem);
            } else if let Some((name, column)) = placeholder.split_once('.')
                && let Some(data) = self.data.iter().find(|data| data.name == name)
            {
                data.check_column(table, key, column, style);
            }
        }
    }

    fn describe_undefined(&self, placeholder: &str) -> Option<Problem> {
        if let Some((name, column)) = placeholder.split_once('.') {
            let Some(data) = self.data.iter().find(|data| data.name == name) else {
                if name == "fn" {
                    return Some(Problem::new(
                        format!("`{{{placeholder}}}` is no call of a function"),
                        known_functions(),
                    ));
                } else if name == "taken" {
                    let help = "it works in `check`, for a value that the same step takes";
                    return Some(Problem::new(format!("nothing gives `{{{placeholder}}}` a value"), help));
                } else if matches!(name, "now" | "random") {
                    let help =
                        "write `{now}`, `{now.s}`, `{now.ms}`, or `{random 1..100}` with the smaller number first";
                    return Some(Problem::new(format!("nothing gives `{{{placeholder}}}` a value"), help));
                }
                let near = plan::nearest(name, self.data.iter().map(|data| data.name.as_str()));
                let help = near.map(|near| format!("did you mean `{{{near}.{column}}}`?"));
                let help = help.unwrap_or_else(|| format!("add `[workload.data.{name}]` with `file = \"{name}.csv\"`"));
                return Some(Problem::new(format!("there is no data `{name}` for `{{{placeholder}}}`"), help));
            };
            let columns = data.columns.as_ref().filter(|columns| !columns.iter().any(|known| known == column))?;
            let help = match plan::nearest(column, columns.iter().map(String::as_str)) {
                Some(near) => format!("did you mean `{{{name}.{near}}}`?"),
                None => format!("it has {}", columns.join(", ")),
            };
            return Some(Problem::new(format!("`{}` has no column `{column}`", data.file), help));
        }
        if let Some((_, step)) = self.taken.iter().find(|(taken, _)| taken == placeholder) {
            let message = format!("`{{{placeholder}}}` is not known yet: the step `{step}` takes it");
            return Some(Problem::new(
                message,
                format!("use it in a later step, or `{{taken.{placeholder}}}` in that step's `check`"),
            ));
        }
        let columns = self.data.iter().flat_map(|data| {
            let named = data.columns.iter().flatten().filter(|column| *column == placeholder);
            named.map(|column| format!("{}.{column}", data.name))
        });
        let known = columns.chain(self.known.iter().cloned()).collect::<Vec<_>>();
        let near = known.iter().find(|name| name.ends_with(&format!(".{placeholder}"))).map(String::as_str);
        let near = near.or_else(|| plan::nearest(placeholder, known.iter().map(String::as_str)));
        let help = match near {
            Some(near) => format!("did you mean `{{{near}}}`?"),
            None => format!(
                "take it from the answer of an earlier step: `take = {{ {placeholder} = \"/{placeholder}\" }}`; braces as such are `{{{{{placeholder}}}}}`"
            ),
        };
        Some(Problem::new(format!("nothing gives `{{{placeholder}}}` a value"), help))
    }
}

/// Reports the calls that cannot work, and text that looks like a call.
pub(super) fn check_calls(table: &Table<'_>, key: &str, text: &StepTemplate) {
    for (call, usage) in text.calls().into_iter().filter_map(|call| Some((call, call.usage_if_wrong()?))) {
        let help = format!("write `{usage}`, and put an argument with a comma in quotes");
        table.error(key, format!("the arguments of `{{{}}}` are wrong", call.text), help);
    }
    if text.texts().any(|text| text.contains(CALL_START)) {
        table.warning(key, format!("this `{CALL_START}` begins no call, so it is text"), known_functions());
    }
}

fn known_functions() -> String {
    format!("write it like `{{fn.add({{count}}, 1)}}`, with one of {}", FUNCTIONS.map(|(name, _)| name).join(", "))
}
