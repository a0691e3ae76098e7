//! Infers the workload of an imported history when `--workload` is not given, and checks the
//! history.

use crate::report::Report;
use history::import::Import;
use history::verdicts::Verdict;

use super::{CheckError, CheckRequest, Interpretation, WORKLOADS, Workload, interpretations};

/// Returns the workload and the result of the check.
///
/// If several workloads fit, all are checked. If they agree, the verdict does not depend on the
/// guess. Otherwise the error asks the user to name the workload.
pub fn detect_and_check(
    import: &Import,
    request: &CheckRequest,
) -> Result<(&'static Workload, Result<Report, CheckError>), String> {
    let all = candidates(import)?;
    let mut results: Vec<_> =
        all.iter().map(|(_, workload)| (*workload, workload.check(&import.events, request))).collect();
    let verdict =
        |(_, result): &(_, Result<Report, CheckError>)| result.as_ref().ok().map(|report| report.verdict.name());
    let first = verdict(&results[0]);
    let agree = first.is_some() && results.iter().all(|result| verdict(result) == first);
    if results.len() > 1 && !agree {
        // A check that was stopped does not show whether the workloads agree.
        if let (Some(reason), (workload, Ok(report))) = (request.options.limit.exceeded(), &results[0]) {
            return Ok((workload, Ok(Report::new(report.model, Verdict::unknown(reason), report.operations))));
        }
        return Err(ambiguity_message(&all.into_iter().map(|(candidate, _)| candidate).collect::<Vec<_>>()));
    }
    Ok(results.swap_remove(0))
}

/// The workloads that fit the history: at least one.
fn candidates(import: &Import) -> Result<Vec<(Interpretation, &'static Workload)>, String> {
    if import.events.is_empty() {
        let skipped = import.first_skipped.as_ref().map(|first| format!("; the first mistake is {first}"));
        return Err(format!("no event is left to check{}", skipped.unwrap_or_default()));
    }
    let resolve = |candidate: Interpretation| {
        let name = candidate.workload;
        let workload = Workload::find(name)
            .ok_or_else(|| format!("this is a history of `{name}`, which cannot be checked yet"))?;
        Ok((candidate, workload))
    };
    let all = interpretations(&import.events).into_iter().map(resolve).collect::<Result<Vec<_>, String>>()?;
    if all.is_empty() {
        let functions: Vec<&str> = import.events.functions().collect();
        let names = WORKLOADS.iter().map(|workload| workload.name).collect::<Vec<_>>().join(", ");
        let (functions, are) = (functions.join("`, `"), if functions.len() == 1 { "is" } else { "are" });
        return Err(format!("`{functions}` {are} of no known workload; name one with `--workload`: {names}"));
    }
    Ok(all)
}

fn ambiguity_message(candidates: &[Interpretation]) -> String {
    let choices =
        candidates.iter().map(|candidate| format!("`--workload {}` ({})", candidate.workload, candidate.because));
    format!("this may be a history of several workloads; say which it is: {}", choices.collect::<Vec<_>>().join(" or "))
}
