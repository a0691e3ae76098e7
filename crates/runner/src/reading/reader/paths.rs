//! Resolves the paths of a plan against the folder of the file in which each is written. The stored
//! plan gets the full paths, so that it runs from anywhere.
//!
//! A path that exists in the current folder keeps that meaning, except in settings that name a file
//! to read (`script`, `template`, `system.file`).

use std::path::{Path, PathBuf};

use plan::Document;
use sut::shell::quote_after;

use crate::extension::interface::TextKind;
use crate::registry::Registry;

const PLAN_DIR: &str = "{plan_dir}";
pub(super) const CURRENT_DIR: &str = "{current_dir}";

/// The most that a plan reads of one file: several times the size of the largest common OpenAPI files.
const MAX_ATTACHED_BYTES: u64 = 64 << 20;

/// The settings that are shell commands, or tables of them.
const COMMANDS: [&str; 11] = [
    "start",
    "first_start",
    "after_start",
    "setup",
    "init",
    "stop",
    "ready",
    "leader",
    "replica",
    "version",
    "command",
];

/// Rewrites the paths of a plan, and attaches the files that they name.
pub(super) fn resolve(document: &mut Document, plan: &str, registry: &Registry) {
    let mut attached = Vec::new();
    let load = registry.load_plan;
    let mut too_large = Vec::new();
    let is_in_service = settings_in_services(document);
    document.edit_strings(&mut |setting, source, text| {
        let kind = kind_of(setting, registry).filter(|_| !is_in_service(setting));
        if text.contains(CURRENT_DIR) {
            *text = fill_current_dir(text, &std::env::current_dir().unwrap_or_default(), kind);
        }
        let Some(kind) = kind else { return };
        let source = if source == "--set" { plan } else { source };
        match (kind, folder_of(source)) {
            (TextKind::Attached, _) => {
                let relative = text.replace(PLAN_DIR, ".");
                if is_too_large(source, &relative) {
                    too_large.push((setting.to_string(), relative));
                    return;
                }
                let loaded = load(source, &relative).or_else(|error| load("", &relative).map_err(|_| error));
                if let Ok((name, _)) = &loaded {
                    *text = std::path::absolute(name)
                        .ok()
                        .filter(|path| path.exists())
                        .map_or_else(|| name.clone(), |path| path.display().to_string());
                }
                attached.push((setting.to_string(), loaded.map(|(_, content)| content)));
            }
            (TextKind::Command, Some(folder)) => *text = resolve_command(text, &folder, Path::new(".")),
            (TextKind::Path, Some(folder)) if is_only_in(&folder, Path::new("."), text) => {
                *text = folder.join(text.trim_start_matches("./")).display().to_string();
            }
            (TextKind::File, Some(folder)) if !text.contains('{') => {
                let beside = folder.join(text.trim_start_matches("./"));
                let here = std::path::absolute(&text);
                *text =
                    here.ok().filter(|here| !beside.exists() && here.exists()).unwrap_or(beside).display().to_string();
            }
            (_, Some(folder)) => *text = text.replace(PLAN_DIR, &folder.to_string_lossy()),
            (_, None) => {}
        }
    });
    for (setting, file) in too_large {
        let message = format!("`{file}` is too large: `{setting}` may have at most {} MiB", MAX_ATTACHED_BYTES >> 20);
        document.root().error("", message, "keep only the part that the test needs");
    }
    for (setting, content) in attached {
        // A node's template is filled from the environment only when the node is set up.
        let template = content.as_deref().ok().filter(|_| setting.ends_with(".template")).unwrap_or_default();
        let mut secrets = Vec::from_iter(plan::variables(template).filter_map(|(_, name)| std::env::var(name).ok()));
        document.attach(&setting, content.map(|text| super::generated::fill_text(&text, &mut secrets)));
        secrets.iter().for_each(|secret| document.root().add_secret(secret));
    }
}

/// Looks where the file would be read: beside `source`, or else in the current folder.
fn is_too_large(source: &str, file: &str) -> bool {
    let beside = Path::new(source).parent().unwrap_or(Path::new("")).join(file);
    let metadata = beside.metadata().or_else(|_| Path::new(file).metadata());
    metadata.is_ok_and(|metadata| metadata.len() > MAX_ATTACHED_BYTES)
}

/// Whether a setting belongs to a test that runs in a service, and so has no paths of this machine.
fn settings_in_services(document: &mut Document) -> impl Fn(&str) -> bool + use<> {
    let mut tables = Vec::new();
    document.edit_strings(&mut |setting, _, _| {
        let table = setting.split('[').next().and_then(|it| it.strip_suffix("service"));
        tables.extend(table.filter(|it| it.starts_with("tests.") || *it == "fixture.").map(String::from));
    });
    move |setting| tables.iter().any(|table| setting.starts_with(table))
}

