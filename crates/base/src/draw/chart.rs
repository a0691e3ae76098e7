//! Charts: lines, bars and bands on two axes, with a legend.
//!
//! In a page, a chart is an SVG that stretches to the available room, with strokes that do not
//! stretch, and its labels are HTML placed in percent. So it is sharp at any width, and a script
//! can zoom by changing the view box. In an SVG file, a chart has a fixed size.

use crate::draw::{Axis, Markup, Point, Svg, html, markup};

/// A chart under construction. Coordinates are values on its axes; each method takes CSS classes
/// first.
#[derive(Debug)]
pub struct Chart {
    x: Axis,
    y: Axis,
    size: Option<Point>,
    shapes: Svg,
    legend: Vec<(String, String)>,
}

/// The view box of a chart whose size the page decides.
const DEFAULT_SIZE: Point = (1000.0, 100.0);

impl Chart {
    /// An empty chart with a grid line at each tick of `y`. `size` is that of the plot area in
    /// pixels. A page uses only the height, and has a default for it.
    pub fn new(x: Axis, y: Axis, size: Option<Point>) -> Chart {
        let mut chart = Chart { x, y, size, shapes: Svg::default(), legend: Vec::new() };
        for (value, _) in &chart.y.ticks {
            let from = chart.to_pixels((f64::MIN, *value));
            let to = chart.to_pixels((f64::MAX, *value));
            chart.shapes.line("grid", from, to);
        }
        chart
    }

    /// Connects points. A point whose y is NaN leaves a gap.
    pub fn line(&mut self, class: &str, points: &[Point]) {
        let segments = points.split(|point| point.1.is_nan()).map(|segment| self.polyline(segment));
        self.shapes.path(class, segments.collect());
    }

    /// Draws a step function, given as `(from, to, y)` in order.
    pub fn steps(&mut self, class: &str, steps: &[(f64, f64, f64)]) {
        self.shapes.path(class, self.staircase(steps));
    }

    /// Draws adjacent bars that stand on the value `base`, given as `(from, to, y)` in order.
    pub fn bars(&mut self, class: &str, base: f64, bars: &[(f64, f64, f64)]) {
        let Some(first) = bars.first() else { return };
        let (left, bottom) = self.to_pixels((first.0, base));
        self.shapes.path(class, self.staircase(bars) + markup!("V{}H{:.1}Z", bottom, left));
    }

    /// Shades an interval of x, from the top down over this share of the height.
    pub fn band(&mut self, class: &str, (from, to): (f64, f64), height: f64) {
        let (left, bottom) = self.to_pixels((from, f64::MIN));
        let (right, _) = self.to_pixels((to, f64::MIN));
        self.shapes.rect(class, (left, 0.0), ((right - left).max(1.0), bottom * height));
    }

    /// Marks with a triangle that the value at `x` lies above the chart.
    pub fn overflow(&mut self, class: &str, x: f64) {
        self.shapes.path(class, markup!("M{:.1} 0l5 4h-10z", self.to_pixels((x, 0.0)).0));
    }

    /// Adds an entry to the legend.
    pub fn legend(&mut self, class: &str, label: &str) {
        self.legend.push((class.to_string(), label.to_string()));
    }

    /// The shapes alone, stretched to the size that the page gives them. `label` is for screen
    /// readers.
    pub fn to_sparkline(&self, label: &str) -> Markup {
        let height = self.size.map(|size| markup!(r#" style="height:{}px""#, size.1));
        let attributes = markup!(r#"preserveAspectRatio="none"{}"#, height);
        self.shapes.to_inline(self.size.unwrap_or(DEFAULT_SIZE), label, attributes)
    }

    /// The chart as a figure of a page. `overlay` is HTML that is positioned on the plot area.
    pub fn to_html(&self, class: &str, title: &str, overlay: Markup) -> Markup {
        let legend = self.legend.iter().map(|(class, label)| markup!(r#"<li class="{}">{}</li>"#, class, label));
        let caption = markup!("<figcaption><h3>{}</h3>{}</figcaption>", title, html::list("key", legend.collect()));
        let plot = self.to_sparkline(title) + overlay + tick_labels(&self.y, "y", "bottom") + self.x.to_html();
        markup!("<figure class=\"chart\">{}\n<div class=\"plot {}\">{}</div></figure>\n", caption, class, plot)
    }

    /// The chart as shapes for an SVG file, with the origin at the top left of the plot area. Tick
    /// labels stand left of that area and below it, the legend right of it.
    pub fn into_svg(mut self) -> Svg {
        let (width, height) = self.size.unwrap_or(DEFAULT_SIZE);
        for (value, label) in &self.y.ticks {
            self.shapes.text("muted end", (-8.0, self.to_pixels((0.0, *value)).1 + 4.0), label);
        }
        for (value, label) in &self.x.ticks {
            self.shapes.text("muted middle", (self.to_pixels((*value, 0.0)).0, height + 20.0), label);
        }
        for (row, (class, label)) in self.legend.iter().enumerate() {
            let y = 20.0 * row as f64;
            self.shapes.line(&format!("line {class}"), (width + 16.0, y), (width + 36.0, y));
            self.shapes.text(&format!("label {class}"), (width + 42.0, y + 4.0), label);
        }
        self.shapes
    }

    fn to_pixels(&self, (x, y): Point) -> Point {
        let (width, height) = self.size.unwrap_or(DEFAULT_SIZE);
        (self.x.position(x) * width, (1.0 - self.y.position(y)) * height)
    }

    fn polyline(&self, points: &[Point]) -> Markup {
        let command = |(index, point): (usize, &Point)| {
            let (x, y) = self.to_pixels(*point);
            markup!("{}{:.1} {}", if index == 0 { "M" } else { "L" }, x, y)
        };
        points.iter().enumerate().map(command).collect()
    }

    fn staircase(&self, steps: &[(f64, f64, f64)]) -> Markup {
        let Some(&(from, _, first)) = steps.first() else { return Markup::default() };
        let step = |&(_, to, value): &(f64, f64, f64)| {
            let (x, y) = self.to_pixels((to, value));
            markup!("V{}H{:.1}", y, x)
        };
        self.polyline(&[(from, first)]) + steps.iter().map(step).collect()
    }
}

impl Axis {
    /// The tick labels of a horizontal axis, to stand below a plot area in a page.
    pub fn to_html(&self) -> Markup {
        tick_labels(self, "x", "left")
    }
}

fn tick_labels(axis: &Axis, class: &str, side: &str) -> Markup {
    let label = |(value, label): &(f64, String)| {
        markup!(r#"<span style="{}:{}%">{}</span>"#, side, axis.position(*value) * 100.0, label)
    };
    markup!(r#"<div class="{}">{}</div>"#, class, axis.ticks.iter().map(label).collect::<Markup>())
}
