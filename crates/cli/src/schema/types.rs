//! The JSON types of each type that a setting can declare.
//!
//! [`Field::kind`](plan::reference::Field::kind) is either a name in [`TYPES`], which is compared as
//! a whole, or lists its choices: `` `a`, `b` or `c` ``. A test fails for any other.

use serde::Serialize;

use self::JsonType::{Array, Boolean, Integer, Number, Object, String};

/// A value of JSON Schema's `type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum JsonType {
    Array,
    Boolean,
    Integer,
    Number,
    Object,
    String,
}

/// The type of a table whose settings are declared too.
pub(super) const SECTION: &str = "a section";

/// A type that is not known takes anything, so that no editor marks a correct plan.
pub(super) fn json_types(kind: &'static str) -> &'static [JsonType] {
    if choices(kind).is_some() {
        return &[String];
    }
    find(kind).unwrap_or(&[Array, Boolean, Number, Object, String])
}

/// The words that a type lists; `None` if it is no choice.
pub(super) fn choices(kind: &'static str) -> Option<impl Iterator<Item = &'static str>> {
    let is_list = kind.split('`').step_by(2).all(|between| ["", ", ", " or "].contains(&between));
    let words = kind.split('`').skip(1).step_by(2);
    let has_only_words = words.clone().all(|word| !word.contains([' ', ':']));
    (is_list && has_only_words && find(kind).is_none()).then_some(words)
}

fn find(kind: &str) -> Option<&'static [JsonType]> {
    TYPES.iter().find(|(_, names)| names.contains(&kind)).map(|(types, _)| *types)
}

/// JSON types, and the names of the declared types that have them.
const TYPES: &[(&[JsonType], &[&str])] = &[
    (
        &[Array],
        &[
            "a list like `[\"db1\", \"admin@db2\", { host = \"db3\", address = \"10.0.0.3\" }]`",
            "a list of columns",
            "a list of hosts",
            "a list of lists of names",
            "a list of names",
            "a list of origins",
            "a list of paths",
            "a list of rates",
            "a list of sections",
            "a list of texts",
            "list of `\"service:port\"`",
            "list of `equivocate`, `forge`, `replay`, `withhold`, `corrupt`, `answer`",
            "list of `host:port`",
            "list of `read` and `write`",
            "list of addresses",
            "list of checks",
            "list of files",
            "list of folders",
            "list of kinds",
            "list of kinds of faults",
            "list of models",
            "list of names",
            "list of numbers",
            "list of paths",
            "list of ports",
            "list of regular expressions",
            "list of rules",
            "list of services",
            "list of statements",
            "list of tables",
            "list of targets",
            "list of texts",
        ],
    ),
    (&[Array, Boolean], &["a list of hosts, or `true` for all", "list of kinds, `true` or `false`"]),
    (&[Boolean], &["`true` or `false`", "true or false"]),
    (&[Integer], &["0 or 1", "a whole number", "an odd number", "whole number"]),
    (&[Number], &["a number", "a number between 0 and 1", "number"]),
    (
        &[Object],
        &[
            SECTION,
            "a section like `check`",
            "a table",
            "a table of numbers",
            "a table of ranges and lists",
            "a table of roles",
            "a table of texts",
            "a table of texts or tables",
            "a table of values",
            "sections by name",
            "table",
            "table of lists of nodes",
            "table of tables of durations",
            "`{ cert = FILE, key = FILE }`",
        ],
    ),
    (
        &[String],
        &[
            "`durable` or `volatile:20ms`",
            "`leader`, `follower`, `random`, `minority`, `majority`, `all`, a node like `n1`, a role or service like `db`, or `all db`",
            "`members n1 n2 n3`, `transfer n2` or `compact`",
            "`today`, a date or a time",
            "a CSS selector",
            "a JSON pointer",
            "a call as for `before`, `log` or `leader-change`",
            "a command",
            "a consistency model",
            "a duration",
            "a duration, or a range",
            "a file",
            "a file or folder",
            "a folder",
            "a host name",
            "a kind of fault",
            "a name",
            "a name in `system.ports`",
            "a node",
            "a node like `n1`",
            "a node, a role or service, or `clients`",
            "a path",
            "a path on the hosts",
            "a program",
            "a rate",
            "a rate like `500kbit/s`, `10Mbit/s` or `2MB/s`",
            "a region",
            "a regular expression",
            "a statement",
            "as in `[workload]`",
            "duration",
            "duration or `never`",
            "path",
            "range of durations",
            "rate",
            "regular expression",
            "shell command",
            "text",
            "the name of a planted bug",
            "the name of a system",
            "the name of a workload",
            "the name of a workload of Maelstrom",
            "the name of data",
        ],
    ),
    (&[Array, Integer], &["a status, or a list of them"]),
    (&[Array, Object], &["a section, or a list of them", "table or list"]),
    (
        &[Array, String],
        &[
            "a command, or a list of them",
            "a condition, or a list of them",
            "a name, or a list of them",
            "a path, or a list",
            "text or list",
            "text, or a list",
        ],
    ),
    (&[Integer, Object], &["a whole number, or a table of them"]),
    (&[Integer, String], &["a whole number, or a range like `2..5`", "whole number, or the name of a port"]),
    (
        &[Number, String],
        &[
            "a number, `random` or `all`",
            "a share",
            "a size",
            "a size, or a range like `10B..2KiB`",
            "a size, or a range like `16B..16KiB`",
            "growth",
            "number, or `any`",
            "share",
            "size",
        ],
    ),
    (&[Object, String], &["text or table", "text, or a table of texts"]),
    (&[Array, Object, String], &["text, table or list"]),
    (&[Boolean, Number, String], &["a value"]),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::schema::{FILE_FIELDS, SchemaKind};

    #[test]
    fn the_table_has_exactly_the_declared_types() {
        let sections = [SchemaKind::Plan.sections(), SchemaKind::Suite.sections()].concat();
        let fields = sections.iter().flat_map(|section| section.fields).chain(FILE_FIELDS);
        let mut declared = BTreeSet::from_iter(fields.map(|field| field.kind).filter(|kind| choices(kind).is_none()));
        let names = TYPES.iter().flat_map(|(_, names)| *names);
        let surplus = Vec::from_iter(names.filter(|name| !declared.remove(**name)));
        assert!(declared.is_empty(), "declare a type of `TYPES`, or add these to it: {declared:?}");
        assert!(surplus.is_empty(), "these are unused, or listed twice: {surplus:?}");
    }

    #[test]
    fn the_words_in_a_type_decide_nothing() {
        assert_eq!(json_types("`list`, `table` or `size`"), [String]);
        assert_eq!(json_types("`{ cert = FILE, key = FILE }`"), [Object]);
        assert_eq!(json_types("`true` or `false`"), [Boolean]);
    }
}
