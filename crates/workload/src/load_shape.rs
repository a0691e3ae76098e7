//! The settings of `[load]` that shape the load phase beyond its profile: users that ramp in stages,
//! a fixed amount of work, and a graceful stop.

use std::time::Duration;

use plan::{Rate, Table};

/// The time limit of a fixed amount of work, unless the plan sets one.
const DEFAULT_MAX_LENGTH: Duration = Duration::from_secs(600);

/// The shape of the load phase. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoadShape {
    /// How many processes of a closed loop are active, from none at the start. The last number
    /// stays. Without stages, all are.
    pub stages: Vec<UserStage>,
    /// How long the stages of an open loop take together, if it has any. Their rates are in its profile.
    pub length_of_rate_stages: Option<Duration>,
    /// How many operations, or scenarios, each process of a closed loop begins.
    pub iterations: Option<u64>,
    /// The total number of operations, or scenarios, over all processes.
    pub count: Option<u64>,
    /// For how long scenarios may go on after the time of the load is over.
    pub graceful_stop: Duration,
}

/// A linear change of the number of users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UserStage {
    /// The number at its end.
    pub users: usize,
    /// How long it takes.
    pub over: Duration,
}

impl UserStage {
    /// Reaches this number of users after this time.
    pub fn new(users: usize, over: Duration) -> UserStage {
        UserStage { users, over }
    }
}

impl LoadShape {
    /// Reads the shape from `[load]`. Errors are reported to the section.
    pub fn from_plan(section: &Table<'_>) -> LoadShape {
        let profile = section.get::<String>("profile");
        let is_closed = profile.as_deref() == Some("closed");
        let amount = |key: &str| {
            let amount = section.get::<u64>(key)?;
            if amount == 0 {
                section.error(key, format!("`{key}` is 0: nothing would be sent"), "choose at least 1");
            }
            Some(amount)
        };
        let stages = read_user_stages(section);
        let length_of_rate_stages = read_rate_stages(section).iter().map(|it| it.1).reduce(Duration::saturating_add);
        if length_of_rate_stages.is_some() && profile.is_some_and(|it| it != "constant" && it != "poisson") {
            section.error("profile", "stages of rates have a shape of their own", "take `profile` out");
        }
        let iterations = amount("iterations");
        for (key, is_set) in [("stages", !stages.is_empty()), ("iterations", iterations.is_some())] {
            if is_set && !is_closed {
                section.error(key, format!("`{key}` needs a closed loop of users"), "write `profile = \"closed\"`");
            }
        }
        let graceful_stop = section.get("graceful_stop").unwrap_or_default();
        LoadShape { stages, length_of_rate_stages, iterations, count: amount("count"), graceful_stop }
    }

    /// Whether the load ends when its work is done, which may be before its time is over.
    pub fn ends_by_count(&self) -> bool {
        self.count.or(self.iterations).is_some()
    }

    /// How long the load phase may take by default, if the shape decides that.
    pub fn default_length(&self) -> Option<Duration> {
        let stages = self.stages.iter().map(|stage| stage.over).chain(self.length_of_rate_stages);
        let work_limit = self.ends_by_count().then_some(DEFAULT_MAX_LENGTH);
        stages.chain(work_limit).reduce(Duration::saturating_add).filter(|length| !length.is_zero())
    }

    /// The mean number of users over the stages. If those take no time, it is the last number.
    pub fn mean_users(&self) -> f64 {
        let mut users = 0.0;
        let mut user_seconds = 0.0;
        for stage in &self.stages {
            user_seconds += (users + stage.users as f64) / 2.0 * stage.over.as_secs_f64();
            users = stage.users as f64;
        }
        let seconds: f64 = self.stages.iter().map(|stage| stage.over.as_secs_f64()).sum();
        if seconds > 0.0 { user_seconds / seconds } else { users }
    }

    /// The first time from `from` on at which this user is active, if there is one. User `u`, from
    /// 0, is active while the number of users is above `u`.
    pub fn next_active(&self, user: u64, from: Duration) -> Option<Duration> {
        let mut start = Duration::ZERO;
        let mut before = 0.0;
        let user = user as f64;
        for stage in &self.stages {
            let end = start.saturating_add(stage.over);
            let after = stage.users as f64;
            let crossing = || start.saturating_add(stage.over.mul_f64((user - before) / (after - before)));
            let active = match (before > user, after > user) {
                (true, true) => start..end,
                (true, false) => start..crossing(),
                (false, true) => crossing()..end,
                (false, false) => end..end,
            };
            if active.start.max(from) < active.end {
                return Some(active.start.max(from));
            }
            start = end;
            before = after;
        }
        (self.stages.is_empty() || before > user).then(|| start.max(from))
    }
}

/// Empty if the stages are of rates.
pub(crate) fn read_user_stages(section: &Table<'_>) -> Vec<UserStage> {
    let read = |stage: &Table<'_>| {
        let users = stage.need("users");
        let over = stage.need("over");
        Some(UserStage { users: users?, over: over? })
    };
    let stages = section.tables("stages");
    if are_of_rates(&stages) { Vec::new() } else { stages.iter().filter_map(read).collect() }
}

/// The rate at the end of each stage, and its length. Empty if the stages are of users.
pub(crate) fn read_rate_stages(section: &Table<'_>) -> Vec<(f64, Duration)> {
    let read = |stage: &Table<'_>| {
        if stage.get::<usize>("users").is_some() {
            stage.error("users", "stages are either of rates or of users", "give each stage a `rate`");
            return None;
        }
        let rate = stage.need::<Rate>("rate");
        let over = stage.need("over");
        Some((rate?.0, over?))
    };
    let stages = section.tables("stages");
    if are_of_rates(&stages) { stages.iter().filter_map(read).collect() } else { Vec::new() }
}

fn are_of_rates(stages: &[Table<'_>]) -> bool {
    stages.iter().any(|stage| stage.keys().contains(&"rate"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_come_and_go_along_the_stages() {
        let seconds = Duration::from_secs;
        let stages = [(4, 4), (4, 2), (0, 4), (0, 5), (1, 0)].map(|(users, over)| UserStage::new(users, seconds(over)));
        let shape = LoadShape { stages: stages.to_vec(), ..LoadShape::default() };
        let next = |user, from| shape.next_active(user, seconds(from)).map(|at| at.as_secs());
        assert_eq!([0, 1, 3, 4].map(|user| next(user, 0)), [Some(0), Some(1), Some(3), None]);
        assert_eq!([0, 1, 2, 3].map(|user| next(user, 8)), [Some(8), Some(8), None, None]);
        assert_eq!([10, 99].map(|from| next(0, from)), [Some(15), Some(99)]);
    }
}
