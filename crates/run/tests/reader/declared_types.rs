//! The type that a reader asks for agrees with the declared type of the setting, in every plan of
//! the repository. So a schema that is made from the declarations describes the readers.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use plan::Document;
use plan::reference::{Section, kinds_read};

use run::registry::{REGISTRY, sections};

/// The type that a declaration or a reader's `kind` describes.
#[derive(Debug, PartialEq)]
enum Type {
    /// `true or false`, `number`, `duration` and so on; `text` for all other strings.
    Scalar(&'static str),
    /// A list or table, with the type of its items if that is stated.
    Collection(&'static str, Option<Box<Type>>),
    /// Any scalar, which the reader parses itself.
    Value,
}

/// The first words of a description, and the scalar that they stand for.
const SCALARS: &[(&str, &str)] = &[
    ("true or false", "true or false"),
    ("whole number", "whole number"),
    ("odd number", "whole number"),
    ("0 or 1", "whole number"),
    ("status", "whole number"),
    ("number", "number"),
    ("duration like 2s or a range", "range of durations"),
    ("duration, or a range", "range of durations"),
    ("range of durations", "range of durations"),
    ("duration", "duration"),
    ("bandwidth", "bandwidth"),
    ("rate like 500kbit/s", "bandwidth"),
    ("rate", "rate"),
    ("shared", "text"),
    ("share", "share"),
    ("size", "size"),
    ("growth", "growth"),
];

const COLLECTIONS: &[(&str, &[&str])] =
    &[("list", &[" of ", " in brackets, each "]), ("table", &[" of names, each with ", " of "])];

fn parse(description: &str) -> Type {
    let plain = description.replace('`', "");
    let words = plain.strip_prefix("a ").or(plain.strip_prefix("an ")).unwrap_or(&plain);
    for (collection, links) in COLLECTIONS {
        if let Some(rest) = words.strip_prefix(collection) {
            let items = links.iter().find_map(|link| rest.strip_prefix(link));
            return Type::Collection(collection, items.map(|items| Box::new(parse(items))));
        }
    }
    if words.starts_with("plain value") || words.starts_with("value") {
        return Type::Value;
    }
    Type::Scalar(SCALARS.iter().find(|(start, _)| words.starts_with(start)).map_or("text", |(_, name)| name))
}

fn fits(declared: &Type, asked: &Type) -> bool {
    match (declared, asked) {
        (Type::Scalar(_), Type::Value) | (Type::Scalar("number"), Type::Scalar("whole number")) => true,
        (Type::Collection(declared, items), Type::Collection(asked, asked_items)) => {
            declared == asked && items.as_ref().zip(asked_items.as_ref()).is_none_or(|(it, asked)| fits(it, asked))
        }
        _ => declared == asked,
    }
}

/// Whether the reader asks for the declared type, or for one of its alternatives: `text or table`.
fn agrees(declared: &str, asked: &str) -> bool {
    let alternatives = declared.split(" or ").map(parse).filter(|it| matches!(it, Type::Collection(..)));
    alternatives.chain([parse(declared)]).any(|declared| fits(&declared, &parse(asked)))
}

/// Whether the section describes this path of the plan. `NAME` stands for any key.
fn describes(section: &Section, path: &str, document: &Document) -> bool {
    let declared = section.path.split('.');
    let read = path.split('.');
    let is_at_path = declared.clone().count() == read.clone().count()
        && declared.zip(read.clone()).all(|(declared, read)| declared == read || declared == "NAME");
    let is_chosen = |(key, value)| {
        let table = read.clone().try_fold(document.root(), |table, key| table.table(key));
        table.and_then(|table| table.get::<String>(key)).is_none_or(|chosen| chosen == value)
    };
    is_at_path && section.when.is_none_or(is_chosen)
}

fn toml_files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let (folders, files): (Vec<_>, Vec<_>) = paths.filter(|path| !path.ends_with("target")).partition(|it| it.is_dir());
    let files = files.into_iter().filter(|file| file.extension().is_some_and(|it| it == "toml"));
    files.chain(folders.iter().flat_map(|folder| toml_files(folder))).collect()
}

#[test]
fn declared_types_are_told_apart() {
    assert!(agrees("list of texts", "a list in brackets, each a string in quotes"));
    assert!(agrees("text, or a table of texts", "a table of names, each with a string in quotes"));
    assert!(!agrees("list of texts", "a list in brackets, each a whole number"));
    assert!(!agrees("duration", "a duration like `2s` or a range like `1s..3s`"));
    assert!(!agrees("whole number", "a number"));
    assert!(!agrees("true or false", "a string in quotes"));
}

#[test]
fn declared_types_are_those_that_readers_ask_for() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let sections = sections();
    let mut compared = BTreeSet::new();
    let mut wrong = BTreeSet::new();
    for file in ["plans", "examples"].iter().flat_map(|folder| toml_files(&root.join(folder))) {
        let text = fs::read_to_string(&file).unwrap();
        // Not every TOML file is a plan.
        let Ok(document) = Document::parse_with(file.to_str().unwrap(), &text, &run::registry::plans::load) else {
            continue;
        };
        REGISTRY.read_sections(&document);
        for (path, key, asked) in kinds_read(&document) {
            let fields = sections.iter().filter(|it| describes(it, &path, &document)).flat_map(|it| it.fields);
            let declared: Vec<&str> = fields.filter(|field| field.key == key).map(|field| field.kind).collect();
            if declared.is_empty() {
                continue;
            }
            if !declared.iter().any(|declared| agrees(declared, &asked)) {
                wrong.insert(format!("`{path}.{key}` is declared as {declared:?} and read as {asked}"));
            }
            compared.insert((path, key));
        }
    }
    assert!(compared.len() > 200, "only {} settings were compared: {wrong:#?}", compared.len());
    assert!(wrong.is_empty(), "of {} settings: {wrong:#?}", compared.len());
}
