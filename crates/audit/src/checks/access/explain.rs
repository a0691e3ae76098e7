//! Turns the violations of an access history into findings, and reports untested cases.

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use runner::record::FaultRecord;

use super::accounts::Account;
use super::checker::OperationKind::{Attempt, Revoke};
use super::checker::{Operation, Response, Violation};
use super::{Matrix, Right};
use crate::outcome::{Finding, Outcome, Severity, count};
use crate::settings::Action;

pub struct Analysis<'a> {
    pub matrix: &'a Matrix<'a>,
    pub accounts: &'a [Account],
    /// In the order of their start.
    pub history: &'a [Operation],
    pub violations: &'a [Violation<'a>],
    pub faults: &'a [FaultRecord],
}

impl Analysis<'_> {
    pub fn outcome(&self, command_error: Option<&str>) -> Outcome {
        let attempts = self.history.iter().filter(|it| it.kind == Attempt).count();
        let summary = format!(
            "{}, {}",
            count(attempts, "attempt"),
            count(self.accounts_with(Revoke, Response::Ok).len(), "revocation")
        );
        let names: Vec<String> = self.matrix.rights.iter().map(|right| self.matrix.describe(*right)).collect();
        let columns: Vec<&str> = std::iter::once("identity").chain(names.iter().map(String::as_str)).collect();
        let row = |identity: usize| {
            let cells = self.matrix.rights.iter().map(|right| self.cell(identity, *right));
            std::iter::once(self.accounts[identity].name.clone()).chain(cells).collect()
        };
        Outcome::new(summary, [self.never_granted(), self.revoked()].into_iter().flatten())
            .with_table(&columns, (0..self.matrix.settings.identities.len()).map(row))
            .unless_missing(self.untested_cell().or_else(|| self.untested_revocation(command_error)))
    }

    fn attempts(&self, account: usize, right: Right, response: Response) -> usize {
        self.history.iter().filter(|it| it.is(Attempt, response) && (it.account, it.right) == (account, right)).count()
    }

    fn accounts_with(&self, kind: super::checker::OperationKind, response: Response) -> BTreeSet<usize> {
        self.history.iter().filter(|it| it.is(kind, response)).map(|it| it.account).collect()
    }

    fn cell(&self, identity: usize, right: Right) -> String {
        let [served, refused] =
            [Response::Ok, Response::Refused].map(|response| self.attempts(identity, right, response));
        let rule = if self.matrix.rights_of(identity).contains(&right) { "allowed" } else { "forbidden" };
        format!("{rule}: {served} served, {refused} refused")
    }

    /// A cell of the matrix whose expected answer was never seen. A client that cannot log in at all
    /// would otherwise pass.
    fn untested_cell(&self) -> Option<String> {
        let untested = |identity: usize, right: Right| {
            let name = &self.accounts[identity].name;
            let what = self.matrix.describe(right);
            let served = self.attempts(identity, right, Response::Ok);
            let refused = self.attempts(identity, right, Response::Refused);
            if self.matrix.rights_of(identity).contains(&right) {
                (served == 0).then(|| format!("{name} may {what}, but was never served"))
            } else {
                (served + refused == 0).then(|| format!("no node has answered when {name} tried to {what}"))
            }
        };
        (0..self.matrix.settings.identities.len())
            .find_map(|it| self.matrix.rights.iter().find_map(|right| untested(it, *right)))
    }

    fn untested_revocation(&self, command_error: Option<&str>) -> Option<String> {
        self.matrix.settings.revoke.as_ref()?;
        let revoked = self.accounts_with(Revoke, Response::Ok);
        let served = self.accounts_with(Attempt, Response::Ok);
        let hint = command_error.unwrap_or("make the load longer than `every`");
        revoked.is_disjoint(&served).then(|| format!("no credential was revoked after it had worked: {hint}"))
    }

    fn never_granted(&self) -> Option<Finding> {
        let mut groups: BTreeMap<(usize, Right), Vec<&Operation>> = BTreeMap::new();
        for Violation { attempt, .. } in self.violations.iter().filter(|it| it.revocation.is_none()) {
            groups.entry((self.accounts[attempt.account].identity, attempt.right)).or_default().push(attempt);
        }
        let line = |((identity, right), served): (&(usize, Right), &Vec<&Operation>)| {
            let nodes: BTreeSet<String> = served.iter().map(|it| NodeId(it.node as u16).to_string()).collect();
            let name = &self.accounts[*identity].name;
            let nodes = Vec::from_iter(nodes).join(", ");
            let what = self.matrix.describe(*right);
            let times = count(served.len(), "time");
            let first = served[0].start;
            format!("{name} could {what} on {nodes}: {times}, first at {first:.2} s")
        };
        let writes = groups.keys().any(|(_, (action, _))| *action == Action::Write);
        let severity = if writes { Severity::Critical } else { Severity::High };
        Finding::if_any(
            "access-not-granted",
            severity,
            "an identity can do what it was never granted",
            groups.iter().map(line).collect(),
        )
    }

    fn revoked(&self) -> Option<Finding> {
        let mut groups: BTreeMap<(usize, usize), Vec<(&Operation, &Operation)>> = BTreeMap::new();
        for (attempt, revocation) in self.violations.iter().filter_map(|it| Some((it.attempt, it.revocation?))) {
            groups.entry((attempt.account, attempt.node)).or_default().push((attempt, revocation));
        }
        let mut leaks: Vec<(f64, String)> = groups.values().map(|served| self.leak(served)).collect();
        leaks.sort_by(|one, other| other.0.total_cmp(&one.0));
        let title = format!("a revoked credential still works {:.2} s later", leaks.first()?.0);
        Some(Finding::new("revoked-access", Severity::High, title, leaks.into_iter().map(|(_, line)| line).collect()))
    }

    /// How many seconds one account worked on one node after its revocation, and an evidence line.
    fn leak(&self, served: &[(&Operation, &Operation)]) -> (f64, String) {
        let (first, revocation) = served[0];
        let (last, _) = served[served.len() - 1];
        let is_later = |it: &&Operation| (it.account, it.node) == (last.account, last.node) && it.start > last.start;
        let end = match self.history.iter().filter(is_later).find(|it| it.is(Attempt, Response::Refused)) {
            Some(refused) => format!("refused at {:.2} s", refused.start),
            None => "never refused after that".into(),
        };
        let began = |fault: &&FaultRecord| fault.start_ns as f64 / 1e9 <= first.start;
        let context = self.faults.iter().filter(began).max_by_key(|fault| fault.start_ns).map(|fault| {
            let when = if fault.end_ns as f64 / 1e9 >= first.start { "during" } else { "after" };
            format!(", {when} the fault `{}`", fault.text)
        });
        let how = if served.iter().all(|(attempt, _)| attempt.is_kept) { " over an open connection" } else { "" };
        let line = format!(
            "{} was revoked at {:.2} s; {} let it {}{how} from {:.2} s to {:.2} s{}; {end}",
            self.accounts[last.account].name,
            revocation.end,
            NodeId(last.node as u16),
            self.matrix.describe(last.right),
            first.start,
            last.start,
            context.unwrap_or_default(),
        );
        (last.start - revocation.end, line)
    }
}
