//! Lets process 0 go through scenarios after the load, to show that they work again.

use base::Time;

use super::Sessions;
use crate::scenario::user::User;

/// A scenario, as its recovery probes need to know it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ScenarioOutline {
    /// Its index in the plan.
    pub index: usize,
    /// The indices of its steps, without those that a user sends only once.
    pub repeated_steps: Vec<usize>,
    /// Whether it has no loops, conditions or polls.
    pub is_linear: bool,
    /// The rows of its largest data set; 1 without any.
    pub rows: usize,
}

/// The state in which a user begins a probe.
#[derive(Clone, Debug)]
pub struct ProbeUser(User);

impl ProbeUser {
    /// The same user before its `once` steps.
    pub fn without_session(&self) -> ProbeUser {
        let mut user = User::default();
        user.kept_rows.clone_from(&self.0.kept_rows);
        ProbeUser(user)
    }
}

impl Sessions {
    /// The scenarios that run during the load.
    pub fn outlines(&self) -> Vec<ScenarioOutline> {
        let outline = |(index, _name): (usize, String)| {
            let scenario = &self.script.scenarios[index];
            let repeated_steps = scenario.steps.clone().filter(|step| !self.schedule(*step).is_once).collect();
            let rows = scenario.data.iter().map(|data| self.script.data[*data].rows.len()).max().unwrap_or(1);
            ScenarioOutline { index, repeated_steps, is_linear: scenario.is_linear, rows }
        };
        self.scheduled_scenarios().into_iter().map(outline).collect()
    }

    /// Ends all iterations and frees the rows of the other users. Returns the user of process 0.
    pub fn end_load(&mut self) -> ProbeUser {
        for process in 1..self.users.len() {
            self.end_iteration(process);
            self.release_kept_rows(process, &[]);
        }
        self.end_iteration(0);
        ProbeUser(self.users[0].clone())
    }

    /// Starts a scenario on process 0, as the iteration with this operation index.
    pub fn begin_probe(&mut self, user: &ProbeUser, scenario: usize, index: u64, now: Time) {
        self.end_iteration(0);
        self.release_kept_rows(0, &user.0.kept_rows);
        self.users[0].restore_session(&user.0);
        self.begin_iteration(0, scenario, index, now);
    }

    fn release_kept_rows(&mut self, process: usize, spared: &[(usize, usize)]) {
        let rows = std::mem::replace(&mut self.users[process].kept_rows, spared.to_vec());
        for (data, row) in rows.into_iter().filter(|row| !spared.contains(row)) {
            self.pools[data].release(&self.script.data[data], row);
        }
    }
}
