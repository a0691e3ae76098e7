//! The tables of scenarios and their steps in the terminal summary.

use base::units::show_count;

use super::{Align, BOLD, DIM, Page, RED, Table, YELLOW};
use crate::results::RunResults;
use crate::show;

pub(super) fn steps(page: &mut Page, results: &RunResults) {
    if results.steps.is_empty() {
        return;
    }
    page.heading("steps");
    use Align::{Left, Right};
    let mut table = Table::new(&[Left, Right, Right, Right, Right, Right, Right, Right, Right]);
    table.row(show::STEP_COLUMNS.map(|text| (text, DIM)));
    for scenario in &results.scenarios {
        for step in results.steps.iter().filter(|step| step.scenario == scenario.name) {
            let name = format!("{}: {}", step.scenario, step.name);
            let [asked, refused, errors, unexpected] = step.counts().map(show_count);
            let [p50, p90, p99, max] = show::percentiles(&step.latency_us);
            table.row([
                (&name, ""),
                (&asked, ""),
                (&refused, ""),
                (&errors, if errors != "0" { YELLOW } else { "" }),
                (&unexpected, if step.unexpected > 0 { RED } else { "" }),
                (&p50, ""),
                (&p90, ""),
                (&p99, BOLD),
                (&max, ""),
            ]);
        }
    }
    page.table(table);
    page.heading("scenarios");
    let mut table = Table::new(&[Left, Right, Right, Right, Right, Right, Right]);
    table.row(show::SCENARIO_COLUMNS.map(|text| (text, DIM)));
    for scenario in &results.scenarios {
        let [begun, completed] = [scenario.begun, scenario.completed].map(show_count);
        let [p50, p90, p99, max] = show::percentiles(&scenario.duration_us);
        let cells = [&scenario.name, &begun, &completed, &p50, &p90, &p99, &max];
        table.row(cells.map(|text| (text.as_str(), "")));
    }
    page.table(table);
}
