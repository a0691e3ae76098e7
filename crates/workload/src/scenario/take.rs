//! Reads `take` of a scenario step, which extracts a value from the response by JSON pointer,
//! CSS selector, regular expression, header, cookie or surrounding text.

use history::Datum;
use plan::secret::is_secret_name;
use plan::template::is_name;
use plan::{Scalar, Table};

use super::template::typed;

/// The sorted names of the values that a step extracts.
pub(super) fn names(step: &Table<'_>) -> Vec<String> {
    let mut names = Vec::from_iter(step.section("take").keys().into_iter().map(str::to_string));
    names.sort();
    names
}

/// Reads `take` of a step, into the form that the client reads: `{"t": ["json", "/token"]}`.
pub(super) fn from_plan(step: &Table<'_>) -> Datum {
    let table = step.section("take");
    let read = |name: &String| {
        if !is_name(name) {
            table.error(name, format!("`{name}` cannot be written in braces"), "take letters, digits, `_` and `-`");
        }
        let extractor = if table.has_tables(name) {
            long_form(&table.section(name), name)
        } else {
            short_form(&table, name, name, &table.get::<String>(name)?)
        };
        Some((Datum::from(&**name), extractor?))
    };
    Datum::map(names(step).iter().filter_map(read))
}

/// Reads `{ css = "a", attribute = "href", match = 2 }`. The options follow the extractor as a map.
fn long_form(table: &Table<'_>, name: &str) -> Option<Datum> {
    let kinds = ["json", "css", "regex", "header", "cookie", "text"];
    let found = Vec::from_iter(kinds.into_iter().filter_map(|kind| Some((kind, table.get::<String>(kind)?))));
    let [(kind, text)] = &found[..] else {
        let help = format!("write one of {}", kinds.join(", "));
        table.error("", format!("`{name}` needs one place to be taken from"), help);
        table.give_up();
        return None;
    };
    let mut options = Vec::from_iter(table.get::<Scalar>("default").map(|default| ("default", typed(&default.0))));
    options.extend((table.get("optional") == Some(true)).then(|| ("optional", 1u32.into())));
    options.extend((table.get("allow_null") == Some(false)).then(|| ("not_null", 1u32.into())));
    options.extend(read_match(table).map(|choice| ("match", choice)));
    let extractor = match *kind {
        "css" => css(table, kind, text, &table.get::<String>("attribute").unwrap_or_default())?,
        "regex" => {
            let groups = regex_groups(table, kind, text);
            let group = table.get::<u32>("group");
            if let Some((groups, group)) = groups.zip(group).filter(|(groups, group)| *group as usize > *groups) {
                let help = format!("it has {groups} in parentheses, and 0 is the whole match");
                table.error("group", format!("the regular expression has no group {group}"), help);
            }
            options.extend(group.map(|group| ("group", group.into())).into_iter().chain(source(table)));
            ["regex".into(), (&**text).into()].into()
        }
        "json" if text.is_empty() => short_form(table, kind, name, "body")?,
        "json" => short_form(table, kind, name, text)?,
        _ => short_form(table, kind, name, &format!("{kind} {text}"))?,
    };
    Some(Datum::list(extractor.items().iter().cloned().chain((!options.is_empty()).then(|| Datum::map(options)))))
}

fn read_match(table: &Table<'_>) -> Option<Datum> {
    let Scalar(choice) = table.get("match")?;
    if !(matches!(&*choice, "random" | "all") || choice.parse::<u32>().is_ok_and(|number| number > 0)) {
        table.error("match", format!("`{choice}` is no match"), "write a number from 1 on, `\"random\"` or `\"all\"`");
    }
    Some(typed(&choice))
}

/// Reads `in`, as the field that the client reads.
pub(super) fn source(table: &Table<'_>) -> Option<(&'static str, Datum)> {
    table.choice("in", &[("body", false), ("headers", true)])?.then(|| ("in", "headers".into()))
}

