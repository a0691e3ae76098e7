//! Finds the files that a plan consists of and executes, without running anything.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use plan::Document;
use sut::find_program;

use crate::audit_plan::AuditPlan;

/// The last or second-last keys of the settings that are shell commands.
const COMMANDS: [&str; 17] = [
    "start",
    "first_start",
    "setup",
    "teardown",
    "init",
    "stop",
    "ready",
    "leader",
    "version",
    "command",
    "create",
    "grant",
    "revoke",
    "remove",
    "mapper",
    "combiner",
    "reducer",
];
/// The last keys of the settings that name one program or file.
const FILES: [&str; 5] = ["bin", "program", "script", "template", "python"];
/// Words after which the name of a program follows.
const WRAPPERS: [&str; 9] = ["exec", "env", "nice", "nohup", "if", "then", "else", "do", "!"];

/// The text of the plan and of each that it extends, by name.
pub fn plans(plan: &AuditPlan<'_>) -> BTreeMap<String, String> {
    let found = RefCell::new(BTreeMap::from([(plan.source.name.to_string(), plan.source.text.to_string())]));
    let load = |from: &str, name: &str| {
        plan.registry.load_file(from, name).inspect(|file| found.borrow_mut().extend([file.clone()]))
    };
    // The plan was read before, so it has no errors.
    let _ = Document::parse_with(plan.source.name, plan.source.text, &load);
    found.into_inner()
}

/// The programs that the plan's commands start, the files that they name, and `security.programs`.
pub fn programs(plan: &AuditPlan<'_>) -> Result<BTreeSet<PathBuf>, String> {
    let folders: Vec<PathBuf> = plan.texts_in("system.path[").flat_map(deployments::command::matching_paths).collect();
    let on_path =
        |name: &str| folders.iter().map(|it| it.join(name)).find(|it| it.is_file()).or_else(|| find_program(name));
    let mut found = Vec::new();
    for (setting, text) in
        plan.texts.iter().filter(|(setting, _)| !setting.starts_with("system.files.") || setting.ends_with(".template"))
    {
        let keys: Vec<&str> = setting.rsplit('.').map(|key| key.split('[').next().unwrap_or(key)).collect();
        if FILES.contains(&keys[0]) {
            found.extend(on_path(text));
        } else if keys.iter().take(2).any(|key| COMMANDS.contains(key)) || setting.contains(".vars.") {
            found.extend(files_in_command(text, &on_path));
        }
    }
    // Our own systems are this program.
    if plan.text("client.kind").is_none() && plan.text("system.bin").is_none() {
        found.extend(std::env::current_exe());
    }
    for path in &plan.security.programs {
        let unreadable = |error| format!("`security.programs`: {}", base::io_error::at(Path::new(path), error));
        found.extend(files_below(Path::new(path)).map_err(unreadable)?);
    }
    let is_stable = |path: &PathBuf| path.is_file() && !["/proc", "/sys"].iter().any(|it| path.starts_with(it));
    Ok(found.into_iter().filter_map(|path| std::path::absolute(path).ok()).filter(is_stable).collect())
}

fn files_in_command(command: &str, on_path: &dyn Fn(&str) -> Option<PathBuf>) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for words in simple_commands(command) {
        let program = words.iter().find(|word| !word.contains('=') && !WRAPPERS.contains(&word.as_str()));
        found.extend(program.and_then(|name| on_path(name)));
        let arguments = words.iter().filter_map(|word| word.rsplit('=').next());
        found.extend(arguments.filter(|word| word.contains(['/', '.'])).map(PathBuf::from));
    }
    found
}

/// The words of each command in a line of the shell, without their quotes and without the files
/// that output goes to.
pub fn simple_commands(line: &str) -> Vec<Vec<String>> {
    let mut commands = Vec::new();
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quote = None;
    let mut is_output = false;
    let mut characters = line.chars().chain(['\n']);
    while let Some(next) = characters.next() {
        match (quote, next) {
            (None, '\\') => word.extend(characters.next().filter(|escaped| *escaped != '\n')),
            (None, '\'' | '"') => quote = Some(next),
            (Some(open), _) if open == next => quote = None,
            (None, _) if next.is_whitespace() || ";&|()`<>".contains(next) => {
                let ended = Some(std::mem::take(&mut word)).filter(|word| !word.is_empty());
                words.extend(ended.filter(|_| !std::mem::take(&mut is_output)));
                is_output |= next == '>';
                if ";&|()`\n".contains(next) {
                    commands.push(std::mem::take(&mut words));
                }
            }
            _ => word.push(next),
        }
    }
    commands
}

/// A file, or all files below a folder, in order. Links to folders are not followed.
pub fn files_below(path: &Path) -> std::io::Result<Vec<PathBuf>> {
    if !path.metadata()?.is_dir() {
        return Ok(vec![path.into()]);
    }
    let mut files = Vec::new();
    for entry in path.read_dir()? {
        match entry? {
            entry if entry.file_type()?.is_dir() => files.extend(files_below(&entry.path())?),
            entry => files.extend(Some(entry.path()).filter(|path| path.is_file())),
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    #[test]
    fn programs_and_files_are_found_in_commands() {
        let command = r"A=1 exec python3 /my\ plan/a.py --conf='b c.ini' > out.log && cat x | tee y";
        let found = super::files_in_command(command, &|name| Some(format!("/bin/{name}").into()));
        let expected = ["/bin/python3", "/my plan/a.py", "b c.ini", "/bin/cat", "/bin/tee"];
        assert_eq!(found, expected.map(std::path::PathBuf::from));
    }
}
