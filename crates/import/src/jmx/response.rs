//! Translates extractors into `take`, and assertions into `check`.

use base::escape::printable_line;
use regex::Regex;

use super::Translator;
use super::element::Element;
use super::variables::Variable;
use crate::pattern::pattern;
use crate::request::{fixed_text, literal};
use crate::toml::{Settings, Value};

/// The bits of `Assertion.test_type`.
const MATCHES: u64 = 1;
const NOT: u64 = 4;
const EQUALS: u64 = 8;
const SUBSTRING: u64 = 16;
const OR: u64 = 32;

/// The translated extractors and assertions of one sampler.
#[derive(Default)]
struct Expectations {
    take: Settings,
    /// The variables that `take` sets.
    variables: Vec<String>,
    /// The checks of the body and the time, and those of the headers.
    body: Settings,
    headers: Settings,
    /// Checks of the body that `body` has no room for.
    further: Vec<Settings>,
    statuses: Option<Vec<u64>>,
    ignores_status: bool,
    follows_redirects: bool,
}

/// Why an element has no translation.
type Untranslated = &'static str;

const HAS_VARIABLE: Untranslated = "its pattern, path, default or match number has a variable";

impl Expectations {
    fn has_status(&self) -> bool {
        self.statuses.is_some() || self.ignores_status
    }

    /// Adds a check that takes one value, or one for each JSON pointer.
    fn add(&mut self, key: &str, value: impl Into<Value>) {
        match (self.body.0.iter_mut().find(|(known, _)| known == key), value.into()) {
            (None, value) => self.body.set(key, value),
            (Some((_, Value::Table(old))), Value::Table(new)) if old.get(&new.0[0].0).is_none() => old.0.extend(new.0),
            (_, value) => self.further.push(Settings::of(key, value)),
        }
    }

    fn check(mut self) -> Option<Value> {
        let mut check = Settings::default();
        if self.has_status() {
            let mut statuses = self.statuses.unwrap_or_else(|| (200..600).collect());
            // An error fails a sample whatever its assertions say, unless one ignores the status.
            if !self.ignores_status && statuses.iter().any(|status| *status < 400) {
                statuses.retain(|status| *status < 400);
            }
            check.set("status", if let [one] = statuses[..] { one.into() } else { Value::list(statuses) });
        }
        check.0.append(&mut self.body.0);
        let headers = (!self.headers.is_empty()).then(|| self.headers.with("in", "headers"));
        let mut checks =
            Vec::from_iter([check].into_iter().filter(|it| !it.is_empty()).chain(self.further).chain(headers));
        if checks.len() > 1 { Some(Value::list(checks)) } else { checks.pop().map(Value::from) }
    }
}

pub(super) fn is_extractor(kind: &str) -> bool {
    matches!(
        kind,
        "RegexExtractor"
            | "BoundaryExtractor"
            | "HtmlExtractor"
            | "XPathExtractor"
            | "JSONPostProcessor"
            | "JSONPathExtractor"
            | "JMESPathExtractor"
    )
}

pub(super) fn is_assertion(kind: &str) -> bool {
    matches!(
        kind,
        "ResponseAssertion" | "DurationAssertion" | "SizeAssertion" | "JSONPathAssertion" | "JMESPathAssertion"
    )
}

/// The variables that an extractor sets.
fn extracted_names(element: Element<'_>) -> impl Iterator<Item = &str> {
    let refname_property = format!("{}.refname", element.kind());
    let properties = [&refname_property, "JSONPostProcessor.referenceNames", "JMESExtractor.referenceName", "VAR"];
    properties
        .map(|name| element.text(name))
        .into_iter()
        .flat_map(|it| it.split(';'))
        .map(str::trim)
        .filter(|it| !it.is_empty())
}

