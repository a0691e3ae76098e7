//! Lets process 0 go through scenarios after the load, to show that they work again.

use std::ops::Range;

use base::Time;
use history::Answer;

use super::Sessions;
use crate::scenario::user::User;

/// A scenario, as its recovery probes need to know it.
#[derive(Clone, Debug)]
pub struct ScenarioOutline {
    /// Its index in the plan.
    pub index: usize,
    /// The indices of its steps.
    pub steps: Range<usize>,
    /// Those that a user sends only once.
    pub once_steps: Vec<usize>,
    /// Whether it waits for something, with `until` or `while`.
    pub polls: bool,
    /// Whether its iterations are known to end without an error.
    pub has_ended: bool,
    /// Whether it may depend on a session from `workload.setup`.
    pub has_setup: bool,
    /// The rows of its largest data set; 1 without any.
    pub rows: usize,
}

/// The state in which a user begins a probe.
#[derive(Clone, Debug)]
pub struct ProbeUser(User);

impl Sessions {
    /// The scenarios that run during the load.
    pub fn outlines(&self) -> Vec<ScenarioOutline> {
        let outline = |(index, _name): (usize, String)| {
            let scenario = &self.script.scenarios[index];
            let steps = scenario.steps.clone();
            let rows = scenario.data.iter().map(|data| self.script.data[*data].rows.len()).max().unwrap_or(1);
            ScenarioOutline {
                index,
                once_steps: steps.clone().filter(|step| self.schedule(*step).is_once).collect(),
                polls: self.polls(scenario.root),
                has_ended: scenario.is_linear
                    || self.users.iter().any(|user| user.completed_scenarios.contains(&index)),
                has_setup: !self.script.scenarios[self.script.setup()].steps.is_empty(),
                steps,
                rows,
            }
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

    /// A user who sends its `once` steps again, except for these, such as a registration that is refused.
    pub fn without_session(&self, user: &ProbeUser, skipped_steps: &[usize]) -> ProbeUser {
        let mut user = user.0.clone();
        let is_skipped =
            |block: &usize| self.script.blocks[*block].step.is_some_and(|step| skipped_steps.contains(&step));
        user.done_once = (0..self.script.blocks.len()).filter(is_skipped).collect();
        ProbeUser(user)
    }

    /// Whether process 0 is inside a loop with `while`.
    pub fn is_in_while_loop(&self) -> bool {
        self.users.first().is_some_and(|user| user.is_in_while_loop(&self.script))
    }

    /// Whether a step that does not poll got a response without a value that it takes.
    pub fn finds_nothing(&self, step: usize, answer: &Answer) -> bool {
        let step = &self.script.steps[step];
        answer.is_ok() && step.poll.is_none() && !step.has_all_values(answer)
    }

    fn polls(&self, block: usize) -> bool {
        let block = &self.script.blocks[block];
        let has_until = block.step.is_some_and(|step| self.script.steps[step].poll.is_some());
        has_until || !block.while_conditions.is_empty() || block.children.iter().any(|child| self.polls(*child))
    }

    fn release_kept_rows(&mut self, process: usize, spared: &[(usize, usize)]) {
        let rows = std::mem::replace(&mut self.users[process].kept_rows, spared.to_vec());
        for (data, row) in rows.into_iter().filter(|row| !spared.contains(row)) {
            self.pools[data].release(&self.script.data[data], row);
        }
    }
}
