//! Compares the checker with brute force, on a model with choices whose refusals change its state.

use std::collections::VecDeque;

use base::{Rng, Seed};
use check::custom::*;
use history::import::{self, Format};
use history::verdicts::Verdict;
use serde_json::{Value, json};

/// Each possible answer, which is `None` for a refusal, with the state after it.
fn transitions(state: u64, name: &str) -> Vec<(Option<u64>, u64)> {
    match name {
        "read" => vec![(Some(state), state)],
        "shake" => vec![(Some(0), (state + 1) % 3), (Some(0), (state + 2) % 3)],
        _ if state == 0 => vec![(Some(1), 1), (Some(2), 2)],
        _ => vec![(None, 1)],
    }
}

struct Dice;

impl ModelProgram for Dice {
    fn exchange(&mut self, request: &str) -> Result<String, ModelError> {
        let request: Value = serde_json::from_str(request).unwrap();
        let Some(name) = request["f"].as_str() else { return Ok(json!({"model": true, "state": 0}).to_string()) };
        let next = transitions(request["state"].as_u64().unwrap(), name).into_iter();
        let next = next.map(|(value, state)| json!({"value": value, "refused": value.is_none(), "state": state}));
        Ok(json!({"next": Vec::from_iter(next)}).to_string())
    }
}

#[derive(Clone)]
struct Call {
    name: &'static str,
    answer: Option<u64>,
    start: u64,
    /// `None`: the outcome is unknown.
    end: Option<u64>,
}

fn random_call(rng: &mut Rng) -> Call {
    let name = *rng.pick(&["read", "shake", "take"]);
    let possible = transitions(rng.below(3), name);
    let start = 2 * rng.below(12);
    let end = start + 1 + 2 * rng.below(6);
    Call { name, answer: rng.pick(&possible).0, start, end: rng.chance(0.85).then_some(end) }
}

fn has_order(state: u64, calls: &[Call]) -> bool {
    let Some(first_end) = calls.iter().filter_map(|call| call.end).min() else { return true };
    calls.iter().enumerate().filter(|(_, call)| call.start < first_end).any(|(index, call)| {
        let rest = [&calls[..index], &calls[index + 1..]].concat();
        let mut next = transitions(state, call.name).into_iter();
        next.any(|(answer, state)| (call.end.is_none() || answer == call.answer) && has_order(state, &rest))
    })
}

fn report(calls: &[Call]) -> check::report::Report {
    let mut events = Vec::new();
    for (process, Call { name, answer, start, end }) in calls.iter().enumerate() {
        events.push((*start, format!("{{:type :invoke :process {process} :f :{name} :value nil}}\n")));
        let outcome = answer.map_or(":fail :error :precondition-failed".into(), |value| format!(":ok :value {value}"));
        events.extend(end.map(|end| (end, format!("{{:type {outcome} :process {process} :f :{name}}}\n"))));
    }
    events.sort();
    let text = String::from_iter(events.into_iter().map(|(_, line)| line));
    let events = import::read(text.as_bytes(), Format::find("jepsen-edn").unwrap()).unwrap();
    let history = NamedHistory::from_events(&events, false).unwrap();
    check(&history, &mut Dice, &CheckScope::default()).to_report("", &history)
}

#[test]
fn verdicts_agree_with_brute_force() {
    let mut invalid = 0;
    for seed in 0..1_500 {
        let mut rng = Seed(seed).rng();
        let calls = Vec::from_iter((0..7).map(|_| random_call(&mut rng)));
        let expected = if has_order(0, &calls) { Verdict::Valid } else { Verdict::Invalid };
        assert_eq!(report(&calls).verdict, expected, "seed {seed}");
        invalid += u32::from(expected == Verdict::Invalid);
    }
    assert!((300..1_200).contains(&invalid), "{invalid}");
}

#[test]
fn a_counterexample_reads_like_a_failed_assertion() {
    let take = |answer, start, end| Call { name: "take", answer: Some(answer), start, end: Some(end) };
    assert_eq!(
        report(&[take(1, 0, 5), take(2, 2, 3)]).anomalies[0].story,
        [
            "take() got an answer that the model does not allow.",
            "state before: 0",
            "overlaps with: take() -> 2 (p1)",
            "the system: take() -> 1 (p0)",
            "the model allows: refused",
        ]
    );
}

/// A queue or a stack, which counts its steps.
struct Collection {
    is_stack: bool,
    steps: usize,
}

impl ModelProgram for Collection {
    fn exchange(&mut self, request: &str) -> Result<String, ModelError> {
        let request: Value = serde_json::from_str(request).unwrap();
        let Some(name) = request["f"].as_str() else { return Ok(json!({"model": true, "state": []}).to_string()) };
        self.steps += 1;
        let mut values = VecDeque::from(request["state"].as_array().unwrap().clone());
        let answer = match name {
            "put" => {
                values.push_back(request["value"].clone());
                None
            }
            "list" => Some(json!(values)),
            _ if self.is_stack => values.pop_back(),
            _ => values.pop_front(),
        };
        Ok(json!({"next": [{"value": answer, "state": values}]}).to_string())
    }
}

