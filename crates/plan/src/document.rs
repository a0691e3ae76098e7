//! Parses a plan, applies `extends` and `--set`, and tracks which settings the readers of its
//! sections use. From that it reports unknown settings, together with all other errors.

use crate::cascade::{self, ErrorSubject, PendingDiagnostic, SectionRelations};
use crate::diagnostic::{Diagnostic, Diagnostics, Location, Severity, UnknownKey};
use crate::effective::EffectivePlan;
use crate::environment::Environment;
use crate::inherit::KIND_KEYS;
use crate::secret::Secrets;
use crate::suggest::{nearest, quoted_list};
use crate::table::Table;
use crate::tree::{self, Entry, Item, Span, TableNode, Value};
use base::Problem;
use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use toml::de::{DeTable, DeValue};

/// A parsed plan.
///
/// Each crate reads its section through [`Document::root`]. Errors are collected here, and
/// [`Document::finish`] reports them all at once, with every setting that no reader knows.
#[derive(Debug, Default)]
pub struct Document {
    sources: Vec<SourceText>,
    /// How many leading `sources` are files: the plan, its base, and so on. The rest are overrides.
    pub(crate) files: usize,
    pub(crate) root: TableNode,
    pub(crate) known_keys: RefCell<BTreeMap<String, Vec<KnownKey>>>,
    abandoned_sections: RefCell<BTreeSet<String>>,
    broken: RefCell<BTreeSet<String>>,
    relations: RefCell<SectionRelations>,
    reports: RefCell<Vec<PendingDiagnostic>>,
    /// The contents of the files that settings refer to, by setting path.
    pub(crate) attached: BTreeMap<String, Result<String, Problem>>,
    pub(crate) environment: Environment,
    pub(crate) secrets: RefCell<Secrets>,
}

/// A text that spans point into.
#[derive(Debug)]
struct SourceText {
    name: String,
    text: String,
}

/// A key that a reader has looked up, whether or not the plan sets it.
#[derive(Clone, Debug)]
pub(crate) struct KnownKey {
    pub key: String,
    pub role: KeyRole,
    /// The default used if the plan does not set the key, as TOML.
    pub default: Option<String>,
    /// Replaces the plan's value in the effective plan, as TOML.
    pub pinned: Option<String>,
    /// The [kinds](crate::FromValue::kind) of the types that readers asked for.
    pub kinds: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyRole {
    Value,
    Section,
    Sections,
}

/// The longest chain of `extends`. The limit also stops cycles.
const MAX_EXTENDS_DEPTH: usize = 8;

/// The most keys in a `--set` path. Below the TOML parser's limit, so the effective plan parses.
const MAX_SET_DEPTH: usize = 32;

/// The version of the format that this code reads and writes. It reads every older one.
const FORMAT: i128 = 1;

/// Further syntax errors are not reported.
const MAX_SYNTAX_ERRORS: usize = 10;

/// Further errors, warnings or unknown settings are not reported. Locating one reads its file.
const MAX_REPORTS: usize = 50;

/// Larger files are rejected, because parsing needs many times their size in memory.
const MAX_FILE_BYTES: usize = 16 << 20;

/// Limits the cost of look-ups, which are linear in the size of a table.
const MAX_TABLE_ENTRIES: usize = 5_000;

/// Returns the name and text of the plan that `extends` names. The first argument is the name of
/// the extending file.
type Loader<'l> = dyn Fn(&str, &str) -> Result<(String, String), String> + 'l;

impl Document {
    /// Parses a plan without `extends`. `name` appears in diagnostics, and is usually the file's
    /// path.
    pub fn parse(name: &str, text: &str) -> Result<Document, Diagnostics> {
        Document::parse_with(name, text, &|_, _| Err("a base plan cannot be read here".to_owned()))
    }

    /// Parses a plan and merges it into its base plan (`extends = "base.toml"`): tables are merged,
    /// other values replaced. Paths in `remove = ["faults", "client.get"]` are first deleted from
    /// the base.
    pub fn parse_with(name: &str, text: &str, load: &Loader<'_>) -> Result<Document, Diagnostics> {
        let mut document = Document::default();
        match document.read(name, text, load, 0) {
            Some(root) if document.count_reports(Severity::Error) == 0 => document.root = root,
            _ => return Err(document.take_diagnostics()),
        }
        document.files = document.sources.len();
        Ok(document)
    }

