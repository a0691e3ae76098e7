//! Names what the sandbox has denied, with the setting that allows it.
//!
//! The tracer and the gateway see each denial. The kernel reports those of files and sockets only to the program, so
//! its error messages are read. A path or a port in such a message counts only if the machine confirms it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use rustix::fs::Access;
use sut::RunError;

use super::file_copy::sorted_names;
use super::rules::SandboxRules;
use super::sockets::{MachinePorts, MachineSocket};

const MAX_NAMED: usize = 5;
/// A denial that breaks a run is at the end of a log, or is repeated there.
const TAIL_BYTES: u64 = 32 << 10;
/// The words of the C library and of Node for `EROFS`.
const READ_ONLY: [&str; 2] = ["read-only file system", "erofs"];
/// The same for `EACCES`, which is the error of Landlock.
const NO_PERMISSION: [&str; 2] = ["permission denied", "eacces"];
/// SQLite names no file.
const READ_ONLY_DATABASE: &str = "attempt to write a readonly database";
const CONNECTING: [&str; 2] = ["connect", "dial"];
const LOCALHOST: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// The C library tries these by itself, and does without them.
const SYSTEM_SOCKETS: [&str; 4] = ["/run/nscd", "/run/systemd", "/var/lib/sss", "/dev/log"];

/// Something that a program has tried in vain.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Denial {
    /// To change a file or folder of the machine.
    Write(PathBuf),
    /// To change a SQLite database whose path is unknown.
    DatabaseWrite,
    /// To reach a Unix socket of the machine.
    Socket(PathBuf),
    /// To reach a server on a port of the machine's loopback device.
    LocalPort(u16),
    /// To reach a host, by its name or its address.
    Host(String),
    /// The same in virtual time, where no setting lets it.
    HostInVirtualTime(String),
}

/// How the files of the machine are protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileProtection {
    /// By private copies and read-only mounts.
    Copies,
    /// By Landlock. The copied folders of the rules are read-only too.
    Landlock,
    /// By neither, so no error message is about the sandbox.
    None,
}

/// The denials of a run.
pub struct Denials<'a> {
    rules: &'a SandboxRules,
    protection: FileProtection,
    found: BTreeSet<Denial>,
}

