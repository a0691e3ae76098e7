//! Writes the load of a run as JMeter's results file (JTL), in its default CSV form.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use base::Time;
use history::event::Event;
use history::{ErrorKind, Function, History, Operation, Outcome, Phase};

use crate::registry::Registry;
use crate::run_folder::error_response::{ErrorResponse, stored};
use crate::run_folder::folder::Folder;
use crate::run_folder::record::RunRecord;

const HEADER: &str = "timeStamp,elapsed,label,responseCode,responseMessage,threadName,dataType,success,\
    failureMessage,bytes,sentBytes,grpThreads,allThreads,URL,Latency,IdleTime,Connect";

/// For a history without a plan, as in an interval log.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(3600);

/// Writes a line of JTL for each operation of the load. `path` is where the history came from.
pub fn jtl(registry: &Registry, path: &Path, history: &History, out: &mut dyn Write) -> io::Result<()> {
    let record = Folder::open(path).ok().and_then(|folder| folder.read_json::<RunRecord>("run.json"));
    let started_ms = record.map_or(0, |record| record.started_unix * 1000);
    let plan = std::fs::read_to_string(path.join("plan.toml")).ok();
    let plan = plan.and_then(|text| registry.read_stored_plan(&text).ok());
    let timeout = plan.map_or(DEFAULT_TIMEOUT, |plan| plan.load.client.timeout);
    let operations = || history.iter().chain(history.never_sent.iter()).filter(|it| it.phase == Phase::Load);
    let is_success = |it: &Operation| it.completion.outcome == Outcome::Ok && it.completion.error == ErrorKind::None;
    let reasons = operations().any(|it| !is_success(&it)).then(|| reasons(path)).flatten().unwrap_or_default();
    let users = ActiveUsers::new(history);
    writeln!(out, "{HEADER}")?;
    for operation in operations() {
        let has_end = operation.done != Time::MAX && !operation.was_never_sent();
        let elapsed = if has_end { operation.done.since(operation.due) } else { timeout };
        let stamp = started_ms + operation.due.0 / 1_000_000;
        let elapsed = (elapsed.as_micros() + 500) / 1000;
        let label = match operation.request.function {
            Function::Visit | Function::Submit => history.key_name(operation.request.key),
            function => function.to_string(),
        };
        let success = is_success(&operation);
        let reason = reasons.get(&(history.process_name(operation.process).into_owned(), operation.sent.0));
        let code = reason.and_then(|it| it.code.as_deref());
        let reason = reason.map_or("", |it| &it.message);
        let message = if success { "OK" } else { operation.completion.error.name() };
        let code = code.unwrap_or(message);
        let thread = format!("user {}", history.process_name(operation.process));
        let active = users.at(operation.due);
        let [label, code, thread, reason] = [&*label, code, &thread, reason].map(cell);
        write!(out, "{stamp},{elapsed},{label},{code},{message},{thread},text,{success},{reason},")?;
        writeln!(out, "0,0,{active},{active},,{elapsed},0,0")?;
    }
    Ok(())
}

struct FailureReason {
    message: String,
    /// The status of HTTP or gRPC, or the code of another protocol.
    code: Option<String>,
}

fn response_code(completion: &Event<'_>, message: &str) -> Option<String> {
    let status = || ErrorResponse::from_event(completion).map(|response| response.status.to_string());
    let in_message = || stored::code(message).or_else(|| redis_code(message)).map(String::from);
    completion.error_code().map(String::from).or_else(status).or_else(in_message)
}

/// Redis begins an error with a word in capitals, like `WRONGTYPE`.
fn redis_code(message: &str) -> Option<&str> {
    message.split(' ').next().filter(|word| word.len() > 2 && word.chars().all(|c| c.is_ascii_uppercase()))
}

/// Why operations failed, by their process and the time at which they were sent.
fn reasons(run: &Path) -> Option<BTreeMap<(String, u64), FailureReason>> {
    let events = history::recorded::events(run).ok()?;
    let operations = events.operations().ok()?;
    let reasons = operations.iter().filter_map(|pair| {
        let message = pair.error().word().or_else(|| pair.value().get("wrong")?.word())?.to_string();
        let code = pair.complete.and_then(|event| response_code(&event, &message));
        Some(((events.process_name(pair.process).into_owned(), pair.invoke.time()?), FailureReason { message, code }))
    });
    Some(reasons.collect())
}

/// A user is active from its first operation to its last.
struct ActiveUsers {
    first: Vec<Time>,
    last: Vec<Time>,
}

impl ActiveUsers {
    fn new(history: &History) -> ActiveUsers {
        let mut spans = BTreeMap::new();
        for operation in history.iter() {
            let (first, last) = spans.entry(operation.process).or_insert((operation.due, operation.due));
            *first = operation.due.min(*first);
            *last = operation.due.max(*last);
        }
        let (mut first, mut last): (Vec<Time>, Vec<Time>) = spans.into_values().unzip();
        first.sort_unstable();
        last.sort_unstable();
        ActiveUsers { first, last }
    }

    fn at(&self, time: Time) -> usize {
        self.first.partition_point(|first| *first <= time) - self.last.partition_point(|last| *last < time)
    }
}

/// Escapes a CSV cell: one line, which no spreadsheet interprets as a formula.
fn cell(text: &str) -> String {
    let apostrophe = if text.starts_with(['=', '+', '-', '@']) { "'" } else { "" };
    let text = format!("{apostrophe}{}", text.replace(char::is_control, " "));
    if text.contains([',', '"']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

#[cfg(test)]
mod tests {
    use super::redis_code;

    #[test]
    fn the_code_of_a_redis_error_is_its_first_word() {
        assert_eq!(
            ["WRONGTYPE Operation against a key", "I/O error", ""].map(redis_code),
            [Some("WRONGTYPE"), None, None]
        );
    }
}
