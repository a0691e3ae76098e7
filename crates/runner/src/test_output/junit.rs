//! Reads the JUnit XML that test runners write.

use std::time::Duration;

use roxmltree::{Document, Node};
use serde::{Deserialize, Serialize};

/// One `<testcase>`.
#[derive(Debug)]
pub struct JunitCase {
    /// With its class.
    pub name: String,
    /// How it has ended.
    pub outcome: CaseOutcome,
    /// The first line of its failure.
    pub message: String,
    /// How long it took.
    pub duration: Duration,
}

/// How a test has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CaseOutcome {
    /// It ran without a failure.
    Passed,
    /// It has a failure or an error.
    Failed,
    /// It did not run.
    Skipped,
}

/// The tests of one document, or of several that `cat` has joined.
pub fn parse(text: &str) -> Result<Vec<JunitCase>, String> {
    let text = format!("<files>{}</files>", as_element_content(text));
    let document = Document::parse(&text).map_err(|error| format!("it is not well-formed XML: {error}"))?;
    let is_suite = |node: Node<'_, '_>| node.has_tag_name("testsuite") || node.has_tag_name("testsuites");
    if !document.descendants().any(is_suite) {
        return Err("it has no `<testsuite>`".into());
    }
    // A suite has an error of its own if its setup has failed.
    let is_case = |node: &Node<'_, '_>| node.has_tag_name("testcase") || (is_suite(*node) && failure(*node).is_some());
    Ok(document.descendants().filter(is_case).map(read_case).collect())
}

/// Removes the XML declarations, and the colours and control characters that XML forbids but some
/// runners copy from a test's output.
fn as_element_content(text: &str) -> String {
    let mut text = text.replace("<?xml ", "<?declaration ");
    for escape in ["&#27;", "&#x1b;", "&#x1B;"] {
        text = text.replace(escape, "\x1b");
    }
    console::strip_ansi_codes(&text).replace(|c: char| c < ' ' && !"\t\n\r".contains(c), "")
}

fn read_case(node: Node<'_, '_>) -> JunitCase {
    let name = node.attribute("name").unwrap_or("unnamed");
    let class = node.attribute("classname").or_else(|| node.parent()?.attribute("name")).unwrap_or_default();
    let is_disabled = matches!(node.attribute("status"), Some("notrun" | "disabled" | "skipped"));
    let is_skipped = is_disabled || node.children().any(|child| child.has_tag_name("skipped"));
    let failure = failure(node);
    let texts = failure.into_iter().flat_map(|failure| [failure.attribute("message"), failure.text()]).flatten();
    let seconds = node.attribute("time").and_then(|time| time.parse().ok()).unwrap_or_default();
    JunitCase {
        name: if class.is_empty() || class == name { name.into() } else { format!("{}::{name}", start_of(class)) },
        outcome: match failure {
            Some(_) => CaseOutcome::Failed,
            None if is_skipped => CaseOutcome::Skipped,
            None => CaseOutcome::Passed,
        },
        message: texts.flat_map(str::lines).map(str::trim).find(|line| !line.is_empty()).unwrap_or_default().into(),
        duration: Duration::try_from_secs_f64(seconds).unwrap_or_default(),
    }
}

/// The name of a suite is copied to each of its tests, so it must be short.
fn start_of(class: &str) -> String {
    class.chars().take(1_000).collect()
}

fn failure<'a, 't>(node: Node<'a, 't>) -> Option<Node<'a, 't>> {
    node.children().find(|child| child.has_tag_name("failure") || child.has_tag_name("error"))
}

/// For each test, the earliest start and the latest end within a run of this length. The file has
/// only durations, so this assumes that the tests ran in its order, unless they must have overlapped.
pub fn spans(cases: &[JunitCase], length: Duration) -> Vec<(Duration, Duration)> {
    let total = cases.iter().map(|case| case.duration).fold(Duration::ZERO, Duration::saturating_add);
    let Some(slack) = length.checked_sub(total) else { return vec![(Duration::ZERO, length); cases.len()] };
    let mut elapsed = Duration::ZERO;
    let span = |case: &JunitCase| {
        let start = elapsed;
        elapsed += case.duration;
        (start, elapsed + slack)
    };
    cases.iter().map(span).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_files_of_several_runners_are_read() {
        let text = "\u{feff}<?xml version='1.0'?>\r\n<testsuites><testsuite name='s'>\
            <testcase classname='shop' name='pay' time='1'><flakyFailure/></testcase>\
            <testcase name='refund' time='2'><error>\n \x1b[31mtwice&#27;[0m\x07\nmore</error></testcase>\
            </testsuite></testsuites><?xml version='1.0'?><testsuite name='db'><failure message='no login'/>\
            <testcase name='a' time='NaN'><skipped/></testcase><testcase name='b' status='notrun'/></testsuite>";
        let cases = parse(text).unwrap();
        let shown = Vec::from_iter(cases.iter().map(|it| format!("{} {:?} {}", it.name, it.outcome, it.message)));
        assert_eq!(
            shown,
            ["shop::pay Passed ", "s::refund Failed twice", "db Failed no login", "db::a Skipped ", "db::b Skipped "]
        );
        let seconds = Duration::from_secs;
        assert_eq!(spans(&cases[..2], seconds(4)), [(seconds(0), seconds(2)), (seconds(1), seconds(4))]);
        assert_eq!(spans(&cases[..2], seconds(2)), [(seconds(0), seconds(2)); 2]);
    }

    #[test]
    fn other_files_are_refused() {
        let deep = "<a>".repeat(50_000);
        for text in ["", "{}", "<html/>", "<testsuite><testcase", "<!DOCTYPE a [<!ENTITY b 'c'>]><testsuite/>", &deep] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
