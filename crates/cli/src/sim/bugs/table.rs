//! Writes the measurements of `assize sim --bugs --table` as a Markdown page, with one table for
//! each protocol.

use reference_system::built_in::PROTOCOLS;

use super::{BugMeasurement, BugSummary, MAX_COMPARED_BASES, quantile};
use crate::sim::SimOptions;

/// The columns with times, in their order on the page.
const COLUMNS: [&str; 5] = ["clock", "swarm", "triggers", "guided", "exhaustive"];

/// Renders the page. A bug that was not measured keeps its row from the old page `before`, so that
/// a new bug needs only its own searches. The old introduction is then kept too.
pub fn page(rows: &[BugMeasurement], options: &SimOptions, before: &str) -> String {
    let measured = |protocol: &str, bug: &str| rows.iter().any(|row| row.protocol == protocol && row.bug == bug);
    let mut kept = false;
    let mut text = String::new();
    for info in PROTOCOLS {
        text.push_str(&format!(
            "## {}\n\n| bug | clock | swarm | triggers | guided | exhaustive | steps | found by | happened in |\n\
             | --- | ---: | ---: | ---: | ---: | ---: | ---: | --- | --- |\n",
            info.name
        ));
        for bug in info.bugs {
            if let Some(old) = row_of(before, info.name, bug.name).filter(|_| !measured(info.name, bug.name)) {
                kept = true;
                text.push_str(old);
                continue;
            }
            let summary = |level| BugSummary::from_rows(rows, info.name, bug.name, level);
            let times = COLUMNS.map(|level| summary(level).cell()).join(" | ");
            let guided = summary("guided");
            let steps = guided.steps();
            let by = guided.by();
            let source = bug.source.replace('|', "\\|");
            text.push_str(&format!("| `{}` | {times} | {steps} | {by} | {source} |\n", bug.name));
        }
        text.push('\n');
    }
    let old_introduction = before.split("## ").next().filter(|_| kept);
    let introduction = old_introduction.map_or_else(|| introduction(options), Into::into);
    [introduction, totals(&text), text].concat().trim_end().to_string() + "\n"
}

/// The row of a bug on a page, with the end of its line.
fn row_of<'a>(page: &'a str, protocol: &str, bug: &str) -> Option<&'a str> {
    let (_, section) = page.split_once(&format!("\n## {protocol}\n"))?;
    let section = section.split("\n## ").next()?;
    section.split_inclusive('\n').find(|line| line.starts_with(&format!("| `{bug}` | ")))
}

/// Sums up each column from the cells of `tables`, so that kept rows count too.
fn totals(tables: &str) -> String {
    let mut text =
        "## All bugs\n\n| strategy | bugs measured | found from every seed | from some | median of the cells | p90 |\n\
                    | --- | ---: | ---: | ---: | ---: | ---: |\n"
            .to_string();
    for (column, name) in COLUMNS.iter().enumerate() {
        let rows = tables.lines().filter(|line| line.starts_with("| `"));
        let cells: Vec<&str> =
            rows.filter_map(|row| row.split(" | ").nth(column + 1)).filter(|cell| *cell != "-").collect();
        let always = cells.iter().filter(|cell| cell.parse::<f64>().is_ok()).count();
        let sometimes = cells.iter().filter(|cell| cell.contains(" of ")).count();
        let seconds: Vec<Option<f64>> = cells.iter().map(|cell| cell.split(' ').next()?.parse().ok()).collect();
        let [median, p90] =
            [0.5, 0.9].map(|share| quantile(&seconds, share).map_or("no".into(), |time| format!("{time:.2}")));
        text.push_str(&format!("| {name} | {} | {always} | {sometimes} | {median} | {p90} |\n", cells.len()));
    }
    text + "\n"
}

fn introduction(options: &SimOptions) -> String {
    let limit = options.time.clone().unwrap_or_else(|| "20s".into());
    let bases = options.bases();
    format!(
        "# Planted bugs, and how soon each is found\n\n\
         `assize sim --bugs --table FILE --for {limit} --times {bases}` measures and writes this page. Every bug is one switch in a reference \
         protocol, after a bug in a real system or a rule of a paper; `assize list systems` says what each does wrong. A cell is the median of the seconds of processor time until \
         an oracle or a checker found the bug, from up to {bases} base seeds (the simpler strategies from up to {MAX_COMPARED_BASES}), \
         each given up after {limit}. `no`: from no seed; `(1 of 3)`: from some; `-`: not measured.\n\n\
         - *clock*: crashes, partitions and pauses at random instants, the same mix in every run;\n\
         - *swarm*: every run leaves most kinds of fault out, and has conditions of its own;\n\
         - *triggers*: and faults placed by what an actor does;\n\
         - *guided*: and copies of the world that go on from states which few runs reached. This is what `assize sim` does;\n\
         - *exhaustive*: search of all states of a few small clusters, in growing portions;\n\
         - *steps*: inputs of actors and faults in the shrunk counterexample (median); the fault-free time after it, in which no operation \
         completes, is not counted.\n\n"
    )
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::arguments::{Arguments, Command};

    fn row(protocol: &str, bug: &str) -> BugMeasurement {
        let row =
            format!(r#"{{"specimen":"{protocol}","bug":"{bug}","level":"guided","base":0,"seconds":7.25,"by":"me"}}"#);
        serde_json::from_str(&row).expect("a row")
    }

    #[test]
    fn unmeasured_bugs_keep_their_rows_and_count_in_the_totals() {
        let arguments = Arguments::parse_from(["assize", "sim", "--bugs"]);
        let Some(Command::Sim(options)) = arguments.command else { panic!("sim") };
        let all: Vec<BugMeasurement> =
            PROTOCOLS.iter().flat_map(|info| info.bugs.iter().map(|bug| row(info.name, bug.name))).collect();
        let whole = page(&all, &options, "");
        assert_eq!(page(&[], &options, &whole), whole, "nothing was measured");

        let protocol = PROTOCOLS[1].name;
        let bug = PROTOCOLS[1].bugs[0].name;
        let old = row_of(&whole, protocol, bug).expect("its row");
        let without = whole.replacen(old, "", 1);
        let again = page(&[row(protocol, bug)], &options, &without);
        assert_eq!(again, whole);
        assert!(whole.contains(&format!("| guided | {0} | {0} | 0 | 7.25 | 7.25 |", all.len())), "{whole}");
    }
}
