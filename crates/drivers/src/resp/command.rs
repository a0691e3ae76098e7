//! Command templates: their syntax, their defaults, and their encoding.

use crate::native::{Action, DataType, Parameter, Step};
use base::Problem;
use plan::template::{DoubledBraces, Template};

/// The default command for an action.
pub(crate) fn default(data: DataType, action: Action) -> Option<&'static str> {
    Some(match (data, action) {
        (DataType::Set, Action::Read) => "SMEMBERS {key}",
        (DataType::Set, Action::Add) => "SADD {key} {value}",
        (DataType::ListTransactions, Action::Read) => "LRANGE {key} 0 -1",
        (DataType::Bank(_), Action::Read) => "HGETALL {key}",
        (_, Action::Read) => "GET {key}",
        (_, Action::Write) => "SET {key} {value}",
        (_, Action::Delete) => "DEL {key}",
        (_, Action::Create) => "SET {key} {value} NX",
        (_, Action::Cas) => {
            "EVAL \"return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('SET', KEYS[1], ARGV[2])\" \
             1 {key} {expected} {value}"
        }
        (_, Action::Add) => "INCRBY {key} {value}",
        (_, Action::Append | Action::Enqueue) => "RPUSH {key} {value}",
        (_, Action::Dequeue) => "LPOP {key}",
        (_, Action::Drain) => "LPOP {key} 2147483647",
        (_, Action::Generate) => "INCR {key}",
        (_, Action::Open) => "HSETNX {key} {to} {amount}",
        (_, Action::Transfer) => {
            "EVAL \"if tonumber(redis.call('HGET', KEYS[1], ARGV[1])) < tonumber(ARGV[3]) then return 0 end \
             redis.call('HINCRBY', KEYS[1], ARGV[1], -ARGV[3]) redis.call('HINCRBY', KEYS[1], ARGV[2], ARGV[3]) \
             return 1\" 1 {key} {from} {to} {amount}"
        }
    })
}

/// A command whose words may have placeholders.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    /// The first word, in upper case.
    pub name: String,
    pub words: Vec<Template<Parameter>>,
}

impl Command {
    /// Splits a text into words. A word in quotes may have spaces, and has no placeholders.
    pub fn parse(text: &str) -> Result<Command, Problem> {
        let mut words = Vec::new();
        let mut rest = text.trim();
        while let Some(first) = rest.chars().next() {
            let (word, after) = if matches!(first, '"' | '\'') {
                let unclosed = || Problem::new(format!("the quote {first} is not closed"), "close it");
                let (word, after) = rest[1..].split_once(first).ok_or_else(unclosed)?;
                (quoted_word(word)?, after)
            } else {
                let (word, after) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
                (bare_word(word)?, after)
            };
            words.push(word);
            rest = after.trim_start();
        }
        let name = words.first().map(|word| word.sample().to_ascii_uppercase());
        Ok(Command { name: name.ok_or(Problem::new("it is empty", "write a command like `GET {key}`"))?, words })
    }

    /// Whether it runs a script, which is not rolled back after an error.
    pub fn is_script(&self) -> bool {
        self.name.starts_with("EVAL") || self.name.starts_with("FCALL")
    }

    /// Appends the command for a step. `prefix` goes before the key, and `word` is scratch space.
    pub fn encode(&self, step: &Step, prefix: &str, word: &mut String, out: &mut Vec<u8>) {
        put_length(b'*', self.words.len(), out);
        for template in &self.words {
            word.clear();
            template.render(word, |word, parameter| {
                if *parameter == Parameter::Key {
                    word.push_str(prefix);
                }
                step.put(*parameter, word);
            });
            put_word(word, out);
        }
    }
}

fn bare_word(word: &str) -> Result<Template<Parameter>, Problem> {
    if let Some(unknown) = plan::template::placeholders(word).find(|found| Parameter::find(found.name()).is_none()) {
        let help = "known: `{key}`, `{value}`, `{expected}`, `{from}`, `{to}`, `{amount}`";
        return Err(Problem::new(format!("there is no placeholder `{}`", unknown.as_str()), help));
    }
    Ok(Template::parse(word, DoubledBraces::Literal, |found| Parameter::find(found.name())))
}

fn quoted_word(word: &str) -> Result<Template<Parameter>, Problem> {
    if let Some(known) = plan::template::placeholders(word).find(|found| Parameter::find(found.name()).is_some()) {
        let help = "write it as a word of its own; a script finds it in `KEYS` or `ARGV`";
        return Err(Problem::new(format!("`{}` is inside quotes", known.as_str()), help));
    }
    Ok(Template::parse(word, DoubledBraces::Literal, |_| None))
}

/// Appends a command without placeholders.
pub(crate) fn put_command(words: &[&str], out: &mut Vec<u8>) {
    put_length(b'*', words.len(), out);
    words.iter().for_each(|word| put_word(word, out));
}

fn put_word(word: &str, out: &mut Vec<u8>) {
    put_length(b'$', word.len(), out);
    out.extend_from_slice(word.as_bytes());
    out.extend_from_slice(b"\r\n");
}

fn put_length(kind: u8, length: usize, out: &mut Vec<u8>) {
    out.push(kind);
    out.extend_from_slice(itoa::Buffer::new().format(length).as_bytes());
    out.extend_from_slice(b"\r\n");
}
