//! SQL templates: their syntax, their defaults, and the names of a run's tables.

use std::fmt::Write as _;
use std::hash::Hasher as _;

use crate::native::{Action, DataType, Parameter};
use base::Fingerprint;
use base::Problem;
use plan::template::{DoubledBraces, Template, placeholders};

/// The default `create table` statement for a data type.
pub(crate) fn default_setup(data: DataType) -> Option<&'static str> {
    Some(match data {
        DataType::Register => "create table if not exists {table} (key bigint primary key, value text)",
        DataType::Counter | DataType::RegisterTransactions | DataType::Bank(_) => {
            "create table if not exists {table} (key bigint primary key, value bigint)"
        }
        DataType::ListTransactions => "create table if not exists {table} (key bigint primary key, value bigint[])",
        DataType::Set => "create table if not exists {table} (key bigint, value bigint, primary key (key, value))",
        _ => return None,
    })
}

/// The default statement for an action.
pub(crate) fn default(data: DataType, action: Action) -> Option<&'static str> {
    Some(match (data, action) {
        (DataType::Bank(_), Action::Read) => "select key, value from {table}",
        (_, Action::Read) => "select value from {table} where key = {key}",
        (_, Action::Write) => {
            "insert into {table} values ({key}, {value}) on conflict (key) do update set value = excluded.value"
        }
        (_, Action::Delete) => "delete from {table} where key = {key}",
        (_, Action::Cas) => "update {table} set value = {value} where key = {key} and value = {expected}",
        (_, Action::Create) => "insert into {table} values ({key}, {value}) on conflict do nothing",
        (_, Action::Append) => {
            "insert into {table} as t values ({key}, array[{value}]) \
             on conflict (key) do update set value = t.value || excluded.value"
        }
        (DataType::Set, Action::Add) => "insert into {table} values ({key}, {value})",
        (_, Action::Add) => {
            "insert into {table} as t values ({key}, {value}) \
             on conflict (key) do update set value = t.value + excluded.value"
        }
        (_, Action::Open) => "insert into {table} values ({to}, {amount}) on conflict do nothing",
        (_, Action::Transfer) => {
            "update {table} set value = value + case key when {from} then -{amount} else {amount} end \
             where key in ({from}, {to}) and {from} <> {to} \
             and (select value from {table} where key = {from} for update) >= {amount}"
        }
        _ => return None,
    })
}

/// A statement whose placeholders are tables and bound parameters.
#[derive(Clone, Debug)]
pub(crate) struct Statement {
    template: Template<SqlPlaceholder>,
    /// What `$1`, `$2`, ... stand for.
    pub parameters: Vec<Parameter>,
}

#[derive(Clone, Debug)]
enum SqlPlaceholder {
    /// The name after the run's prefix.
    Table(String),
    /// The number after `$`.
    Bound(usize),
}

/// PostgreSQL truncates identifiers to 63 bytes, which the prefix and the name share.
const MAX_PREFIX_BYTES: usize = 47;
const MAX_NAME_BYTES: usize = 16;

impl Statement {
    pub fn parse(text: &str) -> Result<Statement, Problem> {
        if text.contains('\0') || text.trim().is_empty() {
            return Err(Problem::new("it is not a statement", "write one, without NUL characters"));
        }
        for placeholder in placeholders(text).filter(|placeholder| table_name(placeholder.name()).is_none()) {
            let is_quoted = placeholder.before().matches('\'').count() % 2 == 1;
            let (problem, help) = match Parameter::find(placeholder.name()) {
                Some(_) if is_quoted => ("is inside quotes", "take the quotes away: it is a bound parameter"),
                None if !is_quoted => (
                    "is no placeholder",
                    "known: `{table}`, `{table.NAME}` with up to 16 letters, `{key}`, `{value}`, `{expected}`, \
                     `{from}`, `{to}`, `{amount}`",
                ),
                _ => continue,
            };
            return Err(Problem::new(format!("`{}` {problem}", placeholder.as_str()), help));
        }
        let mut parameters = Vec::new();
        let template = Template::parse(text, DoubledBraces::Literal, |placeholder| {
            if let Some(name) = table_name(placeholder.name()) {
                return Some(SqlPlaceholder::Table(name.to_string()));
            }
            let parameter = Parameter::find(placeholder.name())?;
            if !parameters.contains(&parameter) {
                parameters.push(parameter);
            }
            Some(SqlPlaceholder::Bound(1 + parameters.iter().position(|bound| *bound == parameter)?))
        });
        Ok(Statement { template, parameters })
    }

    /// Returns the statement, or an error if it has bound parameters.
    pub fn without_parameters(self) -> Result<Statement, Problem> {
        match self.parameters.first() {
            Some(parameter) => {
                Err(Problem::new(format!("there is no `{{{}}}` before the load", parameter.name()), "take it out"))
            }
            None => Ok(self),
        }
    }

    /// The text to send, given the result of [`table_prefix`].
    pub fn sql(&self, prefix: &str) -> String {
        let mut sql = String::new();
        self.template.render(&mut sql, |sql, placeholder| {
            let _ = match placeholder {
                SqlPlaceholder::Table(name) => write!(sql, "\"{}{name}\"", prefix.replace('"', "\"\"")),
                SqlPlaceholder::Bound(number) => write!(sql, "${number}"),
            };
        });
        sql
    }
}

/// The name of the table that a placeholder stands for, without the prefix.
pub(crate) fn table_name(placeholder: &str) -> Option<&str> {
    let name = if placeholder == "table" { "data" } else { placeholder.strip_prefix("table.")? };
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    (is_plain && (1..=MAX_NAME_BYTES).contains(&name.len())).then_some(name)
}

/// The run's prefix. A long prefix is truncated and ends in a hash, so that it stays unique.
pub(crate) fn table_prefix(prefix: &str) -> String {
    if prefix.len() <= MAX_PREFIX_BYTES {
        return prefix.to_string();
    }
    let end = format!("-{}-", short_hash(prefix));
    let start: String = prefix.chars().filter(char::is_ascii).take(MAX_PREFIX_BYTES - end.len()).collect();
    start + &end
}

pub(crate) fn short_hash(text: &str) -> String {
    let mut hash = Fingerprint::new();
    hash.write(text.as_bytes());
    format!("{:08x}", hash.finish() as u32)
}
