//! Says so when the default date of virtual time may be why a certificate, a token or a licence is refused.

use base::NodeId;
use history::{ErrorKind, History};
use report::NoteKind;
use runner::folder::log_tail;
use runner::{Folder, Journal, RunPlan};
use sut::RunError;

const HINT: &str = "in virtual time it is June 2030, so a certificate, token or licence from outside the run may have \
    expired; set `virtual.date = \"today\"`";
const DATED_THINGS: [&str; 8] = ["cert", "credential", "jwt", "licen", "password", "signature", "token", "trial"];
/// The date is wrong from the start, so later failures have other causes.
const FIRST_OPERATIONS: usize = 5;
const LOG_LINES: usize = 40;

/// Adds the hint to the error of a run, or to its notes if its first requests have failed.
pub(crate) fn add(outcome: Result<(), RunError>, plan: &RunPlan, journal: &mut Journal<'_>) -> Result<(), RunError> {
    let folder = journal.folder().clone();
    let is_explained = |errors: &str| {
        let mut logs =
            NodeId::all(plan.system.nodes()).flat_map(|node| log_tail(&folder.node(node).join("log"), 0, LOG_LINES));
        errors.lines().any(names_expiry) || refuses_given_token(errors, plan) || logs.any(|line| names_expiry(&line))
    };
    match outcome {
        Err(RunError::Unavailable(text)) if is_explained(&text) => {
            Err(RunError::Unavailable(format!("{text}\n{HINT}")))
        }
        Ok(()) if first_errors(&folder).is_some_and(|errors| is_explained(&errors)) => {
            journal.note(NoteKind::Setup.note(HINT))
        }
        outcome => outcome,
    }
}

fn names_expiry(line: &str) -> bool {
    let line = line.to_lowercase();
    line.contains("expired") && DATED_THINGS.iter().any(|thing| line.contains(thing))
}

fn refuses_given_token(errors: &str, plan: &RunPlan) -> bool {
    let is_token =
        |(path, text): &(String, String)| (path.contains("headers") || path == "api.token") && text.contains("{env.");
    (errors.contains(" 401") || errors.contains(" 403")) && plan.settings.texts().iter().any(is_token)
}

/// One on each line. `None` if the first operations have no error from a server.
fn first_errors(folder: &Folder) -> Option<String> {
    let history = History::open(folder.path()).ok()?;
    let mut first = history.iter().take(FIRST_OPERATIONS).map(|operation| operation.completion);
    first.find(|it| matches!(it.error, ErrorKind::Other | ErrorKind::Unavailable))?;
    let events = history::recorded::events(folder.path()).ok()?;
    let errors = events.iter().filter_map(|event| event.error().word()).take(FIRST_OPERATIONS);
    Some(Vec::from_iter(errors).join("\n"))
}
