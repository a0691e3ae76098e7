//! Finds the functions of a library's script in its text. Each run of a search reads the plan, and
//! starting Python for that would be too slow.

use history::Function;
use plan::Table;

/// These take one argument, and are no actions.
const RESERVED: [&str; 3] = ["open", "close", "generate"];

/// The name and the number of parameters of each top-level `def`.
pub(super) struct ScriptFunctions(Vec<(String, usize)>);

impl ScriptFunctions {
    /// `None` if the plan has no script, or is read without its files.
    pub(super) fn from_plan(system: &Table<'_>) -> Option<ScriptFunctions> {
        let attached = system.attached("script")?;
        let source = attached.map_err(|reason| system.error("script", reason, "name a file beside the plan")).ok()?;
        let functions = ScriptFunctions::from_source(source);
        if !functions.has("open") {
            system.error(
                "script",
                "the script has no function `open`",
                "add `def open(folder)`, which returns a handle",
            );
        }
        Some(functions)
    }

    fn from_source(source: &str) -> ScriptFunctions {
        let mut code = String::new();
        for line in source.split(r#"""""#).step_by(2).flat_map(str::lines) {
            code.push('\n');
            code.push_str(line.split_once('#').map_or(line, |(before, _)| before));
        }
        let definitions = code.split("\ndef ").skip(1).filter_map(|text| text.split_once('('));
        ScriptFunctions(definitions.map(|(name, rest)| (name.trim().to_string(), count_parameters(rest))).collect())
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(defined, _)| defined == name)
    }

    /// The public functions that take only the handle.
    pub(super) fn actions(&self) -> Vec<String> {
        let names = self.0.iter().filter(|(_, parameters)| *parameters == 1).map(|(name, _)| name);
        names.filter(|name| !name.starts_with('_') && !RESERVED.contains(&name.as_str())).cloned().collect()
    }

    /// The name that the script must still define to serve this function of an object.
    pub(super) fn missing_name(&self, function: Function, object: &str) -> Option<&'static str> {
        let name = match function {
            Function::Read if !matches!(object, "set" | "counter" | "bank") => "get",
            Function::Write => "put",
            _ => function.name(),
        };
        let is_defined = self.has(name) || self.has(function.name());
        (!is_defined).then_some(name)
    }
}

/// `text` begins after the opening parenthesis. Annotations and defaults may have commas in brackets.
fn count_parameters(text: &str) -> usize {
    let mut depth = 0_usize;
    let mut outermost = String::new();
    for character in text.chars() {
        match character {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' if depth == 0 => break,
            ')' | ']' | '}' => depth -= 1,
            _ if depth == 0 => outermost.push(character),
            _ => {}
        }
    }
    outermost.split(',').filter(|parameter| !matches!(parameter.trim(), "" | "/")).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_are_public_functions_of_the_handle_alone() {
        let source = r#"def compact(db): ...
"""
def documented(db): ...
"""
def open(folder):
    def nested(db): ...
def get(db, key): ...
def _private(db): ...
def flush(
    db: dict[str, str],  # one, not two
) -> None: ...
"#;
        assert_eq!(ScriptFunctions::from_source(source).actions(), ["compact", "flush"]);
    }
}
