//! Copies the files that clients need to remote agents: certificates, scripts, and the files that a
//! client's command names. A file with a secret stays in the agent's memory, behind a symbolic link.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use base::NodeId;
use base::escape::shell_word;
use base::io_error::at;
use load::agents::MemoryFile;
use plan::EffectivePlan;
use sut::{RunError, Site, System};

/// The agent's counterpart of the run folder, relative to its working folder.
pub(super) const RUN_FOLDER: &str = "run";
/// The agent's counterpart of the controller's root folder.
const ROOT_FOLDER: &str = "./files";
/// Files in these folders are not copied: an agent has its own programs and devices.
const SYSTEM_FOLDERS: [&str; 8] = ["/bin", "/dev", "/lib", "/opt", "/proc", "/sbin", "/sys", "/usr"];
const MAX_FILE_BYTES: u64 = 256 << 20;

/// The files for an agent.
#[derive(Default)]
pub(super) struct ClientFiles {
    /// By their paths below the agent's folder.
    pub contents: BTreeMap<PathBuf, Vec<u8>>,
    /// The new texts of the settings that name them.
    pub replaced: BTreeMap<String, String>,
}

impl ClientFiles {
    pub(super) fn collect(plan: &EffectivePlan, system: &System, site: &Site) -> Result<ClientFiles, RunError> {
        let mut files = ClientFiles::default();
        let servers = system.servers(site);
        for (path, text) in system.programs().files() {
            files.contents.insert(Path::new(RUN_FOLDER).join("clients").join(path), text.into_bytes());
        }
        let certificate = system.tls().certificate(&servers);
        let (cert, key) = certificate.map(|files| (files.cert, files.key)).unzip();
        let ca = system.tls().settings(&servers).and_then(|tls| tls.ca);
        for (setting, file) in [("client.ca", ca), ("client.cert", cert), ("client.key", key)] {
            let Some(file) = file else { continue };
            let copy = files.add(&file, site)?;
            // Throwaway certificates are found through the run folder.
            if !file.starts_with(&site.folder) {
                files.replaced.insert(setting.into(), copy);
            }
        }
        let command = |node| system.programs().command(0, node, &servers);
        for (_, word) in NodeId::all(system.nodes()).filter_map(command).flat_map(|command| words(&command)) {
            if Path::new(&word).starts_with(site.folder.join("nodes")) && Path::new(&word).is_file() {
                files.add(Path::new(&word), site)?;
            }
        }
        files.add_named_by(plan, site)?;
        Ok(files)
    }

    /// Adds the client's script, and the files that its command and its options name.
    fn add_named_by(&mut self, plan: &EffectivePlan, site: &Site) -> io::Result<()> {
        for (setting, mut text) in plan.texts() {
            let is_script = setting == "client.script" && Path::new(&text).is_absolute();
            if setting == "client.command" {
                for (range, word) in words(&text).into_iter().rev().filter(|(_, word)| is_user_file(word)) {
                    text.replace_range(range, &shell_word(&self.add(Path::new(&word), site)?));
                }
            } else if is_script || setting.starts_with("client.options.") && is_user_file(&text) {
                // A script with a relative path would be taken for a built-in one.
                text = format!("/proc/self/cwd/{}", self.add(Path::new(&text), site)?);
            } else {
                continue;
            }
            self.replaced.insert(setting, text);
        }
        Ok(())
    }

    /// Adds a file, with the Python modules beside it that it imports. Returns the copy's path.
    fn add(&mut self, file: &Path, site: &Site) -> io::Result<String> {
        let full = fs::canonicalize(file).map_err(|error| at(file, error))?;
        let copy = match full.strip_prefix(&site.folder) {
            Ok(inside) => Path::new(RUN_FOLDER).join(inside),
            Err(_) => Path::new(ROOT_FOLDER).join(full.strip_prefix("/").unwrap_or(&full)),
        };
        if !self.contents.contains_key(&copy) {
            if full.metadata()?.len() > MAX_FILE_BYTES {
                return Err(at(file, io::Error::other("agents get no file of more than 256 MiB")));
            }
            let bytes = fs::read(&full).map_err(|error| at(file, error))?;
            let is_python = full.extension().is_some_and(|extension| extension == "py");
            let modules = if is_python { imported_modules(&String::from_utf8_lossy(&bytes)) } else { Vec::new() };
            self.contents.insert(copy.clone(), bytes);
            for module in modules.iter().map(|name| full.with_file_name(format!("{name}.py"))).filter(|it| it.is_file())
            {
                self.add(&module, site)?;
            }
        }
        Ok(copy.display().to_string())
    }

