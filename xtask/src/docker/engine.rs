//! A Docker engine that we start. It has no NAT and reaches no registry, and it is removed when dropped.

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::{error_at, install, output, read, root, text, write};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const LOG: &str = "target/dockerd.log";

pub(super) struct Engine {
    /// `engine.sh`, which stops the engine when its standard input is closed.
    script: Child,
    folder: PathBuf,
}

impl Engine {
    /// Starts the `dockerd` of the folder `programs` or of the machine, with this text as its `daemon.json`.
    pub(super) fn start(programs: Option<&Path>, settings: &str) -> Result<Engine, String> {
        eprintln!("\n== starting a Docker engine, whose log is {LOG}");
        let mut script = install::as_root("sh")?;
        let log_file = root().join(LOG);
        write(&log_file, "")?;
        let log = || File::options().append(true).open(&log_file).map_err(|error| error_at(&log_file, &error));
        // Not below `target`: the path of a Unix socket has at most 107 bytes.
        let folder = PathBuf::from(output("mktemp", &["-d", "/tmp/assize-docker.XXXXXX"], &root())?.trim());
        write(&folder.join("daemon.json"), settings)?;
        script.arg(root().join("xtask/src/docker/engine.sh")).arg(&folder);
        script.arg(rustix::process::getgid().as_raw().to_string()).args(programs);
        script.stdin(Stdio::piped()).stdout(log()?).stderr(log()?);
        // In a group of its own, so that Ctrl-C reaches only the tests. `sudo` may need the terminal.
        if script.get_program() != "sudo" {
            script.process_group(0);
        }
        let script = script.spawn().map_err(|error| format!("the engine does not start: {error}"))?;
        let mut engine = Engine { script, folder };
        let began = Instant::now();
        while !engine.answers() {
            if began.elapsed() > START_TIMEOUT || engine.script.try_wait().is_ok_and(|status| status.is_some()) {
                let log = read(&log_file)?;
                return Err(format!("the engine does not answer: {}", log.lines().last().unwrap_or_default()));
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        Ok(engine)
    }

    /// The value of `DOCKER_HOST`.
    pub(super) fn host(&self) -> String {
        format!("unix://{}/docker.sock", text(&self.folder))
    }

    fn answers(&self) -> bool {
        Command::new("docker").args(["--host", &self.host(), "version"]).output().is_ok_and(|it| it.status.success())
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // This closes its standard input first.
        let _ = self.script.wait();
    }
}
