//! The replies of a user's model program.

use check::custom::{CheckScope, ModelError, ModelProgram, NamedHistory};
use history::import::{self, Format};

use crate::input::Target;

pub const REPLIES: Target = (check, || vec![SEED.into()]);

const HISTORY: &str = r#"
{"process":0,"f":"write","value":1,"sent":1,"outcome":"info"}
{"process":1,"f":"write","value":2,"sent":2,"done":5,"outcome":"ok"}
{"process":2,"f":"read","value":1,"sent":3,"done":6,"outcome":"ok"}
"#;

const SEED: &str = r#"{"model":true,"rules":[{"name":"r"}],"operations":[{"name":"read","modeled":true}]}
{"state":0,"text":"s","next":[{"state":1},{"refused":true,"state":0}],"violations":[{"operations":[1]}]}"#;

/// Replies with the lines of the input, and repeats the last.
struct Script<'a> {
    lines: std::str::Lines<'a>,
    last: &'a str,
}

impl ModelProgram for Script<'_> {
    fn exchange(&mut self, _request: &str) -> Result<String, ModelError> {
        self.last = self.lines.next().unwrap_or(self.last);
        Ok(self.last.into())
    }
}

fn check(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let events = import::read(HISTORY.as_bytes(), Format::JsonLines).expect("a history");
    let history = NamedHistory::from_events(&events, false).expect("its operations");
    let mut program = Script { lines: text.lines(), last: "" };
    check::custom::check(&history, &mut program, &CheckScope::default()).to_report("", &history);
}
