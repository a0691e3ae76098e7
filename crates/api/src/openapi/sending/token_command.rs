//! Runs `api.token_command`.

use std::time::Duration;

use base::NodeId;
use runner::{HookContext, HostCommand};
use sut::NodeTemplates;

use crate::engine::abort::ApiResult;
use crate::engine::channel::RequestChannel;
use crate::engine::channel::hook::ScriptHook;

const TIME_LIMIT: Duration = Duration::from_secs(60);
const OUTPUT_FILE: &str = "clients/token-command";

/// Returns the last line that the command prints.
pub(super) async fn run(line: String, hook: &ScriptHook, channel: &RequestChannel) -> ApiResult<String> {
    let own_hook = hook.clone();
    let started = hook.run(channel, move |context| start(&line, &own_hook, context)).await?;
    let id = started.map_err(|why| format!("`api.token_command` does not start: {why}"))?;
    let deadline = channel.now() + TIME_LIMIT;
    while channel.now() < deadline {
        let outcome = move |context: &mut HookContext<'_>| {
            let exit_code = context.commands.as_mut()?.exit_code(id)?;
            Some(take_token(context, exit_code))
        };
        if let Some(result) = hook.run(channel, outcome).await? {
            hook.on_cancel(|_| {});
            return Ok(result.map_err(|why| format!("`api.token_command` {why}"))?);
        }
    }
    Err("`api.token_command` takes over a minute".into())
}

fn start(line: &str, hook: &ScriptHook, context: &mut HookContext<'_>) -> Result<usize, String> {
    let host = context.commands.as_mut().ok_or("this testbed runs no commands")?;
    let (system, site) = host.deployed();
    let line = NodeTemplates::new(&system.servers(site), NodeId(0)).command(line);
    let command = HostCommand::new(vec!["/bin/sh".into(), "-c".into(), line], context.folder.file(OUTPUT_FILE));
    let id = host.start_command(&command.map_err(|error| error.to_string())?)?;
    hook.on_cancel(move |context| {
        context.commands.iter_mut().for_each(|host| host.kill_command(id));
        let _ = std::fs::remove_file(context.folder.file(OUTPUT_FILE));
    });
    Ok(id)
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
