//! `require`: conditions on the figures of a case's results, like `elections >= 3`.

use std::cmp::Ordering;

use plan::{FromValue, Item, ValueError};
use serde_json::Value;

/// Each operator, and the orderings of measured and wanted value that satisfy it.
const OPERATORS: [(&str, &[Ordering]); 6] = [
    (">=", &[Ordering::Greater, Ordering::Equal]),
    ("<=", &[Ordering::Less, Ordering::Equal]),
    ("==", &[Ordering::Equal]),
    ("!=", &[Ordering::Less, Ordering::Greater]),
    (">", &[Ordering::Greater]),
    ("<", &[Ordering::Less]),
];

/// A comparison of the values at a dotted path with a constant. `*` in the path stands for every
/// element, and a list counts as its length.
#[derive(Clone, Debug)]
pub struct Condition {
    text: String,
    pub(crate) path: String,
    accepted: &'static [Ordering],
    expected: Value,
}

impl Condition {
    /// Reads a text such as `elections >= 3`.
    pub fn parse(text: &str) -> Option<Condition> {
        let split = |(operator, accepted): &(&str, &'static [Ordering])| Some((text.split_once(operator)?, *accepted));
        let ((path, expected), accepted) = OPERATORS.iter().find_map(split)?;
        let expected: Value = serde_json::from_str(expected).ok()?;
        compare(&expected, &expected)?;
        Some(Condition { text: text.into(), path: path.trim().into(), accepted, expected })
    }

    /// Returns the measured values as text; `Err` if the condition fails or the path is missing.
    pub fn check(&self, results: &Value) -> Result<String, String> {
        let values = self
            .path
            .split('.')
            .fold(vec![results], |values, key| values.into_iter().flat_map(|value| children(value, key)).collect());
        let count = |value: &Value| value.as_array().map_or_else(|| value.clone(), |items| items.len().into());
        let values: Vec<Value> = values.into_iter().map(count).collect();
        if values.is_empty() {
            return Err(format!("`{}` is required, but the results have no `{}`", self.text, self.path));
        }
        let shown = values.iter().map(Value::to_string).collect::<Vec<_>>().join(", ");
        let holds = |value| compare(value, &self.expected).is_some_and(|order| self.accepted.contains(&order));
        if values.iter().all(holds) {
            Ok(format!("{} = {shown}", self.path))
        } else {
            Err(format!("`{}` is required, but it is {shown}", self.text))
        }
    }
}

fn children<'v>(value: &'v Value, key: &str) -> Vec<&'v Value> {
    match value {
        Value::Array(items) if key == "*" => items.iter().collect(),
        Value::Object(fields) if key == "*" => fields.values().collect(),
        Value::Array(items) => key.parse().ok().and_then(|index: usize| items.get(index)).into_iter().collect(),
        _ => value.get(key).into_iter().collect(),
    }
}

fn compare(a: &Value, b: &Value) -> Option<Ordering> {
    match (a, b) {
        (Value::Bool(a), Value::Bool(b)) => Some(a.cmp(b)),
        (Value::String(a), Value::String(b)) => Some(a.cmp(b)),
        _ => a.as_f64()?.partial_cmp(&b.as_f64()?),
    }
}

impl FromValue for Condition {
    fn kind() -> String {
        "a condition like `elections >= 3`".into()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        let help = "compare a field of `results.json` with a number, `true`, `false` or a \"string\": `elections >= 3`";
        let text = String::from_value(item)?;
        Condition::parse(&text).ok_or_else(|| ValueError::new(item, format!("`{text}` is no condition"), help))
    }

    fn literal(&self) -> String {
        self.text.literal()
    }
}
