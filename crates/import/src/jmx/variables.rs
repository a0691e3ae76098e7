//! Translates `${variable}` into placeholders.
//!
//! A thread begins with the user-defined variables, and keeps what it assigns over its iterations.
//! A variable without a value stands for its own text, `${name}`.

use std::collections::BTreeMap;

use plan::secret::names_credential;
use plan::template::{DoubledBraces, Template, placeholders};

use super::Translator;
use super::element::Element;
use super::functions::plan_call;
use crate::request::{fixed_text, has_placeholder, literal, placeholder_name};
use crate::toml::Value;

/// Variables that are defined by each other can double in size with each definition.
const MAX_VALUE_BYTES: usize = 1 << 20;
const MAX_CALL_DEPTH: usize = 16;

/// What a variable stands for.
#[derive(Clone, Debug)]
pub(super) enum Variable {
    /// A user-defined variable, as a template.
    Constant(String),
    /// The name of the placeholder that has its value during the run.
    Placeholder(String),
}

/// The key `name_*` stands for the list of `name_1`, `name_2` and so on.
pub(super) type Variables = BTreeMap<String, Variable>;

enum Piece {
    Text(String),
    Template(String),
    /// The name and the value of a constant.
    Constant(String, String),
}

impl Translator<'_> {
    /// Defines the variables of an `Arguments` list. JMeter computes them once, for all threads.
    pub(super) fn define_constants(&mut self, arguments: Vec<Element<'_>>) {
        let mut defined = Vec::new();
        let earlier = Vec::from_iter(self.variables.keys().cloned());
        for argument in arguments.into_iter().filter(|argument| argument.is_enabled()) {
            let name = argument.text("Argument.name").trim();
            let line = argument.line();
            if defined.contains(&name) {
                continue;
            }
            let text = argument.text("Argument.value");
            let is_new = |it: &&&str| text.contains(&format!("${{{it}}}")) && !earlier.contains(&it.to_string());
            if let Some(other) = defined.iter().find(is_new) {
                let message = format!("`{name}` uses the value of `{other}`, which JMeter lacks in the same list");
                self.draft.notes.approximate(line, message);
            }
            defined.push(name);
            let mut value = self.constant(text, line);
            if names_credential(name) && !value.is_empty() && !has_placeholder(&value) {
                let placeholder = self.draft.credentials.variable(name, &value, line);
                self.hidden_values.insert(placeholder.clone(), std::mem::replace(&mut value, placeholder));
            }
            if has_run_time_value(&value) {
                self.assign(name, &value);
            } else {
                self.variables.insert(name.into(), Variable::Constant(value));
            }
            let assignments = self.assignments();
            self.draft.setup.extend(assignments);
        }
    }

    /// The name of a variable in the plan. Different variables get different names.
    pub(super) fn plan_name(&mut self, name: &str) -> String {
        // The plan shares the values of its setup, and JMeter does not.
        let key = if self.group.is_setup && self.is_assigned(name) { format!("setup_{name}") } else { name.into() };
        if let Some(known) = self.plan_names.get(&key) {
            return known.clone();
        }
        let mut unused = placeholder_name(&key.replace('*', "list"));
        if self.used_names.contains(&unused) {
            unused = format!("{unused}-{}", self.plan_names.len());
        }
        self.plan_names.insert(key, unused.clone());
        self.used_names.insert(unused.clone());
        unused
    }

    /// Whether the current thread group gives the variable a value anywhere.
    pub(super) fn is_assigned(&self, name: &str) -> bool {
        self.survey.assigned.contains(&(self.group.line, name.into()))
    }

    /// From here on, the variable has a value during the run. Returns its name in the plan.
    /// Unless it `is_certain` to get a new one, `vars` has the value that it had before.
    pub(super) fn define(&mut self, name: &str, is_certain: bool) -> String {
        let name = name.trim();
        self.survey.assigned.insert((self.group.line, name.into()));
        self.group.has_values = true;
        let placeholder = self.plan_name(name);
        let initial = match self.variables.insert(name.into(), Variable::Placeholder(placeholder.clone())) {
            _ if is_certain && (self.group.depth == 0 || self.group.is_once) => None,
            Some(Variable::Constant(value)) => Some(value),
            None if self.survey.used.contains(name) => Some(literal(&format!("${{{name}}}"))),
            _ => None,
        };
        initial.into_iter().for_each(|value| self.vars.set(&placeholder, value));
        placeholder
    }

    /// Assigns a template to a variable before the next step.
    pub(super) fn assign(&mut self, name: &str, value: &str) -> String {
        let name = self.define(name, true);
        let placeholder = format!("{{{name}}}");
        // A function in the value may have stored its result under the same name.
        let value = match self.results.get(&name) {
            Some(Value::Text(pending)) => value.replace(&placeholder, pending),
            _ => value.into(),
        };
        self.results.set(&name, value);
        placeholder
    }

    /// The template for how often the user, or any user, has come to this line, from 1.
    pub(super) fn visits(&mut self, line: usize, per_user: bool) -> Option<String> {
        let is_only_load = self.group_count == 1 && !self.group.is_setup && !self.is_shared(line);
        // A count of all iterations stays right if the plan is given more users.
        let is_alone = self.group.users == 1 && !self.is_shared(line);
        let per_user = per_user || (is_alone && (self.group.depth > 0 || !is_only_load));
        match (self.group.depth, per_user) {
            (0, true) => Some("{iteration}".into()),
            (0, false) if is_only_load => Some("{iteration.all}".into()),
            (_, true) => self.count_visits(line),
            _ => None,
        }
    }

    /// Whether other thread groups may come to this line too.
    pub(super) fn is_shared(&self, line: usize) -> bool {
        let has_setup = self.group.is_setup || self.draft.setup.iter().any(|step| !step.steps.is_empty());
        !self.group.lines.contains(&line) && (self.group_count > 1 || has_setup)
    }

    /// Counts in a variable of the user.
    pub(super) fn count_visits(&mut self, line: usize) -> Option<String> {
        let name = self.define(&format!("visits of line {line}"), true);
        self.vars.set(&name, 0);
        self.results.set(&name, plan_call("add", &[&format!("{{{name}}}"), "1"])?);
        Some(format!("{{{name}}}"))
    }

    /// A template, in which constants keep their names if no escaping can change them.
    pub(super) fn template(&mut self, text: &str, line: usize) -> String {
        let mut pieces = self.pieces(text, line, 0);
        for piece in &mut pieces {
            let Piece::Constant(name, value) = piece else { continue };
            let is_plain = value.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) && !value.is_empty();
            if is_plain && self.plan_name(name) == *name {
                self.vars.set(name, &**value);
                *piece = Piece::Template(format!("{{{name}}}"));
            }
        }
        self.join(&pieces)
    }

    /// Like `template`, with `code` applied to its text and the plan's `function` to its values.
    pub(super) fn coded(&mut self, text: &str, line: usize, code: fn(&str) -> String, function: &str) -> String {
        let is_plain = |name: &str| {
            ["env.", "random.", "now.", "iteration"].iter().any(|start| name.starts_with(start)) || name == "uuid"
        };
        let template = self.template(text, line);
        let mut out = String::new();
        Template::parse(&template, DoubledBraces::Escape, |found| {
            let is_constant = matches!(self.variables.get(found.name()), Some(Variable::Constant(_)));
            let call = plan_call(function, &[found.as_str()]).filter(|_| !is_constant && !is_plain(found.name()));
            Some(call.unwrap_or_else(|| found.as_str().into()))
        })
        .escape_texts(|out, text| out.push_str(&literal(&code(text))))
        .render(&mut out, |out, placeholder| out.push_str(placeholder));
        out
    }

    /// A template with the values of constants, for addresses, numbers and patterns.
    pub(super) fn constant(&mut self, text: &str, line: usize) -> String {
        self.argument(text, line, 0)
    }

    /// Like `constant`, inside `depth` calls.
    pub(super) fn argument(&mut self, text: &str, line: usize, depth: usize) -> String {
        let pieces = self.pieces(text, line, depth);
        self.join(&pieces)
    }

    /// The text, if it is known before the run.
    pub(super) fn fixed(&mut self, text: &str, line: usize) -> Option<String> {
        fixed_text(&self.constant(text, line))
    }

    /// The value of a property, which has no placeholders if it is known before the run.
    pub(super) fn setting(&mut self, element: Element<'_>, name: &str) -> String {
        self.constant(element.text(name), element.line()).trim().to_string()
    }

    /// Like `setting`. A number of threads or a port is no credential, whatever its name is.
    pub(super) fn numeral(&mut self, text: &str, line: usize) -> String {
        let text = self.constant(text.trim(), line);
        let number = self.hidden_values.get(&text).filter(|value| value.trim().parse::<f64>().is_ok());
        number.unwrap_or(&text).trim().into()
    }

    /// A numeric property; `None` if it is empty or not a number.
    pub(super) fn number(&mut self, element: Element<'_>, name: &str) -> Option<f64> {
        let text = self.numeral(element.text(name), element.line());
        let number = text.parse().ok().filter(|number: &f64| number.is_finite());
        if number.is_none() && !text.is_empty() {
            let message =
                format!("`{name}` of {} is no number before the run; `-J NAME=VALUE` sets properties", element.label());
            self.draft.notes.not_translated(element.line(), message);
        }
        number
    }

    /// A whole number, with more digits than a float has.
    pub(super) fn integer(&mut self, element: Element<'_>, name: &str) -> Option<i64> {
        let exact = self.numeral(element.text(name), element.line()).parse().ok();
        exact.or_else(|| Some(self.number(element, name)? as i64))
    }

    /// A whole number from 0 to a billion.
    pub(super) fn count(&mut self, element: Element<'_>, name: &str) -> Option<u64> {
        self.number(element, name).filter(|number| *number >= 0.0).map(|number| number.min(1e9).round() as u64)
    }

    /// A backslash escapes `$`, `,` and itself, but only in a text that has a reference.
    fn pieces(&mut self, text: &str, line: usize, depth: usize) -> Vec<Piece> {
        if text.rfind("${__").is_some_and(|at| !text[at..].contains('}')) {
            self.draft.notes.not_translated(line, "a call without its `}`, for which JMeter refuses the file");
        }
        if depth >= MAX_CALL_DEPTH || (depth == 0 && next_reference(text).is_none()) {
            return vec![Piece::Text(text.into())];
        }
        let mut pieces = Vec::new();
        let mut rest = text;
        let mut bytes = 0;
        while let Some((start, end)) = next_reference(rest) {
            let found = self.reference(&rest[start + 2..end], line, depth);
            let found = found.unwrap_or_else(|| Piece::Text(rest[start..=end].into()));
            let (Piece::Text(value) | Piece::Template(value) | Piece::Constant(_, value)) = &found;
            bytes += value.len();
            if bytes > MAX_VALUE_BYTES {
                self.draft.notes.not_translated(line, "variables with more than 1 MiB in one text");
                return Vec::new();
            }
            pieces.extend([Piece::Text(unescape(&rest[..start])), found]);
            rest = &rest[end + 1..];
        }
        pieces.push(Piece::Text(unescape(rest)));
        pieces
    }

    fn reference(&mut self, inner: &str, line: usize, depth: usize) -> Option<Piece> {
        let name = inner.trim();
        let is_call = name.starts_with("__")
            && !name.starts_with("__jm__")
            && !self.variables.contains_key(name)
            && !self.is_assigned(name);
        let value = if is_call { self.call(name, line, depth)? } else { self.lookup(name, line)? };
        Some(match self.variables.get(name) {
            Some(Variable::Constant(_)) if !value.contains('{') => Piece::Constant(name.into(), value),
            _ => fixed_text(&value).map_or(Piece::Template(value), Piece::Text),
        })
    }

    /// The template for the value of a variable.
    pub(super) fn lookup(&mut self, name: &str, line: usize) -> Option<String> {
        self.survey.used.insert(name.into());
        self.survey.used_by_group.insert((self.group.line, name.into()));
        self.group.used.insert(name.into());
        if self.is_assigned(name) && !matches!(self.variables.get(name), Some(Variable::Placeholder(_))) {
            self.define(name, false);
        }
        match self.variables.get(name) {
            Some(Variable::Constant(value)) => return Some(value.clone()),
            Some(Variable::Placeholder(name)) => return Some(format!("{{{name}}}")),
            None if name == "JMeterThread.last_sample_ok" && !self.group.has_silent_samples => {
                return Some("{last.ok}".into());
            }
            None => {}
        }
        let (stem, suffix) = name.rsplit_once('_').unwrap_or_default();
        let is_item = suffix.parse::<u32>().is_ok_and(|number| number > 0);
        match self.list(stem) {
            Some(list) if suffix == "matchNr" => return plan_call("count", &[&list]),
            Some(list) if is_item => return plan_call("item", &[&list, suffix]),
            _ => {}
        }
        let is_extracted =
            |(at, _): (usize, &str)| self.is_assigned(&name[..at]) || self.is_assigned(&format!("{}_*", &name[..at]));
        let is_built_in =
            ["__jm", "JMeterThread.", "COOKIE_", "START.", "TESTSTART."].iter().any(|it| name.starts_with(it));
        if is_built_in || name.match_indices('_').any(is_extracted) {
            self.draft.notes.not_translated(line, format!("`${{{name}}}`, which JMeter may set, is text"));
        } else if let [.., data] = &self.unread_data[..] {
            if self.unread_data.len() > 1 {
                self.draft.notes.approximate(line, format!("`{name}` is taken for a column of `{data}`"));
            }
            return Some(format!("{{{data}.{name}}}"));
        } else {
            // JMeter does the same, unless an element that has a note of its own sets the variable.
            self.draft.notes.info(line, format!("nothing gives `${{{name}}}` a value here, so it is text"));
        }
        None
    }

    /// The template for the list of `stem_1`, `stem_2` and so on.
    pub(super) fn list(&mut self, stem: &str) -> Option<String> {
        let key = format!("{stem}_*");
        if let Some(Variable::Placeholder(name)) = self.variables.get(&key) {
            return Some(format!("{{{name}}}"));
        }
        let item = |number| match self.variables.get(&format!("{stem}_{number}"))? {
            Variable::Constant(value) => Some(fixed_text(value)),
            Variable::Placeholder(_) => Some(None),
        };
        let items = (1..).map_while(item).collect::<Option<Vec<String>>>()?;
        if items.is_empty() && !self.is_assigned(&key) {
            return None;
        }
        let name = self.plan_name(&key);
        self.vars.set(&name, Value::list(items));
        Some(format!("{{{name}}}"))
    }

    fn join(&mut self, pieces: &[Piece]) -> String {
        let mut template = String::new();
        let mut text = String::new();
        for (at, piece) in pieces.iter().enumerate() {
            match piece {
                Piece::Text(more) | Piece::Constant(_, more) => text += more,
                Piece::Template(more) => {
                    template += &literal(&std::mem::take(&mut text));
                    // Braces around a placeholder would make it text.
                    let closes = matches!(pieces.get(at + 1), Some(Piece::Text(next)) if next.starts_with('}'));
                    if template.ends_with('{') && closes {
                        let brace = self.plan_name("left brace");
                        self.vars.set(&brace, "{");
                        template += &format!("{brace}}}");
                    }
                    template += more;
                }
            }
        }
        template + &literal(&text)
    }
}

