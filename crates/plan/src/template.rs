//! Parses and renders texts with `{placeholders}`: the request templates of a client, the steps of
//! scenarios, and shell commands.
//!
//! This module knows only the syntax. Each user decides which names it knows and how their values
//! are written. Braces around anything else are ordinary text, so JSON needs no escaping.

use std::ops::Range;

/// One `{name}` or `{name.field}` in a text.
#[derive(Clone, Copy, Debug)]
pub struct Placeholder<'t> {
    text: &'t str,
    start: usize,
    end: usize,
}

impl<'t> Placeholder<'t> {
    /// The placeholder with its braces.
    pub fn as_str(&self) -> &'t str {
        &self.text[self.range()]
    }

    /// The placeholder without its braces.
    pub fn name(&self) -> &'t str {
        &self.text[self.start + 1..self.end - 1]
    }

    /// The whole text before it, which decides how its value must be escaped.
    pub fn before(&self) -> &'t str {
        &self.text[..self.start]
    }

    /// The whole text after it.
    pub fn after(&self) -> &'t str {
        &self.text[self.end..]
    }

    /// `NAME`, if it is `{env.NAME}`. `{{env.NAME}}` is never a variable.
    pub fn variable(&self) -> Option<&'t str> {
        let name = self.name().strip_prefix("env.")?;
        let is_valid = name.starts_with(|c: char| !c.is_ascii_digit())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        (is_valid && !self.is_doubled()).then_some(name)
    }

    fn range(&self) -> Range<usize> {
        self.start..self.end
    }

    fn is_doubled(&self) -> bool {
        self.before().ends_with('{') && self.after().starts_with('}')
    }
}

/// Everything in a text that has the syntax of a placeholder, in order.
pub fn placeholders(text: &str) -> impl Iterator<Item = Placeholder<'_>> {
    text.match_indices('{').filter_map(move |(start, _)| {
        // The first character rules out an object of JSON, whose end may be a megabyte away.
        let rest = Some(&text[start + 1..]).filter(|rest| rest.starts_with(|c: char| c.is_alphabetic() || c == '_'))?;
        let name = &rest[..rest.find(['{', '}'])?];
        // A field is a column of a data file, and may have spaces: `customers.First name`.
        let (word, field) = name.split_once('.').unwrap_or((name, ""));
        let is_field = !field.contains(|c: char| c.is_control() || matches!(c, '"' | ':'));
        let is_closed = rest[name.len()..].starts_with('}');
        let is_known = (is_name(word) && is_field) || is_scenario_expression(name);
        (is_known && is_closed).then_some(Placeholder { text, start, end: start + name.len() + 2 })
    })
}

/// Other calls in braces are text, for example JavaScript's.
const SCENARIO_FUNCTIONS: [&str; 20] = [
    "add",
    "sub",
    "mul",
    "div",
    "mod",
    "round",
    "pad",
    "date",
    "random_text",
    "hash",
    "hmac",
    "base64",
    "base64url",
    "base64_decode",
    "url_encode",
    "url_decode",
    "count",
    "item",
    "upper",
    "lower",
];

/// Whether it is `random 1..9` or a call like `fn.date("%H:%M")`. Scenarios evaluate these, so
/// doubled braces must be able to escape them.
fn is_scenario_expression(name: &str) -> bool {
    let is_range =
        |range: &str| range.contains("..") && range.chars().all(|c| c.is_ascii_digit() || matches!(c, '.' | '-'));
    let is_call = |call: &str| {
        call.ends_with(')') && call.split_once('(').is_some_and(|(name, _)| SCENARIO_FUNCTIONS.contains(&name))
    };
    name.strip_prefix("random ").is_some_and(is_range) || name.strip_prefix("fn.").is_some_and(is_call)
}

/// The placeholders `{env.NAME}` in a text: the position and the name of each.
pub fn variables(text: &str) -> impl Iterator<Item = (Range<usize>, &str)> {
    placeholders(text).filter_map(|placeholder| Some((placeholder.range(), placeholder.variable()?)))
}

/// Whether `{name}` is a placeholder.
pub fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-'))
}

/// What `{{name}}` means. Released plans depend on both meanings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoubledBraces {
    /// The text `{name}`, as in scenarios, where every unknown name is an error.
    Escape,
    /// A placeholder between two braces, as in client templates and commands.
    Literal,
}

