//! The attempts of a batch job's tasks on a timeline, with a lane for each node and kind of task.

use std::collections::BTreeMap;

use base::draw::{Axis, Markup, html, markup};

use super::time_series::{between, time_axis};
use crate::results::{Fault, RunResults};
use crate::{TaskAttempt, show};

/// More bars than this make a page slow.
const MAX_BARS: usize = 10_000;

/// The class of a bar, and its name in the legend.
const LEGEND: [(&str, &str); 6] = [
    ("first", "first attempt"),
    ("again", "run again"),
    ("backup", "backup"),
    ("killed", "killed or unfinished"),
    ("lost", "lost or failed"),
    ("fault", "fault"),
];

pub(super) fn tasks(results: &RunResults) -> Markup {
    let time = time_axis(results);
    let (start, end) = time.range();
    let shown: Vec<&TaskAttempt> =
        results.extras.tasks.iter().filter(|it| it.end >= start && it.start <= end).collect();
    if shown.is_empty() {
        return Markup::default();
    }
    let mut bars: BTreeMap<_, Vec<Markup>> = BTreeMap::new();
    for attempt in shown.iter().take(MAX_BARS) {
        let position = results.info.nodes.iter().position(|node| *node == attempt.node);
        let kind = attempt.task.split(' ').next().unwrap_or_default();
        bars.entry((position, &attempt.node, kind)).or_default().push(bar(&time, attempt));
    }
    let faults = |affects: &dyn Fn(&Fault) -> bool| -> Markup {
        let band = |f: &Fault| {
            markup!(r#"<i class="fault" {} title="{}"></i>"#, between(&time, f.start, f.end), show::fault(f))
        };
        results.scope.faults.iter().filter(|fault| affects(fault)).map(band).collect()
    };
    let lane = |name: &str, content: Markup| markup!("<div class=\"lane\"><span>{}</span>{}</div>\n", name, content);
    let mut lanes = Markup::default();
    if !results.scope.faults.is_empty() {
        let label = |f: &Fault| markup!("<b {}>{} {}</b>", between(&time, f.start, f.end), f.kind, f.nodes.join(" "));
        lanes += lane("faults", results.scope.faults.iter().map(label).collect());
    }
    for ((_, node, kind), bars) in bars {
        lanes +=
            lane(&format!("{node} {kind}"), faults(&|fault| fault.nodes.contains(node)) + bars.into_iter().collect());
    }
    let legend = LEGEND.iter().map(|(class, name)| markup!(r#"<li class="{}">{}</li>"#, class, name));
    let figure = markup!(
        "<figure class=\"chart\"><figcaption>{}</figcaption><div class=\"plot lanes timed\">{}{}</div></figure>\n",
        html::list("key", legend.collect()),
        lanes,
        time.to_html()
    );
    html::section("tasks", "Tasks", html::paragraph("", &summary(&shown)) + figure)
}

fn bar(time: &Axis, attempt: &TaskAttempt) -> Markup {
    let TaskAttempt { job, task, node, start, end, reason, outcome, error } = attempt;
    let class = match outcome.as_str() {
        "done" => reason.as_str(),
        "lost" | "failed" => "lost",
        _ => "killed",
    };
    let title =
        format!("job {job}, {task} on {node} ({reason}): {outcome} after {} {error}", show::seconds(end - start));
    markup!(r#"<i class="{}" {} title="{}"></i>"#, class, between(time, *start, *end), title.trim_end())
}

fn summary(attempts: &[&TaskAttempt]) -> String {
    let count = |reason: &str| attempts.iter().filter(|attempt| attempt.reason == reason).count();
    let won = attempts.iter().filter(|attempt| attempt.reason == "backup" && attempt.outcome == "done").count();
    let notice = if attempts.len() > MAX_BARS { format!(" The first {MAX_BARS} are drawn.") } else { String::new() };
    let retries = count("again");
    let backups = count("backup");
    let extra = format!("run again after a loss or a failure: {retries}; backups: {backups}, of which {won} won");
    format!("Attempts: {}. Of those, {extra}.{notice}", attempts.len())
}
