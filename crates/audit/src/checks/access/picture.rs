//! Draws the attempts of an access history over time, with a lane for each node.

use std::collections::BTreeSet;

use base::NodeId;
use base::draw::Svg;

use super::checker::{OperationKind, Response};
use super::explain::Analysis;

const WIDTH: f64 = 960.0;
const LEFT: f64 = 70.0;
const TOP: f64 = 44.0;
const LANE: f64 = 44.0;
/// The classes of the marks, from the top of a lane down, and their legend.
const MARKS: [(&str, &str); 3] = [("served", "served"), ("refused", "refused"), ("wrong", "served without the right")];
const STYLE: &str = "text{font:12px system-ui,sans-serif;fill:#85817a}.middle{text-anchor:middle}\
                     .served{fill:#3d9968}.refused{fill:#9a968e}.wrong{fill:#d6453c}.revoked{fill:#4f86c0}\
                     .fault{fill:#d99a2b;opacity:.22}.axis{stroke:#9a968e;opacity:.4}";

pub fn draw(analysis: &Analysis<'_>) -> String {
    let nodes = analysis.matrix.target.servers().count();
    let end = analysis.history.iter().map(|it| it.end).fold(1.0, f64::max);
    let x = |at: f64| LEFT + (WIDTH - LEFT - 20.0) * at / end;
    let bottom = TOP + 20.0 + LANE * nodes as f64;
    let mut svg = Svg::default();
    let lane = |node: usize| TOP + 20.0 + LANE * node as f64;
    for fault in analysis.faults {
        let from = x(fault.start_ns as f64 / 1e9);
        let to = x(fault.end_ns as f64 / 1e9);
        svg.rect("fault", (from, TOP), (to - from, bottom - TOP));
        svg.text("", (from, TOP - 5.0), &base::draw::shorten(&fault.text, 28));
    }
    svg.text("", (0.0, TOP + 14.0), &"revocations");
    for revocation in analysis.history.iter().filter(|it| it.is(OperationKind::Revoke, Response::Ok)) {
        svg.circle("revoked", (x(revocation.end), TOP + 10.0), 3.0);
    }
    for node in 0..nodes {
        svg.line("axis", (0.0, lane(node)), (WIDTH, lane(node)));
        svg.text("", (0.0, lane(node) + 26.0), &NodeId(node as u16).to_string());
    }
    let answered =
        analysis.history.iter().filter(|it| it.kind == OperationKind::Attempt && it.response != Response::Unknown);
    let marks = answered.map(|it| (it, usize::from(it.response == Response::Refused)));
    let marks = marks.chain(analysis.violations.iter().map(|it| (it.attempt, 2)));
    // One mark for each column of three pixels.
    for (node, row, column) in BTreeSet::from_iter(marks.map(|(it, row)| (it.node, row, x(it.start) as usize / 3))) {
        svg.rect(MARKS[row].0, (3.0 * column as f64, lane(node) + 5.0 + 12.0 * row as f64), (2.4, 10.0));
    }
    for (index, (class, label)) in MARKS.into_iter().enumerate() {
        svg.rect(class, (LEFT + 90.0 * index as f64, 3.0), (10.0, 10.0));
        svg.text("", (LEFT + 90.0 * index as f64 + 15.0, 12.0), &label);
    }
    for second in (0..=end as usize).step_by((end / 12.0).ceil() as usize) {
        svg.text("middle", (x(second as f64), bottom + 16.0), &format!("{second} s"));
    }
    svg.to_transparent((WIDTH, bottom + 22.0), "Attempts on each node over time", "", STYLE)
}
