//! What a statement does to the data and to its transaction.

use super::functions;
use super::tokens::SqlToken;
use crate::names::bounded;
use crate::transaction::MAX_WRITES;

/// The longest identifier of either server.
const MAX_WORD_BYTES: usize = 64;
const WRITE_VERBS: &[&str] = &["INSERT", "UPDATE", "DELETE", "MERGE"];
/// The words that may stand between a verb and its table.
const MODIFIERS: &[&str] = &["INTO", "FROM", "ONLY", "TABLE", "IGNORE", "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED"];

#[derive(Debug, PartialEq)]
pub(super) enum SqlEffect {
    /// Also a `SELECT` of a function that writes.
    Read,
    /// Each as its verb and table.
    Write(Vec<String>),
    /// Any other verb, such as `CREATE`. It counts as a write.
    Other(String),
    Begin,
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    Control,
}

impl SqlEffect {
    pub fn from_tokens(tokens: &[SqlToken<'_>]) -> Self {
        let (Some(first), Some(last)) = (tokens.first(), tokens.last()) else { return Self::Control };
        let has = |keyword| tokens.iter().any(|token| token.is(keyword));
        let verb = upper_case(first);
        match verb.as_str() {
            _ if !first.is_name() => Self::Read,
            "SELECT" | "SHOW" | "VALUES" | "TABLE" | "EXPLAIN" | "DESCRIBE" | "DESC" | "FETCH" | "DECLARE" => {
                Self::Read
            }
            "COPY" if has("TO") => Self::Read,
            "INSERT" | "UPDATE" | "DELETE" | "MERGE" | "REPLACE" | "UPSERT" | "TRUNCATE" | "COPY" | "CALL" => {
                Self::Write(vec![verb_and_table(tokens)])
            }
            "WITH" => Self::from_common_tables(tokens),
            "BEGIN" | "START" => Self::Begin,
            "COMMIT" | "ROLLBACK" if has("PREPARED") => Self::Other(verb),
            "COMMIT" | "END" => Self::Commit,
            "XA" if has("START") || has("BEGIN") => Self::Begin,
            "XA" if has("COMMIT") => Self::Commit,
            "XA" if has("ROLLBACK") => Self::Rollback,
            "XA" => Self::Control,
            "ROLLBACK" if has("TO") => Self::RollbackTo(upper_case(last)),
            "ROLLBACK" | "ABORT" => Self::Rollback,
            "SAVEPOINT" => Self::Savepoint(upper_case(last)),
            "RELEASE" => Self::Release(upper_case(last)),
            "SET" | "RESET" | "USE" | "DISCARD" | "PREPARE" | "DEALLOCATE" | "CLOSE" | "MOVE" | "LISTEN"
            | "UNLISTEN" | "LOCK" | "UNLOCK" => Self::Control,
            _ => Self::Other(verb),
        }
    }

    /// The verb and the first function that may write, of a query or of MySQL's `SET @id = place_order()`.
    pub fn function_call(&self, tokens: &[SqlToken<'_>]) -> Option<String> {
        let verb = match self {
            Self::Read => "SELECT",
            Self::Control if tokens.first()?.is("SET") => "SET",
            _ => return None,
        };
        let function = functions::first_that_may_write(tokens)?;
        let mut text = format!("{verb} ").into_bytes();
        push_identifier(&mut text, function);
        Some(bounded(&text, 2 * MAX_WORD_BYTES))
    }

    /// After `WITH`, each statement follows a parenthesis. `FOR UPDATE` and `DO UPDATE` do not.
    fn from_common_tables(tokens: &[SqlToken<'_>]) -> Self {
        let starts_write = |index: &usize| {
            let before = tokens[index - 1];
            (before.is_symbol(b'(') || before.is_symbol(b')')) && tokens[*index].is_any(WRITE_VERBS)
        };
        let starts = (1..tokens.len()).filter(starts_write).take(MAX_WRITES);
        let writes: Vec<String> = starts.map(|index| verb_and_table(&tokens[index..])).collect();
        if writes.is_empty() { Self::Read } else { Self::Write(writes) }
    }
}

/// Whether MySQL commits an open transaction before this statement.
pub(super) fn commits_implicitly(tokens: &[SqlToken<'_>]) -> bool {
    match tokens {
        [verb, .., name, _, value] if verb.is("SET") => {
            name.text.eq_ignore_ascii_case(b"autocommit") && (value.text == b"1" || value.is_any(&["ON", "TRUE"]))
        }
        [_, second, ..] if second.is("TEMPORARY") => false,
        [verb, ..] => {
            verb.is_any(&["BEGIN", "START", "CREATE", "ALTER", "DROP", "RENAME", "TRUNCATE", "LOCK", "GRANT"])
        }
        [] => false,
    }
}

fn verb_and_table(tokens: &[SqlToken<'_>]) -> String {
    let table = tokens[1..].iter().find(|token| !token.is_any(MODIFIERS)).filter(|token| token.is_name());
    let mut text = tokens[0].text.to_ascii_uppercase();
    text.push(b' ');
    push_identifier(&mut text, table.map_or(b"?", |token| token.text));
    bounded(&text, 2 * MAX_WORD_BYTES)
}

/// Generated names, as of cursors and temporary tables, end in `?` from their first number on.
pub(super) fn push_identifier(out: &mut Vec<u8>, identifier: &[u8]) {
    const MIN_GENERATED_DIGITS: usize = 4;
    if identifier.iter().filter(|byte| byte.is_ascii_digit()).count() < MIN_GENERATED_DIGITS {
        return out.extend_from_slice(identifier);
    }
    let words = identifier.split_inclusive(|byte| *byte == b'_');
    out.extend(words.take_while(|word| !word.iter().any(u8::is_ascii_digit)).flatten());
    out.push(b'?');
}

fn upper_case(token: &SqlToken<'_>) -> String {
    bounded(&token.text.to_ascii_uppercase(), MAX_WORD_BYTES)
}
