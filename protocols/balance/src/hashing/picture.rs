//! Draws which member owns which keys, and which keys move when a member joins.
//!
//! The circle is the key space. The inner band has the colour of each key's owner. The outer band
//! shows only the keys that change their owner when one more member joins.

use base::draw::{Markup, Svg, markup};
use base::mix;

use crate::hashing::member::Member;
use crate::hashing::scheme::{Scheme, Settings};

/// The number of evenly spaced keys that are sampled.
const KEYS: usize = 720;
/// The size of one scheme's part of the picture.
const CELL: (f64, f64) = (250.0, 285.0);
const MAX_COLUMNS: usize = 4;
const MAX_LEGEND_ENTRIES: usize = 16;

/// Draws a circle for each scheme, as an SVG file.
pub fn draw(schemes: &[&Scheme], settings: &Settings, members: &[Member], newcomer: Member) -> String {
    let columns = schemes.len().clamp(1, MAX_COLUMNS);
    let width = CELL.0 * columns as f64;
    let bottom = CELL.1 * schemes.len().div_ceil(columns) as f64;
    let mut svg = Svg::default();
    for (index, scheme) in schemes.iter().enumerate() {
        let centre = (CELL.0 * ((index % columns) as f64 + 0.5), CELL.1 * (index / columns) as f64 + 135.0);
        svg.group("", centre, &circle(scheme, settings, members, newcomer));
    }
    let caption = format!(
        "inside: who has each key, of {} members · outside: the keys that move when one more joins, in the colour of \
         who gets them (black: the newcomer)",
        members.len()
    );
    svg.text("middle muted small", (width / 2.0, bottom + 28.0), &caption);
    let legend = weights(members);
    svg.text("middle", (width / 2.0, bottom + 52.0), &legend);
    let height = bottom + if legend.is_empty() { 46.0 } else { 70.0 };
    svg.to_file((width, height), "Which member owns which keys", "path{fill:none}.small{font-size:12px}")
}

/// A legend of the members' weights; empty if all are equal.
fn weights(members: &[Member]) -> Markup {
    let differ = members.iter().any(|member| member.effective_weight() != members[0].effective_weight());
    let entry = |(index, member): (usize, &Member)| {
        markup!("<tspan fill=\"{}\">■</tspan> {}×\u{2003}", colour(index, members.len()), member.effective_weight())
    };
    members.iter().enumerate().filter(|_| differ).take(MAX_LEGEND_ENTRIES).map(entry).collect()
}

/// Hues are evenly spaced, and neighbours alternate in lightness.
fn colour(index: usize, members: usize) -> String {
    let hue = index as f64 * 360.0 / members as f64;
    format!("hsl({hue:.0} 65% {}%)", if index.is_multiple_of(2) { 45 } else { 65 })
}

fn circle(scheme: &Scheme, settings: &Settings, members: &[Member], newcomer: Member) -> Svg {
    let step = u64::MAX / KEYS as u64;
    // A random offset within each step: multiples of one number would all have the same remainder.
    let keys: Vec<u64> = (0..KEYS as u64).map(|nth| nth * step + mix(1, nth) % step).collect();
    let mut placement = scheme.build(settings, members);
    let before = placement.place(&keys);
    placement.join(newcomer);
    let after = placement.place(&keys);
    let mut svg = Svg::default();
    // Neighbouring keys of one owner become one arc.
    let mut band = |owners: &[Option<u64>], radius: f64, width: f64| {
        let mut from = 0;
        for run in owners.chunk_by(|one, other| one == other) {
            if let Some(id) = run[0] {
                let index = members.iter().position(|member| member.id == id);
                let colour = index.map_or("#000".into(), |index| colour(index, members.len()));
                svg.path("", arc(from, from + run.len(), radius)).set("stroke", &colour).set("stroke-width", &width);
            }
            from += run.len();
        }
    };
    let moved: Vec<Option<u64>> = before.iter().zip(&after).map(|(from, to)| (from != to).then_some(*to)).collect();
    band(&before.into_iter().map(Some).collect::<Vec<_>>(), 78.0, 26.0);
    band(&moved, 105.0, 14.0);
    let percent = moved.iter().flatten().count() as f64 * 100.0 / KEYS as f64;
    svg.text("middle bold", (0.0, -2.0), &scheme.name);
    svg.text("middle muted", (0.0, 16.0), &format!("{percent:.0} % move"));
    svg
}

/// The arc of the sampled keys `from..to`. SVG has no arc for a full circle, so that one ends a
/// little early.
fn arc(from: usize, to: usize, radius: f64) -> Markup {
    let point = |key: f64| {
        let angle = key / KEYS as f64 * std::f64::consts::TAU;
        markup!("{} {}", radius * angle.sin(), -radius * angle.cos())
    };
    let end = if to - from == KEYS { to as f64 - 0.1 } else { to as f64 };
    let is_large = u8::from((to - from) * 2 > KEYS);
    markup!("M{}A{1} {1} 0 {2} 1 {3}", point(from as f64), radius, is_large, point(end))
}
