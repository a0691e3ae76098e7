//! Splits a text into commands, each with its words and its standard input. Nothing is executed.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use plan::secret::names_credential;
use regex::Regex;

use super::words::{Dialect, Lexer, Word};
use crate::credentials::Credentials;
use crate::notes::ImportError;

static PROMPT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^(PS[^>\n]*>|[A-Z]:\\[^>\n]*>|[$>%] )").expect("a valid pattern"));
static REDIRECTION: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^(<<<|<<-?|<|[\d&]?>[>&]?)[ \t]*").expect("a valid pattern"));

#[derive(Debug, Default)]
pub(super) struct ShellCommand {
    pub words: Vec<Word>,
    /// `|`, `||` or `&&`, if one of them joins it to the command before.
    pub joined_by: &'static str,
    pub input: Option<Content>,
}

/// A text, or the file that has it.
#[derive(Clone, Debug)]
pub(super) enum Content {
    Text(Word),
    File(String),
}

/// A here-document whose text begins after the current line.
struct HereDocument {
    command: usize,
    delimiter: String,
    expands: bool,
    strips_tabs: bool,
}

/// The commands of the text, without those that only set a variable.
pub(super) fn commands(text: &str, credentials: &mut Credentials) -> Result<Vec<ShellCommand>, ImportError> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n") + "\n";
    let mut lexer = Lexer::new(&text, credentials);
    let mut commands = Vec::new();
    let mut command = ShellCommand::default();
    let mut documents = Vec::new();
    while lexer.skip_blanks() {
        if command.words.is_empty() && command.joined_by.is_empty() {
            lexer.dialect = Dialect::of(lexer.rest);
            if lexer.eat_match(&PROMPT).is_some() {
                lexer.skip_blanks();
            }
        }
        if let Some(operator) = lexer.redirection(&REDIRECTION) {
            let expands = !lexer.rest.starts_with(['\'', '"', '\\']);
            let word = lexer.word()?;
            match operator {
                "<" => command.input = Some(Content::File(word.text)),
                "<<<" => command.input = Some(Content::Text(Word { text: word.text + "\n", ..word })),
                "<<" | "<<-" => {
                    let strips_tabs = operator == "<<-";
                    documents.push(HereDocument {
                        command: commands.len(),
                        delimiter: word.text,
                        expands,
                        strips_tabs,
                    });
                }
                // The `>` was the prompt of a continued line.
                _ if word.text.starts_with('-') => command.words.push(word),
                _ => {}
            }
        } else if let Some(operator) = ["\n", ";", "&&", "&", "||", "|"].into_iter().find(|it| lexer.eat(it)) {
            if !command.words.is_empty() {
                let finished = std::mem::take(&mut command);
                commands.extend((!assign(&finished.words, &mut lexer.variables)).then_some(finished));
                command.joined_by = if matches!(operator, "|" | "||" | "&&") { operator } else { "" };
            }
            for document in if operator == "\n" { std::mem::take(&mut documents) } else { Vec::new() } {
                let text = lexer.here_document(&document.delimiter, document.expands, document.strips_tabs);
                if let Some(command) = commands.get_mut(document.command) {
                    command.input = Some(Content::Text(text));
                }
            }
        } else {
            command.words.push(lexer.word()?);
        }
    }
    commands.extend((!command.words.is_empty()).then_some(command));
    Ok(connect_pipes(commands))
}

/// Remembers the value of `NAME=value`, unless it is a secret. Returns false for other commands.
fn assign(words: &[Word], variables: &mut BTreeMap<String, String>) -> bool {
    let [word] = &words[usize::from(words[0].text == "export")..] else { return false };
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let Some((name, value)) = word.text.split_once('=').filter(|(name, _)| is_name(name)) else { return false };
    variables.remove(name);
    if word.doubt.is_none() && !names_credential(name) {
        variables.insert(name.into(), value.into());
    }
    word.doubt.is_none()
}

/// Replaces an `echo` or `cat` before a pipe by the input that it gives.
fn connect_pipes(commands: Vec<ShellCommand>) -> Vec<ShellCommand> {
    let mut connected: Vec<ShellCommand> = Vec::new();
    for mut command in commands {
        if let Some(output) = connected.last().filter(|_| command.joined_by == "|").and_then(output) {
            command.input = command.input.or(Some(output));
            command.joined_by = connected.pop().map_or("", |source| source.joined_by);
        }
        connected.push(command);
    }
    connected
}

fn output(command: &ShellCommand) -> Option<Content> {
    // Shells differ in what `echo` makes of a backslash.
    let echo = |word: &Word, end: &str| {
        (!word.text.contains('\\')).then(|| Content::Text(Word { text: word.text.clone() + end, ..word.clone() }))
    };
    match (&*command.words[0].text, &command.words[1..]) {
        ("cat", []) => command.input.clone(),
        ("cat", [file]) if !file.text.starts_with('-') => Some(Content::File(file.text.clone())),
        ("echo", [text]) => echo(text, "\n"),
        ("echo", [option, text]) if option.text == "-n" => echo(text, ""),
        _ => None,
    }
}
