//! Reads the settings of one section of a plan. Every look-up declares its key as known, and errors
//! are collected in the [`Document`] instead of being returned.

use base::Problem;

use crate::cascade::ErrorSubject;
use crate::diagnostic::Severity;
use crate::document::{Document, KeyRole, element, join};
use crate::environment::{self, USE_SET};
use crate::escape::Escape;
use crate::reference::{Field, default_of};
use crate::secret::REDACTED;
use crate::suggest::{did_you_mean, quoted_list};
use crate::tree::{Entry, Span, TableNode, Value};
use crate::value::{FromValue, ValueError};

/// Reads one section. An absent section reads as empty.
#[derive(Clone, Debug)]
pub struct Table<'d> {
    pub(crate) document: &'d Document,
    branch: Option<&'d TableNode>,
    path: String,
    /// The path of this section or, if it is absent, of its nearest ancestor in the plan.
    present_path: String,
    /// The span of the section's header, or that of its nearest ancestor in the plan.
    span: Span,
    /// Whether `{env.NAME}` in texts is replaced by its value.
    expands: bool,
}

impl<'d> Table<'d> {
    pub(crate) fn root(document: &'d Document, branch: &'d TableNode) -> Self {
        Table {
            document,
            branch: Some(branch),
            path: String::new(),
            present_path: String::new(),
            span: document.end(),
            expands: true,
        }
    }

    /// The section's path: `load`, `faults.at[0]`, or nothing for the whole plan.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Whether the section is in the plan.
    pub fn is_present(&self) -> bool {
        self.branch.is_some()
    }

