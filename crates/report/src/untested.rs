//! The list of what was asked for and not tested. Together with the findings it decides the exit
//! code of a run, a search, a suite and a capacity.
//!
//! Every part that skips something adds an entry, and never decides itself whether that matters.
//! An entry keeps the result from passing, unless the plan's `untested` has its kind or its name.
//!
//! A part may forget that. So [`UntestedList::add_remaining`] also takes the items from their source, such as
//! the plan, and lists each one that has no result.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::finding::{Finding, FindingKind};
use crate::results::Verdict;

/// A longer setting gets a line for each name.
const MAX_LINE_BYTES: usize = 200;

base::named_enum! {
    /// Why something was not tested. The names are stored, and plans accept entries by them.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum UntestedKind {
        /// The testbed cannot inject a fault.
        LeftOutFault => "left-out-fault",
        /// A fault has hit another node than the one that it was meant for.
        MissedTarget => "missed-target",
        /// A fault of the disk could not touch the data.
        UnreachedData => "unreached-data",
        /// A search could not use a kind of fault that the user has listed.
        UnusedFault => "unused-fault",
        /// The time ran out before a planned test had its turn.
        OutOfTime => "out-of-time",
        /// A write could not be seen, sent or judged.
        UnjudgedWrite => "unjudged-write",
        /// The stand-in for an outside host had no reply to a call.
        UnansweredCall => "unanswered-call",
        /// A recording was cut short.
        CutRecording => "cut-recording",
        /// An import could not translate an assertion.
        UntranslatedAssertion => "untranslated-assertion",
        /// The runner of a test command ran no test.
        NoTests => "no-tests",
        /// Runs of a search have had no verdict, again and again for the same reason.
        UndecidedRuns => "undecided-runs",
        /// A hook of the plan has not succeeded.
        FailedHook => "failed-hook",
        /// An action has failed whenever it was tried.
        FailedAction => "failed-action",
        /// A service that is no node has ended with an error, perhaps because of a fault.
        EndedService => "ended-service",
        /// An item has neither held nor failed, and nothing says why.
        NoResult => "no-result",
    }
}

/// One thing that was not tested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Untested {
    /// Why, as data.
    pub kind: UntestedKind,
    /// What it is, in a form that stays the same from run to run: `partition`, `POST /pay`.
    pub name: String,
    /// Why, in words, and what to change so that it is tested.
    pub reason: String,
    /// Whether the plan accepts it.
    #[serde(default)]
    pub is_accepted: bool,
}

impl Untested {
    /// An entry that is not accepted.
    pub fn new(kind: UntestedKind, name: impl Into<String>, reason: impl Into<String>) -> Untested {
        Untested { kind, name: name.into(), reason: reason.into(), is_accepted: false }
    }

    /// It as a finding, whose sentence is the entry's.
    pub fn finding(&self) -> Finding {
        let finding = Finding::new(FindingKind::NotTested).with("what", &self.name).with("why", self.kind.name());
        finding.with_detail(&self.reason)
    }
}

/// Everything that was not tested, in the order in which it was added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UntestedList(Vec<Untested>);

impl UntestedList {
    /// Adds an entry, unless there is one of this kind and name.
    pub fn add(&mut self, entry: Untested) {
        if !self.0.iter().any(|known| known.kind == entry.kind && known.name == entry.name) {
            self.0.push(entry);
        }
    }

    /// Lists the `items` that have neither a result nor an entry.
    pub fn add_remaining(&mut self, items: impl IntoIterator<Item = String>, has_result: impl Fn(&str) -> bool) {
        for item in items {
            if !has_result(&item) && self.0.iter().all(|entry| entry.name != item) {
                self.0.push(Untested::new(UntestedKind::NoResult, item, "it was asked for, but has no result"));
            }
        }
    }

    /// Accepts the entries whose kind or name is among these.
    pub fn accept(&mut self, accepted: &[String]) {
        for entry in &mut self.0 {
            entry.is_accepted |= accepted.iter().any(|it| *it == entry.name || it == entry.kind.name());
        }
    }

    /// Whether it has no entry, not even an accepted one.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All entries.
    pub fn entries(&self) -> &[Untested] {
        &self.0
    }

    /// The entries that are not accepted.
    pub fn open(&self) -> impl Iterator<Item = &Untested> {
        self.0.iter().filter(|entry| !entry.is_accepted)
    }

