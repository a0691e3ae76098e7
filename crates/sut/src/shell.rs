//! Prepares the shell commands of a plan for `/bin/sh`: fills in placeholders and adds `exec`.
//!
//! Where possible, the shell replaces itself with its last program, so that signals, exit codes and
//! the death of assize reach that program directly. With pipes or background jobs the shell stays,
//! and the testbed signals every process of the node.

use std::net::SocketAddr;
use std::time::Duration;

use base::NodeId;
use plan::Table;
use plan::template::{DoubledBraces, Placeholder, Template};

use crate::deployment::Site;
use crate::memo::remember;
use crate::probe::run_command;

const VERSION_TIMEOUT: Duration = Duration::from_secs(10);

/// The first version number that a command prints, or else its first line. A search runs it once.
pub fn printed_version(command: &str) -> String {
    let output = remember(command, || run_command(command, VERSION_TIMEOUT).unwrap_or_default());
    let mut words = output.split(|c: char| !c.is_ascii_digit() && c != '.').map(|word| word.trim_matches('.'));
    let version = words.find(|word| word.contains('.')).or(output.lines().next());
    version.unwrap_or("unknown").to_string()
}

/// The basic placeholders of a node. [`NodeTemplates`](crate::NodeTemplates) has all of them.
pub fn placeholders(node: NodeId, endpoints: &[SocketAddr], site: &Site) -> [(&'static str, String); 6] {
    let peers: Vec<String> = endpoints.iter().map(SocketAddr::to_string).collect();
    let address = endpoints[node.index()];
    [
        ("{node}", node.to_string()),
        ("{addr}", address.to_string()),
        ("{ip}", address.ip().to_string()),
        ("{port}", address.port().to_string()),
        ("{dir}", site.node_folder(node).join("data").display().to_string()),
        ("{peers}", peers.join(",")),
    ]
}

/// Replaces the placeholders of a command, quoting each value so that it stays one word: a folder's
/// name may have spaces. `{env.NAME}` becomes `${NAME?}` and is left to the shell, so that no
/// command line in a message or a state file holds its value.
pub fn fill(command: &str, placeholders: &[(&str, String)]) -> String {
    let template = Template::parse(command, DoubledBraces::Literal, |placeholder| {
        if let Some((_, value)) = placeholders.iter().find(|(name, _)| *name == placeholder.as_str()) {
            return (!is_shell_variable(&placeholder)).then(|| quote_after(placeholder.before(), value));
        }
        placeholder.variable().map(|name| match QuoteState::after(placeholder.before()).quote {
            None => format!("\"${{{name}?}}\""),
            Some('"') => format!("${{{name}?}}"),
            Some(_) => format!("'\"${{{name}?}}\"'"),
        })
    });
    let mut out = String::new();
    template.render(&mut out, |out, quoted| out.push_str(quoted));
    out
}

/// `${port}` belongs to the shell, or to the program that reads a config file.
pub(crate) fn is_shell_variable(placeholder: &Placeholder<'_>) -> bool {
    placeholder.before().ends_with('$') && placeholder.variable().is_none()
}

/// Writes a value so that the shell takes it literally if it follows the text `before`.
pub fn quote_after(before: &str, value: &str) -> String {
    let state = QuoteState::after(before);
    let mut quoted = String::new();
    value.chars().for_each(|c| state.quote(c, &mut quoted));
    quoted
}

/// Reads the variables of `system.env`, and reports errors to the table.
pub fn read_environment(system: &Table<'_>) -> Vec<(String, String)> {
    let Some(table) = system.table("env") else { return Vec::new() };
    let variable = |name: &str| {
        if !is_variable_name(name) {
            table.error(name, format!("`{name}` is not the name of a variable"), "use letters, digits and `_`");
        }
        Some((name.to_string(), table.get::<plan::Scalar>(name)?.0))
    };
    table.keys().into_iter().filter_map(variable).collect()
}

/// Commands that export these variables, to go before another command. Values may have placeholders.
pub fn exports(variables: &[(String, String)]) -> String {
    variables.iter().map(|(name, value)| format!("export {name}='{}'; ", value.replace('\'', "'\\''"))).collect()
}

/// The command with `exec` before its last program, if the shell is not needed any more once that
/// runs.
pub fn with_exec(command: &str) -> String {
    let command = command.trim();
    match last_program(command) {
        Some(at) => format!("{}exec {}", &command[..at], &command[at..]),
        None => command.to_string(),
    }
}

/// Keywords and builtins, which `exec` cannot run.
const SHELL_KEYWORDS: [&str; 27] = [
    "!", ".", ":", "{", "}", "case", "cd", "command", "do", "done", "elif", "else", "esac", "eval", "exec", "exit",
    "export", "fi", "for", "if", "read", "set", "source", "then", "until", "wait", "while",
];

fn last_program(command: &str) -> Option<usize> {
    let mut scan = QuoteState::default();
    let mut start = 0;
    let mut before = ' ';
    for (at, c) in command.char_indices() {
        let unquoted = scan.is_unquoted();
        scan.step(c);
        let follows = command[at + c.len_utf8()..].chars().next();
        match c {
            _ if !unquoted => {}
            ';' | '\n' => start = at + 1,
            // `2>&1` and `&&`
            '&' if matches!(before, '>' | '<') || follows == Some('&') => {}
            '&' if before == '&' => start = at + 1,
            '|' | '(' | ')' | '&' | '`' => return None,
            // The last line of a here-document is no program.
            '<' if before == '<' => return None,
            _ => {}
        }
        before = if unquoted { c } else { ' ' };
    }
    let mut at = start + blanks(&command[start..]);
    while let Some(length) = assignment(&command[at..]) {
        at += length + blanks(&command[at + length..]);
    }
    let word = command[at..].split_whitespace().next()?;
    // The shell must stay to run a trap.
    let needs_shell = SHELL_KEYWORDS.contains(&word) || command.split_whitespace().any(|word| word == "trap");
    (!needs_shell && !word.starts_with('#')).then_some(at)
}

fn blanks(text: &str) -> usize {
    text.len() - text.trim_start().len()
}

fn is_variable_name(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// The length of a word like `NAME=value` at the front.
fn assignment(text: &str) -> Option<usize> {
    let (name, _) = text.split_once('=')?;
    let mut scan = QuoteState::default();
    let mut ends = |c: char| {
        let unquoted = scan.is_unquoted();
        scan.step(c);
        unquoted && c.is_whitespace()
    };
    is_variable_name(name).then(|| text.find(&mut ends).unwrap_or(text.len()))
}

/// How the next character of a command is quoted.
#[derive(Default)]
struct QuoteState {
    quote: Option<char>,
    escaped: bool,
    after_dollar: bool,
    /// Quoting starts anew inside `"$(...)"`. These are the quotes around each open parenthesis.
    outer: Vec<Option<char>>,
}

impl QuoteState {
    fn after(text: &str) -> QuoteState {
        let mut state = QuoteState::default();
        text.chars().for_each(|c| state.step(c));
        state
    }

    fn is_unquoted(&self) -> bool {
        self.quote.is_none() && !self.escaped && self.outer.is_empty()
    }

    fn step(&mut self, c: char) {
        let after_dollar = std::mem::replace(&mut self.after_dollar, c == '$' && !self.escaped);
        match (self.quote, c) {
            _ if self.escaped => self.escaped = false,
            (Some('"'), '(') if after_dollar => self.outer.push(self.quote.take()),
            (None, '(') if !self.outer.is_empty() => self.outer.push(None),
            (None, ')') => self.quote = self.outer.pop().flatten(),
            (None | Some('"'), '\\') => self.escaped = true,
            (None, '"' | '\'') => self.quote = Some(c),
            (Some(quote), _) if quote == c => self.quote = None,
            _ => {}
        }
    }

    /// Writes a character so that the shell takes it literally.
    fn quote(&self, c: char, out: &mut String) {
        let special = match self.quote {
            None => !(c.is_alphanumeric() || "_-./:,=@%+".contains(c)),
            Some('"') => "\\\"$`".contains(c),
            Some(_) => c == '\'',
        };
        match self.quote {
            Some('\'') if special => out.push_str("'\\''"),
            _ if special => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn the_shell_replaces_itself_where_it_is_not_needed_any_more() {
        for (typed, run) in [
            ("server --port 1", "exec server --port 1"),
            ("LEVEL=debug server", "LEVEL=debug exec server"),
            ("A='x y' B=\"1 2\" C=\\ 3 server 'a; b'", "A='x y' B=\"1 2\" C=\\ 3 exec server 'a; b'"),
            ("cd x && server", "cd x && exec server"),
            ("cd x; ulimit -n 9; LEVEL=1 server > log 2>&1", "cd x; ulimit -n 9; LEVEL=1 exec server > log 2>&1"),
            ("server --a=b", "exec server --a=b"),
            ("exec server", "exec server"),
            ("server | tee log", "server | tee log"),
            ("server & wait", "server & wait"),
            ("cd x || exit 1; server", "cd x || exit 1; server"),
            ("trap 'rm x' EXIT; server", "trap 'rm x' EXIT; server"),
            ("if a; then server; fi", "if a; then server; fi"),
            ("X=$(date +%s) server", "X=$(date +%s) server"),
            ("(server)", "(server)"),
            ("server <<END\na\nEND", "server <<END\na\nEND"),
        ] {
            assert_eq!(with_exec(typed), run);
        }
    }

    #[test]
    fn what_people_type_is_what_the_program_gets() {
        let stdout = |command: &str| {
            let output = Command::new("/bin/sh").args(["-c", &with_exec(command)]).output().expect("a shell");
            String::from_utf8_lossy(&output.stdout).trim().to_string()
        };
        assert_eq!(stdout("NAME='a b' printenv NAME"), "a b");
        assert_eq!(stdout("cd / && pwd"), "/");
        assert_eq!(stdout("cd / && NAME=x sh -c 'echo $NAME $PWD'"), "x /");
        assert_eq!(stdout("echo a | cat"), "a");
    }

    #[test]
    fn a_variable_stays_one_word_and_out_of_the_command() {
        let value = "it's \"a\" $HOME; {dir}";
        let line = with_exec(&fill("printf '%s\\n' {env.V} \"{env.V}\" '{env.V}'", &[("{dir}", "x".into())]));
        let output = Command::new("/bin/sh").args(["-c", &line]).env("V", value).output().expect("a shell");
        assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{value}\n").repeat(3), "{line}");
    }

    #[test]
    fn a_value_stays_one_word_however_it_is_quoted() {
        let dir = "/it's \"a\" $HOME `b` \\ folder";
        let line = fill(
            "printf '%s\\n' {dir}/x \"$(printf %s {dir})/x\" \"{dir}/x\" '{dir}/x' --d={dir}",
            &[("{dir}", dir.to_string())],
        );
        let output = Command::new("/bin/sh").args(["-c", &line]).output().expect("a shell");
        let expected = format!("{dir}/x\n{dir}/x\n{dir}/x\n{dir}/x\n--d={dir}\n");
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{line}");
    }
}
