//! The shapes of the paths in a file, and what they call their objects.

use base::names::words;

/// A last segment that says what to do with a collection.
const VERBS: [&str; 6] = ["add", "all", "create", "get", "list", "new"];

/// The names of its parameters.
pub fn parameters(path: &str) -> Vec<&str> {
    path.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0)).collect()
}

/// Its segments, with `{}` for each parameter.
pub fn shape(path: &str) -> impl Iterator<Item = &str> {
    let segments = path.trim_end_matches(".json").split(['/', ':']).filter(|segment| !segment.is_empty());
    segments.map(|segment| if segment.starts_with('{') && segment.ends_with('}') { "{}" } else { segment })
}

/// Whether a path begins with another, whatever their parameters are called.
pub fn is_prefix(prefix: &str, path: &str) -> bool {
    let mut segments = shape(path);
    shape(prefix).all(|segment| segments.next() == Some(segment))
}

/// Whether it is the path of one object.
pub fn ends_in_parameter(path: &str) -> bool {
    shape(path).last() == Some("{}")
}

/// The path without its last segment.
pub fn parent(path: &str) -> &str {
    path.trim_end_matches('/').rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// `label` for `/labels`, `/labels/{id}` and `/labels/new`.
pub fn noun(path: &str) -> String {
    let last = shape(path).filter(|segment| *segment != "{}" && !VERBS.contains(segment)).last().unwrap_or_default();
    let noun = singular(&words(last).join("_"));
    // It becomes a placeholder.
    if noun.is_ascii() && noun.starts_with(char::is_alphabetic) && noun != "login" { noun } else { "object".into() }
}

/// The same for `/pets`, `/pets/create`, `/pet/{id}` and `/pets/list`.
pub(crate) fn collection(path: &str) -> String {
    let mut segments = Vec::from_iter(shape(path));
    segments.pop_if(|last| *last == "{}");
    segments.pop_if(|last| VERBS.contains(last));
    Vec::from_iter(segments.into_iter().map(singular)).join("/")
}

/// The singular of a regular English noun.
pub fn singular(word: &str) -> String {
    const ENDINGS: [(&str, &str); 9] = [
        ("ies", "y"),
        ("sses", "ss"),
        ("ches", "ch"),
        ("shes", "sh"),
        ("xes", "x"),
        ("tuses", "tus"),
        ("ss", "ss"),
        ("tus", "tus"),
        ("s", ""),
    ];
    let replaced = ENDINGS.iter().find_map(|(plural, single)| Some(format!("{}{single}", word.strip_suffix(plural)?)));
    replaced.unwrap_or_else(|| word.into())
}
