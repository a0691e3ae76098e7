//! Reads the words of a command by the quoting rules of bash, Windows' `cmd` or PowerShell.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use plan::secret::names_credential;
use regex::Regex;

use crate::credentials::Credentials;
use crate::notes::ImportError;
use crate::request::literal;

/// `%NAME%`, where it cannot be percent-encoding.
const CMD_VARIABLE: &str = r"%(?:[A-Z]+_|[G-Z][A-Z]|[A-F][G-Z])[A-Z0-9_]*%";

/// The longest value of a variable that is filled in. Assignments could double it on every line.
const MAX_VARIABLE_BYTES: usize = 1 << 12;

pub(super) const UNFILLED_GAP: &str = "a `<name>` that is to be filled in; the plan has it as text";

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a valid pattern")
}

/// A word as a template, in which `$NAME` has become `{env.NAME}`.
#[derive(Clone, Debug, Default)]
pub(super) struct Word {
    pub line: usize,
    pub text: String,
    /// Why a shell may make something else of it.
    pub doubt: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Dialect {
    Bash,
    Cmd,
    /// For `cmd`, as browsers write it: carets and backslashes are escapes everywhere.
    CopiedCmd,
    PowerShell,
}

impl Dialect {
    /// Guesses the shell of the command with which the text begins.
    pub(super) fn of(text: &str) -> Dialect {
        static POWERSHELL: LazyLock<Regex> =
            LazyLock::new(|| pattern(r#"^PS[ >]|^[^`\n]*`[ \t]*\n|\$env:|curl\.exe .*('[{\[ ]+\\"|`"|@['"]\n)"#));
        static CMD: LazyLock<Regex> = LazyLock::new(|| {
            let doubled_quotes = r#"[{\[,:=] ?""\w"#;
            pattern(&format!(r#"^[^'$]*( \^"|\^\\\^"|\b[A-Z]:\\[\w>]|{CMD_VARIABLE}|{doubled_quotes})|^.* \^[ \t]*\n"#))
        });
        let lines = || text.split_inclusive('\n');
        let continued = lines().take_while(|line| line.trim_end().ends_with(['\\', '^', '`'])).count();
        let command = &text[..lines().take(continued + 1).map(str::len).sum()];
        match lines().next() {
            Some(first) if first.trim_end().ends_with('\\') => Dialect::Bash,
            _ if POWERSHELL.is_match(command) => Dialect::PowerShell,
            _ if !CMD.is_match(command) => Dialect::Bash,
            _ if [" ^\"", "^\\^", "^%^"].iter().any(|it| command.contains(it)) => Dialect::CopiedCmd,
            _ => Dialect::Cmd,
        }
    }

    fn escape(self) -> char {
        match self {
            Dialect::Bash => '\\',
            Dialect::Cmd | Dialect::CopiedCmd => '^',
            Dialect::PowerShell => '`',
        }
    }
}

pub(super) struct Lexer<'a> {
    pub rest: &'a str,
    pub dialect: Dialect,
    /// The variables that the text has set, as templates.
    pub variables: BTreeMap<String, String>,
    credentials: &'a mut Credentials,
    line: usize,
    /// The current word up to its last variable, and the text after that.
    word: Word,
    text: String,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(rest: &'a str, credentials: &'a mut Credentials) -> Lexer<'a> {
        let (variables, word, text) = Default::default();
        Lexer { rest, dialect: Dialect::Bash, variables, credentials, line: 1, word, text }
    }

    fn advance(&mut self, bytes: usize) -> &'a str {
        let (text, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        self.line += text.matches('\n').count();
        text
    }

    fn next(&mut self) -> Option<char> {
        self.rest.chars().next().inspect(|c| _ = self.advance(c.len_utf8()))
    }

    pub(super) fn eat(&mut self, text: &str) -> bool {
        self.rest.starts_with(text) && !self.advance(text.len()).is_empty()
    }

    /// Skips a match of a pattern that begins with `^`. Only the near text is searched.
    pub(super) fn eat_match(&mut self, pattern: &Regex) -> Option<&'a str> {
        let near = self.rest.char_indices().nth(200).map_or(self.rest, |(end, _)| &self.rest[..end]);
        Some(self.advance(pattern.find(near)?.end()))
    }

    /// Skips spaces, continued lines and a comment. Returns whether any text is left.
    pub(super) fn skip_blanks(&mut self) -> bool {
        while self.continuation() || (self.rest.starts_with(is_blank) && self.next().is_some()) {}
        if self.rest.starts_with('#') {
            self.advance(self.rest.find('\n').unwrap_or(self.rest.len()));
        }
        !self.rest.is_empty()
    }

    /// Skips the end of a continued line. Text from a web page may have spaces and empty lines there.
    fn continuation(&mut self) -> bool {
        let after = self.rest.strip_prefix(self.dialect.escape()).map(|rest| rest.trim_start_matches(is_blank));
        let Some(next) = after.and_then(|after| after.strip_prefix('\n')) else { return false };
        let goes_on = next.trim_start().starts_with(['-', '\'', '"']) || next.trim_start().starts_with("http");
        self.advance(self.rest.len() - if goes_on { next.trim_start_matches('\n') } else { next }.len());
        true
    }

    pub(super) fn redirection(&mut self, pattern: &Regex) -> Option<&'a str> {
        (self.gap_length().is_none() && !self.rest.starts_with("<("))
            .then(|| self.eat_match(pattern))?
            .map(str::trim_end)
    }

