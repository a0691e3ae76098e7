//! Watches one process of a test command until it ends, and kills it when its time is over.

use std::path::PathBuf;
use std::time::Duration;

use base::Time;
use base::units::show_duration;

use super::outcome::CommandEnd;
use super::sdk::SdkOutput;
use crate::extension::command_host::CommandHost;

/// How often a command is killed again if it does not end, and when it is given up.
const KILL_INTERVAL: Duration = Duration::from_secs(3);
const KILL_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct RunningTest {
    pub id: Result<usize, String>,
    /// Counts the starts of all commands.
    pub number: u64,
    pub lane: usize,
    pub command: usize,
    pub start: Time,
    pub timeout: Duration,
    /// When `timeout` is over. It starts anew while the command's service is down.
    pub deadline: Time,
    /// When it counts as hung after the faults.
    pub recovery_deadline: Time,
    pub output: PathBuf,
    pub sdk: SdkOutput,
    pub kill: Option<PendingKill>,
}

pub(super) struct PendingKill {
    end: CommandEnd,
    since: Time,
    next_attempt: Time,
}

impl RunningTest {
    /// How it has ended, once it has. `outage` is the end of the last fault that took its service down.
    pub fn poll(&mut self, now: Time, outage: Option<Time>, host: &mut dyn CommandHost) -> Option<CommandEnd> {
        let id = match &self.id {
            Ok(id) => *id,
            Err(why) => return Some(CommandEnd::NotStarted(why.clone())),
        };
        let code = host.exit_code(id);
        if let Some(kill) = &mut self.kill {
            if code == Some(0) && matches!(kill.end, CommandEnd::Interrupted(_)) {
                return Some(CommandEnd::Exited(0));
            }
            if code.is_none() && now >= kill.next_attempt {
                kill.next_attempt = now + KILL_INTERVAL;
                host.kill_command(id);
            }
            return (code.is_some() || now >= kill.since + KILL_TIMEOUT).then(|| kill.end.clone());
        }
        match code {
            Some(code) if code == 0 || outage < Some(self.start) => return Some(CommandEnd::Exited(code)),
            Some(_) => return Some(service_down()),
            None if outage == Some(Time::MAX) => self.deadline = now + self.timeout,
            None if now >= self.deadline => {
                let reason = format!("it took longer than its `timeout` of {}", show_duration(self.timeout));
                let at = if host.request_stacks(id) { now + KILL_INTERVAL } else { now };
                self.kill(CommandEnd::TimedOut(reason), at);
            }
            None if now >= self.recovery_deadline => {
                self.kill(CommandEnd::TimedOut("it still hung after `recovery.timeout`".into()), now);
            }
            None => {}
        }
        None
    }

    pub fn kill(&mut self, end: CommandEnd, now: Time) {
        self.kill.get_or_insert(PendingKill { end, since: now, next_attempt: now });
    }

    /// How it ends if the run is cut short now.
    pub fn early_end(&self, outage: Option<Time>) -> CommandEnd {
        match &self.kill {
            Some(kill) => kill.end.clone(),
            None if outage >= Some(self.start) => service_down(),
            None => CommandEnd::Cancelled,
        }
    }
}

fn service_down() -> CommandEnd {
    CommandEnd::Interrupted("a fault took its service down".into())
}
