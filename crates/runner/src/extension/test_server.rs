//! A [`TestServer`] is how an [`Extension`](crate::Extension) answers requests of the plan's test
//! commands. The runner knows no protocol.

use base::Time;
use sut::RunError;

use crate::extension::command_host::CommandHost;
use crate::extension::fault_control::FaultControl;
use crate::run_folder::folder::Folder;
use crate::run_folder::output_line::OutputLine;

/// Serves test commands while they run. As a [`RunHook`](crate::RunHook), it must not block.
pub trait TestServer: Send + Sync {
    /// A command is about to start, and can be told where the server [listens](CommandHost::listen).
    ///
    /// # Errors
    /// If the run cannot go on.
    fn command_starts(&mut self, command: &mut TestStart, run: &mut TestContext<'_>) -> Result<(), RunError>;

    /// The command with this number has ended. The runner heals its faults.
    fn command_ended(&mut self, _number: u64) {}

    /// Answers requests, every few milliseconds.
    fn poll(&mut self, run: &mut TestContext<'_>);
}

/// One start of a test command.
#[derive(Debug, Default)]
pub struct TestStart {
    /// Counts the starts of all commands. It names the command as an owner of faults.
    pub number: u64,
    /// The service in which it runs; `None` beside the clients.
    pub service: Option<String>,
    /// Further environment variables.
    pub env: Vec<(String, String)>,
    /// Scripts that it can run: the variable that gets a script's path, and its text.
    pub scripts: Vec<(&'static str, &'static str)>,
}

/// What a server can see and do.
pub struct TestContext<'a> {
    /// The run's clock.
    pub now: Time,
    /// Where the commands run.
    pub host: &'a mut dyn CommandHost,
    /// Starts, heals and pauses faults.
    pub faults: &'a mut FaultControl,
    /// The run folder.
    pub folder: &'a Folder,
    /// The numbers of the commands that are running.
    pub running: Vec<u64>,
    /// Lines to show to the user.
    pub notes: &'a mut Vec<String>,
}

impl TestContext<'_> {
    /// What has been logged since a time, in order and without secrets.
    pub fn log_lines(&mut self, since: Time) -> Vec<OutputLine> {
        let mut lines = self.host.delayed_logs();
        lines.extend(self.folder.read_lines::<OutputLine>(OutputLine::FILE));
        OutputLine::remove_logs_with_keys(&mut lines);
        lines.retain(|line| Time(line.at_ns) >= since);
        lines.sort_by_key(|line| line.at_ns);
        for line in &mut lines {
            line.text = plan::secret::redact(&line.text);
        }
        lines
    }
}
