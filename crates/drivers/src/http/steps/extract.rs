//! Takes values from a response, and applies the checks of a step to it.

use std::borrow::Cow;
use std::time::Duration;

use history::Datum;

use super::page::{self, ResponseBody};
use super::patterns::{css_matches, is_match, regex_matches};
use super::redact::Redactor;
use super::{pairs, words};
use crate::http::cookies::CookieJar;

/// The final response of a step.
pub(super) struct StepResponse<'a> {
    pub status: u16,
    /// Lines like `Name: value`.
    pub headers: &'a str,
    pub page: ResponseBody<'a>,
    pub jar: &'a CookieJar,
    /// Since the first request of the step.
    pub elapsed: Duration,
}

/// The checks that are tables of JSON pointers.
const JSON_CHECKS: [&str; 3] = ["json", "includes", "json_regex"];

/// The values that a step extracts, by name; `None` for one that was not found.
pub(super) type Taken = Vec<(Datum, Option<Datum>)>;

impl StepResponse<'_> {
    pub(super) fn take(&self, step: &Datum) -> Taken {
        let nonempty = step.get("nonempty").map_or(&[][..], Datum::items);
        let take = |(name, extractor): &(Datum, Datum)| {
            let is_acceptable = |value: &Datum| match value {
                Datum::Nil => !nonempty.contains(name) && option(extractor, "not_null").is_none(),
                _ => value.text() != Some("") || !nonempty.contains(name),
            };
            let found = self.find(extractor, step).filter(is_acceptable);
            (name.clone(), found.or_else(|| option(extractor, "default").cloned()))
        };
        pairs(step, "take").iter().map(take).collect()
    }

    fn find(&self, extractor: &Datum, step: &Datum) -> Option<Datum> {
        let choice = option(extractor, "match").unwrap_or(&Datum::Integer(1));
        let mut found = self.matches(extractor, choice.integer().map_or(usize::MAX, |number| number as usize));
        let position = match choice.text() {
            _ if found.is_empty() => return None,
            Some("all") => return Some(Datum::list(found)),
            // One number for the whole step, so that values of one row are taken together.
            Some(_) => step.get("random")?.integer()? as usize % found.len(),
            None => (choice.integer()? as usize).checked_sub(1)?,
        };
        (position < found.len()).then(|| found.swap_remove(position))
    }

    /// The values that an extractor matches: at least the first `limit`.
    fn matches(&self, extractor: &Datum, limit: usize) -> Vec<Datum> {
        let page = &self.page;
        match words(extractor)[..] {
            ["json", ""] => vec![page.whole()],
            ["json", pointer] => page.all_at(pointer),
            ["status"] => vec![u32::from(self.status).into()],
            ["header", name] => header_values(self.headers, name).map(Datum::from).collect(),
            ["cookie", name] => self.jar.newest(name).map(Datum::from).into_iter().collect(),
            ["text", before, after] => page.between(before, after).take(limit).collect(),
            ["css", selector, attribute] => {
                css_matches(selector, attribute, page.text, limit).iter().map(|text| Datum::from(&**text)).collect()
            }
            ["regex", pattern] => {
                let group = option(extractor, "group").and_then(Datum::integer).map(|group| group as usize);
                let text = if option(extractor, "in").is_some() { self.headers } else { page.text };
                regex_matches(pattern, group, text, limit).into_iter().map(Datum::from).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The first check of a step that fails, or the first value that is missing, in words.
    pub(super) fn first_mismatch(&self, step: &Datum, taken: &Taken, redactor: &Redactor) -> Option<String> {
        let others = items(step, "checks").iter().zip(items(step.recorded(), "checks"));
        let mut checks = [(step, step.recorded())].into_iter().chain(others);
        let mismatch = |(check, redacted)| {
            let real =
                |name: &Datum| taken.iter().find(|it| it.0 == *name).and_then(|it| it.1.clone()).unwrap_or_default();
            let shown = |name: &Datum| redactor.taken(name, &real(name));
            self.mismatch(&with_taken(check, &real), &with_taken(redacted, &shown), redactor)
        };
        if let Some(reason) = checks.find_map(mismatch) {
            return Some(reason);
        }
        let mut missing = pairs(step, "take").iter().zip(taken).filter(|(_, (_, value))| value.is_none());
        let ((name, extractor), _) = missing.find(|((_, extractor), _)| option(extractor, "optional").is_none())?;
        let number = option(extractor, "match").and_then(Datum::integer).map(|number| format!(" (match {number})"));
        let extractor = match words(extractor)[..] {
            ["json", pointer] => format!("value at `{pointer}`"),
            ["text", before, after] => format!("text `{before}*{after}`"),
            ["css", selector, ""] => format!("element `{selector}`"),
            ["css", selector, attribute] => format!("element `{selector}` with `{attribute}`"),
            ["regex", pattern] => format!("match of `{pattern}`"),
            ref other => other.join(" "),
        } + &number.unwrap_or_default();
        Some(format!(
            "there is no {extractor} for `{}`: {}",
            name.text().unwrap_or_default(),
            redactor.excerpt(&self.page)
        ))
    }

    /// Why a check fails, ignoring its statuses. `redacted` is the same check without secrets.
    pub(super) fn mismatch(&self, check: &Datum, redacted: &Datum, redactor: &Redactor) -> Option<String> {
        self.text_mismatch(check, redacted, redactor)
            .or_else(|| JSON_CHECKS.iter().find_map(|key| self.json_mismatch(key, check, redacted, redactor)))
            .or_else(|| self.presence_mismatch(check, redactor))
            .or_else(|| self.size_mismatch(check))
            .or_else(|| {
                let limit = Duration::from_nanos(check.get("within_ns")?.integer()? as u64);
                (self.elapsed > limit)
                    .then(|| format!("expected the answer within {limit:?}, not {:.1?}", self.elapsed))
            })
    }

    fn presence_mismatch(&self, check: &Datum, redactor: &Redactor) -> Option<String> {
        let pointers = |key| items(check, key).iter().filter_map(Datum::text);
        let is_found = |pointer: &&str| !self.page.all_at(pointer).is_empty();
        let reason = match (pointers("present").find(|it| !is_found(it)), pointers("absent").find(is_found)) {
            (Some(pointer), _) => format!("there is no value at `{pointer}`"),
            (_, Some(pointer)) => format!("there is a value at `{pointer}`"),
            _ if pointers("absent").next().is_some() && !self.page.is_json() => "the answer is not JSON".into(),
            _ => return None,
        };
        Some(format!("{reason}: {}", redactor.excerpt(&self.page)))
    }

    fn size_mismatch(&self, check: &Datum) -> Option<String> {
        let [min, max] = ["min_size", "max_size"].map(|key| check.get(key).and_then(Datum::integer));
        let size = self.page.size() as i64;
        let too_small = min.filter(|min| size < *min).map(|min| format!("expected at least {min} bytes, not {size}"));
        too_small
            .or_else(|| max.filter(|max| size > *max).map(|max| format!("expected at most {max} bytes, not {size}")))
    }

    fn text_mismatch(&self, check: &Datum, redacted: &Datum, redactor: &Redactor) -> Option<String> {
        const RULES: [(&str, bool, &str); 4] = [
            ("text", true, "does not contain"),
            ("not_text", false, "contains"),
            ("regex", true, "does not match"),
            ("not_regex", false, "matches"),
        ];
        let headers = check.get("in").map(|_| self.headers);
        RULES.into_iter().find_map(|(key, is_wanted, verb)| {
            let is_found = |text: &str| match headers {
                _ if key.ends_with("regex") => is_match(text, headers.unwrap_or(self.page.text)),
                Some(headers) => headers.contains(text),
                None => self.page.contains(text),
            };
            let fails = |text: &Datum| is_found(text.text().unwrap_or_default()) != is_wanted;
            let text = items(redacted, key).get(items(check, key).iter().position(fails)?).and_then(Datum::text);
            let text = text.unwrap_or_default();
            Some(match headers {
                Some(_) => format!("the head of the answer {verb} `{text}`"),
                None => format!("the answer {verb} `{text}`: {}", redactor.excerpt(&self.page)),
            })
        })
    }

    fn json_mismatch(&self, key: &str, check: &Datum, redacted: &Datum, redactor: &Redactor) -> Option<String> {
        pairs(check, key).iter().zip(pairs(redacted, key)).find_map(|((pointer, expected), (_, redacted))| {
            let pointer = pointer.text().unwrap_or_default();
            let found = self.page.all_at(pointer);
            let items = found.iter().flat_map(Datum::items).filter(|_| key != "json");
            let passes = |value: &Datum| match expected.text().filter(|_| key == "json_regex") {
                Some(pattern) => {
                    let text = value.text().map_or_else(|| value.to_string(), str::to_string);
                    is_match(pattern, &text)
                }
                None => page::alike(value, expected),
            };
            let found = match found.first() {
                _ if found.iter().chain(items).any(passes) => return None,
                Some(_) if redacted != expected => "another value".to_string(),
                Some(found) if is_secret_at(pointer, found) => "another value".to_string(),
                Some(found) => format!("`{}`", redactor.text(&found.to_string())),
                None => "nothing".to_string(),
            };
            Some(format!("expected `{redacted}` at `{pointer}`, found {found}"))
        })
    }
}

/// A check in which each `{"with_taken": ["text", ["name"], ...]}` is a text, with the values that the
/// same step has taken.
fn with_taken<'c>(check: &'c Datum, value_of: &dyn Fn(&Datum) -> Datum) -> Cow<'c, Datum> {
    fn fill(datum: &Datum, value_of: &dyn Fn(&Datum) -> Datum) -> Datum {
        let piece = |piece: &Datum| match piece.items().first().map_or_else(|| piece.clone(), value_of) {
            Datum::Nil => String::new(),
            value => value.text().map_or_else(|| value.to_string(), str::to_string),
        };
        match (datum.get("with_taken"), datum) {
            (Some(pieces), _) => Datum::from(&*pieces.items().iter().map(piece).collect::<String>()),
            (None, Datum::List(items)) => Datum::list(items.iter().map(|item| fill(item, value_of))),
            (None, Datum::Map(pairs)) => Datum::map(pairs.iter().map(|(key, it)| (key.clone(), fill(it, value_of)))),
            (None, scalar) => scalar.clone(),
        }
    }
    if check.get("uses_taken").is_some() { Cow::Owned(fill(check, value_of)) } else { Cow::Borrowed(check) }
}

