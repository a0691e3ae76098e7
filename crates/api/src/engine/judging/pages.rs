//! The text that a page shows, and whether two responses say the same.

use std::collections::{BTreeMap, BTreeSet};

use import::html::lines;
use import::openapi::has_word;
use import::values::{bare_path, is_variable, without_origin};
use serde_json::{Value, json};

use super::answers::{ApiResponse, FAILURE_WORDS, admits_failure, lacks_result};
use super::observation::Reading;
use super::view::ViewKind;
use crate::engine::text::renamed;

/// In an envelope, these take the place of the status.
const CODE_FIELDS: [&str; 3] = ["code", "errno", "status"];
/// Between the lines of a page that have one shape.
pub(super) const LINE_SEPARATOR: &str = " | ";
/// A word this long with digits and letters is an id.
const MIN_ID_BYTES: usize = 6;

/// A line without its numbers and ids.
pub(crate) fn line_shape(line: &str) -> String {
    Vec::from_iter(line.split(' ').map(|word| if is_variable(word) { "#" } else { word })).join(" ")
}

/// The lines of a page of which another page has not even the shape.
pub(crate) fn own_lines(page: &str, other: &str) -> Vec<String> {
    let shapes = BTreeSet::from_iter(lines(other).iter().map(|line| line_shape(line)));
    lines(page).into_iter().filter(|line| !shapes.contains(&line_shape(line))).collect()
}

/// In HTML each shape of a line is a field, so that one line can be masked.
pub(crate) fn reading(step: &str, response: &ApiResponse) -> Reading {
    if !response.is_success() {
        return Reading { view: ViewKind::Read.of(step), error: Some(response.status), found: Vec::new() };
    }
    let mut by_shape: BTreeMap<String, Vec<String>> = BTreeMap::new();
    if response.json.is_null() {
        lines(&response.text).iter().for_each(|line| by_shape.entry(line_shape(line)).or_default().push(stable(line)));
    }
    // The judge reads the names of fields, so the words of a line must not be one.
    let field = |(shape, mut lines): (String, Vec<String>)| {
        lines.sort();
        (format!("line {:x}", base::Fingerprint::of(&shape)), json!(lines.join(LINE_SEPARATOR)))
    };
    let value = if response.json.is_null() { by_shape.into_iter().map(field).collect() } else { response.json.clone() };
    Reading { view: ViewKind::Read.of(step), error: None, found: vec![value] }
}

/// A line without times of day and random ids.
fn stable(line: &str) -> String {
    // A footer may say how long the page took.
    if has_word(line, &["ms", "seconds", "queries"]) {
        return line_shape(line);
    }
    let is_time = |word: &str| word.trim_matches(':').contains(':');
    let is_id = |word: &str| word.len() >= MIN_ID_BYTES && word.contains(char::is_alphabetic);
    let words =
        line.split(' ').map(|word| if is_variable(word) && (is_time(word) || is_id(word)) { "…" } else { word });
    Vec::from_iter(words).join(" ")
}

/// Whether a response has the outcome of the usual one. Forms and GraphQL refuse with 200, or by a redirect.
pub(crate) fn has_same_outcome(response: &ApiResponse, usual: &ApiResponse) -> bool {
    let has_same_target = match (response.redirect(), usual.redirect()) {
        (Some(one), Some(other)) => is_same_page(one, other),
        _ => true,
    };
    let is_refusal =
        |it: &ApiResponse| has_errors(&it.json) || (it.text.starts_with("<?xml") && it.text.contains("<fault>"));
    // The usual answer may itself sound like a failure, as that of a cancellation does.
    let lists_errors = |it: &ApiResponse| it.json["errors"].get(0).is_some();
    let signs = |it: &ApiResponse| [is_refusal(it), lists_errors(it)];
    let has_same_errors = usual.text.is_empty() || signs(response) == signs(usual);
    let has_same_code = |name: &&str| {
        let [code, usual] = [response, usual].map(|it| it.json[*name].as_i64());
        code == usual || !matches!(usual, Some(0 | 1 | 200))
    };
    response.status == usual.status
        && CODE_FIELDS.iter().all(has_same_code)
        && has_same_target
        && has_same_errors
        && !lacks_result(response, &[usual])
}