    /// The length of a `<name>` that a manual leaves to its reader.
    fn gap_length(&self) -> Option<usize> {
        let name = self.rest.strip_prefix('<').filter(|name| name.starts_with(char::is_alphabetic))?;
        let end = name.find(|c: char| !c.is_alphanumeric() && !"_-. ".contains(c))?;
        (name[end..].starts_with('>') && !name[..end].ends_with(' ')).then_some(end + 2)
    }

    /// Whether an unquoted word ends here. Inside a URL, a manual means `&`, `;` and `<name>` as text.
    fn ends_word(&mut self) -> bool {
        while let Some(length) = self.gap_length() {
            self.word.doubt.get_or_insert(UNFILLED_GAP);
            let gap = self.advance(length);
            self.text += gap;
        }
        if self.rest.starts_with("<(") {
            return false;
        }
        let Some(after) = self.rest.strip_prefix(['&', ';']) else {
            return self.rest.chars().next().is_none_or(|c| c.is_whitespace() || "|<>".contains(c));
        };
        let ends = after.starts_with(|c: char| c.is_whitespace() || "&>".contains(c)) || after.starts_with("curl ");
        if !ends {
            self.word.doubt = Some("a shell ends the command at an unquoted `&` or `;`; the plan has it as text");
        }
        ends
    }

    pub(super) fn word(&mut self) -> Result<Word, ImportError> {
        self.word.line = self.line;
        if self.rest.starts_with(['“', '‘', '”']) {
            let help = "a word processor has changed them: write `'` or `\"`";
            return Err(ImportError::new(self.line, "the command has typographic quotes", help));
        }
        if self.dialect.escape() == '^' {
            self.cmd_word()?
        } else {
            self.shell_word()?
        }
        let mut word = self.finish_word();
        let escaped_quotes = word.text.matches("\\\"").count();
        if self.dialect == Dialect::PowerShell && escaped_quotes > 0 && escaped_quotes == word.text.matches('"').count()
        {
            word.doubt = Some("`\\\"` is read as a quote, as PowerShell before 7.3 passes it");
            word.text = word.text.replace("\\\"", "\"");
        }
        Ok(word)
    }

    fn finish_word(&mut self) -> Word {
        self.word.text += &literal(&std::mem::take(&mut self.text));
        std::mem::take(&mut self.word)
    }

    fn shell_word(&mut self) -> Result<(), ImportError> {
        let is_bash = self.dialect == Dialect::Bash;
        let mut is_in_braces = false;
        while !self.ends_word() {
            if self.continuation() {
                continue;
            }
            match self.next().unwrap_or_default() {
                '@' if !is_bash && self.eat("'\n") => self.quoted("\n'@", |lexer, c| lexer.text.push(c))?,
                '@' if !is_bash && self.eat("\"\n") => self.quoted("\n\"@", Lexer::in_double_quotes)?,
                '\'' => self.quoted("'", |lexer, c| lexer.text.push(c))?,
                '"' => self.quoted("\"", Lexer::in_double_quotes)?,
                '$' if is_bash && self.eat("'") => self.ansi_quotes()?,
                '$' if self.rest.starts_with('"') => {}
                '<' => self.command_output('<'),
                ',' if is_bash && is_in_braces => {
                    self.word.doubt = Some("bash makes several words of an unquoted `{a,b}`; the plan has one");
                    self.text.push(',');
                }
                c if c == self.dialect.escape() => {
                    let escaped = self.next();
                    self.text.extend(escaped);
                }
                c => {
                    is_in_braces = c == '{' || (is_in_braces && c != '}');
                    let length = self.word.text.len() + self.text.len();
                    self.expand(c);
                    if c == '$' && self.word.text.get(length..).is_some_and(|value| value.contains(' ')) {
                        self.word.doubt = Some("a shell splits an unquoted variable at its spaces; the plan does not");
                    }
                }
            }
        }
        Ok(())
    }

