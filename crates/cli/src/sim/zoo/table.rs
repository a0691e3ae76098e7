//! The page of all planted bugs.

use system::specimen::SPECIMENS;

use crate::arguments::SimOptions;

use super::{COMPARED, Row, Summary, WAYS, total};

const TOTALS: &str = "## All of them\n";

/// What was measured so far, bug by bug. A bug that was not measured keeps its row of the page as
/// it was, so that a new one needs no more than its own hunts; the totals and the introduction stay
/// too then.
pub fn page(rows: &[Row], options: &SimOptions, before: &str) -> String {
    let measured = |specimen: &str, bug: &str| rows.iter().any(|row| row.specimen == specimen && row.bug == bug);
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
            let of = |level| Summary::of(rows, info.name, bug.name, level);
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
    WAYS.iter().for_each(|(_, name)| text.push_str(&format!("- {name}: {}\n", column(rows, name))));
    text.push_str(&format!("- shrinking: {}\n", shrinking(rows)));
    text
}

/// The row of a bug on a page, with the end of its line.
fn row_of<'a>(page: &'a str, specimen: &str, bug: &str) -> Option<&'a str> {
    let (_, section) = page.split_once(&format!("\n## {specimen}\n"))?;
    let section = section.split("\n## ").next()?;
    section.split_inclusive('\n').find(|line| line.starts_with(&format!("| `{bug}` | ")))
}

/// What was measured of a column: from how many base seeds, and how long at most.
fn column(rows: &[Row], name: &str) -> String {
    let rows: Vec<&Row> = rows.iter().filter(|row| row.level == name).collect();
    let all: Vec<Option<f64>> = rows.iter().map(|row| row.seconds).collect();
    let Some(bases) = rows.iter().map(|row| row.base + 1).max() else { return "not measured".into() };
    let mut limits: Vec<f64> = rows.iter().filter_map(|row| row.limit).collect();
    limits.sort_by(f64::total_cmp);
    limits.dedup();
    let limits: Vec<String> = limits.iter().map(|limit| format!("{limit} s")).collect();
    format!("{}; base seeds: {bases}; given up after {}", total(&all), limits.join(" or "))
}

fn introduction(options: &SimOptions) -> String {
    let (limit, bases) = (options.time.clone().unwrap_or_else(|| "20s".into()), options.bases);
    format!(
        "# Planted bugs, and how soon each is found\n\n\
         `assize sim --bugs --table docs/measurements/bugs.md --for {limit} --bases {bases}` measures and writes this page. Every bug is one switch in one of our own \
         specimens, and happened somewhere; `assize list systems` says what each does wrong. A cell is the median of the seconds of processor time until \
         an oracle or a checker found the bug, from up to {bases} base seeds (the lesser hunts from up to {COMPARED}); the last section says how many seeds each \
         column has and after how long a hunt was given up. `no`: from no seed; `(1 of 3)`: from some; `-`: not measured.\n\n\
         - *clock*: crashes, partitions and pauses at random instants, the same mix in every run;\n\
         - *swarm*: every run leaves most kinds of fault out, and has conditions of its own;\n\
         - *triggers*: and faults placed by what an actor does;\n\
         - *guided*: and copies of the world that go on from states which few runs reached. This is what `assize sim` does;\n\
         - *exhaustive*: search of all states of a few small clusters, in growing portions;\n\
         - *steps*: inputs of actors and things that befell servers in the shortest story (median); the calm after it, in which nothing comes of \
         what was asked, is not counted.\n\n"
    )
}

/// How long shrinking took and how short stories became.
fn shrinking(rows: &[Row]) -> String {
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

    fn row(specimen: &str, bug: &str) -> Row {
        let row =
            format!(r#"{{"specimen":"{specimen}","bug":"{bug}","level":"guided","base":0,"seconds":7.25,"by":"me"}}"#);
        serde_json::from_str(&row).expect("a row")
    }

    #[test]
    fn what_was_not_measured_keeps_its_row_and_what_is_new_is_told_apart() {
        let arguments = Arguments::parse_from(["assize", "sim", "--bugs"]);
        let Some(Command::Sim(options)) = arguments.command else { panic!("sim") };
        let all: Vec<Row> =
            SPECIMENS.iter().flat_map(|info| info.bugs.iter().map(|bug| row(info.name, bug.name))).collect();
        let whole = page(&all, &options, "");
        assert_eq!(page(&[], &options, &whole), whole, "nothing was measured");

        let (specimen, bug) = (SPECIMENS[1].name, SPECIMENS[1].bugs[0].name);
        let old = row_of(&whole, specimen, bug).expect("its row");
        let without = whole.replacen(old, "", 1);
        let again = page(&[row(specimen, bug)], &options, &without);
        let told = format!("\nMeasured by themselves, and not in these totals: `{bug}`.\n");
        assert_eq!(again, whole + &told);
    }
}
