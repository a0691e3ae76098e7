//! Joins a description that `$ref` splits over several files into one text. The caller reads the files.
//!
//! Each file is stored once below [`FILES`], and references are rewritten to point there. Nothing is
//! expanded, so cycles need no care.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use url::Url;

use crate::openapi::document::{ApiDocument, fields, parse_tree};

const FILES: &str = "x-assize-files";
/// Large public APIs have a file for each operation and each schema.
const MAX_FILES: usize = 5000;
const MAX_NAMED: usize = 8;
const MAX_NAME_CHARACTERS: usize = 200;
/// Stands for the server of a served file, whose address only the caller knows.
const OWN_ORIGIN: &str = "http://served.invalid";

/// An OpenAPI file, and the files that it refers to. Call [`add`](Self::add) for each
/// [`next_file`](Self::next_file).
#[derive(Debug)]
pub struct FileBundle {
    /// The main file comes first.
    files: Vec<ReferredFile>,
    indices: BTreeMap<Url, usize>,
    /// Those of the first `files`; null for a file that could not be read.
    trees: Vec<Value>,
    bytes: usize,
    /// The reason for each reference that is not followed.
    unfollowed: BTreeMap<String, String>,
}

/// A file that a `$ref` names.
#[derive(Debug)]
pub struct ReferredFile {
    url: Url,
    /// As in the first reference to it.
    written: String,
}

impl ReferredFile {
    /// Its path, if it is on this machine. Only a file on this machine can refer to such a file.
    pub fn local_path(&self) -> Option<PathBuf> {
        self.url.to_file_path().ok().filter(|_| is_local(&self.url))
    }

    /// Its URL, or only the path if it is relative to a served main file.
    pub fn address(&self) -> &str {
        let path = self.url.as_str().strip_prefix(OWN_ORIGIN);
        path.filter(|path| path.starts_with('/')).unwrap_or(self.url.as_str())
    }
}

impl FileBundle {
    /// The most that all files may have together.
    pub const MAX_BYTES: usize = 64 << 20;

    /// Begins with the file at an absolute path of this machine.
    ///
    /// # Errors
    /// Why it is no OpenAPI file.
    pub fn from_local_file(path: &Path, text: &str) -> Result<FileBundle, String> {
        let url = Url::from_file_path(path).map_err(|()| "its path is not absolute")?;
        FileBundle::from_url(url.as_str(), text)
    }

    /// Begins with the file that a server has at this path.
    ///
    /// # Errors
    /// Why it is no OpenAPI file.
    pub fn from_served_file(path: &str, text: &str) -> Result<FileBundle, String> {
        FileBundle::from_url(&format!("{OWN_ORIGIN}{path}"), text)
    }

    fn from_url(url: &str, text: &str) -> Result<FileBundle, String> {
        let url = Url::parse(url).map_err(|error| error.to_string())?;
        let mut bundle = FileBundle {
            indices: BTreeMap::from([(url.clone(), 0)]),
            files: vec![ReferredFile { url, written: String::new() }],
            trees: Vec::new(),
            bytes: text.len(),
            unfollowed: BTreeMap::new(),
        };
        bundle.add_tree(ApiDocument::parse(text)?.root)?;
        Ok(bundle)
    }

    /// The file to read next; `None` when the bundle is complete.
    pub fn next_file(&self) -> Option<&ReferredFile> {
        self.files.get(self.trees.len())
    }

    /// Takes the text of the next file, or why it was not read.
    ///
    /// # Errors
    /// If there are too many files, or they are too large.
    pub fn add(&mut self, text: Result<String, String>) -> Result<(), String> {
        let Some(name) = self.next_file().map(|file| file.written.clone()) else { return Ok(()) };
        let length = text.as_ref().map_or(0, String::len);
        self.count_bytes(length)?;
        let tree = text.and_then(|text| parse_part(&text)).unwrap_or_else(|why| {
            self.unfollowed.insert(name, why);
            Value::Null
        });
        // YAML's aliases make a tree larger than its text.
        self.count_bytes(tree.to_string().len().saturating_sub(length))?;
        self.add_tree(tree)
    }