    fn quoted(&mut self, quote: &str, mut each: impl FnMut(&mut Self, char)) -> Result<(), ImportError> {
        let line = self.line;
        loop {
            if !self.eat(quote) {
                let c = self.next().ok_or_else(|| never_closed(quote, line))?;
                each(self, c);
            } else if self.dialect == Dialect::PowerShell && self.eat(quote) {
                self.text += quote;
            } else {
                if quote == "\"" && self.rest.starts_with('"') {
                    self.word.doubt = Some("`\"\"` is left out, as in bash; for `cmd` it is a quote");
                }
                return Ok(());
            }
        }
    }

    fn in_double_quotes(&mut self, c: char) {
        match (self.dialect, c, self.rest.chars().next()) {
            (Dialect::Bash, '\\', Some('\n')) => {}
            (Dialect::Bash, '\\', Some(next @ ('"' | '\\' | '$' | '`'))) => self.text.push(next),
            (Dialect::PowerShell, '\\', Some('"')) => self.text += "\\\"",
            (Dialect::PowerShell, '`', Some(next)) => self.text.push(control_character(next).unwrap_or(next)),
            _ => return self.expand(c),
        }
        self.next();
    }

    /// Reads the rest of `$'...'`, in which `\xHH` and `\OOO` are bytes.
    fn ansi_quotes(&mut self) -> Result<(), ImportError> {
        static NUMBER: LazyLock<Regex> =
            LazyLock::new(|| pattern(r"^(x[[:xdigit:]]{1,2}|u[[:xdigit:]]{1,4}|U[[:xdigit:]]{1,8}|[0-7]{1,3})"));
        let mut bytes = Vec::new();
        self.quoted("'", |lexer, mut c| {
            if let Some(number) = (c == '\\').then(|| lexer.eat_match(&NUMBER)).flatten() {
                let hex = number.strip_prefix(['x', 'u', 'U']);
                let code = hex.map_or(u32::from_str_radix(number, 8), |it| u32::from_str_radix(it, 16)).unwrap_or(0);
                if !number.starts_with(['u', 'U']) {
                    return bytes.push(code as u8);
                }
                c = char::from_u32(code).unwrap_or('\0');
            } else if let Some(next) = lexer.rest.chars().next().filter(|_| c == '\\') {
                let escaped = control_character(next).or("\\'\"?".contains(next).then_some(next));
                c = escaped.inspect(|_| _ = lexer.next()).unwrap_or(c);
            }
            bytes.extend(c.encode_utf8(&mut [0; 4]).bytes());
        })?;
        if bytes.contains(&0) || str::from_utf8(&bytes).is_err() {
            self.word.doubt = Some("bytes that are no UTF-8 text; put them into a `body_file`");
        }
        self.text += &String::from_utf8(bytes).unwrap_or_else(|it| it.as_bytes().iter().map(|b| *b as char).collect());
        Ok(())
    }