/// Replaces `{current_dir}`, and each `/..` behind it.
fn fill_current_dir(text: &str, current: &Path, kind: Option<TextKind>) -> String {
    let mut parts = text.split(CURRENT_DIR);
    let mut out = parts.next().unwrap_or_default().to_string();
    for mut part in parts {
        if out.ends_with('$') {
            out.extend([CURRENT_DIR, part]);
            continue;
        }
        let mut folder = current;
        while let Some(rest) = part.strip_prefix("/..").filter(|rest| !rest.starts_with(is_name_character)) {
            folder = folder.parent().unwrap_or(folder);
            part = rest;
        }
        out += &(write_path(folder, &out, kind) + part);
    }
    out
}

/// The reverse of [`fill_current_dir`], for the paths below `folder`.
pub(super) fn relative_to(text: &str, folder: &Path, current: &Path, kind: Option<TextKind>) -> String {
    let steps_up = current.strip_prefix(folder).map_or(0, |below| below.components().count());
    let mut out = String::new();
    let mut index = 0;
    while let Some(next) = text[index..].chars().next() {
        let (before, rest) = text.split_at(index);
        let is_start = next == '/' && !before.ends_with(|c| is_name_character(c) || "/}".contains(c));
        let after = is_start.then(|| rest.strip_prefix(&write_path(folder, before, kind))).flatten();
        match after.filter(|after| !after.starts_with(is_name_character)) {
            Some(after) => (out, index) = (out + CURRENT_DIR + &"/..".repeat(steps_up), text.len() - after.len()),
            None => (out, index) = (out + &rest[..next.len_utf8()], index + next.len_utf8()),
        }
    }
    out
}

/// Whether a setting may have the path of a file, rather than that of an HTTP request.
fn may_name_files(setting: &str, text: &str, kind: Option<TextKind>) -> bool {
    let has_key = |keys: &[&str]| setting.split(['.', '[']).any(|key| keys.contains(&key));
    match kind {
        Some(TextKind::Text) | None => {
            has_key(&["env", "vars", "files", "file", "arguments", "options", "proto", "proto_path"])
        }
        Some(_) => !["GET /", "HEAD /", "POST /"].iter().any(|request| text.starts_with(request)),
    }
}

pub(super) fn is_name_character(c: char) -> bool {
    c.is_alphanumeric() || "._-".contains(c)
}

fn write_path(path: &Path, before: &str, kind: Option<TextKind>) -> String {
    let path = path.to_string_lossy();
    if kind == Some(TextKind::Command) { quote_after(before, &path) } else { path.into_owned() }
}

impl Registry {
    /// Writes the paths of a document that lie in the current folder, or near the file `plan`,
    /// with `{current_dir}`. The document then works in a copy of the project.
    pub fn make_paths_relative(&self, document: &mut Document, plan: &str) {
        let current = std::env::current_dir().unwrap_or_default();
        let shared = folder_of(plan).and_then(|folder| current.ancestors().find(|it| folder.starts_with(it)));
        let folders = [Some(&*current), shared].into_iter().flatten().filter(|folder| folder.parent().is_some());
        for folder in folders {
            edit_paths(document, self, |_, text, kind| *text = relative_to(text, folder, &current, kind));
        }
    }
}

/// Calls `edit` with the source, the text and the kind of each setting that may name files of this machine.
pub(super) fn edit_paths(
    document: &mut Document,
    registry: &Registry,
    mut edit: impl FnMut(&str, &mut String, Option<TextKind>),
) {
    let is_in_service = settings_in_services(document);
    document.edit_strings(&mut |setting, source, text| {
        let kind = kind_of(setting, registry);
        if may_name_files(setting, text, kind) && !is_in_service(setting) {
            edit(source, text, kind);
        }
    });
}

/// The full path of a plan's folder; `None` for a plan that is no file.
fn folder_of(plan: &str) -> Option<PathBuf> {
    let file = std::path::absolute(plan).ok().filter(|file| file.is_file())?;
    file.parent()?.canonicalize().ok()
}

