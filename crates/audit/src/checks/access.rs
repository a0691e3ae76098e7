//! `access`: exercises the access matrix throughout the load, and revokes credentials meanwhile.
//!
//! - `accounts` creates, grants and revokes through the plan's commands.
//! - `attempts` sends reads and writes with their credentials to each node.
//! - `checker` decides from the recorded history alone; `explain` and `picture` present that.

use std::sync::Mutex;

use base::thread::lock;
use runner::record::FaultRecord;

use self::accounts::{Account, Administrator};
use self::checker::Operation;
use super::{Check, CheckResult, Demand, LoadGate, Stage};
use crate::operations::Keys;
use crate::outcome::Outcome;
use crate::session::Reply;
use crate::settings::{AccessSettings, Action};
use crate::target::{Login, Target};
use crate::witness::has_content;

mod accounts;
mod attempts;
mod checker;
mod explain;
mod picture;

pub const CHECK: Check = Check {
    on_endpoints: true,
    demand: |plan| Demand::required_if(plan.security.access.is_some(), "the plan has no `[security.access]`"),
    ..Check::new(
        "access",
        "identities can do only what they were granted, and nothing once revoked",
        Stage::DuringRun(run),
    )
};

/// An action, and the index of a set of keys.
type Right = (Action, usize);

/// What the threads of the check share.
struct Matrix<'a> {
    target: &'a Target<'a>,
    settings: &'a AccessSettings,
    keys: Vec<Keys>,
    /// Every right that the workload has an operation for.
    rights: Vec<Right>,
    /// First one permanent account per identity, then the accounts that are revoked in turn.
    accounts: Mutex<Vec<Account>>,
    history: Mutex<Vec<Operation>>,
    plan_login: Login,
    /// Whether nodes send a success status to unauthenticated clients, so statuses prove nothing.
    hides_refusals: bool,
}

fn run(target: &Target<'_>, gate: LoadGate) -> CheckResult {
    let settings = target.plan.security.access.as_ref().ok_or("there is no matrix")?;
    target.wait_until(Target::is_ready)?;
    let matrix = &Matrix::prepare(target, settings)?;
    let mut administrator = Administrator::new(matrix);
    let created = administrator.create_matrix();
    drop(gate);
    if created.is_ok() {
        base::thread::scope(|scope| {
            for node in target.servers() {
                scope.spawn(move || attempts::exercise(matrix, node));
                scope.spawn(move || attempts::hold_sessions(matrix, node));
            }
            administrator.rotate();
        });
    }
    let removed = administrator.remove_all();
    created
        .map_err(|error| [Some(error), removed.clone().err()].into_iter().flatten().collect::<Vec<_>>().join("; "))?;
    Ok(matrix.conclude(administrator.last_error.as_deref())?.unless_missing(removed.err()))
}

impl<'a> Matrix<'a> {
    /// Creates every key set with the plan's client, and writes a value to read.
    fn prepare(target: &'a Target<'a>, settings: &'a AccessSettings) -> Result<Matrix<'a>, String> {
        let plan_login = target.login(&[])?;
        if !target.has_own_keys(&plan_login) {
            return Err("the requests have no `{key}` or `{table}`, so the audit has no keys of its own".into());
        }
        let keys: Vec<Keys> = settings.key_sets.iter().map(|name| target.keys(&format!("k{name}"))).collect();
        for keys in &keys {
            target.operation(Action::Read, keys)?;
            target.create(&plan_login, keys)?;
            target.write(&plan_login, keys)?;
        }
        let rights = (0..keys.len()).flat_map(|index| Action::ALL.map(|action| (action, index))).collect();
        let hides_refusals = target.plan.client_kind() == "http" && {
            let stranger = target.login(&target.plan.with_headers(&[]))?;
            let read = target.operation(Action::Read, &keys[0])?;
            let is_page =
                |reply: Reply| reply.is_other_page() || reply.is_served() && !has_content(&reply.answer.value());
            !read.request.function.is_mutation()
                && target.servers().any(|node| is_page(target.call(&stranger, &keys[0], node, &read)))
        };
        Ok(Matrix {
            target,
            settings,
            keys,
            rights,
            accounts: Mutex::default(),
            history: Mutex::default(),
            plan_login,
            hides_refusals,
        })
    }

    /// The rights that the plan gives an identity.
    fn rights_of(&self, identity: usize) -> Vec<Right> {
        let granted = &self.settings.identities[identity].rights;
        let is_granted = |(action, keys): &Right| granted.contains(&(*action, self.settings.key_sets[*keys].clone()));
        self.rights.iter().copied().filter(is_granted).collect()
    }

    fn describe(&self, (action, keys): Right) -> String {
        format!("{} {}", action.name(), self.settings.key_sets[keys])
    }

    /// Stores the history, and checks it.
    fn conclude(&self, command_error: Option<&str>) -> Result<Outcome, String> {
        let mut history = std::mem::take(&mut *lock(&self.history));
        let accounts = lock(&self.accounts);
        history.sort_by(|one, other| one.start.total_cmp(&other.start));
        let names: Vec<&str> = accounts.iter().map(|account| account.name.as_str()).collect();
        let stored = serde_json::json!({ "version": 1, "accounts": names, "keys": self.settings.key_sets, "operations": history });
        self.target.folder.write("access.json", stored.to_string().as_bytes()).map_err(|error| error.to_string())?;
        let violations = checker::violations(&history, self.settings.within.as_secs_f64());
        let faults: Vec<FaultRecord> = self.target.folder.read_lines("faults.jsonl");
        let analysis = explain::Analysis {
            matrix: self,
            accounts: &accounts,
            history: &history,
            violations: &violations,
            faults: &faults,
        };
        Ok(Outcome { picture: picture::draw(&analysis), ..analysis.outcome(command_error) })
    }
}
