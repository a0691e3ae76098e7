//! Runs `api.token_command`. Only a hook can start commands on every testbed, so the script asks one.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::NodeId;
use base::thread::lock;
use runner::{HookContext, HookStage, HookStatus, HostCommand, RunHook};
use sut::{NodeTemplates, RunError};

use super::channel::{RequestChannel, Sent};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const TIME_LIMIT: Duration = Duration::from_secs(60);
const OUTPUT_FILE: &str = "clients/token-command";

#[derive(Clone)]
pub(crate) struct TokenCommand {
    line: String,
    state: Arc<Mutex<CommandState>>,
}

#[derive(Clone)]
enum CommandState {
    Idle,
    Requested,
    Running(usize),
    Ended(Result<String, String>),
    /// The run ends early, and starts no more commands.
    Cancelled,
}

pub(crate) fn hook(command: TokenCommand) -> Box<dyn RunHook> {
    *lock(&command.state) = CommandState::Idle;
    Box::new(command)
}

impl TokenCommand {
    pub fn new(line: String) -> TokenCommand {
        TokenCommand { line, state: Arc::new(Mutex::new(CommandState::Idle)) }
    }

    /// Returns the last line that the command prints.
    pub async fn run(&self, channel: &RequestChannel) -> Sent<String> {
        let deadline = channel.now() + TIME_LIMIT;
        while channel.now() < deadline {
            if let Some(result) = self.request() {
                return Ok(result.map_err(|why| format!("`api.token_command` {why}"))?);
            }
            channel.sleep(POLL_INTERVAL).await?;
        }
        Err("`api.token_command` takes over a minute".into())
    }

    fn request(&self) -> Option<Result<String, String>> {
        let mut state = lock(&self.state);
        match state.clone() {
            CommandState::Idle => *state = CommandState::Requested,
            CommandState::Requested | CommandState::Running(_) => {}
            CommandState::Cancelled => return Some(Err("was cancelled".into())),
            CommandState::Ended(result) => {
                *state = CommandState::Idle;
                return Some(result);
            }
        }
        None
    }

    fn start(&self, context: &mut HookContext<'_>) -> Result<usize, String> {
        let host = context.commands.as_mut().ok_or("this testbed runs no commands")?;
        let (system, site) = host.deployed();
        let line = NodeTemplates::new(&system.servers(site), NodeId(0)).command(&self.line);
        let command = HostCommand::new(vec!["/bin/sh".into(), "-c".into(), line], context.folder.file(OUTPUT_FILE));
        host.start_command(&command.map_err(|error| error.to_string())?)
    }
}

impl RunHook for TokenCommand {
    fn phase_name(&self, _stage: HookStage) -> &'static str {
        "login"
    }

    fn poll(&mut self, _stage: Option<HookStage>, context: &mut HookContext<'_>) -> Result<HookStatus, RunError> {
        let mut state = lock(&self.state);
        match *state {
            CommandState::Requested => {
                let failed = |why| CommandState::Ended(Err(format!("does not start: {why}")));
                *state = self.start(context).map_or_else(failed, CommandState::Running);
            }
            CommandState::Running(id) => {
                if let Some(code) = context.commands.as_mut().and_then(|host| host.exit_code(id)) {
                    *state = CommandState::Ended(take_token(context, code));
                }
            }
            _ => {}
        }
        Ok(HookStatus::Finished)
    }

    fn cancel(&mut self, context: &mut HookContext<'_>) -> Result<(), RunError> {
        if let CommandState::Running(id) = std::mem::replace(&mut *lock(&self.state), CommandState::Cancelled) {
            context.commands.iter_mut().for_each(|host| host.kill_command(id));
            let _ = std::fs::remove_file(context.folder.file(OUTPUT_FILE));
        }
        Ok(())
    }
}

fn take_token(context: &HookContext<'_>, exit_code: i32) -> Result<String, String> {
    let file = context.folder.file(OUTPUT_FILE);
    let output = std::fs::read_to_string(&file).unwrap_or_default();
    let _ = std::fs::remove_file(file);
    match (exit_code, output.trim().lines().last().unwrap_or_default().trim()) {
        (0, "") => Err("prints nothing".into()),
        (0, token) => Ok(token.into()),
        (code, line) => Err(format!("ends with {code}: {}", plan::secret::redact(line))),
    }
}
