//! The public items of a crate with their types, read from rustdoc's JSON.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// What users of a crate can name. Paths begin with the crate: `run::plan::Plan::seed`.
#[derive(Default)]
pub struct Surface {
    /// The type of each function, field, variant, constant and alias, and the members of each
    /// exhaustive struct and enum. The key ends with the kind, as a field and a method may share a
    /// name.
    types: BTreeMap<String, Value>,
    /// Re-exports from other crates, and the path that each is imported from.
    pub re_exports: BTreeMap<String, String>,
    /// For each item of a module: the id of the module, and of the item or its `use`.
    entries: BTreeMap<String, (String, Value)>,
}

impl Surface {
    pub fn from_rustdoc(rustdoc: &Value) -> Surface {
        let mut reader =
            RustdocReader { index: &rustdoc["index"], paths: &rustdoc["paths"], surface: Surface::default() };
        let root = reader.item(&rustdoc["root"]);
        reader.module(root, root["name"].as_str().unwrap_or_default());
        reader.surface
    }

    /// A sentence for each item whose type differs in the current crates, and for each that is lost
    /// where it was moved to another crate. Other losses are for `cargo-semver-checks` to find.
    pub fn changes(&self, current: &BTreeMap<String, Surface>) -> Vec<String> {
        let change = |(path, released): (&String, &Value)| {
            let now = follow_re_exports(path, current);
            match current.get(crate_of(&now)).and_then(|surface| surface.types.get(&now)) {
                Some(found) if found != released => Some(format!("`{path}` has changed")),
                None if now != *path => Some(format!("`{path}` is gone: there is no `{now}`")),
                _ => None,
            }
        };
        self.types.iter().filter_map(change).collect()
    }

    /// Takes the items that are now re-exported from another crate out of the release's JSON, as
    /// `cargo-semver-checks` would call them removed. [`Surface::changes`] compares them.
    pub fn hide_moved(&self, current: &Surface, rustdoc: &mut Value) {
        for (module, entry) in current.re_exports.keys().filter_map(|path| self.entries.get(path)) {
            if let Some(items) = rustdoc["index"][module]["inner"]["module"]["items"].as_array_mut() {
                items.retain(|item| item != entry);
            }
        }
    }
}

fn crate_of(path: &str) -> &str {
    path.split("::").next().unwrap_or(path)
}

/// The path in the crate that defines the item.
fn follow_re_exports(path: &str, crates: &BTreeMap<String, Surface>) -> String {
    let mut re_exports = crates.get(crate_of(path)).into_iter().flat_map(|surface| &surface.re_exports);
    let moved = re_exports.find_map(|(name, source)| {
        let rest = path.strip_prefix(name).filter(|rest| rest.starts_with([':', ' ']))?;
        Some(format!("{source}{rest}"))
    });
    moved.map_or_else(|| path.to_string(), |moved| follow_re_exports(&moved, crates))
}

struct RustdocReader<'a> {
    index: &'a Value,
    /// Where each item is defined, also those of other crates.
    paths: &'a Value,
    surface: Surface,
}

