//! Tests that verdicts and summaries come from data. Each run is reported three times: as it is, with
//! all our stored sentences replaced, and with nothing but those sentences, as earlier releases wrote it.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::bench::{Bench, read_json, read_lines, with_settings};
use crate::{api_calls, own_models, recovery_under_load, tokens};

/// The keys under which a run folder has our sentences.
const SENTENCES: [&str; 6] = ["text", "evidence", "error", "error-message", "explanation", "lines"];

#[test]
fn an_expired_token_is_known_by_its_status() {
    testkit::require!(virtual time);
    check(&tokens::bench(), "plan.toml", &[], &["\"unknown\"", "recovery-not-shown"]);
}

#[test]
fn an_outage_is_told_with_its_status_and_its_fault() {
    testkit::require!(virtual time);
    let kill = "faults.at=[{ at = '100ms', lasts = '100ms', kind = 'kill', after = 'send', node = 'n1' }]";
    let expected = ["failed (status 500: ", "has succeeded since", "was killed right after its send"];
    check(&tokens::bench(), "plan.toml", &["system.vars.status='500'", "faults.recover='0s'", kill], &expected);
}

#[test]
fn an_overload_is_known_by_its_status() {
    testkit::require!(virtual time);
    let expected = ["\"invalid\"", "no-recovery", "was paused for 2.00 s"];
    check(&recovery_under_load::bench(), "plan.toml", &["system.vars.costs=0.1 0.2 500"], &expected);
}

#[test]
fn a_repeated_request_of_an_api_is_told_with_its_wrong_field() {
    testkit::require!(virtual time);
    let settings = ["system.vars.mistake=blind-retry", "api.calls.operations=['like']", "phases.load=1h"];
    check(&api_calls::project(), "plan.toml", &settings, &["` instead of `", "was lost"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn what_a_model_and_a_rule_have_said_is_told() {
    testkit::require!(virtual time);
    let bench = own_models::seats();
    let forgets = ["system.vars.mistake=forgets-mail", "load.rate=10/s", "recovery.timeout=4s"];
    check(&bench, "seats/mail.toml", &forgets, &["broke the rule `every_ticket_is_mailed`", "was never mailed"]);
    let model = fs::read_to_string(bench.path("seats/model.py")).unwrap();
    bench.write("seats/model.py", &model.replace("del self.seats[ticket]", "pass"));
    check(&bench, "seats/plan.toml", &["load.rate=20/s", "phases.load=3s"], &["but your model allows", "state before"]);
}

#[track_caller]
fn check(bench: &Bench, plan: &str, settings: &[&str], expected: &[&str]) {
    bench.assize(&with_settings(&["run", plan, "--seed=1"], settings));
    let folder = bench.path("runs/latest");
    let original = report(bench);
    for part in expected {
        assert!(original.to_string().contains(part), "`{part}` is not in {original:#}");
    }
    let contents = Vec::from_iter(files(&folder).map(|file| (fs::read(&file).unwrap(), file)));

    assert!(edit(&folder, reword), "nothing was reworded");
    assert_eq!(facts(report(bench)), facts(original.clone()), "after the rewording");

    contents.iter().for_each(|(bytes, file)| fs::write(file, bytes).unwrap());
    let had_faults = fs::remove_file(folder.join("fault-facts.jsonl")).is_ok();
    assert!(edit(&folder, remove_data) || had_faults, "no data was removed");
    assert_eq!(without_empty_bodies(report(bench)), original, "as an earlier release has stored it");
}

/// The verdict, and each finding's kind, fields and summary.
fn report(bench: &Bench) -> Value {
    fs::remove_file(bench.path("runs/latest/results.json")).unwrap();
    bench.assize(&["report", "runs/latest"]);
    let results = bench.results();
    let findings = results["findings"].as_array().unwrap().iter().map(|finding| {
        let summary = &finding["summary"];
        json!({
            "kind": finding["kind"],
            "fields": finding["fields"],
            "symptom": summary["symptom"],
            "circumstances": summary["circumstances"],
            "details": summary["details"],
        })
    });
    json!({ "verdict": results["verdict"], "exit_code": results["exit_code"], "findings": Vec::from_iter(findings) })
}

/// Leaves out what only quotes our sentences: the field `error`, and the words of the details.
fn facts(mut report: Value) -> Value {
    for finding in report["findings"].as_array_mut().unwrap() {
        finding["details"] = finding["details"].as_array().map(Vec::len).into();
        finding["fields"].as_object_mut().unwrap().remove("error");
    }
    report
}

/// Without data, a summary quotes our words on an empty response.
fn without_empty_bodies(report: Value) -> Value {
    serde_json::from_str(&report.to_string().replace(": it is empty)", ")")).unwrap()
}

fn reword(value: &mut Value) {
    let Some(fields) = value.as_object_mut() else { return };
    for sentences in fields.iter_mut().filter(|(key, _)| SENTENCES.contains(&key.as_str())).map(|(_, it)| it) {
        match sentences {
            Value::Array(lines) => lines.fill("x".into()),
            Value::String(line) if !line.is_empty() => *line = "x".into(),
            _ => {}
        }
    }
}

fn remove_data(value: &mut Value) {
    if let Some(message) = value.get("error-message") {
        *value = message.clone();
    } else if let Some(fields) = value.as_object_mut() {
        fields.retain(|key, _| key != "facts" && key != "response");
    }
}

/// Those that have sentences.
fn files(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let history = fs::read_dir(folder.join("history")).unwrap().map(|entry| entry.unwrap().path());
    let bodies = history.filter(|file| file.extension().is_some_and(|it| it == "bodies"));
    let others = ["faults.jsonl", "end.json", "model.json"].map(|name| folder.join(name));
    bodies.chain(others).filter(|file| file.exists())
}

/// Applies a change to every value in those files, and returns whether any has changed.
fn edit(folder: &Path, change: fn(&mut Value)) -> bool {
    let mut has_changed = false;
    let mut edited = |old: Value| {
        let mut new = old.clone();
        visit(&mut new, change);
        has_changed |= new != old;
        (new != old).then(|| new.to_string())
    };
    for file in files(folder) {
        let bytes = match file.extension().and_then(|it| it.to_str()) {
            Some("bodies") => edit_bodies(fs::read(&file).unwrap(), &mut edited),
            Some("json") => edited(read_json(&file)).map_or_else(|| fs::read(&file).unwrap(), String::into_bytes),
            _ => {
                let line = |old: Value| edited(old.clone()).unwrap_or_else(|| old.to_string()) + "\n";
                String::from_iter(read_lines(&file).into_iter().map(line)).into_bytes()
            }
        };
        fs::write(file, bytes).unwrap();
    }
    has_changed
}

/// Records point at the bodies, so each keeps its length.
fn edit_bodies(mut bytes: Vec<u8>, edited: &mut dyn FnMut(Value) -> Option<String>) -> Vec<u8> {
    let mut at = 0;
    while at < bytes.len() {
        let length = u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize;
        let body = &mut bytes[at + 4..at + 4 + length];
        if let Some(new) = edited(serde_json::from_slice(body).unwrap()) {
            body.fill(b' ');
            body[..new.len()].copy_from_slice(new.as_bytes());
        }
        at += 4 + length;
    }
    bytes
}

fn visit(value: &mut Value, change: fn(&mut Value)) {
    change(value);
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| visit(item, change)),
        Value::Object(fields) => fields.values_mut().for_each(|field| visit(field, change)),
        _ => {}
    }
}
