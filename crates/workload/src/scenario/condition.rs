//! The conditions of `if` and `while`: two values and a comparison, as in `{role} == admin`.

use std::cmp::Ordering;

use history::Datum;
use plan::Table;

use super::template::{Lookup, StepTemplate, plain_text};

/// Longer operators precede their prefixes (`<=` before `<`), so that the longer one matches.
const OPERATORS: [&str; 8] = ["==", "!=", "<=", ">=", "<", ">", " not contains ", " contains "];

/// One comparison.
#[derive(Clone, Debug)]
pub(super) struct Condition {
    /// Its text in the plan.
    pub text: String,
    pub sides: [StepTemplate; 2],
    operator: &'static str,
}

impl Condition {
    /// Reads the text of the setting `key`.
    pub(super) fn from_plan(table: &Table<'_>, key: &str, text: &str) -> Option<Condition> {
        let found = OPERATORS.iter().filter_map(|operator| Some((text.find(operator)?, *operator)));
        let Some((at, operator)) = found.min_by_key(|(at, _)| *at) else {
            let help =
                "compare two values, as in `{role} == admin`, with ==, !=, <, <=, >, >=, contains or not contains";
            table.error(key, format!("`{text}` is not a condition"), help);
            return None;
        };
        let left = text[..at].trim();
        let right = text[at + operator.len()..].trim();
        let is_compound = ["&&", "||", "==", "!="].iter().any(|word| right.contains(word)) || right.starts_with('=');
        if is_compound && unquoted(right) == right {
            let help = "write a list of conditions if all must hold, or put the right side in quotes";
            table.error(key, format!("`{text}` is more than one comparison"), help);
        }
        let sides = [left, right].map(|side| StepTemplate::plain(unquoted(side)));
        if sides.iter().all(|side| side.is_literal()) && left != right {
            table.warning(key, format!("`{text}` has no placeholder"), "write a value in braces: `{role}`");
        }
        Some(Condition { text: text.to_string(), sides, operator: operator.trim() })
    }

    /// Whether it holds for these values. A value that is missing is an empty text.
    pub(super) fn holds(&self, lookup: Lookup<'_, '_>) -> bool {
        let [left, right] = self.sides.each_ref().map(|side| side.value(lookup));
        let order = || compare(&plain_text(&left), &plain_text(&right));
        match self.operator {
            "contains" => contains(&left, &right),
            "not contains" => !contains(&left, &right),
            "==" => order().is_eq(),
            "!=" => order().is_ne(),
            "<" => order().is_lt(),
            "<=" => order().is_le(),
            ">" => order().is_gt(),
            _ => order().is_ge(),
        }
    }

    /// Formats it with its values filled in.
    pub(super) fn render(&self, lookup: Lookup<'_, '_>) -> String {
        let [left, right] = self.sides.each_ref().map(|side| side.render(lookup));
        format!("`{left}` {} `{right}`", self.operator)
    }
}

fn unquoted(text: &str) -> &str {
    ['"', '\''].iter().find_map(|quote| text.strip_prefix(*quote)?.strip_suffix(*quote)).unwrap_or(text)
}

fn contains(haystack: &Datum, needle: &Datum) -> bool {
    let needle = plain_text(needle);
    match haystack {
        Datum::List(items) => items.iter().any(|item| compare(&plain_text(item), &needle).is_eq()),
        _ => plain_text(haystack).contains(&needle),
    }
}

/// Compares as integers, else as floats, else as text. Floats alone cannot tell large ids apart.
fn compare(left: &str, right: &str) -> Ordering {
    let as_integers = || Some(left.parse::<i128>().ok()?.cmp(&right.parse().ok()?));
    let float = |text: &str| text.parse::<f64>().ok().filter(|number| number.is_finite());
    as_integers().or_else(|| float(left)?.partial_cmp(&float(right)?)).unwrap_or_else(|| left.cmp(right))
}
