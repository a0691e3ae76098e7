//! Infers the workload of an imported history when `--workload` is not given, and checks the
//! history.

use ::check::Report;
use ::check::workload::{Interpretation, Question, Refusal, WORKLOADS, Workload, interpretations};
use history::import::Import;

/// Returns the workload and the result of the check.
///
/// If several workloads fit, all are checked. If they agree, the verdict does not depend on the
/// guess. Otherwise the error asks the user to name the workload.
pub fn check(import: &Import, question: &Question) -> Result<(&'static Workload, Result<Report, Refusal>), String> {
    let all = candidates(import)?;
    let mut results: Vec<_> =
        all.iter().map(|(_, workload)| (*workload, workload.judge(&import.events, question))).collect();
    let verdict = |(_, result): &(_, Result<Report, Refusal>)| result.as_ref().ok().map(|report| report.verdict.name());
    let first = verdict(&results[0]);
    let agree = first.is_some() && results.iter().all(|result| verdict(result) == first);
    if results.len() > 1 && !agree {
        return Err(ambiguity_message(&all.into_iter().map(|(reading, _)| reading).collect::<Vec<_>>()));
    }
    Ok(results.swap_remove(0))
}

/// The workloads that fit the history: at least one.
fn candidates(import: &Import) -> Result<Vec<(Interpretation, &'static Workload)>, String> {
    if import.events.is_empty() {
        let skipped = import.first_skipped.as_ref().map(|first| format!("; the first mistake is {first}"));
        return Err(format!("no event is left to check{}", skipped.unwrap_or_default()));
    }
    let named = |reading: Interpretation| {
        let name = reading.workload;
        let workload = Workload::find(name)
            .ok_or_else(|| format!("this is a history of `{name}`, which cannot be checked yet"))?;
        Ok((reading, workload))
    };
    let all = interpretations(&import.events).into_iter().map(named).collect::<Result<Vec<_>, String>>()?;
    if all.is_empty() {
        let functions: Vec<&str> = import.events.functions().collect();
        let known = WORKLOADS.iter().map(|workload| workload.name).collect::<Vec<_>>().join(", ");
        let (functions, are) = (functions.join("`, `"), if functions.len() == 1 { "is" } else { "are" });
        return Err(format!("`{functions}` {are} of no known workload; name one with `--workload`: {known}"));
    }
    Ok(all)
}

fn ambiguity_message(readings: &[Interpretation]) -> String {
    let choices = readings.iter().map(|reading| format!("`--workload {}` ({})", reading.workload, reading.because));
    format!("this may be a history of several workloads; say which it is: {}", choices.collect::<Vec<_>>().join(" or "))
}
