//! Tests `assize compare` on two builds of a small server: identical builds must differ no more
//! often than chance allows, and a slow-down of 20 % must be found.

use std::process::Stdio;
use std::time::Instant;

use serde_json::Value;

use super::super::{Acceptance, assize};
use crate::json_output;

const OLD: &str = "examples/slower/old";
const NEW: &str = "examples/slower/new";
/// The `--fail-if` gates: they must trip on the slower build, and not on an identical one.
const GATES: &[&str] = &["p50 > +10%", "rate < -10%", "p99 > +10%", "cpu > +10%"];
/// With this many rounds the interval survives a round or two in which the machine was busy.
const ROUNDS: &str = "10";
/// The time limit of one comparison.
const LIMIT_SECONDS: f64 = 120.0;

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    eprintln!("{:24} {:>11} {:>12} {:>8} {:>12}", "builds", "comparisons", "differences", "alarms", "slowest s");
    let same = Tally::take(acceptance, "identical", OLD)?;
    let slower = Tally::take(acceptance, "20 % slower", NEW)?;
    let runs = acceptance.runs;
    let allowed_misses = acceptance.allowed_misses();
    acceptance.expect(same.alarms <= allowed_misses, || format!("{} alarms without reason", same.alarms));
    acceptance.expect(same.differences * 10 <= same.figures, || {
        format!("{} of {} metrics of identical builds are called different", same.differences, same.figures)
    });
    acceptance.expect(slower.alarms + allowed_misses >= runs, || {
        format!("a slow-down of 20 % is found in {} of {runs} comparisons", slower.alarms)
    });
    acceptance.expect(slower.slowest <= LIMIT_SECONDS, || format!("a comparison took {:.0} s", slower.slowest));
    Ok(())
}

/// The results of comparing the old build with another.
#[derive(Default)]
struct Tally {
    /// The number of metrics compared.
    figures: u64,
    /// The number of metrics reported as different.
    differences: u64,
    /// Comparisons in which a gate was missed.
    alarms: u64,
    slowest: f64,
}

impl Tally {
    fn take(acceptance: &Acceptance, name: &str, other: &str) -> Result<Tally, String> {
        let runs = acceptance.folder(&format!("changes-{}", other.replace('/', "-")))?;
        let mut tally = Tally::default();
        for nth in 1..=acceptance.runs {
            let mut command = assize();
            command
                .args(["compare", "examples/slower/plan.toml", "--json", "--over"])
                .arg(format!("system.bin={OLD},{other}"));
            command.args(["--set", "phases.load=500ms", "--set", "phases.warmup=100ms"]);
            command.args(["--seed", &(nth * 100).to_string(), "--times", ROUNDS]);
            command.args(GATES.iter().flat_map(|gate| ["--fail-if", gate])).arg("--runs").arg(&runs);
            let began = Instant::now();
            let table = json_output(command.stderr(Stdio::inherit()))?;
            tally.add(&table, began.elapsed().as_secs_f64());
        }
        let Tally { figures, differences, alarms, slowest } = tally;
        let differences_of = format!("{differences} of {figures}");
        eprintln!("{name:24} {:>11} {differences_of:>12} {alarms:>8} {slowest:>12.0}", acceptance.runs);
        Ok(tally)
    }

    fn add(&mut self, table: &Value, seconds: f64) {
        let list = |pointer: &str| table.pointer(pointer).and_then(Value::as_array).into_iter().flatten();
        let compared = || list("/rows/1/figures").filter(|figure| !figure["found"].is_null());
        self.figures += compared().count() as u64;
        self.differences += compared().filter(|figure| figure["found"]["resolved"] == true).count() as u64;
        self.alarms += u64::from(list("/gates").any(|gate| gate["standing"] == "missed"));
        self.slowest = self.slowest.max(seconds);
    }
}