    /// Overrides one setting, as `--set key=value` does: `key` is a dotted path (a number picks an
    /// element of an array). `value` is parsed as TOML, or else taken as a string (`500/s`).
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), Diagnostics> {
        let source = self.add_source("--set", &format!("{key}={value}"));
        let key_span = Span { source, start: 0, end: key.len() };
        let item = self.override_item(key_span, value)?;
        let path: Vec<&str> = key.split('.').map(str::trim).collect();
        let inserted = if path.len() > MAX_SET_DEPTH {
            Err(format!("`--set` reaches at most {MAX_SET_DEPTH} deep"))
        } else {
            insert(&mut self.root, &path, key_span, item)
        };
        inserted.map_err(|message| {
            let help = "write it like `--set load.rate=500/s`".to_owned();
            self.report(Severity::Error, ErrorSubject::Text, key_span, message, help);
            self.take_diagnostics()
        })
    }

    /// The value of `--set key=value`; `None` if it is malformed.
    pub(crate) fn parse_override(key: &str, value: &str) -> Option<Item> {
        let mut document = Document::default();
        let source = document.add_source("--set", &format!("{key}={value}"));
        document.override_item(Span { source, start: 0, end: key.len() }, value).ok()
    }

    /// Removes the setting or section at a dotted path, as for [`set`](Document::set). A missing
    /// path is ignored.
    pub fn remove(&mut self, path: &str) {
        self.root.remove(path);
    }

    /// Whether the plan has this setting or section. Does not declare the key as known.
    pub fn has(&self, path: &str) -> bool {
        self.root.find(path).is_some()
    }

    /// Attaches the content (or read error) of the file that the setting at `path` names, so that
    /// readers need no I/O.
    pub fn attach(&mut self, path: &str, content: Result<String, impl Into<Problem>>) {
        self.attached.insert(path.to_string(), content.map_err(Into::into));
    }

    /// Calls `edit` for every string, with the path of its setting (`faults.at[0].bin`) and the
    /// name of the file that it is written in (`--set` for an override).
    pub fn edit_strings(&mut self, edit: &mut dyn FnMut(&str, &str, &mut String)) {
        let mut pending: Vec<(String, &mut Item)> =
            self.root.entries.iter_mut().map(|entry| (join("", &entry.key), &mut entry.item)).collect();
        while let Some((path, item)) = pending.pop() {
            match &mut item.value {
                Value::Text(text) => edit(&path, &self.sources[item.span.source].name, text),
                Value::Array(items) => {
                    pending.extend(items.iter_mut().enumerate().map(|(index, item)| (element(&path, index), item)));
                }
                Value::Table(table) => {
                    pending.extend(table.entries.iter_mut().map(|entry| (join(&path, &entry.key), &mut entry.item)));
                }
                _ => {}
            }
        }
    }

