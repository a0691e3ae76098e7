//! Tests that the examples in `docs/reference/histories.md` get the verdicts that the page states.

use check::Verdict;
use check::workload::{CheckRequest, WORKLOADS, Workload, recognise};
use history::event::Events;
use history::import::{self, Format};

const PAGE: &str = include_str!("../../../../docs/reference/histories.md");

fn read(text: &str) -> Events {
    assert_eq!(Format::recognise(text.as_bytes()), Ok(Format::JsonLines), "{text}");
    import::read(text.as_bytes(), Format::JsonLines).unwrap_or_else(|wrong| panic!("{wrong:?}: {text}"))
}

fn verdict(workload: &str, events: &Events) -> Verdict {
    let workload = Workload::find(workload).unwrap_or_else(|| panic!("there is no workload {workload}"));
    let report = workload.check(events, &CheckRequest::default());
    report.unwrap_or_else(|refusal| panic!("{}: {refusal:?}", workload.name)).verdict
}

#[test]
fn the_first_example_is_invalid() {
    let (_, behind) = PAGE.split_once("```json\n").expect("an example");
    let (example, _) = behind.split_once("```").expect("its end");
    let events = read(example);
    assert_eq!(recognise(&events), Some("fifo-queue"));
    assert_eq!(verdict("fifo-queue", &events), Verdict::Invalid);
}

#[test]
fn the_operations_of_every_workload_are_valid_in_their_order() {
    let mut named = Vec::new();
    for row in PAGE.lines().filter(|line| line.contains("`\"f\": ")) {
        let (workloads, operations) = row.trim_matches(['|', ' ']).split_once(" | ").expect("two columns");
        let line = |(at, operation): (usize, &str)| {
            format!("{{\"process\": 0, {operation}, \"outcome\": \"ok\", \"sent\": {at}0, \"done\": {at}5}}\n")
        };
        let examples = operations.split('`').filter(|part| part.starts_with("\"f\""));
        let text: String = (1..).zip(examples).map(line).collect();
        let events = read(&text);
        for workload in workloads.split('`').filter(|part| part.starts_with(|c: char| c.is_alphabetic())) {
            assert_eq!(verdict(workload, &events), Verdict::Valid, "{workload}: {text}");
            named.push(workload);
        }
    }
    let missing: Vec<&str> =
        WORKLOADS.iter().map(|workload| workload.name).filter(|name| !named.contains(name)).collect();
    assert!(missing.is_empty(), "docs/reference/histories.md says nothing of {missing:?}");
}
