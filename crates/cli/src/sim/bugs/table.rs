//! Writes the measurements of `assize sim --bugs --table` as a Markdown page, with one table for
//! each protocol.

use system::specimen::SPECIMENS;

use crate::arguments::SimOptions;

use super::{BugMeasurement, BugSummary, MAX_COMPARED_BASES, STRATEGIES, total};

const TOTALS: &str = "## All of them\n";

/// Renders the page. A bug that was not measured keeps its row from the old page `before`, so that
/// a new bug needs only its own searches. The old totals and introduction are then kept too.
pub fn page(rows: &[BugMeasurement], options: &SimOptions, before: &str) -> String {
    let measured = |protocol: &str, bug: &str| rows.iter().any(|row| row.protocol == protocol && row.bug == bug);
    let (mut kept, mut added) = (false, Vec::new());
    let mut text = String::new();
    for info in SPECIMENS {
        text.push_str(&format!(
            "## {}\n\n| bug | clock | swarm | triggers | guided | exhaustive | steps | found by | happened in |\n\
             | --- | ---: | ---: | ---: | ---: | ---: | ---: | --- | --- |\n",
            info.name
        ));
        for bug in info.bugs {
            match (row_of(before, info.name, bug.name), measured(info.name, bug.name)) {
                (Some(old), false) => {
                    kept = true;
                    text.push_str(old);
                    continue;
                }
                (None, true) => added.push(format!("`{}`", bug.name)),
                _ => {}
            }
            let of = |level| BugSummary::from_rows(rows, info.name, bug.name, level);
            let cell = |level| of(level).cell();
            let guided = of("guided");
            text.push_str(&format!(
                "| `{}` | {} | {} | {} | {} | {} | {} | {} | {} |\n",
                bug.name,
                cell("clock"),
                cell("swarm"),
                cell("triggers"),
                guided.cell(),
                cell("exhaustive"),
                guided.steps(),
                guided.by(),
                bug.source.replace('|', "\\|"),
            ));
        }
        text.push('\n');
    }
    if let Some((start, totals)) = before.split_once(TOTALS).filter(|_| kept) {
        let introduction = start.split("## ").next().unwrap_or_default();
        let later = format!("\nMeasured by themselves, and not in these totals: {}.\n", added.join(", "));
        return [introduction, &text, TOTALS, totals, if added.is_empty() { "" } else { &later }].concat();
    }
    text.insert_str(0, &introduction(options));
    text.push_str(TOTALS);
    text.push('\n');
    STRATEGIES.iter().for_each(|(_, name)| text.push_str(&format!("- {name}: {}\n", column(rows, name))));
    text.push_str(&format!("- shrinking: {}\n", shrinking(rows)));
    text
}

/// The row of a bug on a page, with the end of its line.
fn row_of<'a>(page: &'a str, protocol: &str, bug: &str) -> Option<&'a str> {
    let (_, section) = page.split_once(&format!("\n## {protocol}\n"))?;
    let section = section.split("\n## ").next()?;
    section.split_inclusive('\n').find(|line| line.starts_with(&format!("| `{bug}` | ")))
}

/// The totals of one strategy, with its number of base seeds and its time limit.
fn column(rows: &[BugMeasurement], name: &str) -> String {
    let rows: Vec<&BugMeasurement> = rows.iter().filter(|row| row.level == name).collect();
    let all: Vec<Option<f64>> = rows.iter().map(|row| row.seconds).collect();
    let Some(bases) = rows.iter().map(|row| row.base + 1).max() else { return "not measured".into() };
    let mut limits: Vec<f64> = rows.iter().filter_map(|row| row.limit).collect();
    limits.sort_by(f64::total_cmp);
    limits.dedup();
    let limits: Vec<String> = limits.iter().map(|limit| format!("{limit} s")).collect();
    format!("{}; base seeds: {bases}; given up after {}", total(&all), limits.join(" or "))
}

fn introduction(options: &SimOptions) -> String {
    let (limit, bases) = (options.time.clone().unwrap_or_else(|| "20s".into()), options.bases());
    format!(
        "# Planted bugs, and how soon each is found\n\n\
         `assize sim --bugs --table docs/measurements/bugs.md --for {limit} --times {bases}` measures and writes this page. Every bug is one switch in a reference \
         protocol, and happened in a real system; `assize list systems` says what each does wrong. A cell is the median of the seconds of processor time until \
         an oracle or a checker found the bug, from up to {bases} base seeds (the simpler strategies from up to {MAX_COMPARED_BASES}); the last section says how many seeds each \
         column has and after how long a search was given up. `no`: from no seed; `(1 of 3)`: from some; `-`: not measured.\n\n\
         - *clock*: crashes, partitions and pauses at random instants, the same mix in every run;\n\
         - *swarm*: every run leaves most kinds of fault out, and has conditions of its own;\n\
         - *triggers*: and faults placed by what an actor does;\n\
         - *guided*: and copies of the world that go on from states which few runs reached. This is what `assize sim` does;\n\
         - *exhaustive*: search of all states of a few small clusters, in growing portions;\n\
         - *steps*: inputs of actors and faults in the shrunk counterexample (median); the fault-free time after it, in which no operation \
         completes, is not counted.\n\n"
    )
}

/// The median time of shrinking, and the median length of its results.
fn shrinking(rows: &[BugMeasurement]) -> String {
    let mut steps: Vec<usize> = rows.iter().filter(|row| row.level == "guided").filter_map(|row| row.steps).collect();
    let mut took: Vec<f64> = rows.iter().filter_map(|row| row.shrinking).collect();
    steps.sort_unstable();
    took.sort_by(f64::total_cmp);
    match (steps.get(steps.len() / 2), took.get(took.len() / 2)) {
        (Some(steps), Some(took)) => format!("median {steps} steps, {took:.2} s of processor time"),
        _ => "not measured".into(),
    }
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
    fn unmeasured_bugs_keep_their_rows_and_new_ones_are_listed_apart() {
        let arguments = Arguments::parse_from(["assize", "sim", "--bugs"]);
        let Some(Command::Sim(options)) = arguments.command else { panic!("sim") };
        let all: Vec<BugMeasurement> =
            SPECIMENS.iter().flat_map(|info| info.bugs.iter().map(|bug| row(info.name, bug.name))).collect();
        let whole = page(&all, &options, "");
        assert_eq!(page(&[], &options, &whole), whole, "nothing was measured");

        let (protocol, bug) = (SPECIMENS[1].name, SPECIMENS[1].bugs[0].name);
        let old = row_of(&whole, protocol, bug).expect("its row");
        let without = whole.replacen(old, "", 1);
        let again = page(&[row(protocol, bug)], &options, &without);
        let note = format!("\nMeasured by themselves, and not in these totals: `{bug}`.\n");
        assert_eq!(again, whole + &note);
    }
}