impl Translator<'_> {
    /// Sets `take`, `redirects` and `check` of a step. Extractors run before assertions.
    pub(super) fn expect_all(&mut self, scope: &[Element<'_>], follows_redirects: bool, settings: &mut Settings) {
        let ignores_status = scope.iter().any(|it| it.flag("Assertion.assume_success"));
        let mut expectations = Expectations { follows_redirects, ignores_status, ..Expectations::default() };
        scope.iter().filter(|it| is_extractor(it.kind())).for_each(|it| self.expect(*it, &mut expectations));
        let mut originals = Vec::new();
        for name in std::mem::take(&mut expectations.variables) {
            let taken = Variable::Placeholder(format!("taken.{}", self.plan_name(&name)));
            originals.extend(self.variables.insert(name.clone(), taken).map(|original| (name, original)));
        }
        let assertions = Vec::from_iter(scope.iter().filter(|it| is_assertion(it.kind())));
        let first = assertions.iter().rposition(|it| it.flag("Assertion.assume_success")).unwrap_or(0);
        for it in &assertions[..first] {
            let message = format!("left out: {}, as a later \"Ignore Status\" clears its failure", it.label());
            self.draft.notes.info(it.line(), message);
        }
        assertions[first..].iter().for_each(|it| self.expect(**it, &mut expectations));
        self.variables.extend(originals.into_iter().rev());
        if !expectations.take.is_empty() {
            settings.set("take", expectations.take.clone());
            self.draft.workload.set("take_on_error", true);
        }
        // A step that checks the status follows no redirects by default.
        if expectations.has_status() || !follows_redirects {
            settings.set("redirects", follows_redirects);
        }
        expectations.check().into_iter().for_each(|check| settings.set("check", check));
    }

    /// Adds an extractor or an assertion.
    fn expect(&mut self, element: Element<'_>, expectations: &mut Expectations) {
        let scope = [element.text("Sample.scope"), element.text("Assertion.scope"), element.text("SUBJECT")];
        // A redirect has no JSON, but the last response counts twice.
        let is_one_json_value = element.kind() == "JSONPostProcessor"
            && element.text("JSONPostProcessor.match_numbers").split(';').all(|it| matches!(it.trim(), "" | "0" | "1"));
        if scope.contains(&"all") && expectations.follows_redirects && !is_one_json_value {
            self.differs(element, "it sees the last response, and not the redirects before it");
        }
        let result = match element.kind() {
            kind if is_extractor(kind) && extracted_names(element).next().is_none() => {
                return self.draft.notes.info(element.line(), "left out: extractors that name no variable");
            }
            _ if scope.iter().any(|it| matches!(*it, "variable" | "children" | "VAR")) => {
                Err("it applies to a variable or to sub-samples")
            }
            "ResponseAssertion" => self.response_assertion(element, expectations),
            "JSONPathAssertion" | "JMESPathAssertion" => self.json_assertion(element, expectations),
            "SizeAssertion" => self.size_assertion(element, expectations),
            "DurationAssertion" => {
                let ms = self.count(element, "DurationAssertion.duration").filter(|ms| *ms > 0);
                ms.into_iter().for_each(|ms| expectations.add("within", Value::duration(ms)));
                Ok(())
            }
            "RegexExtractor" | "BoundaryExtractor" | "HtmlExtractor" => self.text_extractor(element, expectations),
            "XPathExtractor" => self.xpath_extractor(element, expectations),
            _ => self.json_extractor(element, expectations),
        };
        if let Err(reason) = result {
            self.draft.notes.not_translated(element.line(), format!("{}: {reason}", element.label()));
            self.lose_assertions(element);
        }
    }

    /// Records the assertions at and below an element that the plan lacks, so that its runs do not pass without them.
    pub(super) fn lose_assertions(&mut self, element: Element<'_>) {
        let all = std::iter::once(element).chain(element.descendants());
        let assertions = all.filter(|it| it.kind().ends_with("Assertion"));
        // The name stands in backticks in reports, and braces would make it a template.
        let name = |it: Element<'_>| printable_line(&it.label()).replace(['`', '{', '}'], "");
        self.draft.untranslated_assertions.extend(assertions.map(name));
    }

    pub(super) fn differs(&mut self, element: Element<'_>, difference: &str) {
        self.draft.notes.approximate(element.line(), format!("{}: {difference}", element.label()));
    }

    fn text_extractor(&mut self, element: Element<'_>, expectations: &mut Expectations) -> Result<(), Untranslated> {
        let raw = |name: &str| element.text(&format!("{}.{name}", element.kind()));
        let settings = ["expr", "attribute", "lboundary", "rboundary", "match_number", "default"];
        let settings = settings.map(|name| self.fixed(raw(name), element.line()));
        let [Some(selector), Some(attribute), Some(left), Some(right), Some(number), Some(default)] = settings else {
            return Err(HAS_VARIABLE);
        };
        let selector = with_quoted_values(&selector);
        if selector.contains("tbody") {
            self.differs(element, "`tbody` matches only where the page spells it out");
        }
        let mut extractor = match element.kind() {
            "HtmlExtractor" if !is_supported_selector(&selector) => {
                return Err("its selector has `+`, `~` or a pseudo-class");
            }
            "HtmlExtractor" if attribute.is_empty() => Settings::of("css", selector),
            "HtmlExtractor" => Settings::of("css", selector).with("attribute", attribute),
            "BoundaryExtractor" => {
                let [left, right] = [left, right].map(|text| regex::escape(&text));
                let start = if left.is_empty() { "^" } else { &left };
                Settings::of("regex", format!("(?s){start}(.*{}){right}", if right.is_empty() { "" } else { "?" }))
            }
            _ => Settings::of("regex", self.regex(raw("regex"), element.line())?),
        };
        let name = extracted_names(element).next().unwrap_or_default();
        let pattern =
            extractor.get("regex").and_then(|it| if let Value::Text(it) = it { Regex::new(it).ok() } else { None });
        let groups = pattern.as_ref().map_or(0, Regex::captures_len);
        let group = match raw("template").trim().strip_prefix('$').and_then(|it| it.strip_suffix('$')?.parse().ok()) {
            _ if element.kind() != "RegexExtractor" => 1,
            group => {
                group.filter(|group| *group < groups).ok_or("its template is not one of its groups, like `$1$`")?
            }
        };
        match raw("useHeaders") {
            "" | "false" => {}
            "unescaped" => self.differs(element, "HTML entities are not decoded"),
            "true" if pattern.as_ref().is_some_and(|it| it.as_str().contains("HTTP")) => {
                return Err("it reads the status line");
            }
            "true" => extractor.set("in", "headers"),
            "code" => return self.take_status(name, pattern.map(|it| (it, group)), expectations),
            _ => return Err("it reads neither the body, the headers nor the status of the response"),
        }
        let with_group =
            |group: usize| if group == 1 { extractor.clone() } else { extractor.clone().with("group", group as u64) };
        // Without a default, a miss leaves the variable as it is.
        let default = Some(&*default).filter(|it| !it.is_empty() || raw("default_empty_value") == "true");
        self.take(element, name, with_group(group), (&number, default), expectations);
        for group in (0..groups).filter(|_| element.kind() == "RegexExtractor" && !number.trim().starts_with('-')) {
            let name = format!("{name}_g{group}");
            if self.survey.used.contains(&name) {
                // A miss removes the variables of the groups.
                self.take(element, &name, with_group(group), (&number, Some(&format!("${{{name}}}"))), expectations);
            }
        }
        Ok(())
    }

    /// With the match number -1, its default, it also sets the variable itself, to the first match.
    fn xpath_extractor(&mut self, element: Element<'_>, expectations: &mut Expectations) -> Result<(), Untranslated> {
        let settings = ["xpathQuery", "matchNumber", "default"].map(|it| element.text(&format!("XPathExtractor.{it}")));
        let [Some(query), Some(number), Some(default)] = settings.map(|it| self.fixed(it, element.line())) else {
            return Err(HAS_VARIABLE);
        };
        let extractor = css_of_xpath(query.trim()).filter(|_| element.flag("XPathExtractor.tolerant"));
        let extractor = extractor.ok_or("it is no query of HTML like `//input[@name='a']/@value`")?;
        let name = extracted_names(element).next().unwrap_or_default();
        if number.trim().parse::<u32>().is_ok() {
            self.take(element, name, extractor, (&number, Some(&default)), expectations);
        } else {
            self.take(element, name, extractor.clone(), ("1", Some(&default)), expectations);
            self.take(element, name, extractor, ("-1", None), expectations);
        }
        Ok(())
    }

    fn take_status(
        &mut self,
        name: &str,
        pattern: Option<(Regex, usize)>,
        expectations: &mut Expectations,
    ) -> Result<(), Untranslated> {
        let (pattern, group) = pattern.ok_or("it has no pattern")?;
        let is_whole = |status: String| {
            pattern.captures(&status).and_then(|it| it.get(group)).is_some_and(|it| it.as_str() == status)
        };
        if !(200..600).map(|status| status.to_string()).all(is_whole) {
            return Err("it takes only a part of the status, or only some statuses");
        }
        // Without a response there is no status, and the last one must not stay.
        if self.survey.used.contains(name) {
            self.assign(name, "");
        }
        expectations.take.set(&self.define(name, true), "status");
        expectations.variables.push(name.into());
        Ok(())
    }

    fn json_extractor(&mut self, element: Element<'_>, expectations: &mut Expectations) -> Result<(), Untranslated> {
        let texts = match element.kind() {
            "JSONPathExtractor" => ["JSONPATH", "none", "DEFAULT"].map(|name| element.text(name)),
            "JMESPathExtractor" => ["jmesPathExpr", "matchNumber", "defaultValue"]
                .map(|name| element.text(&format!("JMESExtractor.{name}"))),
            _ => ["jsonPathExprs", "match_numbers", "defaultValues"]
                .map(|it| element.text(&format!("JSONPostProcessor.{it}"))),
        };
        let [Some(paths), Some(numbers), Some(defaults)] = texts.map(|text| self.fixed(text, element.line())) else {
            return Err(HAS_VARIABLE);
        };
        let counts =
            [extracted_names(element).count(), paths.split_terminator(';').count(), defaults.split(';').count()];
        if counts.iter().any(|count| *count != counts[0]) {
            return Err("its names, paths and defaults differ in number");
        }
        let mut numbers = numbers.split(';');
        for ((name, path), default) in extracted_names(element).zip(paths.split(';')).zip(defaults.split(';')) {
            let pointer = pointer(path)?;
            let number = numbers.next().unwrap_or("0").trim();
            let is_single = !pointer.contains('*');
            // The plugin numbers all matches.
            let number = if !is_single && element.kind() == "JSONPathExtractor" { "-1" } else { number };
            if is_single && element.kind() == "JMESPathExtractor" && !matches!(number, "" | "0" | "1") {
                return Err("it picks from a list; write the path with `[*]`");
            }
            // JMeter ignores the number if there is one match.
            let number = if is_single && !number.starts_with('-') { "1" } else { number };
            let mut extractor = Settings::of("json", pointer);
            if element.kind() != "JSONPathExtractor" && !default.is_empty() {
                extractor.set("allow_null", false);
            }
            self.take(element, name, extractor, (number, Some(default)), expectations);
        }
        Ok(())
    }

    /// A miss is no error in JMeter.
    fn take(
        &mut self,
        element: Element<'_>,
        name: &str,
        mut extractor: Settings,
        (number, mut default): (&str, Option<&str>),
        expectations: &mut Expectations,
    ) {
        let mut name = name.to_string();
        match number.trim().parse::<i64>().unwrap_or(0) {
            1 => {}
            0 => extractor.set("match", "random"),
            ..0 => {
                if self.survey.used.contains(&name) && !expectations.variables.contains(&name) {
                    self.differs(element, "it sets its numbered variables, and never the one without a number");
                }
                // A loop over no matches has no pass.
                name = format!("{name}_*");
                default = Some("");
                extractor.set("match", "all");
            }
            number => extractor.set("match", number as u64),
        }
        match default {
            Some(default) => extractor.set("default", default),
            None => extractor.set("optional", true),
        }
        if default.is_none() && expectations.variables.contains(&name) {
            self.differs(element, "it replaces the earlier extractor of its variable, also if it finds nothing");
        }
        expectations.take.set(&self.define(&name, default.is_some()), extractor);
        expectations.variables.push(name);
    }

    fn regex(&mut self, pattern: &str, line: usize) -> Result<String, Untranslated> {
        let pattern = self.fixed(pattern, line).ok_or(HAS_VARIABLE)?;
        // JMeter reads a brace that begins no repetition as text, and `$` also matches before a last line break.
        let braces = pattern!(r"\\.|\{\d+,?\d*\}|\{|\$$");
        let escape = |found: &regex::Captures<'_>| match &found[0] {
            "{" => r"\{".to_string(),
            "$" if !pattern.contains("(?m") => r"\n?$".to_string(),
            escaped @ (r"\<" | r"\>") => escaped[1..].to_string(),
            other => other.to_string(),
        };
        let escaped = braces.replace_all(&pattern, escape).into_owned();
        match Regex::new(&escaped) {
            Ok(_) => Ok(escaped),
            Err(_) => Err("its pattern is invalid, or has look-around or back-references"),
        }
    }

    fn response_assertion(
        &mut self,
        element: Element<'_>,
        expectations: &mut Expectations,
    ) -> Result<(), Untranslated> {
        let kind = self.count(element, "Assertion.test_type").unwrap_or(2);
        // The typo `Asserion` is JMeter's.
        let strings = element.items(&["Asserion.test_strings"]);
        let field = element.text("Assertion.test_field");
        let line = element.line();
        if !element.items(&["Assertion.test_strings"]).is_empty() {
            self.draft
                .notes
                .info(line, "left out: `Assertion.test_strings`; JMeter reads only `Asserion.test_strings`");
        }
        // JMeter's headers begin with the status line.
        let status_line = pattern!(r"^HTTP/|^[1-5]\d\d\b|^OK$");
        let of_status_line = strings
            .iter()
            .filter(|it| field == "Assertion.response_headers" && status_line.is_match(it.value()))
            .count();
        if of_status_line > 0 && (of_status_line < strings.len() || kind & (MATCHES | EQUALS) != 0) {
            return Err("it tests the status line together with the headers");
        }
        let is_status = of_status_line > 0 || matches!(field, "Assertion.response_code" | "Assertion.response_message");
        let checks = match field {
            "Assertion.response_headers" => &mut expectations.headers,
            _ if is_status || field == "Assertion.response_data" => &mut expectations.body,
            // Without a field, it tests the URL.
            "" | "Assertion.sample_label" if strings.is_empty() => return Ok(()),
            _ => return Err("it tests neither the status, the headers nor the body of the response"),
        };
        let not = if kind & NOT == 0 { "" } else { "not_" };
        let is_choice = kind & OR != 0 && strings.len() > 1;
        let mut patterns = Vec::new();
        for text in strings.iter().map(|string| string.value()) {
            let is_text = kind & SUBSTRING != 0 || (kind & (MATCHES | EQUALS) == 0 && self.is_plain(text, line));
            if is_text && !is_status && !is_choice {
                if !text.is_empty() {
                    checks.append(&format!("{not}text"), self.template(text, line));
                }
                continue;
            }
            let pattern = match kind & (SUBSTRING | EQUALS) {
                0 => self.regex(text, line)?,
                _ => regex::escape(&self.fixed(text, line).ok_or(HAS_VARIABLE)?),
            };
            patterns.push(if kind & (MATCHES | EQUALS) == 0 { pattern } else { format!("^(?:{pattern})$") });
        }
        if is_status {
            restrict_statuses(expectations, field, &patterns, kind)?;
            if !expectations.ignores_status && expectations.statuses.iter().flatten().min() >= Some(&400) {
                self.differs(element, "its status is accepted; JMeter fails it without \"Ignore Status\"");
            }
            return Ok(());
        }
        let accepts_empty = strings.iter().all(|it| it.value().is_empty())
            || patterns.iter().any(|it| Regex::new(it).is_ok_and(|it| it.is_match("")));
        // JMeter fails an empty body before it looks at the patterns.
        let needs_body = accepts_empty && not.is_empty() && field == "Assertion.response_data";
        match (is_choice, not) {
            (true, "") => checks.append("regex", patterns.join("|")),
            (true, _) => return Err("it combines \"not\" with \"or\""),
            _ => patterns.into_iter().for_each(|pattern| checks.append(&format!("{not}regex"), pattern)),
        }
        if needs_body {
            expectations.add("min_size", 1);
        }
        Ok(())
    }

    /// Whether a pattern matches only itself, also with the values of its constants.
    fn is_plain(&mut self, pattern: &str, line: usize) -> bool {
        is_plain(pattern) && self.fixed(pattern, line).is_none_or(|text| is_plain(&text))
    }

    fn json_assertion(&mut self, element: Element<'_>, expectations: &mut Expectations) -> Result<(), Untranslated> {
        let path = [element.text("JSON_PATH"), element.text("JMES_PATH")].concat();
        let line = element.line();
        let pointer = pointer(&self.fixed(&path, line).ok_or(HAS_VARIABLE)?)?;
        let expected = element.text("EXPECTED_VALUE");
        let is_inverted = element.flag("INVERT");
        let is_regex = element.text("ISREGEX") != "false";
        if !element.flag("JSONVALIDATION") {
            match (pointer.is_empty(), is_inverted) {
                (true, true) => return Err("it rejects every answer"),
                // JMeter's parser accepts nearly any text.
                (true, false) => expectations.add("min_size", 1),
                (false, _) => expectations.body.append(if is_inverted { "absent" } else { "present" }, pointer),
            }
        } else if is_inverted || pointer.is_empty() {
            return Err("it is an inverted comparison, or compares the whole answer");
        } else if element.flag("EXPECT_NULL") {
            expectations.add("includes", Settings::of(&pointer, "null"));
        } else if is_regex && !self.is_plain(expected, line) {
            let pattern = format!("^(?:{})$", self.regex(expected, line)?);
            expectations.add("json_regex", Settings::of(&pointer, pattern));
        } else {
            let mut value = self.template(if is_regex { expected } else { expected.trim() }, line);
            // The expected value is JSON, in which text may lack its quotes.
            match fixed_text(&value).and_then(|text| serde_json::from_str(&text).ok()) {
                _ if is_regex => {}
                Some(serde_json::Value::String(text)) => value = literal(&text),
                Some(serde_json::Value::Object(_)) => return Err("it compares objects"),
                Some(list @ serde_json::Value::Array(_)) => value = literal(&list.to_string()),
                _ => {
                    value = ['"', '\'']
                        .iter()
                        .find_map(|it| value.strip_prefix(*it)?.strip_suffix(*it))
                        .unwrap_or(&value)
                        .into()
                }
            }
            if pointer.contains('*') && value.starts_with('[') {
                return Err("it compares all matches at once");
            }
            expectations.add("includes", Settings::of(&pointer, value));
        }
        Ok(())
    }

    fn size_assertion(&mut self, element: Element<'_>, expectations: &mut Expectations) -> Result<(), Untranslated> {
        let size = self.count(element, "SizeAssertion.size").ok_or("it has no size")?;
        let (min, max) = match element.text("SizeAssertion.operator") {
            "1" => (Some(size), Some(size)),
            "2" if size == 0 => (Some(1), None),
            "3" => (Some(size + 1), None),
            "4" if size > 0 => (None, Some(size - 1)),
            "5" => (Some(size), None),
            "6" => (None, Some(size)),
            _ => return Err("it excludes one size"),
        };
        match element.text("Assertion.test_field") {
            "SizeAssertion.response_data" => {}
            // Every response has a head.
            "" | "SizeAssertion.response_network_size" if max.is_none() && size <= 16 => return Ok(()),
            "" | "SizeAssertion.response_network_size" => self.differs(element, "the headers do not count"),
            _ => return Err("it measures the headers or the status"),
        }
        for (key, limit) in [("min_size", min), ("max_size", max)] {
            limit.into_iter().for_each(|limit| expectations.add(key, limit));
        }
        Ok(())
    }
}

