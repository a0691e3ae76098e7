//! Runs the plans of etcd and of `plans/products/`, compares each result with the one that its head comment
//! announces, and writes the table of `docs/measurements/products.md`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use self::exercise::{Exercise, TRANSACTION_MODELS};
use super::{Acceptance, FinishedRun, assize};
use crate::{error_at, root};

mod exercise;

const PAGE: &str = "docs/measurements/products.md";
const HEADER: &str = "\
| product | version | setting | model promised | model kept | writes lost |
| --- | --- | --- | --- | --- | ---: |
";

/// A twin is a variant of a product's plan that must show an anomaly. In its head comment, part of
/// the anomaly's title follows this prefix. Alternatives are joined by "or".
const ANNOUNCEMENT: &str = "The anomaly is `";
/// The model held, but the load could not have broken it.
const NOT_TESTED: &str = "not tested";
const CHECK: [&str; 4] = ["check", "--json", "--time-limit", "20s"];

/// Some anomalies take more clients than the safest plans have.
const ISOLATION_CLIENTS: &str = "load.processes=10";

/// The products that run at each isolation level too, and the setting that chooses it.
const ISOLATION_SETTINGS: [(&str, &str); 2] =
    [("postgres", "client.isolation"), ("mariadb", "client.options.isolation")];

/// Each level, and the model that the manuals of those two products promise for it.
const ISOLATION_LEVELS: [(&str, [&str; 2]); 4] = [
    ("serializable", ["serializable", "serializable"]),
    ("repeatable-read", ["snapshot-isolation", "repeatable-read"]),
    ("read-committed", ["read-committed", "read-committed"]),
    ("read-uncommitted", ["read-committed", "read-uncommitted"]),
];

/// One row of the table, before it has run.
struct Case {
    product: String,
    /// The name of the built-in plan.
    plan: String,
    setting: String,
    set: Vec<String>,
    /// `None` if both `valid` and `invalid` are acceptable.
    expected: Option<Expected>,
}

#[derive(Debug, PartialEq)]
enum Expected {
    Valid,
    /// Invalid, with an anomaly that has one of these in its title.
    Anomaly(Vec<String>),
}

/// Runs all products, or those that are named (`accept products/nats`). A plan that must be valid
/// runs `--times` times, and the table has its first run.
pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let cases = cases()?;
    let parts = std::mem::take(&mut acceptance.parts);
    let page = root().join(PAGE);
    let text = fs::read_to_string(&page).map_err(|error| error_at(&page, &error))?;
    let (before, rest) = text.split_once(HEADER).ok_or(format!("{PAGE} has no table"))?;
    let (old_rows, after) = split_rows(rest);
    let mut rows: BTreeMap<(String, String), String> =
        old_rows.iter().map(|row| (row_key(row), row.to_string())).collect();
    for case in
        cases.iter().filter(|case| parts.is_empty() || parts.contains(&case.product) || parts.contains(&case.plan))
    {
        let row = run_case(case, acceptance).unwrap_or_else(|error| {
            acceptance.miss(error);
            format!("| {} |  | {} |  | did not run |  |\n", case.product, case.setting)
        });
        rows.insert(row_key(&row), row);
        let row = |case: &Case| rows.get(&(case.product.clone(), case.setting.clone())).cloned();
        let table: String = cases.iter().filter_map(row).collect();
        fs::write(&page, format!("{before}{HEADER}{table}{after}")).map_err(|error| error_at(&page, &error))?;
    }
    Ok(())
}

/// The rows at the start of a text, and the rest, which may have further tables.
fn split_rows(text: &str) -> (Vec<&str>, &str) {
    let rows = Vec::from_iter(text.split_inclusive('\n').take_while(|line| line.starts_with("| ")));
    let length: usize = rows.iter().map(|row| row.len()).sum();
    (rows, &text[length..])
}

/// The product and the setting of a row.
fn row_key(row: &str) -> (String, String) {
    let cell = |index| row.split('|').nth(index).unwrap_or_default().trim().to_string();
    (cell(1), cell(3))
}