fn is_same_page(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|url| Vec::from_iter(bare_path(without_origin(url)).split('/')));
    // A random id may lack digits, but keeps its length.
    let is_other_id =
        |a: &str, b: &str| is_variable(a) && (is_variable(b) || (a.len() == b.len() && a.len() >= MIN_ID_BYTES));
    let is_numbered = |a: &str, b: &str| !b.is_empty() && a.starts_with(b) && is_variable(a);
    let agree = |(a, b): (&&str, &&str)| {
        a == b || is_other_id(a, b) || is_other_id(b, a) || is_numbered(a, b) || *a == renamed(b)
    };
    one.len() == other.len() && one.iter().zip(&other).all(agree)
}

pub(crate) fn has_errors(body: &Value) -> bool {
    let is_set =
        |value: &Value| ![json!(null), json!(false), json!(0), json!(""), json!([]), json!({})].contains(value);
    let is_error =
        |(name, value): (&String, &Value)| (has_word(name, FAILURE_WORDS) && is_set(value)) || has_errors(value);
    match body {
        Value::Object(fields) => admits_failure(body) || fields.iter().any(is_error),
        // A batch of GraphQL or JSON-RPC.
        Value::Array(items) => items.iter().any(|item| is_set(&item["errors"]) || is_set(&item["error"])),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_cancellation_is_unlike_one_that_has_worked() {
        let bodies = [r#"{"data":{"cancel":{"status":"CANCELED"}}}"#, r#"{"data":{"cancel":null},"errors":["lost"]}"#];
        let [worked, failed] = bodies.map(|body| ApiResponse::from_parts(200, String::new(), body.into()));
        assert!(has_same_outcome(&worked, &worked) && !has_same_outcome(&failed, &worked));
    }

    #[test]
    fn a_page_is_its_visible_lines() {
        let page = "<script>if (a<b) x('<p>')</script><h1>Tea &amp;\n cake</h1><tr><td>Pot<td><b>2</b> left</tr>";
        assert_eq!(lines(page), ["Tea & cake", "Pot 2 left"]);
        assert_eq!(own_lines("<p>Pot 1 left<p>Try again", page), ["Try again"]);
    }

    #[test]
    fn times_and_ids_in_a_line_do_not_count() {
        assert_eq!(stable("Order a1b2c3d4 at 10:15, 2 items"), "Order … at … 2 items");
        assert_eq!(["In 15 ms", "0.2 seconds", "12 queries"].map(stable), ["In # ms", "# seconds", "# queries"]);
    }

    #[test]
    fn refusals_with_a_good_status_have_another_outcome() {
        let response = |text: &str| match text.strip_prefix("to ") {
            Some(location) => ApiResponse::from_parts(302, format!("Location: {location}"), String::new()),
            None => ApiResponse::from_parts(200, String::new(), text.into()),
        };
        for (usual, other, is_same) in [
            ("to /orders/7", "to http://shop/orders/8?new", true),
            ("to /checkout/done", "to /checkout/address", false),
            ("to /", "to /login", false),
            ("<?xml?><params>", "<?xml?><fault>", false),
            ("to /orders/7", "to /orders/new", false),
            ("to /pay", "to /pay-failed", false),
            ("to /p/tea", "to /p/tea-2", true),
            ("to /u/ann", "to /u/annb", true),
            (r#"{"code":200,"msg":"ok"}"#, r#"{"code":500,"msg":"busy"}"#, false),
            (r#"[{"data":1}]"#, r#"[{"errors":[1]}]"#, false),
            ("to /orders/7", "<p>Sold out", false),
            (r#"{"data":{"pay":{"id":1}}}"#, r#"{"data":{"pay":{"id":2}}}"#, true),
            (r#"{"data":{"pay":{"id":1}}}"#, r#"{"data":{"pay":null},"errors":[{}]}"#, false),
            (r#"{"data":{"pay":{"userErrors":[]}}}"#, r#"{"data":{"pay":{"userErrors":["paid"]}}}"#, false),
        ] {
            assert_eq!(has_same_outcome(&response(other), &response(usual)), is_same, "{other}");
        }
    }
}
