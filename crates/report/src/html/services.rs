//! The services as a picture: each below its first caller, with the time on each link.

use std::collections::BTreeMap;

use base::draw::{Markup, Svg, html, markup, shorten};
use diagnosis::{CLIENTS, Diagnosis, LinkLoad};

use crate::{RunResults, show};

type Point = (f64, f64);

/// Those with the most time.
const MAX_LINKS: usize = 24;
const COLUMN: f64 = 170.0;
const ROW: f64 = 120.0;
const BOX: Point = (136.0, 44.0);
const MAX_NAME_CHARACTERS: usize = 18;
/// A picture is shrunk to this share of its size before it scrolls.
const MIN_SCALE: f64 = 0.68;

pub(super) fn picture(results: &RunResults) -> Markup {
    let diagnosis = &results.performance.diagnosis;
    let links = &diagnosis.links[..diagnosis.links.len().min(MAX_LINKS)];
    if !results.has_real_time() || links.len() < 2 {
        return Markup::default();
    }
    let rows = rows(links);
    let width = COLUMN * rows.iter().map(Vec::len).max().unwrap_or(1) as f64;
    let mut centres = BTreeMap::new();
    for (depth, row) in rows.iter().enumerate() {
        for (index, name) in row.iter().enumerate() {
            let x = (index as f64 + 0.5) * width / row.len() as f64;
            centres.insert(*name, (x, depth as f64 * ROW + BOX.1 / 2.0 + 2.0));
        }
    }
    let mut svg = Svg::default();
    let mut height = (rows.len() - 1) as f64 * ROW + BOX.1;
    let mut labels = Vec::new();
    for link in links {
        let thickness = 1.0 + 2.5 * link.in_flight / links[0].in_flight.max(1e-9);
        let (at, arrow) = draw_link(&mut svg, centres[link.from.as_str()], centres[link.to.as_str()], thickness);
        labels.push((at, format!("{arrow}{}", show::seconds(link.seconds_per_request))));
        height = height.max(at.1 + 8.0);
    }
    labels.iter().for_each(|(at, text)| _ = svg.text("middle time", *at, text));
    centres.iter().for_each(|(name, centre)| draw_service(&mut svg, diagnosis, name, *centre));
    let style = markup!(r#"style="max-width:{}px;min-width:{}px""#, width * 1.2, width * MIN_SCALE);
    let picture = svg.to_inline((width, height + 4.0), "The services, and the time on each link", style);
    let about = html::paragraph("hint", "The time in calls on each link, for one answered request at heavy load.");
    html::section("services", "Services", markup!("{}<figure class=\"services scroll\">{}</figure>\n", about, picture))
}

/// By their distance from the clients. A service that nobody calls, such as a worker, stands beside them.
fn rows(links: &[LinkLoad]) -> Vec<Vec<&str>> {
    let mut rows: Vec<Vec<&str>> = Vec::new();
    for root in std::iter::once(CLIENTS).chain(links.iter().map(|link| link.from.as_str())) {
        let mut next = vec![root];
        for depth in 0.. {
            next.retain(|name| !rows.iter().flatten().any(|placed| placed == name));
            next.sort_unstable();
            next.dedup();
            if next.is_empty() {
                break;
            }
            rows.resize(rows.len().max(depth + 1), Vec::new());
            rows[depth].extend(&next);
            next = links.iter().filter(|link| next.contains(&&*link.from)).map(|link| link.to.as_str()).collect();
        }
    }
    rows
}

/// Returns where its label goes, and a sign for the direction of a link within a row.
fn draw_link(svg: &mut Svg, from: Point, to: Point, thickness: f64) -> (Point, &'static str) {
    if from.1 == to.1 {
        let is_rightwards = from.0 < to.0;
        let y = from.1 + BOX.1 / 2.0;
        let depth = 32.0 * (to.0 - from.0).abs() / COLUMN - if is_rightwards { 16.0 } else { 0.0 };
        let middle = from.0.midpoint(to.0);
        svg.path("peer", markup!("M{} {}Q{} {} {} {}", from.0, y, middle, y + 2.0 * depth, to.0, y));
        return ((middle, y + depth + 4.0), if is_rightwards { "→ " } else { "← " });
    }
    let edge = (BOX.1 / 2.0 + 2.0).copysign(to.1 - from.1);
    let inset = ((to.0 - from.0) / 6.0).clamp(-BOX.0 / 3.0, BOX.0 / 3.0);
    let start = (from.0 + inset, from.1 + edge);
    let tip = (to.0 - inset, to.1 - edge);
    svg.arrow("link", start, tip).set("stroke-width", &thickness);
    ((start.0 + 0.62 * (tip.0 - start.0), start.1 + 0.62 * (tip.1 - start.1)), "")
}

fn draw_service(svg: &mut Svg, diagnosis: &Diagnosis, name: &str, (x, y): Point) {
    let is_limit = diagnosis.bottleneck.as_ref().is_some_and(|it| it.node.as_deref() == Some(name));
    svg.rect(if is_limit { "limit" } else { "" }, (x - BOX.0 / 2.0, y - BOX.1 / 2.0), BOX)
        .set("rx", &6.0)
        .tooltip(name);
    let node = diagnosis.nodes.iter().find(|node| node.node == name);
    let baseline = if node.is_some() { y - 2.0 } else { y + 4.0 };
    svg.text("middle name", (x, baseline), &shorten(name, MAX_NAME_CHARACTERS));
    if let Some(node) = node {
        svg.text("middle usage", (x, y + 14.0), &format!("CPU {:.0} %", node.cpu * 100.0));
    }
}
