//! The harness of the end-to-end tests: runs the binary in a temporary folder with its own state
//! directory, and reads what a run has written.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};
use serde_json::Value;
use testkit::KillOnDrop;

/// A folder to run the binary in. Its state files and temporary files are its own, so that what is
/// left behind is seen.
pub struct Bench {
    folder: PathBuf,
    /// The variables that its commands get beyond the usual ones.
    pub environment: Vec<(&'static str, PathBuf)>,
    /// The lock of [`exclusive`], if this bench holds it.
    lock: Option<File>,
}

/// The exit code and the output of a command.
pub struct CommandOutput {
    /// Its exit code; a command that a signal ended fails the test.
    pub code: i32,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl Bench {
    pub fn new() -> Bench {
        Bench::below(env!("CARGO_TARGET_TMPDIR"))
    }

    /// One for a test whose files need a short path, as Unix sockets do, or must not lie in a system
    /// folder like `/opt`. The checkout may be anywhere.
    pub fn outside_checkout() -> Bench {
        Bench::below("/tmp")
    }

    fn below(parent: &str) -> Bench {
        let folder = tempfile::tempdir_in(parent).expect("a folder").keep();
        Bench { folder, environment: Vec::new(), lock: None }.prepared()
    }

    /// One for a test that runs whole systems, which holds [`exclusive`] while it lives.
    pub fn exclusive() -> Bench {
        let mut bench = Bench::new();
        bench.lock = Some(exclusive());
        bench
    }

    fn prepared(self) -> Bench {
        for name in ["state", "tmp"] {
            std::fs::create_dir(self.path(name)).expect("a folder");
        }
        self
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).expect("written");
    }

    /// The binary, to be run in the folder.
    pub fn command<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_assize"));
        command.args(arguments).current_dir(&self.folder).stdin(Stdio::null());
        command.env("XDG_RUNTIME_DIR", self.path("state")).env("TMPDIR", self.path("tmp"));
        command.env("XDG_STATE_HOME", self.path("state")).env("XDG_CACHE_HOME", self.path("state"));
        // Cargo sets it for the compiler, but it would also change the memory of Redis.
        command.env_remove("MALLOC_CONF");
        // Otherwise each run would ask git for the status of this whole repository.
        command.env("GIT_CEILING_DIRECTORIES", env!("CARGO_TARGET_TMPDIR"));
        // A version manager's `python3` is a script that starts twenty programs first, which takes
        // longer than most of ours run.
        let path = std::env::var("PATH").unwrap_or_default();
        command.env("PATH", format!("/usr/bin:{path}")).envs(self.environment.iter().cloned());
        command
    }

    pub fn assize(&self, arguments: &[&str]) -> CommandOutput {
        CommandOutput::of(self.command(arguments).output().expect("the binary runs"))
    }

    /// Runs it in the root of the repository, where the examples expect to be run. The run folders
    /// still go to this bench.
    pub fn assize_in_root(&self, arguments: &[&str]) -> CommandOutput {
        let mut command = self.command(arguments);
        command.arg("--runs").arg(self.path("runs")).current_dir(root());
        CommandOutput::of(command.output().expect("the binary runs"))
    }

    /// Runs a plan of `examples/` with these settings, and returns the exit code and the results.
    #[track_caller]
    pub fn run_example(&self, plan: &str, seed: u64, set: &[&str]) -> (i32, Value) {
        let plan = format!("examples/{plan}.toml");
        let seed = seed.to_string();
        let output = self.assize_in_root(&with_settings(&["run", &plan, "--quiet", "--seed", &seed], set));
        assert!(output.code <= 2, "{plan}: {}{}", output.out, output.err);
        (output.code, self.results())
    }

    /// The `results.json` of the latest run.
    #[track_caller]
    pub fn results(&self) -> Value {
        read_json(&self.path("runs/latest/results.json"))
    }

    /// The digest of the latest run, which was in virtual time.
    pub fn digest(&self) -> String {
        std::fs::read_to_string(self.path("runs/latest/digest")).expect("a digest")
    }

    /// Runs it with an output that nobody reads, as before `| true`.
    pub fn unread(&self, arguments: &[&str]) -> CommandOutput {
        let mut command = self.command(arguments);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary runs");
        drop(child.stdout.take());
        CommandOutput::of(child.wait_with_output().expect("our child"))
    }

    /// Starts a run with its event stream; it is the head of a process group, as under a shell's
    /// job control.
    pub fn start(&self, arguments: &[&str], environment: &[(&str, &str)]) -> BackgroundRun {
        let mut command = self.command(&[&["run", "--json"], arguments].concat());
        let errors = File::create(self.path("errors")).expect("a file");
        command.stdout(Stdio::piped()).stderr(errors).process_group(0).envs(environment.iter().copied());
        let mut child = command.spawn().expect("the binary runs");
        let out = child.stdout.take().expect("piped");
        let events = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&events);
        std::thread::spawn(move || {
            for line in BufReader::new(out).lines().map_while(Result::ok) {
                let event: Value = serde_json::from_str(&line).expect("each line is one JSON object");
                received.lock().expect("no poison").push(event);
            }
        });
        let mut going =
            BackgroundRun { child: KillOnDrop(child), events, run: String::new(), folder: self.path("runs") };
        let started = going.wait_for("it starts", |event| event["event"] == "started");
        going.run = started["run"].as_str().expect("its id").to_string();
        going.folder = self.path("runs").join(&going.run);
        going
    }
}