    /// The reader of the whole plan.
    pub fn root(&self) -> Table<'_> {
        Table::root(self, &self.root)
    }

    /// Declares that a section depends on others. Its errors are not reported while one of those
    /// has an error, because they may be consequences.
    pub fn depends(&self, section: &str, on: &[&str]) {
        let on = on.iter().map(|section| (*section).to_owned()).collect();
        self.relations.borrow_mut().depends.insert(section.to_owned(), on);
    }

    /// Returns all diagnostics if one is an error: those of the readers, and one for every setting
    /// that no reader knows. Cascading errors are left out.
    pub fn finish(&self) -> Result<(), Diagnostics> {
        let all = sorted(cascade::drop_cascading(self.all_reports(), &self.relations.borrow()));
        if all.has_errors() { Err(all) } else { Ok(()) }
    }

    /// The warnings, in file order.
    pub fn warnings(&self) -> Diagnostics {
        let reports = self.reports.borrow();
        sorted(reports.iter().filter(|it| it.diagnostic.severity == Severity::Warning).cloned().collect())
    }

    /// The effective plan as TOML: explicit, overridden and inherited settings, and the defaults
    /// that were used. Parsing it gives the same values.
    pub fn effective(&self) -> String {
        format!("format = {FORMAT}\n{}", crate::effective::write(&self.root, &self.known_keys.borrow()))
    }

    /// The effective plan as a tree.
    pub fn effective_plan(&self) -> EffectivePlan {
        EffectivePlan::new(&self.root, &self.known_keys.borrow())
    }

    /// A document without text, for a tree whose spans all point into the first source.
    pub(crate) fn from_tree(root: TableNode) -> Document {
        let sources = vec![SourceText { name: "plan.toml".into(), text: String::new() }];
        Document { sources, files: 1, root, ..Document::default() }
    }

    pub(crate) fn text_at(&self, span: Span) -> &str {
        self.sources[span.source].text.get(span.start..span.end).unwrap_or_default()
    }

    /// Where a span begins: `plan.toml:2`.
    pub(crate) fn file_and_line(&self, span: Span) -> String {
        let SourceText { name, text } = &self.sources[span.source];
        format!("{name}:{}", Location::new(name, text, span.start, span.end).line)
    }

    pub(crate) fn declare(
        &self,
        path: &str,
        key: &str,
        role: KeyRole,
        default: Option<String>,
    ) -> RefMut<'_, KnownKey> {
        RefMut::map(self.known_keys.borrow_mut(), |known_keys| {
            let table = known_keys.entry(path.to_owned()).or_default();
            let index = table.iter().position(|it| it.key == key).unwrap_or_else(|| {
                table.push(KnownKey { key: key.to_owned(), role, default: None, pinned: None, kinds: BTreeSet::new() });
                table.len() - 1
            });
            let known = &mut table[index];
            known.role = if known.role == KeyRole::Value { role } else { known.role };
            known.default = known.default.take().or(default);
            known
        })
    }

    /// Suppresses "unknown setting" errors in a section whose valid keys cannot be determined.
    pub(crate) fn give_up(&self, path: &str) {
        self.abandoned_sections.borrow_mut().insert(path.to_owned());
    }

    /// Notes that a section has the wrong type, so that its missing settings are not reported too.
    pub(crate) fn mark_broken(&self, path: &str) {
        self.broken.borrow_mut().insert(path.to_owned());
    }

    pub(crate) fn is_broken(&self, path: &str) -> bool {
        self.broken.borrow().contains(path)
    }

    /// Records that a setting selects the other settings of its section.
    pub(crate) fn mark_choice(&self, path: String) {
        self.relations.borrow_mut().choices.insert(path);
    }

    pub(crate) fn report(&self, severity: Severity, about: ErrorSubject, span: Span, message: String, help: String) {
        if self.count_reports(severity) >= MAX_REPORTS {
            return;
        }
        let source = &self.sources[span.source];
        let location = Location::new(&source.name, &source.text, span.start, span.end);
        let diagnostic = Diagnostic::new(severity, location, &message, &help);
        self.reports.borrow_mut().push(PendingDiagnostic { span, diagnostic, about });
    }

    fn count_reports(&self, severity: Severity) -> usize {
        self.reports.borrow().iter().filter(|report| report.diagnostic.severity == severity).count()
    }

    /// Where a missing section would be added: after the last line of the plan itself.
    pub(crate) fn end(&self) -> Span {
        let at = self.sources[0].text.trim_end().len();
        Span { source: 0, start: at, end: at }
    }

    fn add_source(&mut self, name: &str, text: &str) -> usize {
        self.sources.push(SourceText { name: name.to_owned(), text: text.to_owned() });
        self.sources.len() - 1
    }

    /// Parses one file and merges it into its base plans. Returns `None` after reporting an error.
    fn read(&mut self, name: &str, text: &str, load: &Loader<'_>, depth: usize) -> Option<TableNode> {
        let source = self.add_source(name, text);
        if text.len() > MAX_FILE_BYTES {
            let message = format!("the file is larger than {} MiB", MAX_FILE_BYTES >> 20);
            return self.fatal_error(Span { source, start: 0, end: 0 }, message, "is it the right file?");
        }
        let (table, errors) = DeTable::parse_recoverable(text);
        if !errors.is_empty() {
            self.report_syntax(source, 0, &errors);
            return None;
        }
        let mut root = tree::branch(source, 0, table.get_ref());
        if let Some(entry) = root.first_excess_entry(MAX_TABLE_ENTRIES) {
            let message = format!("a table has more than {MAX_TABLE_ENTRIES} settings");
            return self.fatal_error(entry.key_span, message, "is it the right file?");
        }
        let mut take = |key| Some(root.entries.remove(root.entries.iter().position(|entry| entry.key == key)?).item);
        let format = take("format");
        let extends = take("extends");
        let remove = take("remove");
        if let Some(format) = format {
            self.check_format(&format)?;
        }
        let mut base = match extends {
            Some(extends) => self.read_base(name, &extends, load, depth)?,
            None if remove.is_none() => return Some(root),
            None => TableNode::default(),
        };
        if let Some(remove) = remove {
            self.remove_inherited(&mut base, &remove);
        }
        self.overlay(&mut base, root, "");
        Some(base)
    }

    /// Reports an error after which the file cannot be read.
    fn fatal_error<T>(&self, span: Span, message: String, help: &str) -> Option<T> {
        self.report(Severity::Error, ErrorSubject::Text, span, message, help.to_owned());
        None
    }

    /// Reports an error and returns `None` if the plan's `format` is unsupported.
    fn check_format(&self, format: &Item) -> Option<()> {
        if let Value::Integer { value: 1..=FORMAT, .. } = format.value {
            return Some(());
        }
        let message = format!("`format`: this assize reads plans of format {FORMAT}, found {}", format.found());
        self.fatal_error(format.span, message, "use a newer assize")
    }

    fn read_base(&mut self, name: &str, extends: &Item, load: &Loader<'_>, depth: usize) -> Option<TableNode> {
        let loaded = match extends.as_str() {
            None => Err(format!("`extends` wants the path of a plan, not {}", extends.found())),
            Some(_) if depth == MAX_EXTENDS_DEPTH => {
                Err(format!("plans extend each other more than {MAX_EXTENDS_DEPTH} deep"))
            }
            Some(path) => load(name, path).map_err(|reason| format!("cannot extend `{path}`: {reason}")),
        };
        match loaded {
            Ok((base_name, base_text)) => self.read(&base_name, &base_text, load, depth + 1),
            Err(message) => self.fatal_error(extends.span, message, "name a plan beside this one"),
        }
    }

    fn report_syntax(&self, source: usize, offset: usize, errors: &[toml::de::Error]) {
        // A file that is not TOML has an error on every line.
        for error in errors.iter().take(MAX_SYNTAX_ERRORS) {
            let range = error.span().unwrap_or(0..0);
            let span = Span { source, start: range.start + offset, end: range.end + offset };
            let text = self.sources[source].text.get(span.start..span.end).unwrap_or_default();
            let (message, help) = match error.message() {
                "duplicate key" => (format!("`{text}` is set twice"), "remove one of the two"),
                message => (message.to_owned(), ""),
            };
            self.report(Severity::Error, ErrorSubject::Text, span, message, help.to_owned());
        }
    }

    fn override_item(&self, key_span: Span, value: &str) -> Result<Item, Diagnostics> {
        let offset = key_span.end + 1;
        let (parsed, errors) = DeValue::parse_recoverable(value);
        if errors.is_empty() {
            return Ok(tree::item(key_span.source, offset, parsed.span(), parsed.get_ref()));
        }
        if value.trim_start().starts_with(['[', '{', '"', '\'']) {
            self.report_syntax(key_span.source, offset, &errors);
            return Err(self.take_diagnostics());
        }
        let span = Span { source: key_span.source, start: offset, end: offset + value.len() };
        Ok(Item { span, value: Value::Text(value.to_owned()) })
    }

    /// Removes and returns the diagnostics reported so far.
    fn take_diagnostics(&self) -> Diagnostics {
        sorted(self.reports.take())
    }

    /// The readers' diagnostics, and an error for each unknown setting.
    pub(crate) fn all_reports(&self) -> Vec<PendingDiagnostic> {
        let mut unknown = Vec::new();
        self.collect_unknown(&self.root, "", &mut unknown);
        [self.reports.borrow().clone(), unknown].concat()
    }

    fn collect_unknown(&self, node: &TableNode, path: &str, errors: &mut Vec<PendingDiagnostic>) {
        let known_keys = self.known_keys.borrow();
        let known = known_keys.get(path).map_or(&[][..], Vec::as_slice);
        for entry in &node.entries {
            let entry_path = join(path, &entry.key);
            match known.iter().find(|it| it.key == entry.key).map(|it| it.role) {
                None if errors.len() >= MAX_REPORTS || self.is_abandoned(path) => {}
                None => errors.push(self.unknown_setting(entry, path, known, &known_keys)),
                Some(KeyRole::Value) => {}
                Some(KeyRole::Section | KeyRole::Sections) => match &entry.item.value {
                    Value::Table(table) => self.collect_unknown(table, &entry_path, errors),
                    Value::Array(items) => {
                        for (i, item) in items.iter().enumerate() {
                            if let Value::Table(table) = &item.value {
                                self.collect_unknown(table, &element(&entry_path, i), errors);
                            }
                        }
                    }
                    _ => {}
                },
            }
        }
    }

    /// Whether this section or an enclosing one was passed to `give_up`. The root table does not
    /// count as enclosing.
    fn is_abandoned(&self, path: &str) -> bool {
        let abandoned_sections = self.abandoned_sections.borrow();
        abandoned_sections.contains(path)
            || path.match_indices(['.', '[']).any(|(end, _)| abandoned_sections.contains(&path[..end]))
    }

    fn unknown_setting(
        &self,
        entry: &Entry,
        path: &str,
        known: &[KnownKey],
        known_keys: &BTreeMap<String, Vec<KnownKey>>,
    ) -> PendingDiagnostic {
        let is_section = matches!(entry.item.value, Value::Table(_));
        let what = if is_section { "section" } else { "setting" };
        let in_section = if path.is_empty() { String::new() } else { format!(" in {}", bracketed(path)) };
        let elsewhere =
            || known_keys.iter().find(|(_, keys)| keys.iter().any(|it| it.key == entry.key)).map(|(at, _)| at);
        let suggestion = nearest(&entry.key, known.iter().map(|it| it.key.as_str()));
        let help = match (suggestion, elsewhere()) {
            (Some(name), _) => format!("did you mean `{name}`?"),
            (None, Some(other)) if other.is_empty() => {
                "it belongs to the top of the plan, before every section".to_owned()
            }
            (None, Some(other)) => format!("it belongs to {}", bracketed(other)),
            (None, None) if known.is_empty() => String::new(),
            (None, None) => format!("known here: {}", quoted_list(known.iter().map(|it| it.key.as_str()))),
        };
        let source = &self.sources[entry.key_span.source];
        let location = Location::new(&source.name, &source.text, entry.key_span.start, entry.key_span.end);
        let message = format!("unknown {what} `{}`{in_section}", entry.key);
        let is_known_elsewhere = suggestion.is_none() && elsewhere().is_some();
        let unknown_key = Some(UnknownKey { section: path.to_owned(), key: entry.key.clone(), is_known_elsewhere });
        let meant = suggestion.map(|name| join(path, name));
        let about = ErrorSubject::Unknown { path: join(path, &entry.key), table: path.to_owned(), meant, is_section };
        PendingDiagnostic {
            span: entry.key_span,
            diagnostic: Diagnostic { unknown_key, ..Diagnostic::new(Severity::Error, location, &message, &help) },
            about,
        }
    }
}

