//! Reads the settings of `[check]` that look at the nodes: log patterns, and a command for their data.

use plan::Table;
use sut::{Launch, System};

use super::reference::CHECK;
use crate::plan::OracleSettings;
use crate::plan::test_commands::read_log_patterns;
use crate::registry::BackendKind;

const PLACEHOLDERS: [&str; 3] = ["{node}", "{dir}", "{run_dir}"];

pub(super) fn read(check: &Table<'_>, system: Option<&System>, backend: &BackendKind) -> OracleSettings {
    let settings = OracleSettings {
        log_patterns: read_log_patterns(check),
        command: check.unexpanded().get("command"),
        command_timeout: check.get_or_declared(CHECK.fields, "command_timeout"),
    };
    if let Some((command, system)) = settings.command.as_ref().zip(system) {
        let has_programs = backend.traces_programs || !backend.virtual_time;
        let has_data = matches!(system.info().launch, Launch::Processes { .. }) && has_programs && !backend.is_remote;
        if command.contains("{dir}") && !has_data {
            let help = "let the run start the nodes as processes of this machine";
            check.error("command", "these nodes have no data folders in the run folder", help);
        }
        let unknown = plan::template::placeholders(command).find(|placeholder| {
            placeholder.variable().is_none()
                && !placeholder.before().ends_with('$')
                && !PLACEHOLDERS.contains(&placeholder.as_str())
        });
        if let Some(unknown) = unknown {
            let message = format!("`check.command` has no placeholder `{}`", unknown.as_str());
            check.warning("command", message, format!("known: {}", PLACEHOLDERS.join(", ")));
        }
    }
    settings
}