    /// Lines for the user, which name the references that were not followed.
    pub fn notes(&self) -> Vec<String> {
        let note = |(name, why): (&String, &String)| {
            let name = String::from_iter(name.chars().take(MAX_NAME_CHARACTERS));
            base::escape::printable_line(&format!("the `$ref` to `{name}` was not followed: {why}"))
        };
        let mut notes = Vec::from_iter(self.unfollowed.iter().take(MAX_NAMED).map(note));
        if self.unfollowed.len() > MAX_NAMED {
            notes.push(format!("in all, the `$ref`s to {} files were not followed", self.unfollowed.len()));
        }
        notes
    }

    /// One OpenAPI file in JSON.
    pub fn into_text(mut self) -> String {
        let mut root = self.trees[0].take();
        let entry = |(file, tree): (&ReferredFile, Value)| match tree {
            Value::Null => json!({}),
            tree => Value::from_iter([(stem(file.url.path()), tree)]),
        };
        root[FILES] = self.files.iter().zip(self.trees).map(entry).collect();
        root.to_string()
    }

    fn count_bytes(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        if self.bytes > FileBundle::MAX_BYTES {
            return Err(format!(
                "with the files that it refers to, it has more than {} MiB",
                FileBundle::MAX_BYTES >> 20
            ));
        }
        Ok(())
    }

    fn add_tree(&mut self, mut tree: Value) -> Result<(), String> {
        let has_components = fields(&tree).any(|(name, _)| name == "components");
        for reference in references(&mut tree) {
            // Against the standard, many parts name the main file's components as their own.
            if has_components || !reference.starts_with("#/components/") {
                self.rewrite(reference);
            }
            if self.files.len() > MAX_FILES {
                return Err(format!("it is split into more than {MAX_FILES} files"));
            }
        }
        self.trees.push(tree);
        Ok(())
    }

    fn rewrite(&mut self, reference: &mut String) {
        let (name, pointer) = reference.split_once('#').unwrap_or((reference, ""));
        match self.index_of(name) {
            Ok(0) => *reference = format!("#{pointer}"),
            Ok(index) => *reference = format!("#/{FILES}/{index}/{}{pointer}", stem(self.files[index].url.path())),
            Err(why) => _ = self.unfollowed.insert(name.into(), why),
        }
    }

    /// `name` is relative to the file that is being added.
    fn index_of(&mut self, name: &str) -> Result<usize, String> {
        let referrer = &self.files[self.trees.len()].url;
        let url = referrer.join(name).map_err(|error| error.to_string())?;
        if is_local(&url) && !is_local(referrer) {
            return Err("a served file may not refer to a file of this machine".into());
        }
        Ok(*self.indices.entry(url.clone()).or_insert_with(|| {
            self.files.push(ReferredFile { url, written: name.into() });
            self.files.len() - 1
        }))
    }
}

/// The values of `$ref`, except those that include prose or sample code.
fn references(tree: &mut Value) -> Vec<&mut String> {
    let mut found = Vec::new();
    let mut pending = vec![("", tree)];
    while let Some((key, node)) = pending.pop() {
        match node {
            _ if matches!(key, "x-codeSamples" | "x-code-samples") => {}
            Value::String(text) => found.extend((key == "$ref" && !text.ends_with(".md")).then_some(text)),
            Value::Object(fields) => pending.extend(fields.iter_mut().map(|(key, node)| (key.as_str(), node))),
            Value::Array(items) => pending.extend(items.iter_mut().map(|node| ("", node))),
            _ => {}
        }
    }
    found
}

fn parse_part(text: &str) -> Result<Value, String> {
    match parse_tree(text)? {
        tree @ (Value::Object(_) | Value::Array(_)) => Ok(tree),
        _ => Err("it has no object in JSON or YAML".into()),
    }
}

fn is_local(url: &Url) -> bool {
    url.scheme() == "file"
}

/// The schema's name, which a discriminator needs: `Cat` for `pets/Cat.yaml` and `#/definitions/Cat`.
pub(crate) fn schema_name(reference: &str) -> &str {
    let last = reference.rsplit('/').next().unwrap_or(reference);
    [".json", ".yaml", ".yml"].iter().find_map(|ending| last.strip_suffix(ending)).unwrap_or(last)
}

/// The same without the characters that a pointer would have to escape.
fn stem(path: &str) -> String {
    schema_name(path).chars().filter(|it| !"%~".contains(*it)).take(MAX_NAME_CHARACTERS).collect()
}

#[cfg(test)]
mod tests;
