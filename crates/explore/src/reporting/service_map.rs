//! Draws the services and their links with the faults that each has had, so that the untried ones show.

use std::collections::BTreeMap;
use std::f64::consts::TAU;

use base::draw::{Markup, Point, Svg, html, markup};

use crate::coverage::services::TestedPart;
use crate::reporting::summary::counted;

pub(crate) const STYLE: &str = "\
.services svg { max-width: 720px; width: 100%; height: auto; font: 13px var(--sans) }
.services rect { fill: var(--panel); stroke: var(--ink) }
.services path { fill: var(--ink); stroke: var(--ink) }
.services text { fill: var(--ink); text-anchor: middle }
.services .count { fill: var(--muted); stroke: var(--paper); stroke-width: 5px; paint-order: stroke }
.services .untried { stroke: var(--warning); stroke-dasharray: 5 3 }
.services .outside { stroke: var(--muted); opacity: .5 }
.services path.untried { fill: var(--warning) }
";

const WIDTH: f64 = 720.0;
const BOX: Point = (124.0, 44.0);
const MAX_NAME_CHARACTERS: usize = 16;
/// More get only the table.
const MAX_DRAWN_NODES: usize = 12;

pub(crate) fn render(parts: &[TestedPart]) -> Markup {
    let row = |part: &TestedPart| markup!("<tr><td>{}</td><td>{}</td></tr>", part.name, faults(part));
    let rows = parts.iter().filter(|part| !part.is_of_clients()).map(row).collect();
    markup!(
        "<div class=\"services\">{}</div>{}",
        picture(parts),
        html::table("", &["service or link", "faults with an effect"], rows)
    )
}

/// The nodes lie on an ellipse, so that no link crosses one.
fn picture(parts: &[TestedPart]) -> Option<Markup> {
    let mut nodes = Vec::from_iter(parts.iter().filter(|part| part.from.is_none()));
    if !(3..=MAX_DRAWN_NODES).contains(&nodes.len()) {
        return None;
    }
    nodes.sort_by_key(|node| !node.is_of_clients());
    let height = 80.0 + 50.0 * nodes.len() as f64;
    let centre = |index: usize| {
        let (sin, cos) = (TAU * index as f64 / nodes.len() as f64).sin_cos();
        ((WIDTH - cos * (WIDTH - BOX.0 - 4.0)) / 2.0, (height - sin * (height - BOX.1 - 4.0)) / 2.0)
    };
    let centres = BTreeMap::from_iter(nodes.iter().enumerate().map(|(index, part)| (&part.node, centre(index))));
    let mut svg = Svg::default();
    for part in parts {
        let (x, y) = centres[&part.node];
        let label_at = if let Some(from) = &part.from {
            let start = edge(centres[from], (x, y));
            let tip = edge((x, y), centres[from]);
            svg.arrow(class(part), start, tip).tooltip(&faults(part));
            (0.3 * start.0 + 0.7 * tip.0, 0.3 * start.1 + 0.7 * tip.1 + 4.0)
        } else {
            svg.rect(class(part), (x - BOX.0 / 2.0, y - BOX.1 / 2.0), BOX).tooltip(&faults(part));
            svg.text("", (x, y - 3.0), &base::draw::shorten(&part.name, MAX_NAME_CHARACTERS));
            (x, y + 14.0)
        };
        if !part.is_of_clients() {
            svg.text("count", label_at, &counted(part.faults.values().sum(), "fault"));
        }
    }
    Some(svg.to_inline(
        (WIDTH, height),
        "the services and their links; those without a fault are dashed",
        Markup::default(),
    ))
}

/// Where the line to `other` leaves a box.
fn edge(centre: Point, other: Point) -> Point {
    let dx = other.0 - centre.0;
    let dy = other.1 - centre.1;
    let share = (BOX.0 / dx.abs()).min(BOX.1 / dy.abs()) / 2.0;
    (centre.0 + share * dx, centre.1 + share * dy)
}

fn class(part: &TestedPart) -> &'static str {
    match part.faults.len() {
        _ if part.is_of_clients() => "outside",
        0 => "untried",
        _ => "",
    }
}

fn faults(part: &TestedPart) -> String {
    let counts = Vec::from_iter(part.faults.iter().map(|(kind, count)| format!("{kind} {count}")));
    if counts.is_empty() { "none".into() } else { counts.join(", ") }
}