impl Drop for Bench {
    /// The folder of a failed test stays, to be looked at; what its runs have left on the machine
    /// does not.
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = self.command(&["clean"]).output();
        } else {
            let _ = std::fs::remove_dir_all(&self.folder);
        }
    }
}

impl CommandOutput {
    pub fn of(output: Output) -> CommandOutput {
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
        let code = output.status.code().unwrap_or_else(|| panic!("ended with {}", output.status));
        CommandOutput { code, out: text(output.stdout), err: text(output.stderr) }
    }

    /// Fails the test, with everything that was printed, unless it ended like this.
    #[track_caller]
    pub fn expect(self, code: i32) -> CommandOutput {
        assert_eq!(self.code, code, "\n--- standard output\n{}\n--- standard error\n{}", self.out, self.err);
        self
    }

    /// Fails the test unless each of the parts is in standard output or standard error.
    #[track_caller]
    pub fn says(self, parts: &[&str]) -> CommandOutput {
        let all = format!("{}{}", self.out, self.err);
        parts.iter().for_each(|part| assert!(all.contains(part), "`{part}` is missing in:\n{all}"));
        self
    }

    /// Fails the test unless it ended with `code`, and each of the parts is in standard error.
    #[track_caller]
    pub fn refuses(self, code: i32, parts: &[&str]) {
        let err = self.expect(code).err;
        parts.iter().for_each(|part| assert!(err.contains(part), "`{part}` is missing in:\n{err}"));
    }

    /// Each line of standard output as JSON.
    pub fn json(&self) -> Vec<Value> {
        self.out.lines().map(|line| serde_json::from_str(line).expect("each line is one JSON object")).collect()
    }
}

/// A run in the background. Dropping it kills it.
pub struct BackgroundRun {
    child: KillOnDrop,
    events: Arc<Mutex<Vec<Value>>>,
    pub run: String,
    pub folder: PathBuf,
}

impl BackgroundRun {
    /// The first event like this from now or before, waiting for it for 30 s at most.
    #[track_caller]
    pub fn wait_for(&mut self, what: &str, is_it: impl Fn(&Value) -> bool) -> Value {
        let began = Instant::now();
        loop {
            if let Some(event) = self.events().into_iter().find(|event| is_it(event)) {
                return event;
            }
            let ended = self.child.0.try_wait().expect("our child");
            let told = || format!("never: {what}; it ended: {ended:?}; it told {:#?}", self.events());
            assert!(ended.is_none() && began.elapsed() < Duration::from_secs(30), "{}", told());
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// All events so far.
    pub fn events(&self) -> Vec<Value> {
        self.events.lock().expect("no poison").clone()
    }

    /// Ctrl-C in a terminal, or `kill`: the signal goes to the process group.
    pub fn signal(&self, signal: Signal) {
        rustix::process::kill_process_group(self.pid(), signal).expect("it runs");
    }

    /// `kill -9`, of the bench alone.
    pub fn kill_minus_nine(&mut self) {
        self.child.0.kill().expect("it runs");
        self.child.0.wait().expect("our child");
    }

    /// The exit code, which must come within 20 s.
    #[track_caller]
    pub fn exit_code(&mut self) -> i32 {
        let began = Instant::now();
        loop {
            if let Some(status) = self.child.0.try_wait().expect("our child") {
                return status.code().unwrap_or_else(|| panic!("ended with {status}"));
            }
            assert!(began.elapsed() < Duration::from_secs(20), "it does not end; it told {:#?}", self.events());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    fn pid(&self) -> Pid {
        Pid::from_child(&self.child.0)
    }
}

/// Waits until no other test runs a whole system, in this process or another; ends when it is
/// dropped.
pub fn exclusive() -> File {
    let runs_ignored = std::env::args().any(|argument| argument.ends_with("-ignored"));
    assert!(runs_ignored, "this test needs `#[ignore = \"one at a time: cargo xtask test\"]`");
    lock("alone")
}

/// Waits for the lock of this name, which all processes of the tests share.
pub fn lock(name: &str) -> File {
    let file = File::create(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name)).expect("a lock file");
    file.lock().expect("the lock");
    file
}

/// The arguments, followed by `--set` for each setting.
pub fn with_settings<'a>(arguments: &[&'a str], set: &[&'a str]) -> Vec<&'a str> {
    arguments.iter().copied().chain(set.iter().flat_map(|setting| ["--set", setting])).collect()
}

/// The root of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the workspace")
}

/// A JSON file of a run folder.
#[track_caller]
pub fn read_json(file: &Path) -> Value {
    let text = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    serde_json::from_str(&text).expect("JSON")
}

/// The values of a file of JSON lines.
#[track_caller]
pub fn read_lines(file: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}
