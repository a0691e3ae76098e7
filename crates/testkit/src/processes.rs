//! Starts, finds and waits for the processes of a test.

use std::net::TcpStream;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

/// The ids of the processes that carry a run's tag in their environment, in ascending order. A
/// zombie has no environment.
pub fn tagged_processes(run: &str) -> Vec<u32> {
    let tag = format!("ASSIZE_RUN={run}");
    let is_tagged = |pid: &u32| {
        let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|entry| entry == tag.as_bytes())
    };
    let entries = std::fs::read_dir("/proc").expect("/proc").flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_tagged).collect()
}

/// Waits until the condition holds, ten seconds at most.
pub fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(10), "never: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// A child process that is killed when this is dropped.
pub struct KillOnDrop(pub Child);

impl KillOnDrop {
    /// Starts a server, and waits until it accepts connections at `address`.
    ///
    /// # Errors
    /// It does not start, or does not listen within ten seconds.
    pub fn listening(mut command: Command, address: &str) -> Result<KillOnDrop, String> {
        let name = command.get_program().display().to_string();
        let server = KillOnDrop(command.spawn().map_err(|error| format!("`{name}` does not start: {error}"))?);
        for _ in 0..500 {
            if TcpStream::connect(address).is_ok() {
                return Ok(server);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Err(format!("`{name}` does not listen at {address}"))
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
