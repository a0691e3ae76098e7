//! Reads `check` and `until` of a step: the assertions on its response.

use std::collections::BTreeMap;
use std::time::Duration;

use history::Datum;
use plan::{FromValue, Item, Scalar, Size, Table, ValueError};

use super::scope::PlaceholderScope;
use super::take;
use super::template::{Lookup, StepTemplate};

/// What a placeholder begins with that names a value of the checked response.
const TAKEN: &str = "taken.";

/// One value, or a list of them.
#[derive(Clone, Debug)]
pub(super) struct OneOrMore<T>(pub Vec<T>);

impl<T: FromValue> OneOrMore<T> {
    /// The values of a setting; none if it is not set.
    pub(super) fn read(table: &Table<'_>, key: &str) -> Vec<T> {
        table.get::<OneOrMore<T>>(key).map_or(Vec::new(), |values| values.0)
    }
}

impl<T: FromValue> FromValue for OneOrMore<T> {
    fn kind() -> String {
        format!("{}, or a list of them", T::kind())
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        let several = || Vec::<T>::from_value(item).map_err(|_| ValueError::kind::<Self>(item));
        T::from_value(item).map(|one| vec![one]).or_else(|_| several()).map(OneOrMore)
    }

    fn literal(&self) -> String {
        self.0.literal()
    }
}