/// The values of a header in lines like `Name: value`.
pub(super) fn header_values<'a>(lines: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    lines.split('\n').filter_map(move |line| {
        let (line_name, rest) = line.split_at_checked(name.len())?;
        rest.strip_prefix(": ").filter(|_| line_name.eq_ignore_ascii_case(name))
    })
}

/// Whether a step looks at the body of its answer.
pub(super) fn needs_body(step: &Datum) -> bool {
    let reads_body = |check: &Datum| {
        check.pairs().iter().any(|(key, _)| match key.text() {
            Some("text" | "not_text" | "regex" | "not_regex") => check.get("in").is_none(),
            key => {
                matches!(key, Some("json" | "includes" | "json_regex" | "present" | "absent" | "min_size" | "max_size"))
            }
        })
    };
    let takes_from_body = |(_, extractor): &(Datum, Datum)| {
        !matches!(extractor.items().first().and_then(Datum::text), Some("header" | "cookie" | "status"))
            && option(extractor, "in").is_none()
    };
    [step].into_iter().chain(items(step, "checks")).chain(step.get("until")).any(reads_body)
        || pairs(step, "take").iter().any(takes_from_body)
}

fn is_secret_at(pointer: &str, value: &Datum) -> bool {
    let field = pointer.rsplit('/').next().unwrap_or_default();
    value.text().is_some_and(|text| plan::secret::is_secret_field(field, text))
}

/// An option of an extractor. The options are a map at the end of its list.
fn option<'a>(extractor: &'a Datum, name: &str) -> Option<&'a Datum> {
    extractor.items().last()?.get(name)
}

/// A field that is one value or a list.
fn items<'a>(check: &'a Datum, name: &str) -> &'a [Datum] {
    match check.get(name) {
        Some(Datum::List(items)) => items,
        Some(one) => std::slice::from_ref(one),
        None => &[],
    }
}
