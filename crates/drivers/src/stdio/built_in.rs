//! Client programs that are part of assize (`assize client NAME ...`). They do blocking work, such as
//! file I/O, that the load engine must be able to give up on.

use std::io::{self, BufRead, Write};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sut::shell::quote_after;

/// The main function of a client program: its arguments, its input and its output.
pub type ClientProgram = fn(&[String], &mut dyn BufRead, &mut dyn Write) -> io::Result<()>;

/// The shell command that starts a client program with these arguments.
pub fn command(name: &str, arguments: &[&str]) -> String {
    let program = std::env::current_exe().map_or("assize".into(), |path| path.display().to_string());
    let words = [program.as_str(), "client", name, "--"].into_iter().chain(arguments.iter().copied());
    words.fold("exec".to_string(), |line, word| format!("{line} '{}'", quote_after("'", word)))
}

/// Why an operation is not `ok`.
#[derive(Debug)]
pub enum OperationError {
    /// It had no effect.
    Fail(String),
    /// It may have had an effect.
    Info(String),
}

#[derive(Deserialize)]
struct RequestLine<T> {
    value: T,
}

/// Answers each line of the input, whose `value` is a `T`.
///
/// # Errors
/// If a line is no such operation, or cannot be read or written.
pub fn serve<T: DeserializeOwned>(
    input: &mut dyn BufRead,
    output: &mut dyn Write,
    mut handle: impl FnMut(T) -> Result<Value, OperationError>,
) -> io::Result<()> {
    for line in input.lines() {
        let reply = match handle(serde_json::from_str::<RequestLine<T>>(&line?)?.value) {
            Ok(value) => json!({ "outcome": "ok", "value": value }),
            Err(OperationError::Fail(error)) => json!({ "outcome": "fail", "error": error }),
            Err(OperationError::Info(error)) => json!({ "outcome": "info", "error": error }),
        };
        output.write_all(format!("{reply}\n").as_bytes())?;
        output.flush()?;
    }
    Ok(())
}
