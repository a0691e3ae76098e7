//! `report.html` of an evaluation: which case caught which mutant.

use base::draw::{Markup, html, markup};

use super::coverage::{legend, upright};
use super::{STYLE, run_link, show_seconds};
use crate::suite::evaluate::{Evaluation, Mutant, RUNS};
use crate::suite::record::CaseStatus;

const LEGEND: [(&str, &str); 4] =
    [("caught", "caught"), ("never", "missed"), ("error", "undecided, or it did not start"), ("excluded", "not run")];

pub(crate) fn page(evaluation: &Evaluation) -> String {
    let (caught, all) = evaluation.score();
    let class = if caught == all && all > 0 { "good" } else { "warning" };
    let lead = html::paragraph("note", &format!("On unchanged code, {}.", evaluation.duration()));
    let unstable = evaluation.cases.iter().filter_map(|case| {
        let bad = case.runs.iter().find(|run| run.status.is_bad())?;
        Some(markup!("<li>{} is {}</li>", run_link(RUNS, bad, &case.id), case.problem()))
    });
    let idle: Vec<String> = evaluation.idle_cases().into_iter().map(String::from).collect();
    let rows = evaluation.mutants.iter().map(row).collect();
    let body = html::header(class, "assize evaluate", &[&evaluation.name], &evaluation.headline(), lead)
        + html::section("unstable", "Flaky or broken on unchanged code", html::list("reasons", unstable.collect()))
        + html::section("idle", evaluation.idle_heading(), html::list("reasons", html::items(&idle)))
        + html::section("grid", "Which case caught what", grid(evaluation) + legend(&LEGEND))
        + html::section(
            "mutants",
            "How soon",
            html::table("cases", &["status", "bug", "after", "first caught by"], rows),
        );
    html::page(&format!("{}: {}", evaluation.name, evaluation.headline()), STYLE, body)
}

fn grid(evaluation: &Evaluation) -> Markup {
    let cases: Vec<&str> = evaluation.cases.iter().filter(|it| it.is_stable()).map(|case| case.id.as_str()).collect();
    let cell = |mutant: &Mutant, case: &str| {
        let Some(trial) = mutant.trial(case) else { return markup!("<td class=\"cell excluded\"></td>") };
        let (class, mark) = match trial.status {
            CaseStatus::Failed => ("caught", "✓"),
            CaseStatus::Error => ("error", "?"),
            _ => ("never", "·"),
        };
        markup!(
            "<td class=\"cell {}\" title=\"{}: {}\">{}</td>",
            class,
            case,
            trial.headline(),
            run_link(RUNS, trial, mark)
        )
    };
    let row = |mutant: &Mutant| {
        let cells: Markup = cases.iter().map(|case| cell(mutant, case)).collect();
        markup!("<tr><th scope=\"row\">{}</th>{}</tr>\n", mutant.name, cells)
    };
    let head = markup!("<tr><td></td>{}</tr>\n", cases.iter().map(|case| upright(case)).collect::<Markup>());
    html::table("cells", &[], head + evaluation.mutants.iter().map(row).collect())
}

fn row(mutant: &Mutant) -> Markup {
    markup!(
        "<tr><td class=\"status {0}\">{0}</td><th scope=\"row\">{1}<small>{2}</small></th>\
         <td class=\"number\">{3}</td><td>{4}</td></tr>\n",
        mutant.status().name(),
        mutant.name,
        mutant.about,
        mutant.first_catch().map(|(_, seconds)| show_seconds(seconds)),
        mutant.explanation(),
    )
}
