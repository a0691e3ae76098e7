//! Rewrites the text of real files in `/proc`.

/// Replaces some values in lines of `name: value`.
pub fn replace_fields(text: &str, separator: &str, value: impl Fn(&str) -> Option<String>) -> String {
    let line = |line: &str| {
        if let Some((name, _)) = line.split_once(':')
            && let Some(value) = value(name.trim())
        {
            return format!("{name}{separator}{value}\n");
        }
        format!("{line}\n")
    };
    text.lines().map(line).collect()
}

/// Replaces every word that is a number, or `name=number`, and the padding that its width decides.
pub fn zero_numbers(text: &str) -> String {
    let word = |word: &str| match word.split_once('=') {
        Some((name, _)) => format!("{name}=0"),
        None if word.parse::<f64>().is_ok() => "0".into(),
        None => word.into(),
    };
    text.lines().map(|line| line.split_whitespace().map(word).collect::<Vec<_>>().join(" ") + "\n").collect()
}
