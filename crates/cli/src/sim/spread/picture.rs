//! Draws the spread of a rumour: for each gossip mode a tree of who heard it from whom, and a chart
//! of how many members knew it after each round.

use std::f64::consts::TAU;

use base::draw::{Axis, Chart, Markup, Point, Svg, markup};
use epidemic::{Epidemic, Infection, SpreadMode, expected};

pub const TITLE: &str = "How a rumour spreads";
/// The side of the square that holds one tree, and the height of the heading above it.
const SIDE: f64 = 420.0;
const HEAD: f64 = 44.0;
const CHART_SIZE: Point = (3.0 * SIDE - 200.0, 240.0);

/// The trees and the chart as one SVG file.
pub fn draw(epidemics: &[(&str, SpreadMode, Epidemic)]) -> String {
    let width = SIDE * epidemics.len() as f64;
    let height = HEAD + SIDE + CHART_SIZE.1 + 90.0;
    let last_round = epidemics.iter().map(|(.., epidemic)| epidemic.informed_by_round().len()).max().unwrap_or(2) - 1;
    let mut svg = Svg::default();
    for (index, (name, _, epidemic)) in epidemics.iter().enumerate() {
        let x = SIDE * (index as f64 + 0.5);
        let members = epidemic.heard.iter().flatten().count();
        let rounds = epidemic.informed_by_round().len() - 1;
        svg.text(&format!("middle bold label series{index}"), (x, 20.0), name);
        svg.text("middle muted", (x, 38.0), &format!("{members} members know after {rounds} rounds"));
        svg.group("", (x, HEAD + SIDE / 2.0), &tree(epidemic, last_round as u32));
    }
    svg.group("", (60.0, HEAD + SIDE + 30.0), &chart(epidemics, last_round).into_svg());
    let caption = "share of members that know, by round; dashed: what theory expects";
    svg.text("middle muted", (width / 2.0, height - 16.0), &caption);
    svg.to_file((width, height), TITLE, ".edges{fill:none;opacity:.7}.dots{stroke-linecap:round}")
}

/// Each round is a ring. A member's sector is proportional to the size of its subtree.
fn tree(epidemic: &Epidemic, last_round: u32) -> Svg {
    let members = epidemic.heard.len();
    let mut order: Vec<(Infection, usize)> =
        epidemic.heard.iter().enumerate().filter_map(|(member, heard)| Some(((*heard)?, member))).collect();
    order.sort_by_key(|(heard, member)| (heard.after, *member));
    // Subtree sizes, summed from the leaves up.
    let mut subtree_size = vec![1.0; members];
    for (heard, member) in order.iter().rev().filter(|(heard, _)| !heard.after.is_zero()) {
        subtree_size[heard.from.index()] += subtree_size[*member];
    }
    let radius = |round: u32| (SIDE / 2.0 - 12.0) * f64::from(round) / f64::from(last_round.max(1));
    // The angle at which the unassigned part of each member's sector begins.
    let mut next_angle = vec![0.0; members];
    let mut position = vec![(0.0, 0.0); members];
    let share = TAU / subtree_size[order.first().map_or(0, |(_, member)| *member)];
    let mut rings = vec![(Markup::default(), Markup::default()); last_round as usize + 1];
    for (heard, member) in &order {
        let from = heard.from.index();
        let begin = next_angle[from];
        let is_first = heard.after.is_zero();
        let sector_angle = if is_first { TAU } else { subtree_size[*member] * share };
        next_angle[from] = begin + if is_first { 0.0 } else { sector_angle };
        next_angle[*member] = begin;
        let (sin, cos) = (begin + sector_angle / 2.0).sin_cos();
        position[*member] = (radius(heard.round) * cos, radius(heard.round) * sin);
        let (x, y) = position[*member];
        let (from_x, from_y) = position[from];
        let (lines, dots) = &mut rings[heard.round as usize];
        *lines += markup!("M{:.1} {:.1}L{:.1} {:.1}", from_x, from_y, x, y);
        *dots += markup!("M{:.1} {:.1}h0", x, y);
    }
    let mut svg = Svg::default();
    let stroke = (600.0 / members as f64).clamp(0.15, 1.0);
    for (round, (lines, dots)) in rings.into_iter().enumerate().rev().filter(|(_, ring)| !ring.0.is_empty()) {
        // From dark blue for the first round to orange for the last.
        let share = round as f64 / f64::from(last_round.max(1));
        let colour = format!("hsl({:.0},70%,{:.0}%)", 230.0 - 200.0 * share, 32.0 + 20.0 * share);
        svg.path("edges", lines).set("stroke", &colour).set("stroke-width", &stroke);
        svg.path("dots", dots).set("stroke", &colour).set("stroke-width", &(1.0 + 3.5 * stroke));
    }
    svg
}

/// The percentage of members that knew after each round, measured and in theory.
fn chart(epidemics: &[(&str, SpreadMode, Epidemic)], last_round: usize) -> Chart {
    let members = epidemics.first().map_or(1, |(.., epidemic)| epidemic.heard.len());
    let last_round =
        epidemics.iter().map(|(_, mode, _)| expected(members, *mode).len() - 1).fold(last_round, usize::max);
    let y = Axis::linear(0.0, 100.0).with_round_ticks(2, &|percent| format!("{percent} %"));
    let mut chart = Chart::new(Axis::counts(last_round as f64), y, Some(CHART_SIZE));
    let point = |(round, informed): (usize, f64)| (round as f64, 100.0 * informed / members as f64);
    for (index, (name, mode, epidemic)) in epidemics.iter().enumerate() {
        let theory: Vec<Point> = expected(members, *mode).into_iter().enumerate().map(point).collect();
        let measured: Vec<Point> =
            epidemic.informed_by_round().iter().map(|informed| *informed as f64).enumerate().map(point).collect();
        chart.line(&format!("line dashed series{index}"), &theory);
        chart.line(&format!("line series{index}"), &measured);
        chart.legend(&format!("series{index}"), name);
    }
    chart
}