/// Whether a template has other placeholders than `{env.NAME}`.
fn has_run_time_value(template: &str) -> bool {
    let is_doubled = |before: &str, after: &str| before.ends_with('{') && after.starts_with('}');
    placeholders(template).any(|found| found.variable().is_none() && !is_doubled(found.before(), found.after()))
}

/// The characters that no backslash escapes, with their offsets.
pub(super) fn unescaped_chars(text: &str) -> impl Iterator<Item = (usize, char)> {
    let mut is_escaped = false;
    text.char_indices().filter(move |(_, c)| {
        let was_escaped = std::mem::replace(&mut is_escaped, false);
        is_escaped = !was_escaped && *c == '\\';
        !was_escaped
    })
}

fn unescape(text: &str) -> String {
    let escapes = unescaped_chars(text).filter(|(at, c)| *c == '\\' && text[at + 1..].starts_with(['$', ',', '\\']));
    let mut escapes = escapes.map(|(at, _)| at).peekable();
    text.char_indices().filter(|(at, _)| escapes.next_if_eq(at).is_none()).map(|(_, c)| c).collect()
}

/// The offsets of the first `${` and of its `}`.
pub(super) fn next_reference(text: &str) -> Option<(usize, usize)> {
    let (start, _) = unescaped_chars(text).find(|(at, _)| text[*at..].starts_with("${"))?;
    let mut depth = 0;
    let (length, _) = unescaped_chars(&text[start..]).find(|(_, c)| {
        depth += i32::from(*c == '{') - i32::from(*c == '}');
        *c == '}' && depth == 0
    })?;
    Some((start, start + length))
}
