//! Splits commands into words, as a POSIX shell or Windows' `cmd` would. Nothing is executed.

use std::iter::Peekable;
use std::str::Chars;

use crate::credentials::Credentials;
use crate::notes::ImportError;
use crate::request::literal;

/// A word as a template, in which `$NAME` has become `{env.NAME}`.
#[derive(Clone, Debug)]
pub(super) struct Word {
    pub line: usize,
    pub text: String,
    /// It has `$(...)` or backticks, which stay text.
    pub has_command: bool,
}

/// The words of each command.
pub(super) fn commands(text: &str, credentials: &mut Credentials) -> Result<Vec<Vec<Word>>, ImportError> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let is_cmd = text.contains(" ^\"") || text.lines().any(|line| line.trim_end().ends_with(" ^"));
    let text = if is_cmd { without_carets(&text) } else { text };
    let mut lexer = Lexer { chars: text.chars().peekable(), line: 1, is_cmd, credentials, word: WordParts::default() };
    let mut commands = vec![Vec::new()];
    while let Some(&c) = lexer.chars.peek() {
        match c {
            '\n' | ';' | '&' | '|' => {
                lexer.next();
                commands.push(Vec::new());
            }
            '#' => while lexer.chars.next_if(|c| *c != '\n').is_some() {},
            _ if c.is_whitespace() => _ = lexer.next(),
            _ => {
                let word = lexer.word()?;
                commands.last_mut().expect("one from the start").extend(word);
            }
        }
    }
    commands.retain(|words| !words.is_empty());
    Ok(commands)
}

/// Marks a line break that `cmd` ignores, so that lines are still counted.
const CONTINUATION: char = '\u{b}';

/// `^` escapes the next character. At the end of a line it joins the next one.
fn without_carets(text: &str) -> String {
    let (mut out, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        match c {
            '^' => out.extend(chars.next().map(|next| if next == '\n' { CONTINUATION } else { next })),
            _ => out.push(c),
        }
    }
    out
}

#[derive(Default)]
struct WordParts {
    template: String,
    /// The text after the last variable.
    text: String,
    has_command: bool,
}

struct Lexer<'a> {
    chars: Peekable<Chars<'a>>,
    line: usize,
    is_cmd: bool,
    credentials: &'a mut Credentials,
    word: WordParts,
}

impl Lexer<'_> {
    fn next(&mut self) -> Option<char> {
        let next = self.chars.next();
        self.line += usize::from(matches!(next, Some('\n' | CONTINUATION)));
        next
    }

    /// `None` if there is only the end of a continued line.
    fn word(&mut self) -> Result<Option<Word>, ImportError> {
        let (line, mut is_quoted) = (self.line, false);
        // In documentation, `&` and `;` inside an unquoted URL are meant as text.
        while let Some(c) = self.chars.next_if(|c| !c.is_whitespace() && *c != '|') {
            match c {
                ';' if self.ends_line() => break,
                '\\' | '`' if self.ends_line() => {
                    while self.next().is_some_and(|c| c != '\n') {}
                    while self.chars.next_if_eq(&'\n').is_some() {
                        self.line += 1;
                    }
                }
                '\\' if !self.is_cmd => self.word.text.extend(self.chars.next()),
                '"' => self.quoted('"', Lexer::in_double_quotes)?,
                '\'' if !self.is_cmd => self.quoted('\'', |lexer, c| lexer.word.text.push(c))?,
                '“' | '‘' if self.word.text.is_empty() => {
                    let help = "a word processor has changed them: write `'` or `\"`";
                    return Err(ImportError::new(line, "the command has typographic quotes", help));
                }
                '$' if self.chars.next_if_eq(&'\'').is_some() => self.quoted('\'', Lexer::in_ansi_quotes)?,
                _ => self.expand(c),
            }
            is_quoted |= matches!(c, '"' | '\'' | '$');
        }
        let WordParts { template, text, has_command } = std::mem::take(&mut self.word);
        let text = template + &literal(&text);
        Ok((is_quoted || !text.is_empty()).then_some(Word { line, text, has_command }))
    }

    /// Whether only spaces follow on this line.
    fn ends_line(&self) -> bool {
        self.chars.clone().find(|c| !matches!(c, ' ' | '\t')).is_none_or(|c| c == '\n')
    }

    fn quoted(&mut self, quote: char, each: fn(&mut Self, char)) -> Result<(), ImportError> {
        let line = self.line;
        loop {
            match self.next() {
                Some(c) if c == quote => return Ok(()),
                Some(c) => each(self, c),
                None => {
                    let message = format!("the quote `{quote}` is never closed");
                    return Err(ImportError::new(line, message, "copy the whole command"));
                }
            }
        }
    }

    fn in_double_quotes(&mut self, c: char) {
        match (c, self.chars.peek()) {
            ('\\', Some('\n')) => _ = self.next(),
            ('\\', Some('"' | '\\' | '$' | '`')) => self.word.text.extend(self.chars.next()),
            (CONTINUATION, _) => {}
            _ => self.expand(c),
        }
    }

    fn in_ansi_quotes(&mut self, c: char) {
        let Some(escaped) = (c == '\\').then(|| self.next()).flatten() else { return self.word.text.push(c) };
        let mut number = |first: u32, radix: u32, digits: usize| {
            let digits = (0..digits).map_while(|_| self.chars.next_if(|c| c.is_digit(radix))?.to_digit(radix));
            char::from_u32(digits.fold(first, |sum, digit| sum * radix + digit)).unwrap_or(char::REPLACEMENT_CHARACTER)
        };
        let c = match escaped {
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'x' => number(0, 16, 2),
            'u' => number(0, 16, 4),
            'U' => number(0, 16, 8),
            '0'..='7' => number(escaped as u32 - '0' as u32, 8, 2),
            other => other,
        };
        self.word.text.push(c);
    }

    /// Adds a character, or the variable that it begins.
    fn expand(&mut self, c: char) {
        let next = self.chars.peek().copied().unwrap_or(' ');
        if self.is_cmd || c != '$' || !(next.is_ascii_alphabetic() || matches!(next, '_' | '{')) {
            self.word.has_command |= !self.is_cmd && (c == '`' || (c == '$' && next == '('));
            return self.word.text.push(c);
        }
        let is_braced = self.chars.next_if_eq(&'{').is_some();
        let name: String =
            std::iter::from_fn(|| self.chars.next_if(|c| c.is_ascii_alphanumeric() || *c == '_')).collect();
        while is_braced && self.next().is_some_and(|c| c != '}') {}
        let text = std::mem::take(&mut self.word.text);
        self.word.template += &(literal(&text) + &self.credentials.external(&name, self.line));
    }
}
