//! The reports of an execution and of an evaluation. Pure.

use base::draw::{Markup, markup};

use crate::suite::record::CaseRecord;

pub(crate) mod coverage;
pub(crate) mod evaluation;
pub(crate) mod junit;
pub(crate) mod markdown;
pub(crate) mod report;

const STYLE: &str = include_str!("render/style.css");

/// A duration for people: `0.4 s`, `35 s`, `8 min 05 s`.
pub fn show_seconds(seconds: f64) -> String {
    match seconds.round() as u64 {
        ..10 => format!("{seconds:.1} s"),
        whole @ ..120 => format!("{whole} s"),
        whole => format!("{} min {:02} s", whole / 60, whole % 60),
    }
}

/// Links a text to the report of a case's run, if it has one. `runs` is the path from the page.
fn run_link(runs: &str, case: &CaseRecord, text: &str) -> Markup {
    match case.run.as_ref().filter(|_| case.verdict.is_some()) {
        Some(run) => markup!("<a href=\"{}/{}/report.html\">{}</a>", runs, run, text),
        None => markup!("{}", text),
    }
}