impl<'a> RustdocReader<'a> {
    /// Null for an item of another crate.
    fn item(&self, id: &Value) -> &'a Value {
        let item = &self.index[id.to_string()];
        if item["crate_id"] == 0 { item } else { &Value::Null }
    }

    fn items(&self, ids: &Value) -> Vec<&'a Value> {
        ids.as_array().into_iter().flatten().map(|id| self.item(id)).collect()
    }

    fn module(&mut self, module: &Value, path: &str) {
        for entry in self.items(&module["inner"]["module"]["items"]).into_iter().filter(|entry| is_public(entry)) {
            let import = &entry["inner"]["use"];
            let (name, item) =
                if import.is_null() { (&entry["name"], entry) } else { (&import["name"], self.item(&import["id"])) };
            if import["is_glob"] == true {
                self.module(item, path);
                continue;
            }
            let path = format!("{path}::{}", name.as_str().unwrap_or_default());
            if item.is_null() {
                self.surface.re_exports.insert(path, self.foreign_path(import).to_string());
                continue;
            }
            self.surface.entries.insert(path.clone(), (module["id"].to_string(), entry["id"].clone()));
            self.add(item, &path, item["name"].as_str().unwrap_or_default());
        }
    }

    /// The path by which this crate first imports an item of another: a `use` may only pass on
    /// what a second one imported.
    fn foreign_path(&self, import: &'a Value) -> &'a str {
        let source = |import: &'a Value| import["source"].as_str().unwrap_or_default().trim_start_matches("::");
        let home = &self.paths[import["id"].to_string()]["path"][0];
        let imports = self.index.as_object().into_iter().flatten().map(|(_, item)| &item["inner"]["use"]);
        let mut sources = imports.filter(|other| other["id"] == import["id"]).map(source);
        sources.find(|source| home == crate_of(source)).unwrap_or(source(import))
    }

    /// Adds an item and its members. `owner` is what `Self` stands for.
    fn add(&mut self, item: &Value, path: &str, owner: &str) {
        let Some((kind, inner)) = item["inner"].as_object().and_then(|inner| inner.iter().next()) else { return };
        let found = match kind.as_str() {
            "module" => return self.module(item, path),
            "function" => {
                let inputs = inner["sig"]["inputs"].as_array().into_iter().flatten().map(|input| &input[1]);
                json!([inputs.collect::<Vec<_>>(), inner["sig"]["output"]])
            }
            "struct_field" => inner.clone(),
            "constant" | "static" | "assoc_const" | "type_alias" => inner["type"].clone(),
            "struct" | "enum" | "variant" | "trait" => self.members(item, inner, path, owner),
            _ => Value::Null,
        };
        self.surface.types.insert(format!("{path} ({})", kind.replace('_', " ")), normalised(&found, owner));
    }

    /// Adds fields, variants, methods and implemented traits. Returns the names of the fields or
    /// variants if users can rely on there being no others.
    fn members(&mut self, item: &Value, inner: &Value, path: &str, owner: &str) -> Value {
        let kind = &inner["kind"];
        let lists = [&kind["plain"]["fields"], &kind["struct"]["fields"], &kind["tuple"], &inner["variants"]];
        let parts: Vec<&Value> = lists.into_iter().flat_map(|ids| self.items(ids)).collect();
        // Fields of structs have a visibility of their own, those of variants do not.
        let is_visible = |part: &&Value| is_public(part) || item["inner"]["struct"].is_null();
        let mut members: Vec<&Value> = parts.iter().copied().filter(is_visible).collect();
        let is_exhaustive = members.len() == parts.len() && !item["attrs"].to_string().contains("non_exhaustive");
        let mut names: Vec<&str> = members.iter().filter_map(|member| member["name"].as_str()).collect();
        names.sort_unstable();
        members.extend(self.items(&inner["items"]));
        for block in self.items(&inner["impls"]).into_iter().map(|block| &block["inner"]["impl"]) {
            match block["trait"]["path"].as_str() {
                None => members.extend(self.items(&block["items"]).into_iter().filter(|method| is_public(method))),
                Some(name) if block["blanket_impl"].is_null() && block["is_negative"] == false => {
                    self.surface.types.insert(format!("{path} (impl {})", last_segment(name)), Value::Null);
                }
                Some(_) => {}
            }
        }
        for member in members {
            self.add(member, &format!("{path}::{}", member["name"].as_str().unwrap_or_default()), owner);
        }
        if is_exhaustive { json!(names) } else { Value::Null }
    }
}

fn is_public(item: &Value) -> bool {
    item["visibility"] == "public"
}

fn last_segment(path: &str) -> &str {
    path.rsplit("::").next().unwrap_or(path)
}

/// A type without what depends on how it is written: ids, the modules in paths, `Self`, lifetimes
/// other than `'static`.
fn normalised(value: &Value, owner: &str) -> Value {
    let is_owner = value["resolved_path"]["path"].as_str().is_some_and(|path| last_segment(path) == owner);
    match value {
        _ if is_owner => json!({ "generic": "Self" }),
        Value::Object(fields) => {
            let field = |(key, value): (&String, &Value)| match (key.as_str(), value.as_str()) {
                ("id", _) => None,
                ("lifetime", lifetime) if lifetime != Some("'static") => None,
                ("path", Some(path)) => Some((key.clone(), last_segment(path).into())),
                _ => Some((key.clone(), normalised(value, owner))),
            };
            Value::Object(fields.iter().filter_map(field).collect())
        }
        Value::Array(items) => items.iter().map(|item| normalised(item, owner)).collect(),
        other => other.clone(),
    }
}
