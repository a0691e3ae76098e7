//! The name of a GraphQL request, all of which have one path.

use std::sync::LazyLock;

use regex::Regex;

/// After the brace that opens the query come perhaps an alias, and then the field.
static FIRST_FIELD: LazyLock<Regex> = LazyLock::new(|| {
    let space = r"(?:\s|\\[nrt])*";
    Regex::new(&format!(r#""query"\s*:\s*"[^{{"]*\{{+{space}(?:\w+{space}:{space})?(\w+)"#)).expect("a valid pattern")
});

/// The first field that the query in a JSON body asks for.
pub(super) fn first_field(body: &str) -> Option<&str> {
    let start = memchr::memmem::find(body.as_bytes(), b"\"query\"")?;
    Some(FIRST_FIELD.captures(&body[start..])?.get(1)?.as_str())
}