    /// The path of each file, and whether it holds a secret.
    pub(super) fn manifest(&self) -> Vec<(PathBuf, bool)> {
        let is_secret = |bytes: &[u8]| std::str::from_utf8(bytes).is_ok_and(runner::secrets::is_private);
        self.contents.iter().map(|(path, bytes)| (path.clone(), is_secret(bytes))).collect()
    }
}

/// Creates the files in the agent's folder. Those with secrets exist as long as the result does.
pub(super) fn unpack(manifest: &[(PathBuf, bool)], contents: &[Vec<u8>]) -> io::Result<Vec<MemoryFile>> {
    let mut in_memory = Vec::new();
    for ((path, is_secret), bytes) in manifest.iter().zip(contents) {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        if *is_secret {
            let file = MemoryFile::new(bytes)?;
            symlink(file.path(), path)?;
            in_memory.push(file);
        } else {
            fs::write(path, bytes).map_err(|error| at(path, error))?;
        }
        // It may be a program, but libpq refuses a private key with more than 0600.
        let is_program = !is_secret || bytes.starts_with(b"#!");
        fs::set_permissions(path, fs::Permissions::from_mode(if is_program { 0o700 } else { 0o600 }))?;
    }
    Ok(in_memory)
}

/// Whether a word names a file outside the system folders. A word without `/` or `.` is a name, not
/// a path. The interpreter of a virtual environment is a link into a system folder.
fn is_user_file(word: &str) -> bool {
    let is_copyable = |file: PathBuf| file.is_file() && !SYSTEM_FOLDERS.iter().any(|folder| file.starts_with(folder));
    word.contains(['/', '.']) && fs::canonicalize(word).is_ok_and(is_copyable)
}

/// The words of a shell command without their quotes, and where each is written. `--name=value` is
/// two words.
fn words(command: &str) -> Vec<(Range<usize>, String)> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut start = 0;
    let mut quote = None;
    let mut characters = command.char_indices().chain([(command.len(), ' ')]);
    while let Some((at, character)) = characters.next() {
        match (quote, character) {
            (None | Some('"'), '\\') => word.extend(characters.next().map(|(_, escaped)| escaped)),
            (None, '\'' | '"') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            (None, _) if character.is_whitespace() || "=;&|<>()".contains(character) => {
                words.extend((!word.is_empty()).then(|| (start..at, std::mem::take(&mut word))));
                start = at + character.len_utf8();
            }
            _ => word.push(character),
        }
    }
    words
}

/// Every word on an import line: a superset of the local modules that the script imports.
fn imported_modules(script: &str) -> Vec<String> {
    let imports =
        script.lines().map(str::trim_start).filter(|line| line.starts_with("import ") || line.starts_with("from "));
    let names = imports.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
    names.filter(|name| !name.is_empty()).map(String::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_lose_their_quotes_and_keep_their_places() {
        let command = r#"python3 /my\ plan/a.py --config="it's here" 'say "hi"'|cat"#;
        let found: Vec<String> =
            words(command).into_iter().map(|(at, word)| format!("{} = {word}", &command[at])).collect();
        let expected = [
            "python3 = python3",
            r"/my\ plan/a.py = /my plan/a.py",
            "--config = --config",
            r#""it's here" = it's here"#,
            r#"'say "hi"' = say "hi""#,
            "cat = cat",
        ];
        assert_eq!(found, expected);
    }
}