/// Puts in 0 and 1 at once, then 2 and 3, and so on. Then `read` gets these answers. Also returns the steps.
fn check_pairs(pairs: u32, is_stack: bool, read: &str, answers: &[Value]) -> (Verdict, usize) {
    let mut text = String::new();
    for pair in 0..pairs {
        for (kind, process) in [("invoke", 0), ("invoke", 1), ("ok", 0), ("ok", 1)] {
            text += &format!("{{:type :{kind} :process {process} :f :put :value {}}}\n", 2 * pair + process);
        }
    }
    for answer in answers {
        text += &format!("{{:type :invoke :process 0 :f :{read}}}\n");
        text += &format!("{{:type :ok :process 0 :f :{read} :value {answer}}}\n");
    }
    let events = import::read(text.as_bytes(), Format::find("jepsen-edn").unwrap()).unwrap();
    let history = NamedHistory::from_events(&events, false).unwrap();
    let mut model = Collection { is_stack, steps: 0 };
    let report = check(&history, &mut model, &CheckScope::default()).to_report("", &history);
    (report.verdict, model.steps)
}

fn swapped_pairs(pairs: u32) -> Vec<Value> {
    (0..2 * pairs).map(|value| json!(value ^ 1)).collect()
}

#[test]
fn a_long_queue_or_log_takes_few_of_its_million_orders() {
    for (read, answers) in [("take", swapped_pairs(20)), ("list", vec![json!(swapped_pairs(20))])] {
        let (verdict, steps) = check_pairs(20, false, read, &answers);
        assert_eq!(verdict, Verdict::Valid);
        assert!(steps < 2_500, "{read}: {steps}");
    }
}

#[test]
fn the_order_of_a_queue_decides_no_verdict() {
    let mut backwards = swapped_pairs(8);
    backwards.reverse();
    assert_eq!(check_pairs(8, true, "take", &backwards).0, Verdict::Valid);
    assert_eq!(check_pairs(8, false, "take", &backwards).0, Verdict::Invalid);
    assert_eq!(check_pairs(8, true, "take", &swapped_pairs(8)).0, Verdict::Invalid);
}

/// A text that grows by appends, and counts its steps.
#[derive(Default)]
struct Text {
    steps: usize,
}

impl ModelProgram for Text {
    fn exchange(&mut self, request: &str) -> Result<String, ModelError> {
        let request: Value = serde_json::from_str(request).unwrap();
        let Some(name) = request["f"].as_str() else { return Ok(json!({"model": true, "state": ""}).to_string()) };
        self.steps += 1;
        let [text, argument] = ["state", "value"].map(|field| request[field].as_str().unwrap_or_default());
        let transition = match name {
            "get" => json!({"value": text, "state": text}),
            "put" => json!({"state": argument}),
            _ => json!({"state": format!("{text}{argument}")}),
        };
        Ok(json!({"next": [transition]}).to_string())
    }
}

/// The letters are appended at once, and then a `get` has this answer.
fn appends(key: u32, letters: &str, answer: &str) -> String {
    let mut text = String::new();
    for kind in ["invoke", "ok"] {
        for (process, letter) in letters.chars().enumerate() {
            text += &format!("{{:type :{kind} :process {process} :f :append :key {key} :value \"{letter}\"}}\n");
        }
    }
    text += &format!("{{:type :invoke :process 0 :f :get :key {key}}}\n");
    text + &format!("{{:type :ok :process 0 :f :get :key {key} :value {answer:?}}}\n")
}

fn check_text(text: &str) -> (Verdict, usize) {
    let events = import::read(text.as_bytes(), Format::find("jepsen-edn").unwrap()).unwrap();
    let history = NamedHistory::from_events(&events, false).unwrap();
    let mut model = Text::default();
    let report = check(&history, &mut model, &CheckScope::default()).to_report("", &history);
    (report.verdict, model.steps)
}

#[test]
fn appends_that_a_text_shows_take_few_of_their_orders() {
    let (verdict, steps) = check_text(&appends(0, "abcdefgh", "hgfedcba"));
    assert_eq!(verdict, Verdict::Valid);
    assert!(steps < 20_000, "{steps} of 110 000");
}

#[test]
fn the_shown_order_decides_no_verdict() {
    assert_eq!(check_text(&appends(0, "abcd", "dbca")).0, Verdict::Valid);
    assert_eq!(check_text(&appends(0, "abab", "bbaa")).0, Verdict::Valid);
    assert_eq!(check_text(&appends(0, "abcd", "dbc")).0, Verdict::Invalid);
}

#[test]
fn a_hard_key_does_not_hold_up_an_invalid_one() {
    let (verdict, steps) = check_text(&(appends(0, "abcdefghijkl", "?") + &appends(1, "ab", "aa")));
    assert_eq!(verdict, Verdict::Invalid);
    assert!(steps < 1_000, "{steps}");
}

#[test]
fn a_hard_key_gets_further_turns() {
    let hard = |key| appends(key, "abcdef", "?");
    assert_eq!(check_text(&(hard(0) + &hard(1) + &appends(2, "ab", "ba"))).0, Verdict::Invalid);
}
