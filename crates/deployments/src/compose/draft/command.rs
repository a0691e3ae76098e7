//! Finds the program that a service ends up running: in `migrate && serve` it is `serve`.

use serde_json::Value;
use sut::words::{Words, is_in};

use super::build_stage::BuildStage;
use crate::compose::service::items;

/// Programs that only start another.
const WRAPPERS: &str = "sh bash ash exec env tini dumb-init entrypoint* docker-entrypoint*";
/// Options whose value is the program.
const PROGRAM_OPTIONS: &str = "-m -- -";
/// Signs that a script never ends.
const ENDLESS: [&str; 8] = ["while true", "while :", "while sleep", "sleep inf", "tail -f", "tail -F", " & ", "watch"];

/// The entrypoint and the command of a service. Quotes are ignored, since scripts nest them.
pub(super) struct ServiceCommand {
    pub text: String,
    /// The arguments of its last command, with the program.
    pub arguments: Vec<String>,
    /// Those without wrappers, options, the values of options, and folders.
    pub operands: Vec<String>,
    /// The words of the operands.
    pub words: Words,
}

impl ServiceCommand {
    pub fn new(spec: &Value, stage: &BuildStage) -> ServiceCommand {
        let parts = match (&spec["entrypoint"], &spec["command"]) {
            (Value::Null, Value::Null) => [&stage.entrypoint, &stage.command],
            (entrypoint, command) => [entrypoint, command],
        };
        let text = parts.map(joined).join(" ").replace("\\\n", " ").replace(['"', '\''], "");
        let commands = text.split([';', '\n']).flat_map(|line| line.split("&&"));
        let last = commands.filter(|command| !command.trim().is_empty()).last().unwrap_or_default();
        let arguments = Vec::from_iter(last.split_whitespace().map(String::from));
        let operands = operands(&arguments);
        ServiceCommand { words: Words::new(&operands.join(" ")), text, arguments, operands }
    }

    pub fn program_in(&self, list: &str) -> bool {
        self.operands.first().is_some_and(|program| is_in(list, program))
    }

    pub fn is_endless(&self) -> bool {
        ENDLESS.iter().any(|sign| self.text.contains(sign))
    }
}

fn operands(arguments: &[String]) -> Vec<String> {
    let mut operands = Vec::new();
    let mut is_value = false;
    let mut is_in_wrapper = false;
    for argument in arguments {
        if argument.starts_with('-') {
            is_value = !is_in_wrapper && !argument.contains('=') && !is_in(PROGRAM_OPTIONS, argument);
            continue;
        }
        let name = argument.rsplit('/').next().unwrap_or_default();
        is_in_wrapper = is_in(WRAPPERS, name);
        if !is_value && !is_in_wrapper && !argument.contains('=') && !argument.contains("://") {
            operands.push(name.to_string());
        }
        is_value = false;
    }
    operands
}

/// A text, a number or a list of them, as one text.
pub(crate) fn joined(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => Vec::from_iter(items(value).iter().map(joined)).join(" "),
    }
}