fn cases() -> Result<Vec<Case>, String> {
    let mut cases = vec![
        Case::from_file("etcd", "plan", "plans/etcd.toml")?,
        Case::from_file("etcd", "serializable", "plans/etcd-serializable.toml")?,
        Case { expected: None, ..Case::from_file("etcd", "pause", "plans/etcd-pause.toml")? },
    ];
    // The plan `s3` has no store of its own.
    let is_product = |name: &String| name != "s3" && name != "README.md";
    for product in sorted_names(&root().join("plans/products"))?.into_iter().filter(is_product) {
        let names = sorted_names(&root().join("plans/products").join(&product))?;
        let mut plans: Vec<&str> = names.iter().filter_map(|name| name.strip_suffix(".toml")).collect();
        // That plan measures speed, and has no faults that could break a model.
        plans.retain(|plan| *plan != "load");
        plans.sort_by_key(|plan| *plan != "plan");
        for plan in plans {
            cases.push(Case::from_file(&product, plan, &format!("plans/products/{product}/{plan}.toml"))?);
        }
        let Some(index) = ISOLATION_SETTINGS.iter().position(|(name, _)| *name == product) else { continue };
        for (level, models) in ISOLATION_LEVELS {
            let level_setting = format!("{}={level}", ISOLATION_SETTINGS[index].1);
            let set = vec![level_setting, format!("objectives.model={}", models[index]), ISOLATION_CLIENTS.into()];
            let plan = product.clone();
            let setting = level.to_uppercase().replace('-', " ");
            cases.push(Case { product: product.clone(), plan, setting, set, expected: None });
        }
    }
    Ok(cases)
}

impl Case {
    /// The case of a product's plan, which is `plan` or the name of a twin.
    fn from_file(product: &str, plan: &str, path: &str) -> Result<Case, String> {
        let file = root().join(path);
        let text = fs::read_to_string(&file).map_err(|error| error_at(&file, &error))?;
        let expected = Expected::from_comment(&text).ok_or(format!("{path} names no anomaly: {ANNOUNCEMENT}...`"))?;
        let (plan, setting) = match plan {
            "plan" => (product.to_string(), "safest".to_string()),
            twin => (format!("{product}-{twin}"), format!("[{twin}](../../{path})")),
        };
        Ok(Case { product: product.into(), plan, setting, set: Vec::new(), expected: Some(expected) })
    }
}

impl Expected {
    /// Parses a plan's head comment. `None` if it announces `invalid` but names no anomaly.
    fn from_comment(plan: &str) -> Option<Expected> {
        let comment = plan.lines().map_while(|line| line.strip_prefix('#')).collect::<String>();
        if !comment.ends_with("`invalid`.") {
            return Some(Expected::Valid);
        }
        let (names, _) = comment.split_once(ANNOUNCEMENT)?.1.split_once("`.")?;
        Some(Expected::Anomaly(names.split("` or `").map(String::from).collect()))
    }

    /// A twin that is invalid because a node has exited has not shown its weakness.
    fn is_met(&self, results: &Value) -> bool {
        let mut titles = results["anomalies"].as_array().into_iter().flatten().filter_map(|it| it["title"].as_str());
        match self {
            Expected::Valid => results["verdict"] == "valid",
            Expected::Anomaly(names) => {
                results["verdict"] == "invalid" && titles.any(|title| names.iter().any(|name| title.contains(name)))
            }
        }
    }
}

fn sorted_names(folder: &Path) -> Result<Vec<String>, String> {
    let entries = fs::read_dir(folder).map_err(|error| error_at(folder, &error))?;
    let mut names: Vec<String> = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    Ok(names)
}

/// Runs a case, and returns its row.
fn run_case(case: &Case, acceptance: &mut Acceptance) -> Result<String, String> {
    if case.product == "kafka" {
        crate::kafka::install()?;
    }
    let runs = acceptance.folder(&format!("{}{}", case.plan, case.set.first().map_or("", String::as_str)))?;
    let set: Vec<&str> = case.set.iter().map(String::as_str).collect();
    let mut first_row = None;
    for seed in 1..=if case.expected == Some(Expected::Valid) { acceptance.runs } else { 1 } {
        let finished = FinishedRun::from_plan(&case.plan, seed, &set, &runs)?;
        let name = &case.plan;
        let verdict = finished.verdict();
        let seconds = finished.seconds;
        eprintln!("{name:32} seed {seed} {verdict:8} {seconds:>4.0} s  {} {}", set.join(" "), finished.reason());
        let is_expected = case.expected.as_ref().map_or(verdict != "unknown", |it| it.is_met(&finished.results));
        acceptance.expect(is_expected, || format!("{name} with seed {seed} is {verdict}: {}", finished.reason()));
        acceptance.expect(seconds <= 120.0 || verdict != "invalid", || format!("{name} takes {seconds:.0} s"));
        if first_row.is_none() {
            let history = ExportedHistory::from_run(&runs, &finished.results)?;
            let kept = history.model_kept(&finished.results);
            acceptance.expect(kept != NOT_TESTED, || format!("{name} has too light a load: {:?}", history.exercise));
            first_row = Some(row(case, &finished.results, &history, &kept));
        }
    }
    Ok(first_row.unwrap_or_default())
}

