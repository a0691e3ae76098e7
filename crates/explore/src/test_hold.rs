//! The hold that a case puts on the threads of test commands, and the ways to make it smaller.

use std::ops::Range;

use fault::Hold;
use plan::{FromValue, Table};
use serde::{Deserialize, Serialize};

/// Enough for another thread to wake up and make a few system calls.
const MIN_SPAN_US: u64 = 100;

/// `[virtual.test_hold]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TestHold {
    pub functions: Vec<String>,
    /// Which calls of each function may be held, counted from 0.
    pub calls: Range<u64>,
    pub percent: u64,
    /// The shortest wait. The longest is twice that.
    pub span_us: u64,
    pub total_ms: u64,
    pub is_alone: bool,
    pub consecutive: usize,
    pub atomic: u32,
    pub steps: u16,
    /// `virtual.test_stacks`.
    pub keeps_stacks: bool,
}

impl TestHold {
    pub(crate) const SETTING: &str = "virtual.test_hold";
    pub(crate) const STACKS_SETTING: &str = "virtual.test_stacks";

    pub(crate) fn from_plan(table: &Table<'_>) -> TestHold {
        let hold = Hold::from_plan(table);
        TestHold {
            functions: hold.functions,
            calls: hold.skip..hold.limit,
            percent: (hold.share * 100.0).round() as u64,
            span_us: hold.span.min.as_micros() as u64,
            total_ms: hold.total.as_millis() as u64,
            is_alone: hold.is_alone,
            consecutive: hold.consecutive,
            atomic: hold.atomic,
            steps: hold.steps,
            keeps_stacks: false,
        }
    }

    /// Overrides, as for `--set`.
    pub(crate) fn settings(&self) -> Vec<(String, String)> {
        let options = [
            ("functions", self.functions.literal()),
            ("skip", self.calls.start.to_string()),
            ("limit", self.calls.end.to_string()),
            ("share", format!("{}%", self.percent)),
            ("span", format!("{}us..{}us", self.span_us, 2 * self.span_us)),
            ("total", format!("{}ms", self.total_ms)),
            ("alone", self.is_alone.to_string()),
            ("consecutive", self.consecutive.to_string()),
            ("atomic", self.atomic.to_string()),
            ("steps", self.steps.to_string()),
        ];
        let stacks = self.keeps_stacks.then(|| (TestHold::STACKS_SETTING.to_string(), "true".to_string()));
        let in_table = options.into_iter().map(|(key, value)| (format!("{}.{key}", TestHold::SETTING), value));
        in_table.chain(stacks).collect()
    }

    /// Without a half of its functions, or else a quarter.
    pub(crate) fn with_fewer_functions(&self) -> Vec<TestHold> {
        let count = self.functions.len();
        let mut sizes = vec![count.div_ceil(2), count.div_ceil(4)];
        sizes.dedup();
        sizes.retain(|size| *size < count);
        let without = |dropped: &[String]| {
            let kept = self.functions.iter().filter(|function| !dropped.contains(function));
            TestHold { functions: kept.cloned().collect(), ..self.clone() }
        };
        sizes.into_iter().flat_map(|size| self.functions.chunks(size)).map(without).collect()
    }

    /// Most functions have far fewer calls than the limit, so the first sixteenth is tried before the halves.
    pub(crate) fn with_fewer_calls(&self) -> Vec<TestHold> {
        let Range { start, end } = self.calls;
        let length = end.saturating_sub(start);
        let middle = start + length / 2;
        let parts = [start..start + length / 16, start..middle, middle..end];
        let smaller = parts.into_iter().filter(|calls| !calls.is_empty() && *calls != self.calls);
        smaller.map(|calls| TestHold { calls, ..self.clone() }).collect()
    }

    /// A race needs only a moment. A time limit of the test needs more.
    pub(crate) fn with_shorter_span(&self) -> Vec<TestHold> {
        let spans = [MIN_SPAN_US, self.span_us / 3].into_iter();
        let shorter = spans.filter(|span_us| (MIN_SPAN_US..self.span_us).contains(span_us));
        shorter.map(|span_us| TestHold { span_us, ..self.clone() }).collect()
    }

    pub(crate) fn with_stacks(&self) -> Vec<TestHold> {
        Vec::from_iter((!self.keeps_stacks).then(|| TestHold { keeps_stacks: true, ..self.clone() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_ends_at_the_one_call_that_matters() {
        let functions = ["a", "b", "c", "d", "e"].map(String::from).into();
        let mut hold = TestHold { functions, calls: 0..1000, span_us: 6000, ..TestHold::default() };
        let fails = |it: &TestHold| it.functions.contains(&"d".into()) && it.calls.contains(&77) && it.span_us > 700;
        for rule in [TestHold::with_fewer_functions, TestHold::with_fewer_calls, TestHold::with_shorter_span] {
            while let Some(smaller) = rule(&hold).into_iter().find(fails) {
                hold = smaller;
            }
        }
        assert_eq!((hold.functions, hold.calls, hold.span_us), (vec!["d".to_string()], 77..78, 2000));
    }
}