/// Whether a selector of JSoup means the same to assize, and is accepted.
fn is_supported_selector(selector: &str) -> bool {
    let known = pattern!(r"\[[^\]]*\]|:(not|nth-child|nth-of-type|first-child|first-of-type)");
    !known.replace_all(selector, "").contains([':', '+', '~']) && !selector.contains("~=")
}

/// JSoup needs no quotes in `[name=a.b]`.
fn with_quoted_values(selector: &str) -> String {
    let bare = pattern!(r#"(\[[\w-]+[*^$]?=)([^\]"']*[^\]"'a-zA-Z_][^\]"']*)\]"#);
    bare.replace_all(selector, "$1\"$2\"]").into_owned()
}

/// The extractor for an XPath of names and attributes that ends in an attribute.
fn css_of_xpath(query: &str) -> Option<Settings> {
    let step = pattern!(r#"^(//?)([a-z][a-z\d]*|\*)(?:\[@([a-z-]+) *= *['"]([^'"\\]*)['"]\])?"#);
    let (mut rest, attribute) =
        query.rsplit_once("/@").filter(|(path, _)| path.starts_with("//") && !path.contains("tbody"))?;
    let mut selector = String::new();
    while !rest.is_empty() {
        let found = step.captures(rest)?;
        selector.extend([if &found[1] == "/" { " > " } else { " " }, &found[2]]);
        selector.extend(found.get(3).map(|name| format!("[{}=\"{}\"]", name.as_str(), &found[4])));
        rest = &rest[found[0].len()..];
    }
    plan::template::is_name(attribute).then(|| Settings::of("css", selector.trim()).with("attribute", attribute))
}

/// Keeps the statuses that the patterns accept.
fn restrict_statuses(
    expectations: &mut Expectations,
    field: &str,
    patterns: &[String],
    kind: u64,
) -> Result<(), Untranslated> {
    const MESSAGES: &str = "200 OK,201 Created,202 Accepted,204 No Content,301 Moved Permanently,302 Found,\
        304 Not Modified,400 Bad Request,401 Unauthorized,403 Forbidden,404 Not Found,409 Conflict,\
        500 Internal Server Error,503 Service Unavailable";
    let patterns = patterns.iter().map(|pattern| Regex::new(pattern).map_err(|_| "its pattern is invalid"));
    let patterns = patterns.collect::<Result<Vec<Regex>, _>>()?;
    let accepts = |text: &str| {
        let holds = |pattern: &Regex| pattern.is_match(text) == (kind & NOT == 0);
        if kind & OR == 0 { patterns.iter().all(holds) } else { patterns.iter().any(holds) }
    };
    if patterns.is_empty() {
        return Ok(());
    }
    let accepted = (200..600u64).filter(|status| {
        let message = MESSAGES.split(',').find_map(|it| it.strip_prefix(&format!("{status} "))).unwrap_or_default();
        accepts(&match field {
            "Assertion.response_code" => status.to_string(),
            "Assertion.response_message" => message.into(),
            _ => format!("HTTP/1.1 {status} {message}"),
        })
    });
    let known = expectations.statuses.as_ref();
    let statuses = Vec::from_iter(accepted.filter(|it| known.is_none_or(|known| known.contains(it))));
    if statuses.is_empty() {
        return Err("no status is known to satisfy it");
    }
    expectations.statuses = Some(statuses);
    Ok(())
}

/// Whether a pattern matches only itself, once its variables are filled in.
fn is_plain(pattern: &str) -> bool {
    let variables = pattern!(r"\$\{\w+\}");
    !variables.replace_all(pattern, "").contains(|c| r"\.+*?()|[]{}^$".contains(c))
}

/// The JSON pointer for a JSONPath of keys, indices, `*` and `..`.
fn pointer(path: &str) -> Result<String, Untranslated> {
    let segment = pattern!(r#"^(?:\.?\[(?:(\d+|\*)|'([^']*)'|"([^"]*)")\]|\.?([^.\[\]()?@{|\s]+))"#);
    // A path without `$` is read as if it began with `$.`.
    let path = path.trim().strip_prefix('$').map_or_else(|| format!(".{}", path.trim()), String::from);
    let mut rest = &*path;
    let mut pointer = String::new();
    while !matches!(rest, "" | ".") {
        if rest.starts_with("..") {
            rest = &rest[1..];
            pointer += "/**";
        }
        let found = segment.captures(rest).ok_or("its path has more than keys, indices, `*` and `..`")?;
        let key = (1..=4).find_map(|group| found.get(group)).map_or("", |key| key.as_str());
        pointer += &format!("/{}", key.replace('~', "~0").replace('/', "~1"));
        rest = &rest[found[0].len()..];
    }
    Ok(pointer)
}
