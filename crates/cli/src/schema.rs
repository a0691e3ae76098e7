//! JSON Schemas (draft 7) of plans and suites, generated from the declarations of their settings.
//!
//! A schema checks keys, types and choices. It has no required keys, and allows the keys of every
//! `kind`, because a plan may get both from the plan that it extends.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use plan::reference::{Field, Section, field, sentence};
use serde_json::{Map, Value, json};
use terminal::exit::{CliError, write_file};

use self::types::{JsonType, choices, json_types};

mod types;

/// The kinds of files that have a schema.
#[derive(Clone, Copy)]
pub(crate) enum SchemaKind {
    Plan,
    Suite,
}

/// The keys that the parser handles before any reader sees the file.
pub(crate) const FILE_FIELDS: &[Field] = &[
    field("extends", "a file", "none", "a file or a built-in plan whose settings this file overrides"),
    field("remove", "list of texts", "none", "the dotted paths of settings that are not inherited"),
    field("format", "a whole number", "1", "the version of the file's format"),
];

/// Tables that have the settings of another: (path, the path that declares them).
const ALIASES: &[(&str, &str)] = &[
    ("system.roles.NAME.ready", "system.ready"),
    ("system.roles.NAME.leader", "system.leader"),
    ("system.roles.NAME.replica", "system.replica"),
    ("system.roles.NAME.actions", "system.actions"),
    ("workload.setup", "workload.scenario.step"),
    ("workload.scenario.step.step", "workload.scenario.step"),
    ("workload.scenario.step.until", "workload.scenario.step.check"),
    ("workload.scenario.step.events.each", "workload.scenario.step.check"),
    ("workload.scenario.load", "load"),
    ("workload.audit.check", "workload.scenario.step.check"),
    ("workload.audit.take", "workload.scenario.step.take"),
    ("defaults", "case"),
];

impl SchemaKind {
    pub(crate) fn file_name(self) -> &'static str {
        match self {
            SchemaKind::Plan => "assize-plan.schema.json",
            SchemaKind::Suite => "assize-suite.schema.json",
        }
    }

    /// Creates a file with the line that points editors to its schema, and the schema beside it unless
    /// that exists.
    pub(crate) fn create(self, file: &Path, text: &str) -> Result<(), CliError> {
        crate::new::create(file, format!("#:schema ./{}\n{text}", self.file_name()))?;
        let schema = file.with_file_name(self.file_name());
        let Ok(existing) = std::fs::read(&schema) else { return crate::new::create(&schema, self.text()) };
        if existing != self.text().as_bytes() {
            let folder = Path::new(".").join(file.parent().unwrap_or(Path::new("")));
            let command = format!("assize new schema {}", base::escape::shell_word(&folder.to_string_lossy()));
            eprintln!("note: {} is edited or from another release; `{command}` replaces it", schema.display());
        }
        Ok(())
    }

    /// Writes the schema into a folder, over that of another release.
    pub(crate) fn write(self, folder: &Path) -> Result<(), CliError> {
        write_file(&folder.join(self.file_name()), self.text())
    }

    fn text(self) -> String {
        format!("{:#}\n", schema(&self.sections()))
    }

    fn sections(self) -> Vec<Section> {
        match self {
            SchemaKind::Plan => crate::reference::plan_sections(),
            SchemaKind::Suite => experiments::suite::SECTIONS.to_vec(),
        }
    }
}

