//! Reads the facts of a violation from its lines, which are all that earlier releases have stored.

use super::ViolationFacts;

pub(super) fn facts(lines: &[String]) -> ViolationFacts {
    let after = |prefix: &str| lines.iter().find_map(|line| line.strip_prefix(prefix)).unwrap_or_default();
    let (exchange, _process) = after("the system: ").rsplit_once(" (p").unwrap_or_default();
    let (call, answer) = exchange.split_once(" -> ").unwrap_or_default();
    ViolationFacts {
        call: call.into(),
        answer: answer.into(),
        allowed: after("the model allows: ").into(),
        state: after("state before: ").into(),
        message: lines.first().cloned().unwrap_or_default(),
    }
}
