//! The Docker engine of the tests: the machine's own if one answers, or else one of ours.

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::{error_at, install, read, root, text, write};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const LOG: &str = "target/dockerd.log";

/// An engine that we have started. It has no NAT and reaches no registry, and it is removed when dropped.
pub(crate) struct Engine {
    /// `engine.sh`, which stops the engine when its standard input is closed.
    script: Child,
    host: String,
}

/// Whether the machine has an engine that this user can use.
pub(crate) fn answers() -> bool {
    succeeds(Command::new("docker").arg("version"))
}

impl Engine {
    pub(crate) fn start() -> Result<Engine, String> {
        eprintln!("\n== no Docker engine answers, so one is started; its log is {LOG}");
        let mut script = install::as_root("sh")?;
        // Not below `target`: the path of a Unix socket has at most 107 bytes.
        let folder =
            std::path::PathBuf::from(crate::output("mktemp", &["-d", "/tmp/assize-docker.XXXXXX"], &root())?.trim());
        write(&folder.join("daemon.json"), "{}")?;
        let log_file = root().join(LOG);
        let log = || File::options().create(true).append(true).open(&log_file).map_err(|it| error_at(&log_file, &it));
        write(&log_file, "")?;
        script.arg(root().join("xtask/src/docker/engine.sh")).arg(&folder);
        script.arg(rustix::process::getgid().as_raw().to_string());
        // In a group of its own, so that Ctrl-C reaches the tests first.
        script.stdin(Stdio::piped()).stdout(log()?).stderr(log()?).process_group(0);
        let script = script.spawn().map_err(|error| format!("the engine does not start: {error}"))?;
        let engine = Engine { script, host: format!("unix://{}/docker.sock", text(&folder)) };
        let began = Instant::now();
        while !succeeds(Command::new("docker").arg("version").envs(engine.environment())) {
            if began.elapsed() > START_TIMEOUT {
                let log = read(&log_file)?;
                return Err(format!("the engine does not answer: {}", log.lines().last().unwrap_or_default()));
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        Ok(engine)
    }

    /// The variables that lead `docker` to this engine.
    pub(crate) fn environment(&self) -> Vec<(&'static str, String)> {
        vec![("DOCKER_HOST", self.host.clone())]
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // This closes its standard input first.
        let _ = self.script.wait();
    }
}

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}