fn row(case: &Case, results: &Value, history: &ExportedHistory, kept: &str) -> String {
    let text = |pointer: &str| results.pointer(pointer).and_then(Value::as_str).unwrap_or("unknown");
    let promised = history.display_name(text("/checks/0/model"));
    let objectives = results["objectives"].as_array().into_iter().flatten();
    let lost = objectives.filter(|it| it["name"] == "lost writes").find_map(|it| it["measured"].as_str()).unwrap_or("");
    format!("| {} | {} | {} | {promised} | {kept} | {lost} |\n", case.product, text("/versions/1/value"), case.setting)
}

/// The operations of a run in a file. A check of that file gives the result of a model alone, while
/// a check of the run would give the run's verdict.
struct ExportedHistory {
    file: PathBuf,
    workload: String,
    exercise: Exercise,
}

impl ExportedHistory {
    /// Exports the latest run in `runs`.
    fn from_run(runs: &Path, results: &Value) -> Result<ExportedHistory, String> {
        let run = runs.join("latest");
        let file = runs.join("history.jsonl");
        let stdout = |arguments: &[&str]| {
            assize().args(arguments).arg(&run).output().map(|it| it.stdout).map_err(|error| error_at(&run, &error))
        };
        let lines = stdout(&["export", "--format", "jsonl"])?;
        fs::write(&file, &lines).map_err(|error| error_at(&file, &error))?;
        let checked: Value = serde_json::from_slice(&stdout(&CHECK)?).unwrap_or_default();
        let faults = results["faults"].as_array().map_or(0, Vec::len);
        let exercise = Exercise::from_history(&String::from_utf8_lossy(&lines), faults);
        Ok(ExportedHistory { file, workload: checked["workload"].as_str().unwrap_or("unknown").into(), exercise })
    }

    /// The cell "model kept". It names no model that the run could not have broken.
    fn model_kept(&self, results: &Value) -> String {
        let promised = results["checks"][0]["model"].as_str().unwrap_or_default();
        match (results["verdict"].as_str(), results["checks"][0]["verdict"].as_str()) {
            (Some("valid"), _) if self.exercise.could_break(promised) => self.display_name(promised).into(),
            (Some("valid"), _) => NOT_TESTED.into(),
            (_, Some("invalid")) => {
                let mut kept = self.usual_models().iter().filter(|model| self.keeps(model)).peekable();
                let otherwise = if kept.peek().is_some() { NOT_TESTED } else { "**none**" };
                let tested = kept.find(|model| self.exercise.could_break(model));
                tested.map_or(otherwise.into(), |model| format!("**{}**", self.display_name(model)))
            }
            (verdict, _) => format!("run {}", verdict.unwrap_or("unknown")),
        }
    }

    /// The models to try for this workload, strongest first.
    fn usual_models(&self) -> &'static [&'static str] {
        match self.workload.as_str() {
            "register" | "cas-register" => {
                &["linearizable", "sequential", "causal", "pram", "read-your-writes", "eventual-convergence"]
            }
            "list-append" | "rw-register" => TRANSACTION_MODELS,
            _ => &["linearizable", "jepsen"],
        }
    }

    fn keeps(&self, model: &str) -> bool {
        let mut check = assize();
        check.args(CHECK).args(["--workload", &self.workload, "--model", model]).arg(&self.file);
        check.output().is_ok_and(|output| output.status.success())
    }

    /// The name of a model in the table. The model `jepsen` is shown as the name of the workload.
    fn display_name<'a>(&'a self, model: &'a str) -> &'a str {
        if model == "jepsen" { &self.workload } else { model }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_twin_names_its_anomaly_and_etcd_has_rows() {
        let cases = cases().expect("every plan announces its result");
        let twin = cases.iter().find(|case| case.plan == "etcd-serializable").expect("a row");
        assert_eq!(twin.expected, Some(Expected::Anomaly(vec!["stale read".into()])));
    }

    #[test]
    fn a_later_table_of_the_page_is_kept() {
        assert_eq!(split_rows("| a |\n| b |\n\n| c |\n"), (vec!["| a |\n", "| b |\n"], "\n| c |\n"));
    }

    #[test]
    fn a_twin_must_be_invalid_for_its_own_anomaly() {
        let expected =
            Expected::from_comment("# The anomaly\n# is `dirty read` or `stale read`. Must end `invalid`.\n")
                .expect("named");
        let is_met = |anomalies: Value| expected.is_met(&json!({ "verdict": "invalid", "anomalies": anomalies }));
        assert!(is_met(json!([{ "title": "stale read of key 3" }])));
        assert!(!is_met(json!([])) && !is_met(json!([{ "title": "lost write" }])));
        assert_eq!(Expected::from_comment("# Must end `invalid`.\n"), None);
    }
}
