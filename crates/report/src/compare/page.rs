//! Renders a comparison as one HTML file, with every run as a dot.

use base::draw::{Axis, Markup, Svg, html, markup};

use super::text::{difference, heading, interval, median, quantity, row_label, warnings};
use super::{CompareChanges, CompareMethod, CompareMetric, CompareRow, CompareTable, Difference, GateResult};
use crate::html::{STYLE, status_mark};
use crate::results::ObjectiveStatus;

impl CompareTable {
    /// The comparison as a complete HTML document.
    pub fn page(&self) -> String {
        self.page_with(&CompareChanges::default())
    }

    /// The same, with what has changed.
    pub fn page_with(&self, changes: &CompareChanges) -> String {
        let (tone, title) = match (self.standing(), self.gates.is_empty()) {
            (ObjectiveStatus::Met, true) => ("good", "Compared"),
            (ObjectiveStatus::Met, false) => ("good", "Not worse"),
            (ObjectiveStatus::Unknown, _) => ("warning", "Unknown"),
            (ObjectiveStatus::Missed, _) if self.rows.iter().any(|row| row.side.invalid > 0) => ("bad", "Invalid"),
            (ObjectiveStatus::Missed, true) => ("bad", "Objective missed"),
            (ObjectiveStatus::Missed, false) => ("bad", "Worse"),
        };
        let names: Vec<String> = self.rows.iter().map(|row| row_label(&row.name)).collect();
        let what = if self.over == "plan" { names.join(", ") } else { format!("{}: {}", self.over, names.join(", ")) };
        let mut lines = self.legend();
        lines.extend(self.rows.iter().flat_map(warnings));
        let lead = html::paragraph("lead", &what) + html::list("reasons", html::items(&lines));
        let body = html::header(tone, "assize compare", &[], title, lead)
            + html::section("gates", "What must not get worse", self.gate_table())
            + html::section("figures", "Metrics", self.metric_table())
            + changes.to_html()
            + html::section("runs", "Every run", self.dot_plots());
        html::page(&format!("{title}: {what}"), STYLE, body)
    }

    fn gate_table(&self) -> Markup {
        let row = |GateResult { gate, row, standing, reason }: &GateResult| {
            let cells = markup!(r#"<td>{}</td><td class="muted wide">{}</td>"#, row_label(row), html::prose(reason));
            markup!("<tr><td>{}</td><th scope=\"row\">{}</th>{}</tr>\n", status_mark(*standing), gate, cells)
        };
        html::table("objectives", &[], self.gates.iter().map(row).collect())
    }

    fn metric_table(&self) -> Markup {
        let metrics = self.rows.first().into_iter().flat_map(|row| &row.figures).map(|metric| heading(metric.name));
        let columns: Vec<&str> = [&self.over, "valid"].into_iter().chain(metrics).collect();
        let row = |row: &CompareRow| {
            let name = row_label(&row.name);
            let cells = row.figures.iter().map(cell).collect::<Markup>();
            markup!("<tr><th scope=\"row\">{}</th><td>{}/{}</td>{}</tr>\n", name, row.side.valid, row.runs(), cells)
        };
        html::table("compared by-row", &columns, self.rows.iter().map(row).collect())
    }

    fn dot_plots(&self) -> Markup {
        let mut about = "A dot for each run, a stroke for the median; further right is more.".to_string();
        if self.method != CompareMethod::InTurn {
            about += " Runs of the first row are from another time.";
        }
        let metrics = self.rows.first().map_or(0, |row| row.figures.len());
        html::paragraph("what", &about) + (0..metrics).filter_map(|index| self.dot_plot(index)).collect()
    }

    /// One metric: a line for each row and a dot for each run, on a logarithmic axis.
    fn dot_plot(&self, index: usize) -> Option<Markup> {
        let runs = |row: &CompareRow| -> Vec<f64> {
            row.figures[index].runs.iter().flatten().copied().filter(|value| *value > 0.0).collect()
        };
        let all = || self.rows.iter().flat_map(runs);
        let min = all().reduce(f64::min)?;
        let max = all().reduce(f64::max)?;
        let x = |value: f64| LEFT + Axis::log(min, max).position(value) * (RIGHT - LEFT);
        let mut svg = Svg::default();
        let mut y = 14.0;
        for row in &self.rows {
            svg.line("grid", (LEFT, y), (RIGHT, y));
            svg.text("", (0.0, y + 4.0), &row_label(&row.name));
            runs(row).into_iter().for_each(|run| _ = svg.circle("", (x(run), y), 4.5));
            if let Some(median) = row.figures[index].median.filter(|median| median.is_finite() && *median > 0.0) {
                svg.line("median", (x(median), y - 8.0), (x(median), y + 8.0));
            }
            y += LANE;
        }
        let CompareMetric { name, unit, .. } = self.rows[0].figures[index];
        svg.text("", (LEFT, y + 6.0), &quantity(min, unit));
        svg.text("end", (RIGHT, y + 6.0), &quantity(max, unit));
        let plot = svg.to_inline((WIDTH, y + 10.0), &format!("{name} of every run"), Markup::default());
        Some(markup!("<figure class=\"runs scroll\"><h3>{}</h3>{}</figure>\n", heading(name), plot))
    }
}

const WIDTH: f64 = 1000.0;
/// Where the axis begins, right of the names.
const LEFT: f64 = 250.0;
const RIGHT: f64 = 990.0;
const LANE: f64 = 26.0;

fn cell(metric: &CompareMetric) -> Markup {
    let found = metric.found.as_ref().map(|found| found.difference(metric.more_is_better));
    let class = match found {
        Some(Difference::Better) => "better",
        Some(Difference::Worse) => "worse",
        _ => "",
    };
    let change = markup!(r#"<small class="{}">{}</small>"#, class, difference(metric));
    markup!("<td>{}{}<small>{}</small></td>", median(metric), change, interval(metric))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::{Rate, RunResults};

    #[test]
    fn text_from_outside_stays_text() {
        let mut run = RunResults::default();
        run.load.rate = Rate { asked: 1.0, achieved: 1.0 };
        let rows = [("<b>old", vec![run.clone()]), ("new", vec![run])].map(|(name, runs)| (name.to_string(), runs));
        let page = CompareTable::from_results("<i>x", CompareMethod::InTurn, &rows).page();
        assert!(!page.contains("<b>old") && !page.contains("<i>x"), "{page}");
        assert_eq!(page.matches("<circle").count(), 2, "a dot for each run");
    }
}