/// One table of `check`, or `until`.
#[derive(Clone, Debug)]
pub(super) struct Check {
    pub statuses: Option<Vec<u16>>,
    /// `text` and `not_text`.
    texts: Vec<(&'static str, Vec<StepTemplate>)>,
    /// `json` and `includes`: the values by their pointers.
    json: Vec<(&'static str, Vec<(String, StepTemplate)>)>,
    /// The settings without placeholders, in the form that the client reads.
    fixed: Vec<(&'static str, Datum)>,
    /// The placeholders like `taken.id`, which the client fills in.
    deferred: Vec<String>,
}

impl Check {
    /// `takes` names the values that the step extracts before this check is applied.
    pub(super) fn from_plan(table: &Table<'_>, scope: &PlaceholderScope, takes: &[String]) -> Check {
        let mut deferred = Vec::from_iter(takes.iter().map(|name| format!("{TAKEN}{name}")));
        deferred.retain(|name| scope.data_of(name).is_none());
        let mut scope = scope.clone();
        scope.add(&deferred);
        let texts = ["text", "not_text"].map(|key| {
            let texts = Vec::from_iter(OneOrMore::<String>::read(table, key).iter().map(|it| StepTemplate::plain(it)));
            texts.iter().for_each(|text| scope.check(table, key, text));
            (key, texts)
        });
        let json = ["json", "includes"].map(|key| {
            let values = by_pointer(table, key).into_iter().map(|(pointer, it)| (pointer, StepTemplate::plain(&it.0)));
            let values = Vec::from_iter(values);
            values.iter().for_each(|(_, expected)| scope.check(table, key, expected));
            (key, values)
        });
        let json = json.into_iter().filter(|(_, values)| !values.is_empty()).collect();
        let patterns = by_pointer(table, "json_regex");
        patterns.values().for_each(|pattern| _ = take::regex_groups(table, "json_regex", &pattern.0));
        let encoded = patterns.iter().map(|(pointer, pattern)| (pointer.as_str(), Datum::from(&*pattern.0)));
        let mut fixed = Vec::from_iter((!patterns.is_empty()).then(|| ("json_regex", Datum::map(encoded))));
        for key in ["present", "absent"] {
            let pointers = OneOrMore::<String>::read(table, key);
            for pointer in pointers.iter().filter(|pointer| !pointer.starts_with('/')) {
                table.error(key, format!("`{pointer}` is not a JSON pointer"), format!("write `/{pointer}`"));
            }
            fixed.extend((!pointers.is_empty()).then(|| (key, Datum::list(pointers.iter().map(|it| (&**it).into())))));
        }
        for key in ["min_size", "max_size"] {
            fixed.extend(table.get::<Size>(key).map(|size| (key, i64::try_from(size.0).unwrap_or(i64::MAX).into())));
        }
        for key in ["regex", "not_regex"] {
            let patterns = OneOrMore::<String>::read(table, key);
            patterns.iter().for_each(|pattern| _ = take::regex_groups(table, key, pattern));
            fixed.extend((!patterns.is_empty()).then(|| (key, Datum::list(patterns.iter().map(|it| (&**it).into())))));
        }
        fixed.extend(take::source(table));
        fixed.extend(table.get::<Duration>("within").map(|limit| ("within_ns", (limit.as_nanos() as i64).into())));
        let statuses = table.get::<OneOrMore<u16>>("status").map(|statuses| statuses.0);
        let texts = texts.into_iter().filter(|(_, texts)| !texts.is_empty()).collect();
        let mut check = Check { statuses, texts, json, fixed, deferred: Vec::new() };
        deferred.retain(|name| check.templates().flat_map(StepTemplate::placeholders).any(|it| it == name));
        let arguments = check.templates().flat_map(StepTemplate::calls).flat_map(|call| &call.arguments);
        if let Some(name) =
            arguments.flat_map(StepTemplate::placeholders).find(|it| deferred.iter().any(|name| name == it))
        {
            table.error("", format!("a function cannot use `{{{name}}}`"), "compute with the value in a later step");
        }
        check.fixed.extend((!deferred.is_empty()).then(|| ("uses_taken", 1u32.into())));
        check.deferred = deferred;
        check
    }

    pub(super) fn templates(&self) -> impl Iterator<Item = &StepTemplate> {
        let values = self.json.iter().flat_map(|(_, values)| values).map(|(_, expected)| expected);
        self.texts.iter().flat_map(|(_, texts)| texts).chain(values)
    }

    /// Encodes the check for the client, except for the statuses.
    pub(super) fn describe(&self, lookup: Lookup<'_, '_>) -> Vec<(&'static str, Datum)> {
        let taken = |name: &str| self.deferred.iter().any(|it| it == name).then(|| Datum::from(&name[TAKEN.len()..]));
        let pieces = |text: &StepTemplate| {
            let is_deferred = !self.deferred.is_empty() && text.placeholders().any(|name| taken(name).is_some());
            is_deferred.then(|| Datum::map([("with_taken", text.render_pieces(lookup, taken))]))
        };
        let render = |text: &StepTemplate| pieces(text).unwrap_or_else(|| Datum::from(&*text.render(lookup)));
        let value = |text: &StepTemplate| pieces(text).unwrap_or_else(|| text.value(lookup));
        let texts = self.texts.iter().map(|(key, texts)| match &texts[..] {
            [text] => (*key, render(text)),
            texts => (*key, Datum::list(texts.iter().map(render))),
        });
        let mut fields = Vec::from_iter(texts.chain(self.fixed.iter().cloned()));
        for (key, values) in &self.json {
            fields.push((key, Datum::map(values.iter().map(|(pointer, it)| (pointer.as_str(), value(it))))));
        }
        fields
    }
}

/// Reads a table whose keys are JSON pointers.
fn by_pointer(table: &Table<'_>, key: &str) -> BTreeMap<String, Scalar> {
    let values = table.get::<BTreeMap<String, Scalar>>(key).unwrap_or_default();
    for pointer in values.keys().filter(|pointer| !pointer.starts_with('/')) {
        table.error(key, format!("`{pointer}` is not a JSON pointer"), format!("write `\"/{pointer}\" = ...`"));
    }
    values
}

/// The statuses that all checks of a step allow; `None` if no check has any.
pub(super) fn common_statuses(table: &Table<'_>, checks: &[Check]) -> Option<Vec<u16>> {
    let lists = checks.iter().filter_map(|check| check.statuses.clone());
    let common = lists.reduce(|common, other| common.into_iter().filter(|it| other.contains(it)).collect())?;
    if common.is_empty() && checks.len() > 1 {
        table.error("check", "no status passes all of these checks", "list the statuses in one of them");
    }
    Some(common)
}

/// Statuses in the form that the client reads.
pub(super) fn status_list(statuses: &[u16]) -> Datum {
    Datum::list(statuses.iter().map(|status| Datum::from(u32::from(*status))))
}

/// A request that is repeated until a check holds.
#[derive(Clone, Debug)]
pub(super) struct Poll {
    pub until: Check,
    pub every: Duration,
    pub max_tries: u32,
}

impl Poll {
    pub(super) fn from_plan(table: &Table<'_>, scope: &PlaceholderScope) -> Option<Poll> {
        let every = table.get("every");
        let max_tries = table.get::<u32>("max_tries");
        let Some(until) = table.table("until") else {
            for key in ["every", "max_tries"].into_iter().filter(|key| table.keys().contains(key)) {
                table.error(key, format!("`{key}` is for polling"), "add `until = { status = 200 }`, or take it out");
            }
            return None;
        };
        if until.keys().is_empty() {
            table.error("until", "`until` checks nothing", "write it like `{ json = { \"/state\" = \"done\" } }`");
        }
        if max_tries == Some(0) {
            table.error("max_tries", "a poll needs at least one try", "choose 1 or more");
        }
        if table.keys().contains(&"means") {
            let help = "read again in the next step";
            table.error("means", "a poll is many requests, so it cannot be one operation", help);
        }
        let until = Check::from_plan(&until, scope, &[]);
        Some(Poll { until, every: every.unwrap_or(Duration::from_secs(1)), max_tries: max_tries.unwrap_or(20) })
    }
}
