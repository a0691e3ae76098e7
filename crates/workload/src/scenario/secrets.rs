//! Decides which values of the scenarios are secret, by where they come from and where they go.
//!
//! A request is recorded with the placeholder instead of the secret. Checkers compare the fields of
//! `means`, so there a secret gets a pseudonym. Since it may reappear in any step, all keys or all
//! values then get one. Amounts and balances are summed, so they stay unmodified.

use std::collections::BTreeSet;

use history::Datum;
use plan::Table;
use plan::secret::{is_secret_name, pseudonym};

use super::data::DataFile;
use super::means::FieldRole;
use super::step::Step;
use super::template::{StepTemplate, Values, plain_text};

/// The placeholders whose values are kept out of the history.
#[derive(Clone, Default)]
pub(super) struct SecretPlaceholders {
    names: BTreeSet<String>,
    /// The roles in `means` that get pseudonyms.
    hidden_roles: BTreeSet<FieldRole>,
    /// The key of pseudonyms, derived from all secrets known before the run. It is the same in
    /// every run, and cannot be recovered from a run folder.
    pub key: String,
}

impl std::fmt::Debug for SecretPlaceholders {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.names.fmt(f)
    }
}

impl SecretPlaceholders {
    /// Finds the secret placeholders, and registers secret data cells with the plan for redaction.
    pub(super) fn find(
        section: &Table<'_>,
        steps: &[Step],
        assignments: &[&(String, StepTemplate)],
        data: &[DataFile],
        variables: &Values,
    ) -> SecretPlaceholders {
        let mut names: BTreeSet<String> = variables.keys().cloned().collect();
        let is_defined = |placeholder: &str| {
            let taken = steps.iter().flat_map(|step| &step.takes);
            taken.chain(assignments.iter().map(|(name, _)| name)).any(|taken| taken == placeholder)
        };
        // Drawn values are in the plan, so they are not secret.
        let credentials = steps.iter().flat_map(Step::credentials);
        names.extend(credentials.filter(|placeholder| placeholder.contains('.') || is_defined(placeholder)));
        names.extend(assignments.iter().map(|(name, _)| name.clone()).filter(|name| is_secret_name(name)));
        // The inputs of a secret are secret.
        let inputs = || assignments.iter().flat_map(|(name, value)| value.placeholders().map(|part| (&**name, part)));
        propagate(&mut names, inputs());
        let mut plaintexts: Vec<String> = variables.values().map(plain_text).collect();
        for data in data {
            for (index, column) in data.columns.iter().flatten().enumerate() {
                let name = format!("{}.{column}", data.name);
                if is_secret_name(column) || data.secret.contains(column) || names.contains(&name) {
                    plaintexts.extend(data.rows.iter().map(|row| plain_text(&row[index])));
                    names.insert(name);
                }
            }
        }
        // Values derived from a secret are secret too.
        propagate(&mut names, inputs().map(|(name, part)| (part, name)));
        plaintexts[variables.len()..].iter().for_each(|value| section.add_secret(value));
        let roles = steps.iter().flat_map(|step| &step.means).flat_map(|meaning| meaning.roles());
        let hidden_roles =
            roles.filter(|(role, placeholder)| *role != FieldRole::Amount && names.contains(*placeholder));
        let hidden_roles = hidden_roles.map(|(role, _)| role).collect();
        SecretPlaceholders { key: pseudonym("", &plaintexts.join("\n")), names, hidden_roles }
    }

    pub(super) fn contains(&self, placeholder: &str) -> bool {
        self.names.contains(placeholder)
    }

    pub(super) fn hides(&self, role: FieldRole) -> bool {
        self.hidden_roles.contains(&role)
    }

    pub(super) fn any(&self) -> bool {
        !self.names.is_empty()
    }

    /// The recorded form of a `means` field: a pseudonym if its role is hidden.
    pub(super) fn recorded(&self, role: FieldRole, value: Datum) -> Datum {
        if !self.hides(role) {
            return value;
        }
        // A number equals its text, here and in the values that the client takes.
        let as_text = value.map_scalars(&|scalar| Datum::from(&*plain_text(scalar)));
        as_text.pseudonymized(&|value| pseudonym(&self.key, value))
    }
}

/// Adds the second name of each pair whose first is secret, until nothing changes.
fn propagate<'n>(names: &mut BTreeSet<String>, pairs: impl Iterator<Item = (&'n str, &'n str)>) {
    let pairs = Vec::from_iter(pairs);
    while let Some((_, new)) = pairs.iter().find(|(from, to)| names.contains(*from) && !names.contains(*to)) {
        names.insert(new.to_string());
    }
}
