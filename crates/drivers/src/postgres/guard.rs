//! Keeps the plan's SQL inside the run's own tables, on a cluster that holds other data.
//!
//! It accepts a small part of SQL, in which every change names its table. That stops mistakes. It
//! cannot see what a view or an operator of the database does; only privileges can stop that.

use base::Problem;
use plan::template::placeholders;

use crate::postgres::statement::table_name;

/// Stands for `{table}` and `{table.NAME}` among the tokens.
const OWN_TABLE: &str = "{table}";

/// The words that may come before a parenthesis: keywords, types, and functions that change nothing.
const HARMLESS_CALLS: &str = "all and any array array_agg array_append array_cat as by case cast char check coalesce \
    concat conflict count decimal distinct else except exists from greatest in intersect join key lateral least \
    limit materialized max min not nullif numeric on or returning row select set string_agg sum then union unique \
    unnest using values varchar when where with";

/// Refuses a statement that might change something outside the prefix.
pub(crate) fn check(sql: &str) -> Result<(), Problem> {
    tokenize(sql).and_then(|tokens| check_tokens(&tokens.iter().map(String::as_str).collect::<Vec<_>>())).map_err(
        |cause| {
            let help = "change only `{table}` or `{table.NAME}`; or let the run start the servers (`system.start`)";
            Problem::new(format!("{cause} might change other data of a running cluster than the run's own"), help)
        },
    )
}

fn check_tokens(tokens: &[&str]) -> Result<(), String> {
    if !matches!(tokens, ["select" | "insert" | "upsert" | "update" | "delete" | "with", ..])
        && !creates_own_table(tokens)
    {
        return Err(format!("`{} ...`", tokens[..tokens.len().min(3)].join(" ")));
    }
    for at in 0..tokens.len() {
        let (before, rest) = tokens.split_at(at);
        let is_safe = match (before, rest) {
            // These belong to `on conflict` and to row locks.
            ([.., "do"], ["update", "set", ..]) | ([.., "for"] | [.., "for", "no", "key"], ["update", ..]) => true,
            (_, ["update" | "into" | "references", table @ ..] | ["delete", "from", table @ ..]) => is_own_table(table),
            (_, ["delete" | "inherits" | "partition" | "execute" | ";", ..]) => false,
            ([.., "."], [_, "(", ..]) => false,
            // The columns after a table's alias.
            ([.., OWN_TABLE, "as"], [_, "(", ..]) => true,
            (_, [name, "(", ..]) if is_identifier(name) => HARMLESS_CALLS.split(' ').any(|allowed| allowed == *name),
            _ => true,
        };
        if !is_safe {
            return Err(format!("`{}`", rest[..rest.len().min(3)].join(" ")));
        }
    }
    Ok(())
}

fn creates_own_table(tokens: &[&str]) -> bool {
    let is_modifier = |token: &&&str| matches!(**token, "unlogged" | "unique" | "if" | "not" | "exists");
    let words: Vec<&str> = tokens.iter().filter(|token| !is_modifier(token)).copied().collect();
    match &words[..] {
        ["create", "table", table @ ..]
        | ["create", "index", "on", table @ ..]
        | ["create", "index", OWN_TABLE, "on", table @ ..] => is_own_table(table),
        _ => false,
    }
}

/// Whether the tokens begin with one of the run's tables. A following dot would make it a schema.
fn is_own_table(tokens: &[&str]) -> bool {
    tokens.first() == Some(&OWN_TABLE) && tokens.get(1) != Some(&".")
}

fn is_identifier(token: &str) -> bool {
    token.starts_with(|c: char| c == '"' || is_word_character(c))
}

fn is_word_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii()
}

/// Splits a statement into words in lower case, quoted texts, placeholders and single signs.
fn tokenize(sql: &str) -> Result<Vec<String>, String> {
    // These sequences can hide or fake a quote, so they are refused.
    if let Some(found) = ["--", "/*", "$", "\\", "\"{", "}\"", "}{"].iter().find(|sign| sql.contains(**sign)) {
        return Err(format!("SQL with `{found}`"));
    }
    let mut tokens = Vec::new();
    let mut rest = sql.trim().trim_end_matches(';');
    while let Some(first) = rest.chars().next() {
        let through = |end: char| rest[1..].find(end).map(|at| at + 2).ok_or(format!("an unclosed {first}"));
        let length = match first {
            '\'' | '"' => through(first)?,
            '{' => {
                placeholders(rest).next().filter(|found| found.before().is_empty()).map_or(1, |it| it.as_str().len())
            }
            _ if is_word_character(first) => rest.find(|c| !is_word_character(c)).unwrap_or(rest.len()),
            _ => 1,
        };
        let token = &rest[..length];
        if first == '"' && token.contains('{') {
            return Err(format!("`{token}`"));
        }
        let is_table = first == '{' && table_name(token.trim_matches(['{', '}'])).is_some();
        tokens.push(if is_table { OWN_TABLE.to_string() } else { token.to_ascii_lowercase() });
        rest = rest[length..].trim_start_matches(|c: char| c.is_ascii_whitespace() || c == '\x0b');
    }
    Ok(tokens)
}
