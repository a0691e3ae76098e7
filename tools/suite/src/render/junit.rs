//! `junit.xml` of an execution. A case that has not ended is an `error`, so that no CI server counts a
//! killed suite as passed. Retries are written as cargo-nextest and Maven's Surefire do.

use draw::{Markup, markup};

use crate::record::{CaseRecord, CaseStatus, SuiteRecord};

pub(crate) fn document(record: &SuiteRecord) -> String {
    let (failures, skipped) = (record.count(CaseStatus::Failed), record.count(CaseStatus::Skipped));
    let errors = record.cases.len() - record.count(CaseStatus::Passed) - failures - skipped;
    let totals = markup!(
        r#"name="{}" tests="{}" failures="{}" errors="{}" time="{:.3}""#,
        record.name,
        record.cases.len(),
        failures,
        errors,
        record.seconds
    );
    let cases: Markup = record.cases.iter().map(|case| test_case(&record.name, case)).collect();
    let suite = markup!(
        "  <testsuite {} skipped=\"{}\" timestamp=\"{}\">\n{}  </testsuite>\n",
        totals,
        skipped,
        record.started,
        cases
    );
    markup!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {}>\n{}</testsuites>\n", totals, suite).to_string()
}

fn test_case(suite: &str, case: &CaseRecord) -> Markup {
    let run = case.run.as_ref().map(|run| format!("run: {run}")).unwrap_or_default();
    let mut details = vec![case.purpose.as_str(), &case.message, &run, &case.command];
    details.retain(|line| !line.is_empty());
    let details = details.join("\n");
    let element =
        |name: &str, message: &str| markup!(r#"<{0} message="{1}" type="{0}">{2}</{0}>"#, name, message, details);
    let retry = if case.is_flaky() { "flakyFailure" } else { "rerunFailure" };
    let retries = case.retried.iter().map(|message| markup!(r#"<{} message="{}" type="failure"/>"#, retry, message));
    let retries: Markup = retries.collect();
    let body = match case.status {
        CaseStatus::Passed => retries + markup!("<system-out>{}</system-out>", details),
        CaseStatus::Failed => element("failure", case.headline()) + retries,
        CaseStatus::Error => element("error", case.headline()) + retries,
        CaseStatus::Skipped => markup!(r#"<skipped message="{}"/>"#, case.headline()),
        CaseStatus::Pending | CaseStatus::Running => element("error", "the suite ended before this case did"),
    };
    let seconds = case.seconds.unwrap_or_default();
    markup!("    <testcase classname=\"{}\" name=\"{}\" time=\"{:.3}\">{}</testcase>\n", suite, case.id, seconds, body)
}
