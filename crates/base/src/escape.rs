//! Escapes text for HTML, XML and terminals.

/// Appends text as element content or as a quoted attribute value, for people to read. Characters
/// that are not [`printable`] are replaced, except line feeds and tabs.
pub fn xml(out: &mut String, text: &str) {
    for c in text.chars() {
        match c {
            '\n' | '\t' => out.push(c),
            _ => push_xml(out, printable(c)),
        }
    }
}

/// Appends text so that an XML parser reads back exactly the same characters.
pub fn xml_lossless(out: &mut String, text: &str) {
    text.chars().for_each(|c| push_xml(out, c));
}

/// Replaces a character that could control a terminal, reorder the text around it (bidirectional
/// overrides and isolates), or make an XML document malformed (XML 1.0, section 2.2).
pub fn printable(c: char) -> char {
    let reorders = matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{200e}' | '\u{200f}');
    if c.is_control() || reorders || matches!(c, '\u{fffe}' | '\u{ffff}') { '\u{fffd}' } else { c }
}

/// Foreign text as one line that is safe for a terminal or a comment. Within a line, each character keeps its column.
pub fn printable_line(text: &str) -> String {
    let line = Vec::from_iter(text.lines()).join(" ");
    line.chars().map(|c| if c == '\t' { ' ' } else { printable(c) }).collect()
}

/// An argument as one word of a command that can be pasted into a shell.
pub fn shell_word(text: &str) -> String {
    // `shlex` also quotes `key=value`, which is special only before a command's name. Zsh expands `=name`.
    let is_plain = |c: char| c.is_alphanumeric() || "_-./:,=@%+".contains(c);
    if !text.is_empty() && !text.starts_with('=') && text.chars().all(is_plain) {
        return text.into();
    }
    shlex::Quoter::new().allow_nul(true).quote(text).expect("only a zero byte is an error").into()
}

fn push_xml(out: &mut String, c: char) {
    match c {
        '&' => out.push_str("&amp;"),
        '<' => out.push_str("&lt;"),
        '>' => out.push_str("&gt;"),
        '"' => out.push_str("&quot;"),
        '\'' => out.push_str("&#39;"),
        // A parser would turn white space in an attribute into spaces.
        '\t' => out.push_str("&#9;"),
        '\n' => out.push_str("&#10;"),
        '\r' => out.push_str("&#13;"),
        _ => out.push(c),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_text_cannot_control_a_terminal_or_reverse_a_line() {
        for (text, expected) in [
            ("größe 5", "größe 5"),
            ("one\r\ntwo\tthree\n", "one two three"),
            ("\x1b[2Jgone\x07", "\u{fffd}[2Jgone\u{fffd}"),
            ("passed\rfailed", "passed\u{fffd}failed"),
            ("a\u{202e}b\u{2066}c", "a\u{fffd}b\u{fffd}c"),
        ] {
            assert_eq!(printable_line(text), expected);
        }
    }

    #[test]
    fn a_word_passes_a_shell_unchanged() {
        for word in ["plain", "", "two words", "two\nlines", "it's", "$HOME `id` \\ \"", "=ls", "*"] {
            assert_eq!(shlex::split(&shell_word(word)), Some(vec![word.to_string()]));
        }
        assert_eq!(["key=value", "=ls"].map(shell_word), ["key=value", "'=ls'"]);
    }
}