impl<'a> Denials<'a> {
    /// Begins with the denials that were seen.
    pub fn new(rules: &'a SandboxRules, protection: FileProtection, seen: Vec<Denial>) -> Denials<'a> {
        Denials { rules, protection, found: seen.into_iter().collect() }
    }

    /// Adds the denials to the error of a run, or else notes them.
    ///
    /// # Errors
    /// The error of the run, or that of `note`.
    pub fn report(
        mut self,
        outcome: Result<(), RunError>,
        note: impl FnMut(String) -> Result<(), RunError>,
    ) -> Result<(), RunError> {
        output_files(&self.rules.run_folder).iter().for_each(|file| self.read(&tail(file)));
        if let Err(RunError::Unavailable(message)) = outcome {
            self.read(&message);
            return Err(RunError::Unavailable([vec![message], self.sentences()].concat().join("\n")));
        }
        outcome.and(self.sentences().into_iter().try_for_each(note))
    }

    fn read(&mut self, output: &str) {
        if self.protection == FileProtection::None {
            return;
        }
        let mut ports = None;
        for line in BTreeSet::from_iter(output.lines()) {
            let lower = line.to_lowercase();
            let has_any = |phrases: &[&str]| phrases.iter().any(|phrase| lower.contains(phrase));
            let is_refused = self.protection == FileProtection::Landlock && has_any(&NO_PERMISSION);
            if has_any(&CONNECTING) {
                self.found.extend(words(line).filter_map(|word| self.denied_socket(word)).collect::<Vec<_>>());
                if has_any(&LOCALHOST) && has_any(&["refused", NO_PERMISSION[0], NO_PERMISSION[1]]) {
                    self.add_local_ports(line, ports.get_or_insert_with(MachinePorts::read));
                }
            } else if has_any(&READ_ONLY) || is_refused {
                self.found.extend(self.denied_write(line));
            } else if lower.contains(READ_ONLY_DATABASE) {
                self.found.insert(Denial::DatabaseWrite);
            }
        }
    }

    fn denied_socket(&self, word: &str) -> Option<Denial> {
        let socket = MachineSocket::at(Path::new(word.contains('/').then_some(word)?))?;
        (!self.rules.is_shared(&socket.path)).then_some(Denial::Socket(socket.path))
    }

    fn add_local_ports(&mut self, line: &str, machine: &MachinePorts) {
        let numbers = words(line).filter_map(|word| word.parse().ok());
        if !self.rules.allowed_hosts.has_localhost() {
            self.found.extend(numbers.filter(|port| machine.tcp.contains(port)).map(Denial::LocalPort));
        }
    }

    /// Messages name the program first, and the file last.
    fn denied_write(&self, line: &str) -> Option<Denial> {
        let denied = |mark| words(line).filter(|word| word.contains(mark)).filter_map(|it| self.protected(it)).last();
        denied('/').or_else(|| denied('.')).map(Denial::Write)
    }

    /// The real path of a file that we could create or change, unlike the nodes.
    fn protected(&self, word: &str) -> Option<PathBuf> {
        let path = real_path(&std::path::absolute(word).ok()?);
        let is_copied = self.rules.copied.iter().any(|folder| path.starts_with(&folder.path));
        let is_open = self.rules.is_shared(&path) || (is_copied && self.protection == FileProtection::Copies);
        let existing = path.ancestors().find(|it| it.exists())?;
        (!is_open && rustix::fs::access(existing, Access::WRITE_OK).is_ok()).then_some(path)
    }

    fn sentences(&self) -> Vec<String> {
        let has_write = self.found.iter().any(|denial| matches!(denial, Denial::Write(_)));
        let is_worth_naming = |denial: &&Denial| match denial {
            Denial::DatabaseWrite => !has_write,
            Denial::Socket(path) => !SYSTEM_SOCKETS.iter().any(|system| path.starts_with(system)),
            _ => true,
        };
        self.found.iter().filter(is_worth_naming).take(MAX_NAMED).map(|denial| self.sentence(denial)).collect()
    }

    fn sentence(&self, denial: &Denial) -> String {
        let SandboxRules { allowed_paths, allowed_hosts, .. } = self.rules;
        let (attempt, remedy, setting) = match denial {
            // A database also creates files beside its own.
            Denial::Write(path) => {
                let folder = path.ancestors().find(|it| it.is_dir()).unwrap_or(path);
                (format!("change `{}`", path.display()), "to allow it", allowed_paths.setting_with(folder))
            }
            Denial::DatabaseWrite => {
                let remedy = "to allow it in the folder of its file";
                ("change a SQLite database".into(), remedy, allowed_paths.setting_with(Path::new("FOLDER")))
            }
            Denial::Socket(path) => {
                (format!("reach the socket `{}`", path.display()), "to allow it", allowed_paths.setting_with(path))
            }
            Denial::LocalPort(port) => {
                let attempt = format!("reach the server on the port {port} of this machine");
                (attempt, "to allow it", allowed_hosts.setting_with(["localhost"]))
            }
            Denial::Host(host) => {
                (format!("reach the outside host `{host}`"), "to allow it", allowed_hosts.setting_with([&**host]))
            }
            Denial::HostInVirtualTime(host) => {
                let remedy = "to record its calls or to reach it in real time";
                (format!("reach the outside host `{host}`"), remedy, allowed_hosts.setting_with([&**host]))
            }
        };
        format!("a node tried to {attempt}, which was blocked; {remedy}, add `{setting}` to the plan or with `--set`")
    }
}

fn words(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split(|letter: char| letter.is_whitespace() || "'\"`‘’:,;=()[]<>\\".contains(letter));
    words.map(|word| word.trim_end_matches('.'))
}

/// The path without symbolic links, as far as it exists.
fn real_path(path: &Path) -> PathBuf {
    let mut existing = path.ancestors().filter_map(|it| Some((it.canonicalize().ok()?, path.strip_prefix(it).ok()?)));
    existing.next().map_or(path.into(), |(real, rest)| real.iter().chain(rest).collect())
}

/// The logs of the nodes and of the clients, and the events, which quote failed actions.
fn output_files(run_folder: &Path) -> Vec<PathBuf> {
    let entries = |folder: PathBuf| Vec::from_iter(sorted_names(&folder).iter().map(|name| folder.join(name)));
    let folders = entries(run_folder.join("nodes")).into_iter().chain([run_folder.join("clients")]);
    let is_log = |file: &PathBuf| file.ends_with("log") || file.extension().is_some_and(|ending| ending == "log");
    folders.flat_map(entries).filter(is_log).chain([run_folder.join("events.jsonl")]).collect()
}

fn tail(path: &Path) -> String {
    let mut bytes = Vec::new();
    let _ = File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
        file.take(TAIL_BYTES).read_to_end(&mut bytes)
    });
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::os::unix::net::UnixListener;

    use super::super::rules::tests::rules;
    use super::*;

    #[test]
    fn an_error_message_names_a_denial_only_if_the_machine_confirms_it() {
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        let root = folder.path().canonicalize().unwrap();
        std::fs::create_dir(root.join("allowed")).unwrap();
        std::os::unix::fs::symlink(&root, root.join("allowed/link")).unwrap();
        let _socket = UnixListener::bind(root.join("db.sock")).unwrap();
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = server.local_addr().unwrap().port();
        let rules = rules(&[&root.join("allowed")]);
        let check = |protection, line: &str, expected: Option<Denial>| {
            let mut denials = Denials::new(&rules, protection, Vec::new());
            denials.read(&line.replace("ROOT", &root.to_string_lossy()).replace("PORT", &port.to_string()));
            assert_eq!(Vec::from_iter(denials.found), Vec::from_iter(expected), "{line}");
        };
        let write = || Some(Denial::Write(root.join("new/a.db")));
        for (line, expected) in [
            ("/bin/sh: 1: cannot create ROOT/new/a.db: Read-only file system", write()),
            ("OSError: [Errno 30] Read-only file system: 'ROOT/allowed/link/new/a.db'", write()),
            ("Error: EROFS: read-only file system, open 'ROOT/new/a.db'", write()),
            ("java.io.FileNotFoundException: ROOT/new/a.db (Read-only file system)", write()),
            ("open ROOT/new/a.db: permission denied", None),
            ("opened ROOT/new/a.db", None),
            ("sqlite3.OperationalError: attempt to write a readonly database", Some(Denial::DatabaseWrite)),
            ("dial unix ROOT/db.sock: connect: connection refused", Some(Denial::Socket(root.join("db.sock")))),
            ("Error: connect ENOENT ROOT/missing.sock", None),
            ("listening on ROOT/db.sock", None),
            ("Error 111 connecting to localhost:PORT. Connection refused.", Some(Denial::LocalPort(port))),
            ("connected to localhost:PORT", None),
        ] {
            check(FileProtection::Copies, line, expected);
        }
        check(FileProtection::Landlock, "open ROOT/new/a.db: permission denied", write());
        check(FileProtection::Landlock, "open ROOT/allowed/a.db: permission denied", None);
    }
}