    /// The verdict of a result, given that of its findings alone. A failure stays a failure.
    pub fn verdict(&self, of_findings: Verdict) -> Verdict {
        if self.open().next().is_some() { of_findings.max(Verdict::Unknown) } else { of_findings }
    }

    /// The open entries in a few words, for a headline.
    pub fn headline(&self) -> Option<String> {
        let first = &self.open().next()?.name;
        Some(match self.open().count() - 1 {
            0 => format!("`{first}` was not tested"),
            more => format!("`{first}` and {more} more were not tested"),
        })
    }

    /// The lines that follow the sentences of the open entries: what is accepted, and the setting
    /// that would accept the rest too.
    pub fn closing_lines(&self) -> Vec<String> {
        let accepted = self.0.iter().filter(|entry| entry.is_accepted).map(|entry| format!("`{}`", entry.name));
        let accepted = Vec::from_iter(accepted).join(", ");
        let mut lines = Vec::new();
        if !accepted.is_empty() {
            lines.push(format!("not tested, as the plan accepts: {accepted}"));
        }
        if self.open().next().is_some() {
            lines.push("to pass without what was not tested, add this at the top of the plan, or with `--set`:".into());
            lines.extend(self.accepting_setting().lines().map(|line| format!("  {line}")));
        }
        lines
    }

    /// The setting that accepts all entries. It never has their kinds, which would also accept later gaps.
    pub fn accepting_setting(&self) -> String {
        let names = BTreeSet::from_iter(self.0.iter().map(|entry| entry.name.as_str()));
        let names = Vec::from_iter(names.into_iter().map(|name| serde_json::Value::from(name).to_string()));
        let line = format!("untested = [{}]", names.join(","));
        if line.len() <= MAX_LINE_BYTES || names.len() == 1 {
            return line;
        }
        format!("untested = [\n  {},\n]", names.join(",\n  "))
    }
}

impl Extend<Untested> for UntestedList {
    fn extend<I: IntoIterator<Item = Untested>>(&mut self, entries: I) {
        entries.into_iter().for_each(|entry| self.add(entry));
    }
}

impl Verdict {
    /// The exit code of a command with this result.
    pub fn exit_code(self) -> u8 {
        match self {
            Verdict::Valid => 0,
            Verdict::Invalid => 1,
            Verdict::Unknown => 2,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list() -> UntestedList {
        let mut list = UntestedList::default();
        list.add(Untested::new(UntestedKind::LeftOutFault, "partition", "no relay"));
        list.add(Untested::new(UntestedKind::LeftOutFault, "partition", "no relay"));
        list.add(Untested::new(UntestedKind::UnjudgedWrite, "POST /pay", "it uses TLS"));
        list
    }

    #[test]
    fn an_open_entry_prevents_a_pass_and_hides_no_failure() {
        let verdicts = [Verdict::Valid, Verdict::Unknown, Verdict::Invalid];
        assert_eq!(verdicts.map(|verdict| list().verdict(verdict).exit_code()), [2, 2, 1]);
        assert_eq!(list().headline().as_deref(), Some("`partition` and 1 more were not tested"));
        assert_eq!(list().accepting_setting(), r#"untested = ["POST /pay","partition"]"#);
    }

    #[test]
    fn entries_are_accepted_by_kind_or_by_name() {
        let mut list = list();
        list.accept(&["left-out-fault".into(), "POST /other".into()]);
        assert_eq!(list.headline().as_deref(), Some("`POST /pay` was not tested"));
        list.accept(&["POST /pay".into()]);
        assert_eq!(list.verdict(Verdict::Valid), Verdict::Valid);
        assert_eq!(list.closing_lines(), ["not tested, as the plan accepts: `partition`, `POST /pay`"]);
    }

    #[test]
    fn an_item_without_a_result_is_listed_once() {
        let mut list = list();
        list.add_remaining(["POST /pay", "POST /buy", "POST /join"].map(String::from), |item| item == "POST /buy");
        assert_eq!(Vec::from_iter(list.open().map(|it| &*it.name)), ["partition", "POST /pay", "POST /join"]);
    }

    #[test]
    fn the_setting_names_every_entry_so_that_a_new_one_is_open() {
        let mut list = UntestedList::default();
        list.extend((0..50).map(|number| Untested::new(UntestedKind::OutOfTime, format!("POST /{number}"), "")));
        let setting = list.accepting_setting();
        assert!(setting.starts_with("untested = [\n  \"POST /0\",\n") && setting.lines().count() == 52, "{setting}");
    }
}
