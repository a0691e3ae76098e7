//! Reads `take` of a scenario step, which extracts a value from the response by JSON pointer,
//! header, cookie or surrounding text.

use history::Datum;
use plan::Table;
use plan::secret::is_secret_name;
use plan::template::is_name;

/// Reads one entry of `take`, into the form that the client reads: `["json", "/token"]`.
pub(super) fn from_plan(table: &Table<'_>, name: &str, text: &str) -> Option<Datum> {
    if !is_name(name) {
        let help = "take letters, digits, `_` and `-`";
        table.error("take", format!("`{name}` cannot be written in braces"), help);
        return None;
    }
    let (kind, rest) = text.split_once(' ').unwrap_or((text, ""));
    let two = |kind: &str, rest: &str| Some([kind.into(), rest.trim().into()].into());
    match kind {
        "body" if rest.is_empty() => two("json", ""),
        "header" | "cookie" if !rest.trim().is_empty() => two(kind, rest),
        "text" => match rest.split_once('*') {
            Some((before, after)) if !before.is_empty() => Some(["text".into(), before.into(), after.into()].into()),
            _ => {
                let help = format!(
                    "write what stands around it, with a star in its place: `{name} = 'text name=\"csrf\" value=\"*\"'`"
                );
                table.error("take", format!("`{text}` does not say where `{name}` is"), help);
                None
            }
        },
        _ if text.starts_with('/') => two("json", text),
        _ => {
            let pointer = text.trim_start_matches(['$', '.']).replace('.', "/");
            let help = format!(
                "write a JSON pointer, `/{pointer}`, or `header NAME`, `cookie NAME`, `text BEFORE*AFTER`, `body`"
            );
            table.error("take", format!("`{text}` does not say where `{name}` is"), help);
            None
        }
    }
}

/// Whether what is taken under this name from this place is a credential.
pub(super) fn is_secret(name: &Datum, place: &Datum) -> bool {
    let words: Vec<&str> = place.items().iter().filter_map(Datum::text).collect();
    let source = match words[..] {
        ["cookie", _] => return true,
        ["json", pointer] => pointer.rsplit('/').next().unwrap_or_default(),
        [_, header_or_before, ..] => header_or_before,
        _ => "",
    };
    is_secret_name(source) || name.text().is_some_and(is_secret_name)
}
