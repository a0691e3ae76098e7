//! Parses `name{label="value",...}`, with which both samples and selectors begin.

#[derive(Debug)]
pub(crate) struct SeriesLabel<'a> {
    pub name: &'a str,
    /// `=`, or in a selector also `!=`, `=~` or `!~`.
    pub operator: &'static str,
    pub value: String,
}

/// Splits the text after the name at its start, which may be empty.
pub(crate) fn split_name(text: &str) -> (&str, &str) {
    let end = text.bytes().position(|byte| !byte.is_ascii_alphanumeric() && byte != b'_' && byte != b':');
    text.split_at(end.unwrap_or(text.len()))
}

/// Reads the labels that may follow a name, and returns the text after them. `None` if they are malformed.
pub(crate) fn split_labels(text: &str) -> Option<(Vec<SeriesLabel<'_>>, &str)> {
    let mut labels = Vec::new();
    let Some(mut rest) = text.trim_start().strip_prefix('{') else { return Some((labels, text)) };
    loop {
        if let Some(after) = rest.trim_start().strip_prefix('}') {
            return Some((labels, after));
        }
        let (label, after) = split_label(rest.trim_start())?;
        labels.push(label);
        rest = after.trim_start();
        if !rest.starts_with('}') {
            rest = rest.strip_prefix(',')?;
        }
    }
}

fn split_label(text: &str) -> Option<(SeriesLabel<'_>, &str)> {
    let (name, rest) = split_name(text);
    if name.is_empty() {
        return None;
    }
    let rest = rest.trim_start();
    let operator = ["=~", "!~", "!=", "="].into_iter().find(|operator| rest.starts_with(operator))?;
    let (value, rest) = split_quoted(rest[operator.len()..].trim_start())?;
    Some((SeriesLabel { name, operator, value }, rest))
}

fn split_quoted(text: &str) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let quote = characters.next().filter(|first| matches!(first, '"' | '\''))?;
    let mut value = String::new();
    loop {
        match characters.next()? {
            '\\' => match characters.next()? {
                'n' => value.push('\n'),
                escaped @ ('\\' | '"' | '\'') => value.push(escaped),
                other => value.extend(['\\', other]),
            },
            character if character == quote => return Some((value, characters.as_str())),
            character => value.push(character),
        }
    }
}