/// What the sections say about one key of a table.
#[derive(Default)]
struct Setting {
    /// The declarations, each with the choice under which it applies.
    fields: Vec<(Option<&'static str>, Field)>,
    /// The values that choose further settings.
    variants: BTreeSet<&'static str>,
    /// The purpose of the table, if the key has a section.
    about: Option<&'static str>,
    is_list_of_tables: bool,
}

/// The settings of each table, by its path without brackets. The key `NAME` stands for any key.
type Tables = BTreeMap<String, BTreeMap<&'static str, Setting>>;

fn schema(sections: &[Section]) -> Value {
    let tables = tables(sections);
    let mut definitions: Map<String, Value> = tables.keys().map(|path| (path.clone(), table(path, &tables))).collect();
    let mut root = definitions.remove("").unwrap_or_default();
    root["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    root["definitions"] = definitions.into();
    root
}

fn tables(sections: &[Section]) -> Tables {
    let mut tables = Tables::new();
    let file = Section { path: "", when: None, about: "", fields: FILE_FIELDS };
    // A step of a move can be a fault.
    let of_faults = sections.iter().filter(|section| section.path == "faults.at[]");
    let of_steps = Vec::from_iter(of_faults.map(|section| Section { path: "faults.moves[].steps[]", ..*section }));
    for section in of_steps.iter().chain(sections).chain([&file]) {
        let mut path = String::new();
        for segment in section.path.split_terminator('.') {
            let key = segment.trim_end_matches("[]");
            let setting = tables.entry(path.clone()).or_default().entry(key).or_default();
            setting.is_list_of_tables |= key != segment;
            path = join(&path, key);
            if section.when.is_none() && path == section.path.replace("[]", "") {
                setting.about = Some(section.about);
            }
        }
        let settings = tables.entry(path).or_default();
        for field in section.fields {
            settings.entry(field.key).or_default().fields.push((section.when.map(|(_, value)| value), *field));
        }
        if let Some((key, value)) = section.when {
            settings.entry(key).or_default().variants.insert(value);
        }
    }
    tables
}

fn table(path: &str, tables: &Tables) -> Value {
    let mut schema = json!({ "additionalProperties": false, "properties": {} });
    for (&key, setting) in &tables[path] {
        let own = join(path, key);
        let is_request = path == "client" && setting.fields.iter().any(|(_, field)| field.kind == types::SECTION);
        let alias = ALIASES.iter().find(|(alias, _)| *alias == own).map(|(_, declared)| *declared);
        let own = tables.contains_key(&own).then_some(own.as_str());
        let mut value = setting.schema(own.or(alias).or(is_request.then_some("client.get")));
        if key == "NAME" {
            // A value to take and an action have a short form.
            value["type"] = json!(["object", "string"]);
            schema["additionalProperties"] = value;
            continue;
        }
        if key == "p99" {
            // Any percentile works, and TOML reads `p99.9` as a table.
            schema["patternProperties"] = json!({ "^p[0-9.]+$": { "type": ["string", "object"] } });
        }
        schema["properties"][key] = value;
    }
    schema
}

impl Setting {
    /// `table` is the definition of the tables that the key takes, if their keys are declared.
    fn schema(&self, table: Option<&str>) -> Value {
        let mut types: BTreeSet<JsonType> = self.fields.iter().flat_map(|(_, field)| field_types(field)).collect();
        let mut schema = json!({ "description": self.description() });
        if let Some(table) = table {
            // With `anyOf`, editors would mark the whole table for one misspelt key.
            let table = json!({ "$ref": format!("#/definitions/{table}") });
            types.insert(JsonType::Object);
            types.extend(self.is_list_of_tables.then_some(JsonType::Array));
            if types.contains(&JsonType::Array) {
                schema["items"] = table.clone();
            }
            schema["allOf"] = json!([table]);
            schema["type"] = json!(types);
        } else if !types.contains(&JsonType::Array)
            && let Some(choices) = self.choices()
        {
            schema["enum"] = json!(choices);
        } else {
            schema["type"] = json!(types);
        }
        schema
    }

    fn choices(&self) -> Option<BTreeSet<&'static str>> {
        let mut all = self.variants.clone();
        for (_, field) in &self.fields {
            match choices(field.kind) {
                Some(choices) => all.extend(choices),
                None if self.variants.is_empty() => return None,
                None => {}
            }
        }
        Some(all)
    }

    /// The hover help: each distinct declaration, with the kinds that have it.
    fn description(&self) -> String {
        let mut kinds_by_text: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (kind, field) in &self.fields {
            let text = format!("{} Takes {}. Default: {}.", sentence(field.about), field.kind, field.default);
            kinds_by_text.entry(text).or_default().extend(kind);
        }
        let paragraphs = kinds_by_text.into_iter().map(|(text, kinds)| {
            if kinds.is_empty() { text } else { format!("With `{}`: {text}", kinds.join("`, `")) }
        });
        Vec::from_iter(paragraphs.chain(self.about.map(sentence))).join("\n\n")
    }
}

fn field_types(field: &Field) -> impl Iterator<Item = JsonType> {
    // TOML reads `p99.9` as a table.
    let is_percentile = field.key.strip_prefix('p').is_some_and(|digits| digits.parse::<u32>().is_ok());
    json_types(field.kind).iter().copied().chain(is_percentile.then_some(JsonType::Object))
}

fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.into() } else { format!("{path}.{key}") }
}