    /// The keys that are set, in the order of the file.
    pub fn keys(&self) -> Vec<&'d str> {
        self.branch.map_or(Vec::new(), |branch| branch.entries.iter().map(|entry| entry.key.as_str()).collect())
    }

    /// Whether the setting is a table or a list, for a setting that may also be a plain value.
    pub fn is_nested(&self, key: &str) -> bool {
        self.entry(key).is_some_and(|entry| matches!(entry.item.value, Value::Table(_) | Value::Array(_)))
    }

    /// Whether the setting is a table, or a list with a table in it.
    pub fn has_tables(&self, key: &str) -> bool {
        match self.entry(key).map(|entry| &entry.item.value) {
            Some(Value::Array(items)) => items.iter().any(|item| matches!(item.value, Value::Table(_))),
            value => matches!(value, Some(Value::Table(_))),
        }
    }

    /// The value, if it is set and valid. An invalid value is reported to the document.
    pub fn get<T: FromValue>(&self, key: &str) -> Option<T> {
        self.document.declare(&self.path, key, KeyRole::Value, None).kinds.insert(T::kind());
        let entry = self.entry(key)?;
        let read = |item| T::from_value(item).map_err(|invalid| self.invalid(key, invalid)).ok();
        // The unexpanded value must be valid too, because the stored plan keeps the placeholders.
        let unexpanded = read(&entry.item)?;
        let expanded = self.document.environment.expand_item(&join(&self.path, key), &entry.item);
        expanded.as_ref().filter(|_| self.expands).map_or(Some(unexpanded), read)
    }

    /// The same section, whose texts keep their `{env.NAME}`: for readers that escape values.
    #[must_use]
    pub fn unexpanded(&self) -> Table<'d> {
        Table { expands: false, ..self.clone() }
    }

    /// The value of `{env.NAME}`; `None` if it is not set, or the environment was not read.
    pub fn variable(&self, name: &str) -> Option<&'d str> {
        self.document.environment.values.get(name).map(String::as_str)
    }

    /// The text with the escaped value of each `{env.NAME}` that has one.
    pub fn expand(&self, text: &str, escape: Escape) -> String {
        self.document.environment.expand(text, escape)
    }

    /// Adds a value to the [secrets](Document::take_secrets) of the plan.
    pub fn add_secret(&self, value: &str) {
        self.document.secrets.borrow_mut().add_with_items(value, REDACTED);
    }

    /// Every string in the section and its subsections, unexpanded.
    pub fn texts(&self) -> Vec<&'d str> {
        let all = self.branch.map_or(Vec::new(), |branch| environment::texts(branch, ""));
        all.into_iter().filter_map(|(_, item)| item.as_str()).collect()
    }

    /// The content of the file that this setting names, or why it cannot be read; `None` if no file
    /// was [attached](Document::attach).
    pub fn attached(&self, key: &str) -> Option<Result<&'d str, Problem>> {
        let content = self.document.attached.get(&join(&self.path, key))?;
        Some(content.as_deref().map_err(Problem::clone))
    }

    /// Like [`attached`](Table::attached), for one of a list of files.
    pub fn attached_element(&self, key: &str, index: usize) -> Option<Result<&'d str, Problem>> {
        let content = self.document.attached.get(&format!("{}[{index}]", join(&self.path, key)))?;
        Some(content.as_deref().map_err(Problem::clone))
    }

    /// The value, or the default, which then becomes part of the effective plan.
    pub fn or<T: FromValue>(&self, key: &str, default: T) -> T {
        self.document.declare(&self.path, key, KeyRole::Value, Some(default.literal()));
        self.get(key).unwrap_or(default)
    }

    /// As [`Table::or`], with the [default](default_of) that `fields` declare.
    pub fn or_declared<T: FromValue>(&self, fields: &[Field], key: &str) -> T {
        self.or(key, default_of(fields, key))
    }

    /// As [`Table::or_declared`], but the default stays out of the effective plan.
    pub fn get_or_declared<T: FromValue>(&self, fields: &[Field], key: &str) -> T {
        self.get(key).unwrap_or_else(|| default_of(fields, key))
    }

    /// As [`Table::choice_or`], with the [default](default_of) that `fields` declare.
    pub fn choice_or_declared<V: Clone>(&self, fields: &[Field], key: &str, options: &[(&str, V)]) -> V {
        self.choice_or(key, options, &default_of::<String>(fields, key))
    }

    /// Replaces a written value in the effective plan. For values such as `today`, which would mean
    /// something else when the run is repeated.
    pub fn pin<T: FromValue>(&self, key: &str, value: &T) {
        let mut known_keys = self.document.known_keys.borrow_mut();
        let known = known_keys.get_mut(&self.path).into_iter().flatten().filter(|known| known.key == key);
        known.for_each(|known| known.pinned = Some(value.literal()));
    }

    /// The value of a required setting. Reports an error if it is missing.
    pub fn need<T: FromValue>(&self, key: &str) -> Option<T> {
        let value = self.get(key);
        if self.entry(key).is_none() {
            self.report_missing(key, &T::kind());
        }
        value
    }

    /// The value that a name stands for, if the name is set and known.
    pub fn choice<V: Clone>(&self, key: &str, options: &[(&str, V)]) -> Option<V> {
        self.declare_choice(key);
        let name: String = self.unexpanded().get(key)?;
        self.find_option(key, &name, self.value_span(key), options)
    }

    /// As [`Table::choice`]; without the setting, the option named `default`, which must be one of
    /// them.
    pub fn choice_or<V: Clone>(&self, key: &str, options: &[(&str, V)], default: &str) -> V {
        self.declare_choice(key);
        let name: String = self.unexpanded().or(key, default.to_owned());
        let span = self.value_span(key);
        let fallback = options.iter().find(|(option, _)| *option == default).or(options.first());
        let chosen = self.find_option(key, &name, span, options);
        chosen.unwrap_or_else(|| fallback.expect("a choice has options").1.clone())
    }

    /// As [`Table::choice`], but reports an error if the setting is missing.
    pub fn choice_needed<V: Clone>(&self, key: &str, options: &[(&str, V)]) -> Option<V> {
        let value = self.choice(key, options);
        if self.entry(key).is_none() {
            self.report_missing(key, &format!("one of {}", quoted_list(options.iter().map(|(name, _)| *name))));
            self.document.give_up(&self.path);
        }
        value
    }

    /// The values that a list of names stands for.
    pub fn choices<V: Clone>(&self, key: &str, options: &[(&str, V)]) -> Option<Vec<V>> {
        let names: Vec<String> = self.unexpanded().get(key)?;
        let Value::Array(items) = &self.entry(key)?.item.value else { return None };
        let values = names.iter().zip(items).map(|(name, item)| self.find_option(key, name, item.span, options));
        // Every name is checked, so that all wrong ones are reported.
        let values: Vec<Option<V>> = values.collect();
        values.into_iter().collect()
    }

    /// The subsection `key`, if it is in the plan.
    pub fn table(&self, key: &str) -> Option<Table<'d>> {
        let section = self.section(key);
        section.is_present().then_some(section)
    }

    /// The subsection `key`. If absent, it reads as empty and its defaults enter the effective
    /// plan.
    pub fn section(&self, key: &str) -> Table<'d> {
        self.document.declare(&self.path, key, KeyRole::Section, None);
        let path = join(&self.path, key);
        let Some(entry) = self.entry(key) else {
            return Table { path, branch: None, ..self.clone() };
        };
        let branch = match &entry.item.value {
            Value::Table(branch) => Some(branch),
            _ => {
                self.document.mark_broken(&path);
                let message = format!("`{path}` is a section, not {}", entry.item.found());
                let help = format!("write `[{path}]` on a line of its own");
                self.report(Severity::Error, ErrorSubject::Value(path.clone()), entry.item.span, message, help);
                None
            }
        };
        Table {
            document: self.document,
            branch,
            present_path: path.clone(),
            path,
            span: entry.key_span,
            expands: self.expands,
        }
    }

    /// The elements of an array of tables (`[[key]]`), in order; none when it is absent.
    pub fn tables(&self, key: &str) -> Vec<Table<'d>> {
        self.document.declare(&self.path, key, KeyRole::Sections, None);
        let path = join(&self.path, key);
        let Some(entry) = self.entry(key) else { return Vec::new() };
        let Value::Array(items) = &entry.item.value else {
            self.document.mark_broken(&path);
            self.document.give_up(&path);
            let message = format!("`{path}` is a list of sections, not {}", entry.item.found());
            let help = format!("write `[[{path}]]` above each of them");
            self.report(Severity::Error, ErrorSubject::Value(path), entry.item.span, message, help);
            return Vec::new();
        };
        let mut tables = Vec::new();
        for (i, item) in items.iter().enumerate() {
            match &item.value {
                Value::Table(branch) => tables.push(Table {
                    document: self.document,
                    branch: Some(branch),
                    path: element(&path, i),
                    present_path: element(&path, i),
                    span: item.span,
                    expands: self.expands,
                }),
                _ => {
                    let message = format!("`{path}` is a list of sections and has {} in it", item.found());
                    let help = format!("write `[[{path}]]` above each of them");
                    self.report(Severity::Error, ErrorSubject::Value(element(&path, i)), item.span, message, help);
                }
            }
        }
        tables
    }

    /// A section, or a list of sections of the same kind, whichever was written.
    pub fn one_or_more(&self, key: &str) -> Vec<Table<'d>> {
        match self.entry(key).map(|entry| &entry.item.value) {
            Some(Value::Table(_)) => vec![self.section(key)],
            _ => self.tables(key),
        }
    }

    /// Reports an impossible value or combination. Points at the value of `key`, or at the section
    /// when it is not set. The message names the setting; the help says what to do and may be
    /// empty.
    pub fn error(&self, key: &str, message: impl Into<String>, help: impl Into<String>) {
        let about = ErrorSubject::Constraint(self.path.clone());
        self.report(Severity::Error, about, self.value_span(key), message.into(), help.into());
    }

    /// As [`Table::error`], with the message and the hint of a problem.
    pub fn problem(&self, key: &str, problem: Problem) {
        self.error(key, problem.message, problem.hint);
    }

    /// As [`Table::error`], for a valid setting that is probably a mistake.
    pub fn warning(&self, key: &str, message: impl Into<String>, help: impl Into<String>) {
        let about = ErrorSubject::Constraint(self.path.clone());
        self.report(Severity::Warning, about, self.value_span(key), message.into(), help.into());
    }

    /// As [`Table::warning`], about one element of a list.
    pub fn element_warning(&self, key: &str, index: usize, message: impl Into<String>, help: impl Into<String>) {
        let span = match self.entry(key).map(|entry| &entry.item.value) {
            Some(Value::Array(items)) if index < items.len() => items[index].span,
            _ => self.value_span(key),
        };
        self.report(Severity::Warning, ErrorSubject::Constraint(self.path.clone()), span, message.into(), help.into());
    }

    /// Suppresses "unknown setting" errors in this section, because its valid keys depend on an
    /// invalid value. A failed choice calls this itself.
    pub fn give_up(&self) {
        self.document.give_up(&self.path);
    }

    /// Marks `key` as selecting the section's other settings. Gives up if its value is not a
    /// string.
    fn declare_choice(&self, key: &str) {
        self.document.mark_choice(join(&self.path, key));
        if self.entry(key).is_some_and(|entry| entry.item.as_str().is_none()) {
            self.give_up();
        }
    }

    fn find_option<V: Clone>(&self, key: &str, name: &str, span: Span, options: &[(&str, V)]) -> Option<V> {
        if let Some((_, value)) = options.iter().find(|(option, _)| *option == name) {
            return Some(value.clone());
        }
        let names = || options.iter().map(|(option, _)| *option);
        let help = did_you_mean(name, names()).unwrap_or_else(|| format!("known: {}", quoted_list(names())));
        let path = join(&self.path, key);
        let message = format!("`{path}`: there is no `{name}`");
        self.report(Severity::Error, ErrorSubject::Value(path), span, message, help);
        self.document.give_up(&self.path);
        None
    }

    fn report_missing(&self, key: &str, kind: &str) {
        if self.document.is_broken(&self.path) {
            return;
        }
        let path = join(&self.path, key);
        let message = format!("missing setting `{path}`");
        let help = match self.branch {
            Some(_) => format!("add `{key}`, {kind}"),
            None => format!("add a section `[{}]` with `{key}`, {kind}", self.path),
        };
        self.report(
            Severity::Error,
            ErrorSubject::Missing { path, table: self.present_path.clone() },
            self.span,
            message,
            help,
        );
    }

    fn invalid(&self, key: &str, invalid: ValueError) {
        let span = invalid.span.unwrap_or_else(|| self.value_span(key));
        let path = join(&self.path, key);
        let message = format!("`{path}`: {}", invalid.message);
        let has_variables = self.entry(key).is_some_and(|entry| environment::has_variables(&entry.item));
        let help = if has_variables { USE_SET.to_string() } else { invalid.help };
        self.report(Severity::Error, ErrorSubject::Value(path), span, message, help);
    }

    fn value_span(&self, key: &str) -> Span {
        self.entry(key).map_or(self.span, |entry| entry.item.span)
    }

    fn entry(&self, key: &str) -> Option<&'d Entry> {
        self.branch?.get(key)
    }

    fn report(&self, severity: Severity, about: ErrorSubject, span: Span, message: String, help: String) {
        self.document.report(severity, about, span, message, help);
    }
}