/// The path of `key` in the table at `path`.
pub(crate) fn join(path: &str, key: &str) -> String {
    let key = crate::toml_text::key(key);
    if path.is_empty() { key } else { format!("{path}.{key}") }
}

/// The path of one element of an array of tables.
pub(crate) fn element(path: &str, index: usize) -> String {
    format!("{path}[{index}]")
}

/// `` `[load]` ``; elements of lists have brackets already.
fn bracketed(path: &str) -> String {
    if path.ends_with(']') { format!("`{path}`") } else { format!("`[{path}]`") }
}

/// Sorts diagnostics into file order and removes duplicates.
fn sorted(mut all: Vec<PendingDiagnostic>) -> Diagnostics {
    all.sort_by_key(|report| report.span);
    let mut list: Vec<Diagnostic> = all.into_iter().map(|report| report.diagnostic).collect();
    list.dedup();
    Diagnostics { list }
}

fn insert(node: &mut TableNode, path: &[&str], key_span: Span, item: Item) -> Result<(), String> {
    let [key, rest @ ..] = path else { return Err("`--set` names no setting".to_owned()) };
    if key.is_empty() {
        return Err("`--set` names no setting".to_owned());
    }
    let old_text = node.get(key).and_then(|entry| entry.item.as_str());
    if rest.is_empty() && KIND_KEYS.contains(key) && old_text != item.as_str() {
        // As if the plan's own file had changed it.
        node.kind_changed_in = Some(0);
    }
    if node.get(key).is_none() {
        let value = Value::Table(TableNode::default());
        node.entries.push(Entry { key: (*key).to_owned(), key_span, item: Item { span: key_span, value } });
    }
    let entry = node.get_mut(key).expect("just added");
    if rest.is_empty() {
        entry.key_span = key_span;
    }
    insert_into(&mut entry.item, key, rest, key_span, item)
}

fn insert_into(target: &mut Item, name: &str, rest: &[&str], key_span: Span, item: Item) -> Result<(), String> {
    if rest.is_empty() {
        *target = item;
        return Ok(());
    }
    match &mut target.value {
        Value::Table(table) => insert(table, rest, key_span, item),
        Value::Array(items) => {
            let count = items.len();
            let element = rest[0].parse().ok().and_then(|index: usize| items.get_mut(index));
            let element =
                element.ok_or_else(|| format!("`{}` is not one of the {count} elements of `{name}`", rest[0]))?;
            insert_into(element, rest[0], &rest[1..], key_span, item)
        }
        _ => Err(format!("`{name}` is not a section: nothing can be set in it")),
    }
}