    /// `cmd` removes carets, and then the program reads quotes and backslashes.
    fn cmd_word(&mut self) -> Result<(), ImportError> {
        static VARIABLE: LazyLock<Regex> = LazyLock::new(|| pattern(&format!("^{CMD_VARIABLE}")));
        let is_copied = self.dialect == Dialect::CopiedCmd;
        let mut is_quoted = false;
        let mut backslashes = 0usize;
        if self.rest.starts_with('\'') {
            self.word.doubt = Some("`'` is no quote for `cmd`; the plan has it as text");
        }
        while is_quoted || !self.ends_word() {
            if self.eat("^\n") || (!is_quoted && self.continuation()) {
                continue;
            }
            let variable = (!is_copied && self.rest.starts_with('%')).then(|| self.eat_match(&VARIABLE)).flatten();
            if let Some(variable) = variable {
                self.push_variable(variable.trim_matches('%'));
                continue;
            }
            _ = (is_copied || !is_quoted) && self.eat("^");
            let c = self.next().ok_or_else(|| never_closed("\"", self.word.line))?;
            if c == '"' {
                let removed = if is_copied { backslashes % 2 } else { backslashes.div_ceil(2) };
                self.text.truncate(self.text.len().saturating_sub(removed).max(self.text.trim_end_matches('\\').len()));
                let is_text = backslashes % 2 == 1 || (is_quoted && self.eat("\""));
                if is_text { self.text.push(c) } else { is_quoted = !is_quoted }
            } else if !(is_copied && c == '\\' && backslashes % 2 == 1) {
                self.text.push(c);
            }
            backslashes = if c == '\\' { backslashes + 1 } else { 0 };
        }
        Ok(())
    }

    /// Reads the lines up to the delimiter.
    pub(super) fn here_document(&mut self, delimiter: &str, expands: bool, strips_tabs: bool) -> Word {
        self.word.line = self.line;
        while let Some((line, _)) = self.rest.split_once('\n') {
            if line.trim() == delimiter {
                self.advance(line.len() + 1);
                break;
            }
            while strips_tabs && self.eat("\t") {}
            while let Some(c) = self.next() {
                let is_text = !expands || (c == '\\' && self.rest.starts_with('"'));
                if is_text {
                    self.text.push(c)
                } else {
                    self.in_double_quotes(c)
                }
                if c == '\n' {
                    break;
                }
            }
        }
        self.finish_word()
    }

    /// Adds a character, or the variable or command that it begins.
    fn expand(&mut self, c: char) {
        static NAME: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(\{(env:)?[A-Za-z_]\w*\}|(env:)?[A-Za-z_]\w*)"));
        static WITH_DEFAULT: LazyLock<Regex> = LazyLock::new(|| pattern(r#"^\{[A-Za-z_]\w*:-[^{}$`\\"'\s]*\}"#));
        if let Some(name) = (c == '$').then(|| self.eat_match(&NAME)).flatten() {
            return self.push_variable(name.trim_matches(['{', '}']).trim_start_matches("env:"));
        }
        if let Some(parameter) = (c == '$').then(|| self.eat_match(&WITH_DEFAULT)).flatten() {
            let (name, default) = parameter[1..parameter.len() - 1].split_once(":-").expect("the pattern has it");
            if self.variables.contains_key(name) || default.is_empty() || names_credential(name) {
                return self.push_variable(name);
            }
            return self.text += default;
        }
        if c == '`' || (c == '$' && self.rest.starts_with('(')) {
            return self.command_output(c);
        }
        self.text.push(c);
        if c == '$' && self.rest.starts_with(|next: char| next.is_ascii_digit() || "{@*#?$!".contains(next)) {
            self.word.doubt = Some("a parameter of the shell, like `$1` or `${a%b}`; the plan has it as text");
        }
    }

    /// Adds `$(...)`, `<(...)` or a command in backticks as text. Its `first` character is read.
    fn command_output(&mut self, first: char) {
        self.word.doubt = Some("the output of another command; the plan has that command as text");
        let mut depth = 0;
        let end = self.rest.find(|next| {
            depth += i32::from(next == '(') - i32::from(next == ')');
            if first == '`' { next == first } else { depth == 0 }
        });
        let command = self.advance(end.map_or(self.rest.len(), |end| end + 1));
        self.text.push(first);
        self.text += command;
    }

    fn push_variable(&mut self, name: &str) {
        let value = self.variables.get(name).filter(|value| value.len() <= MAX_VARIABLE_BYTES).cloned();
        let value = value.unwrap_or_else(|| self.credentials.external(name, self.line));
        self.word.text += &(literal(&std::mem::take(&mut self.text)) + &value);
    }
}

fn is_blank(c: char) -> bool {
    c.is_whitespace() && c != '\n'
}

/// The character that an escaped letter stands for.
fn control_character(letter: char) -> Option<char> {
    "\x07\x08\x1b\x0c\n\r\t\x0b".chars().nth("abefnrtv".find(letter)?)
}

fn never_closed(quote: &str, line: usize) -> ImportError {
    ImportError::new(line, format!("the quote `{}` is never closed", quote.trim()), "copy the whole command")
}