/// How many groups a regular expression has. Reports it if it is invalid.
pub(super) fn regex_groups(table: &Table<'_>, key: &str, pattern: &str) -> Option<usize> {
    let help = "look-around, back-references, Unicode classes and placeholders are not supported";
    let report = |error| table.error(key, format!("`{pattern}` is not a regular expression: {error}"), help);
    regex::Regex::new(pattern).map_err(report).ok().map(|regex| regex.captures_len() - 1)
}

fn css(table: &Table<'_>, key: &str, selector: &str, attribute: &str) -> Option<Datum> {
    let help = "use names, `.class`, `#id`, `[name=\"value\"]`, spaces, `>`, `:not`, `:nth-child` and `:nth-of-type`";
    if let Err(error) = selector.parse::<lol_html::Selector>() {
        table.error(key, format!("`{selector}` is not a supported CSS selector: {error}"), help);
        return None;
    }
    Some(["css", selector, attribute].map(Datum::from).into())
}

/// Parses an extractor in short form, such as `css a @href`. Errors are reported at `key`.
fn short_form(table: &Table<'_>, key: &str, name: &str, text: &str) -> Option<Datum> {
    let (kind, rest) = text.split_once(' ').unwrap_or((text, ""));
    let extractor = |kind: &str, rest: &str| Some([kind.into(), rest.trim().into()].into());
    let refuse = |help: String| {
        table.error(key, format!("`{text}` does not say where `{name}` is"), help);
        None
    };
    match kind {
        "body" if rest.is_empty() => extractor("json", ""),
        "status" if rest.is_empty() => Some([Datum::from(kind)].into()),
        "header" | "cookie" if !rest.trim().is_empty() => extractor(kind, rest),
        "regex" if !rest.is_empty() => regex_groups(table, key, rest).map(|_| [kind.into(), rest.into()].into()),
        "css" => {
            let split = rest.rsplit_once(" @").filter(|(_, attribute)| !attribute.contains([']', '"', '\'']));
            let (selector, attribute) = split.unwrap_or((rest, ""));
            css(table, key, selector.trim(), attribute.trim())
        }
        "text" => match rest.split_once('*') {
            Some((before, after)) if !before.is_empty() => Some(["text".into(), before.into(), after.into()].into()),
            _ => refuse(format!(
                "write what stands around it, with a star in its place: `{name} = 'text name=\"csrf\" value=\"*\"'`"
            )),
        },
        _ if text.starts_with('/') => extractor("json", text),
        _ => {
            let pointer = text.trim_start_matches(['$', '.']).replace('.', "/");
            refuse(format!(
                "write a JSON pointer, `/{pointer}`, or `css SELECTOR`, `regex PATTERN`, `header NAME`, `cookie NAME`, `text BEFORE*AFTER`, `body`, `status`"
            ))
        }
    }
}

/// Whether the value with this name and extractor is a credential.
pub(super) fn is_secret(name: &Datum, extractor: &Datum) -> bool {
    let words: Vec<&str> = extractor.items().iter().filter_map(Datum::text).collect();
    let source = match words[..] {
        ["cookie", _] => return true,
        ["json", pointer] => pointer.rsplit('/').next().unwrap_or_default(),
        [_, header_or_before, ..] => header_or_before,
        _ => "",
    };
    is_secret_name(source) || name.text().is_some_and(is_secret_name)
}

/// The names of the values that keep what they were if they are not found.
pub(super) fn optional_names(take: &Datum) -> Vec<String> {
    let is_optional = |extractor: &Datum| extractor.items().last().is_some_and(|it| it.get("optional").is_some());
    take.pairs().iter().filter(|it| is_optional(&it.1)).filter_map(|it| it.0.text()).map(String::from).collect()
}

/// The values that have a default, with it.
pub(super) fn defaults(take: &Datum) -> impl Iterator<Item = (&str, &Datum)> {
    take.pairs().iter().filter_map(|(name, extractor)| Some((name.text()?, extractor.items().last()?.get("default")?)))
}

/// Whether this extractor needs a random number.
pub(super) fn is_random(extractor: &Datum) -> bool {
    extractor.items().last().and_then(|options| options.get("match")?.text()) == Some("random")
}