/// A parsed text. `P` is the caller's representation of a placeholder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template<P> {
    /// Each placeholder with the text before it.
    segments: Vec<(String, P)>,
    tail: String,
}

impl<P> Default for Template<P> {
    fn default() -> Self {
        Template { segments: Vec::new(), tail: String::new() }
    }
}

impl<P> Template<P> {
    /// Parses a text. A placeholder for which `resolve` returns `None` stays as text.
    pub fn parse(text: &str, doubled: DoubledBraces, mut resolve: impl FnMut(Placeholder<'_>) -> Option<P>) -> Self {
        let mut template = Template::default();
        let mut copied = 0;
        for found in placeholders(text) {
            if doubled == DoubledBraces::Escape && found.is_doubled() {
                template.push_text(&text[copied..found.start - 1]);
                template.push_text(found.as_str());
                copied = found.end + 1;
            } else if let Some(placeholder) = resolve(found) {
                template.push_text(&text[copied..found.start]);
                template.segments.push((std::mem::take(&mut template.tail), placeholder));
                copied = found.end;
            }
        }
        template.push_text(&text[copied..]);
        template
    }

    /// Appends the text to `out`, and lets `write` append the value of each placeholder.
    #[inline]
    pub fn render<'t>(&'t self, out: &mut String, mut write: impl FnMut(&mut String, &'t P)) {
        for (text, placeholder) in &self.segments {
            out.push_str(text);
            write(out, placeholder);
        }
        out.push_str(&self.tail);
    }

    /// The text with `1` for every placeholder, to test whether it is JSON.
    pub fn sample(&self) -> String {
        let mut sample = String::new();
        self.render(&mut sample, |out, _| out.push('1'));
        sample
    }

    /// The placeholders, in order.
    pub fn placeholders(&self) -> impl Iterator<Item = &P> {
        self.segments.iter().map(|(_, placeholder)| placeholder)
    }

    /// The placeholder, if the template consists of nothing else.
    pub fn only_placeholder(&self) -> Option<&P> {
        match &self.segments[..] {
            [(text, placeholder)] if text.is_empty() && self.tail.is_empty() => Some(placeholder),
            _ => None,
        }
    }

    /// The texts between the placeholders.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.segments.iter().map(|(text, _)| text.as_str()).chain([self.tail.as_str()])
    }

    /// Replaces each text between the placeholders by what `escape` writes for it.
    #[must_use]
    pub fn escape_texts(mut self, escape: impl Fn(&mut String, &str)) -> Self {
        for text in self.segments.iter_mut().map(|(text, _)| text).chain([&mut self.tail]) {
            let raw = std::mem::take(text);
            escape(text, &raw);
        }
        self
    }

    /// Appends text, without looking for placeholders in it.
    pub fn push_text(&mut self, text: &str) {
        self.tail.push_str(text);
    }

    /// Appends another template.
    pub fn append(&mut self, other: Template<P>) {
        for (text, placeholder) in other.segments {
            self.segments.push((std::mem::take(&mut self.tail) + &text, placeholder));
        }
        self.push_text(&other.tail);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_names_in_braces_are_replaced() {
        let render = |text, doubled| {
            let known = |found: Placeholder<'_>| (found.name() != "unknown").then(|| found.name().to_uppercase());
            let mut out = String::new();
            Template::parse(text, doubled, known).render(&mut out, |out, name| out.push_str(name));
            out
        };
        let text = r#"{"a.b": {é}} {rows.First name} {a b} {1} {} {unknown} {{{a}}} {a.{b} {a"#;
        let rendered = r#"{"a.b": É} ROWS.FIRST NAME {a b} {1} {} {unknown} {{A}} {a.B {a"#;
        assert_eq!(render(text, DoubledBraces::Literal), rendered);
        assert_eq!(render("{{a}}{{b}}{c}}", DoubledBraces::Escape), "{a}{b}C}");
        let found: Vec<_> = variables("{env.A} {{env.B}} {env.1} {env.} {env.a b} {env._c}").collect();
        assert_eq!(found, [(0..7, "A"), (43..51, "_c")]);
    }
}