pub(super) fn kind_of(setting: &str, registry: &Registry) -> Option<TextKind> {
    let mut keys: Vec<&str> = setting.split('.').map(|key| key.split('[').next().unwrap_or(key)).collect();
    if keys.starts_with(&["system", "roles"]) && keys.len() > 3 {
        keys.drain(1..3);
    }
    Some(match keys[..] {
        ["system" | "client", "script"] | ["system", "files", _, .., "template"] => TextKind::Attached,
        ["build", "files"] => TextKind::Attached,
        ["build", "command" | "inputs"] => TextKind::Command,
        ["system", "bin" | "path" | "python"] | ["system", "requires", "file"] | ["faults", _, "bin"] => TextKind::Path,
        ["system", "file" | "images" | "input" | "folders" | "manifests"] => TextKind::File,
        ["system", "allow_paths" | "outside_ca" | "stand_ins"] => TextKind::File,
        ["client", "ca" | "cert" | "key" | "python"] | ["client", "tls", "ca"] => TextKind::Path,
        ["system", "start" | "actions", _] | ["system", "actions", _, "command"] => TextKind::Command,
        ["system", "ready" | "leader" | "replica", "command"] | ["system", "replica", "log"] => TextKind::Command,
        ["system", "mapper" | "combiner" | "reducer"] | ["client", "records" | "model"] => TextKind::Command,
        ["system" | "client", key] if COMMANDS.contains(&key) => TextKind::Command,
        ["fixture", "setup" | "teardown"] | ["check", "command"] => TextKind::Command,
        ["faults", "commands", .., "inject" | "heal" | "prove"] => TextKind::Command,
        ["fixture", "snapshots"] => TextKind::File,
        ["coverage", "binaries" | "module"] => TextKind::Path,
        ["system" | "client", ..] => TextKind::Text,
        _ => return registry.all_extensions().find_map(|extension| extension.kind_at(&keys)),
    })
}

/// Whether a word is a relative path that exists in the plan's folder and not in the current one.
/// A word without `/` or `.` is taken for a name, such as that of a user or of a program on `PATH`.
fn is_only_in(folder: &Path, current: &Path, word: &str) -> bool {
    word.contains(['/', '.']) && !current.join(word).exists() && !word.starts_with('/') && folder.join(word).exists()
}

/// Puts the plan's folder before each word of a command that names a file there, up to a `cd`.
fn resolve_command(command: &str, folder: &Path, current: &Path) -> String {
    let is_delimiter = |c: char| c.is_whitespace() || "'\"=;&|<>()`".contains(c);
    let mut out = String::new();
    let mut rest = command;
    let mut previous = "";
    let mut changed_folder = false;
    while let Some(start) = rest.find(|c| !is_delimiter(c)) {
        out += &rest[..start];
        rest = &rest[start..];
        // A quoted path may have spaces.
        let quoted = out.chars().last().filter(|c| "'\"".contains(*c)).and_then(|quote| rest.split(quote).next());
        let quoted = quoted.filter(|text| is_only_in(folder, current, text));
        let word = quoted.unwrap_or_else(|| rest.split(is_delimiter).next().unwrap_or(rest));
        rest = &rest[word.len()..];
        let path = if previous == "cd" { format!("{word}/") } else { word.to_string() };
        let is_output = out.trim_end_matches([' ', '"', '\'']).ends_with('>');
        if !changed_folder && !is_output && is_only_in(folder, current, &path) {
            out += &quote_after(&out, &format!("{}/", folder.display()));
            out += word.trim_start_matches("./");
        } else {
            for (index, part) in word.split(PLAN_DIR).enumerate() {
                if index > 0 {
                    out += &quote_after(&out, &folder.to_string_lossy());
                }
                out += part;
            }
        }
        changed_folder |= previous == "cd";
        previous = word;
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_become_relative_and_the_same_paths_again() {
        let current = Path::new("/my app/tests");
        let kind = Some(TextKind::Command);
        let command = r"/my\ app/tests/a '/my app/b' /my\ apps /x/my\ app ${current_dir}";
        let relative = relative_to(&relative_to(command, current, current, kind), Path::new("/my app"), current, kind);
        assert_eq!(relative, r"{current_dir}/a '{current_dir}/../b' /my\ apps /x/my\ app ${current_dir}");
        assert_eq!(fill_current_dir(&relative, current, kind), command);
    }

    #[test]
    fn commands_find_files_beside_the_plan_unless_the_current_folder_has_them() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("my plan");
        let current = root.path().join("current");
        for file in ["my plan/a.py", "my plan/b c.py", "my plan/both.py", "my plan/redis/x", "current/both.py"] {
            std::fs::create_dir_all(root.path().join(file).parent().unwrap()).unwrap();
            std::fs::write(root.path().join(file), "").unwrap();
        }
        for (written, expected) in [
            ("python3 a.py both.py --user redis {dir}/a.py", r"python3 /my\ plan/a.py both.py --user redis {dir}/a.py"),
            ("./a.py --config=redis/x > a.py", r"/my\ plan/a.py --config=/my\ plan/redis/x > a.py"),
            ("python3 'b c.py' \"a.py\"", "python3 '/my plan/b c.py' \"/my plan/a.py\""),
            ("cd redis && sh a.py {plan_dir}/both.py", r"cd /my\ plan/redis && sh a.py /my\ plan/both.py"),
            ("GET /a.py 127.0.0.1 . ..", "GET /a.py 127.0.0.1 . .."),
        ] {
            let resolved = resolve_command(written, &folder, &current);
            assert_eq!(resolved.replace(root.path().to_str().unwrap(), ""), expected);
        }
    }
}
