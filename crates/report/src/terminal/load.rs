//! The bottleneck in the terminal summary, and the tables behind it.

use super::steps::numbers;
use super::{Align, BOLD, DIM, Page, Table};
use crate::load_tables::{CALL_COLUMNS, NODE_COLUMNS, call_cells, inner_calls, node_cells};
use crate::{Command, FindingKind, PerformanceDetails, RunResults, show};

const MAX_CALLS: usize = 6;
/// Fewer calls for a request, and in flight, are health checks and the like.
const RARE: f64 = 0.05;
/// What the columns before a call's name take.
const NUMBERS_WIDTH: usize = 50;
const MIN_NAME_WIDTH: usize = 60;

pub(super) fn bottleneck(page: &mut Page, performance: &PerformanceDetails) {
    let Some(bottleneck) = &performance.diagnosis.bottleneck else { return };
    page.heading("bottleneck");
    for line in show::wrap(&bottleneck.sentences(), page.width - 2) {
        page.line(&format!("  {}", page.paint(BOLD, &line)));
    }
    bottleneck.figures.iter().for_each(|figure| page.wrapped(4, figure));
    if let Some(profiler) = &bottleneck.profiler {
        page.command(&Command::new("profile it during a run", profiler));
    }
}

pub(super) fn nodes(page: &mut Page, results: &RunResults) {
    if results.is_about_load() {
        let rows =
            results.performance.diagnosis.nodes.iter().map(|node| [vec![node.node.clone()], node_cells(node)].concat());
        numbers(page, "nodes", &NODE_COLUMNS, rows.collect());
    }
}

pub(super) fn calls(page: &mut Page, results: &RunResults) {
    let misses_objective = results.main_failure().is_some_and(|it| it.kind == FindingKind::ObjectiveMissed);
    let calls = Vec::from_iter(inner_calls(&results.performance.diagnosis).filter(|call| call.is_decoded));
    let are_all_rare = calls.iter().all(|call| call.per_request.max(call.in_flight) < RARE);
    if are_all_rare || !(results.is_about_load() || misses_objective) {
        return;
    }
    match calls.len() {
        ..=MAX_CALLS => page.heading("calls"),
        all => page.heading(&format!("calls ({MAX_CALLS} of {all}; the report has all)")),
    }
    let mut table = Table::new(&[Align::Right, Align::Right, Align::Right, Align::Right, Align::Left]);
    table.row_from(CALL_COLUMNS.into_iter().chain([""]).map(|heading| (heading, DIM)));
    let width = page.width.saturating_sub(NUMBERS_WIDTH).max(MIN_NAME_WIDTH);
    for call in calls.into_iter().take(MAX_CALLS) {
        let name = base::draw::shorten(&format!("{} → {}: {}", call.from, call.to, call.name), width);
        table.row_from(call_cells(call).iter().chain([&name]).map(|text| (text.as_str(), "")));
    }
    page.table(table);
}
