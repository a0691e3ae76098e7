//! Why the other writes of an OpenAPI file were not learnt, and what a user can do about it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::openapi::proposing::obstacles::Obstacle;

const MAX_CAUSES: usize = 4;
const IDS_PER_LINE: usize = 5;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ApiReach {
    /// How many writes were learnt.
    pub learnt: usize,
    causes: BTreeMap<UnlearntCause, usize>,
    /// How many writes wait for each id.
    missing_ids: BTreeMap<String, usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum UnlearntCause {
    MissingId,
    Refused,
    NoVisibleEffect,
    Unsafe,
    NoOwnObject,
    UnknownBody,
    ReadByPost,
    Unremovable,
    NotTried,
}

impl ApiReach {
    pub fn add(&mut self, obstacle: &Obstacle) {
        let cause = match obstacle {
            Obstacle::MissingId(name) => {
                *self.missing_ids.entry(base::escape::printable_line(name)).or_default() += 1;
                UnlearntCause::MissingId
            }
            Obstacle::Refused(_) => UnlearntCause::Refused,
            Obstacle::NoEffect | Obstacle::NotReadBack(_) => UnlearntCause::NoVisibleEffect,
            Obstacle::Unsafe(_) => UnlearntCause::Unsafe,
            Obstacle::NoOwnObject => UnlearntCause::NoOwnObject,
            Obstacle::UnknownBody(_) => UnlearntCause::UnknownBody,
            Obstacle::ReadByPost => UnlearntCause::ReadByPost,
            Obstacle::Unremovable => UnlearntCause::Unremovable,
            Obstacle::NotTried => UnlearntCause::NotTried,
        };
        *self.causes.entry(cause).or_default() += 1;
    }

    /// They follow the line that says how many writes were `tested`.
    pub fn lines(&self, tested: usize) -> Vec<String> {
        let mut lines = Vec::new();
        if self.learnt > tested {
            lines.push(format!("learnt, but not yet tested: {}; search for longer", self.learnt - tested));
        }
        let unlearnt: usize = self.causes.values().sum();
        if unlearnt == 0 {
            return lines;
        }
        lines
            .push(format!("not learnt: {unlearnt}; a recording can reach those (`assize run --record`, then `--har`)"));
        let causes = largest_first(&self.causes).into_iter().take(MAX_CAUSES);
        lines.extend(causes.map(|(cause, count)| format!("{count:>5} {}", cause.describe())));
        let ids =
            Vec::from_iter(largest_first(&self.missing_ids).iter().map(|(name, count)| format!("{name} ({count})")));
        if !ids.is_empty() {
            lines.push("missing ids, for `--set api.ids.NAME=ID`:".into());
            lines.extend(ids.chunks(IDS_PER_LINE).map(|ids| format!("    {}", ids.join(", "))));
        }
        lines
    }
}

fn largest_first<K>(counts: &BTreeMap<K, usize>) -> Vec<(&K, &usize)> {
    let mut all = Vec::from_iter(counts);
    all.sort_by_key(|(_, count)| Reverse(**count));
    all
}

impl UnlearntCause {
    fn describe(self) -> &'static str {
        match self {
            UnlearntCause::MissingId => "without the id of an object that assize could not create",
            UnlearntCause::Refused => "refused; see the answers in `api.toml`, and correct the requests there",
            UnlearntCause::NoVisibleEffect => "without an effect that a read shows; add `reads` in `api.toml`",
            UnlearntCause::Unsafe => "skipped as unsafe on this system, such as logins; `api.toml` says why",
            UnlearntCause::NoOwnObject => "about no object of the run, such as settings",
            UnlearntCause::UnknownBody => "with a body that is neither JSON nor a form",
            UnlearntCause::ReadByPost => "taken for reads",
            UnlearntCause::Unremovable => "whose objects would stay on the server; let assize start the application",
            UnlearntCause::NotTried => "not reached in time; raise `--for` or `--run-timeout`",
        }
    }
}
