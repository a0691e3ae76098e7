//! Warns of misspelt placeholders. Braces around an unknown word stay as they are, because they may be
//! meant for the program.

use plan::Table;

const KNOWN: [&str; 13] = [
    "{addr}",
    "{port}",
    "{peers}",
    "{ip}",
    "{node}",
    "{dir}",
    "{bin}",
    "{index}",
    "{role}",
    "{nodes}",
    "{majority}",
    "{first_start}",
    "{end}",
];

/// Warns of the first such word in the template of this setting. Returns whether there is one.
pub(crate) fn warn(system: &Table<'_>, key: &str, template: &str) -> bool {
    // `${dir}` is the shell's, and dotted names are checked as templates.
    let mut unknown = plan::template::placeholders(template)
        .filter(|word| !word.before().ends_with('$') && !word.name().contains('.'))
        .map(|word| word.as_str())
        .filter(|word| !KNOWN.contains(word));
    // Files and scripts often have braces of their own.
    let suggest = if matches!(key, "start" | "first_start" | "env") { similar } else { mistyped };
    let Some((word, suggestion)) = unknown.find_map(|word| Some((word, suggest(word)?))) else { return false };
    let receiver = if key == "start" { "the shell gets".into() } else { format!("`{key}` keeps") };
    let message = format!("`{word}` is not a placeholder, so {receiver} it as it is");
    system.warning(key, message, format!("did you mean `{suggestion}`?"));
    true
}

fn similar(word: &str) -> Option<&'static str> {
    match word {
        "{host}" | "{hostname}" => Some("{ip}"),
        "{address}" => Some("{addr}"),
        "{data}" | "{datadir}" | "{data_dir}" | "{directory}" | "{folder}" => Some("{dir}"),
        _ => plan::nearest(word, KNOWN),
    }
}

/// The placeholder that differs only by two swapped neighbours, or by a doubled letter.
fn mistyped(word: &str) -> Option<&'static str> {
    let without_doubles = |text: &str| {
        let mut letters = Vec::from(text);
        letters.dedup();
        letters
    };
    let swapped = |text: &str, at: usize| {
        let mut letters = Vec::from(text);
        letters.swap(at - 1, at);
        letters
    };
    KNOWN.into_iter().find(|known| {
        without_doubles(known) == without_doubles(word)
            || (1..known.len()).any(|at| swapped(known, at) == word.as_bytes())
    })
}
