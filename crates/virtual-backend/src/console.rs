//! Prints the standard error and the messages of nodes without sockets while they run, if the plan
//! enables that, and warns of nodes that spin. None of it goes into the report.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;

use base::{NodeId, Time};
use runner::folder::Folder;
use runner::{Event, Journal};
use sut::{LogSettings, MessageRecord, RunError, System};

/// A system call takes a microsecond of virtual time. Nodes spin if calls take more than half of
/// the time, and there are more than starting any runtime needs.
const SPINNING_CALLS: u64 = 100_000;

pub(crate) struct Console {
    settings: LogSettings,
    /// Empty unless standard error is printed.
    logs: Vec<FollowedLog>,
    may_warn: bool,
}

/// The log of a node, read as it grows.
struct FollowedLog {
    node: NodeId,
    path: PathBuf,
    reader: Option<BufReader<File>>,
    /// The start of a line that has no end yet.
    partial: Vec<u8>,
}

impl Console {
    pub(crate) fn new(system: &System, folder: &Folder) -> Console {
        let protocol = system.driver.stdio_protocol();
        let settings = protocol.map(|protocol| protocol.log_settings()).unwrap_or_default();
        let follow = |node: NodeId| {
            let path = folder.path().join("nodes").join(node.to_string()).join("log");
            FollowedLog { node, path, reader: None, partial: Vec::new() }
        };
        let logs = NodeId::all(system.nodes()).filter(|_| settings.stderr).map(follow).collect();
        Console { settings, logs, may_warn: protocol.is_some() }
    }

    /// Prints the lines that nodes have logged since the last call.
    pub(crate) fn print_stderr(&mut self, now: Time, journal: &mut Journal<'_>) -> Result<(), RunError> {
        for log in &mut self.logs {
            while let Some(line) = log.next_line() {
                print(journal, now, &format!("{}: {line}", log.node))?;
            }
        }
        Ok(())
    }

    pub(crate) fn print_messages(&self, messages: &[MessageRecord], journal: &mut Journal<'_>) -> Result<(), RunError> {
        for MessageRecord { sent_ns, came_ns, from, to, body, .. } in messages {
            if self.settings.sent {
                print(journal, Time(*sent_ns), &format!("send {from} → {to}: {body}"))?;
            }
            if let Some(came_ns) = came_ns.filter(|_| self.settings.received) {
                print(journal, Time(came_ns), &format!("recv {from} → {to}: {body}"))?;
            }
        }
        Ok(())
    }

    /// Virtual time jumps only when every thread waits, so a busy loop makes it crawl. Warns once.
    pub(crate) fn warn_of_spinning(
        &mut self,
        world: &tracer::World,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let stats = world.stats();
        let spins = stats.forced > 0 || (stats.calls > SPINNING_CALLS && stats.calls * 2_000 > world.now().nanos());
        if !self.may_warn || !spins {
            return Ok(());
        }
        self.may_warn = false;
        let text = "a node seems to loop without waiting, which is very slow in virtual time; let it block or sleep, \
                    or try `--clock real`";
        journal.emit(Event::Note { text: text.into() })
    }
}

impl FollowedLog {
    fn next_line(&mut self) -> Option<String> {
        if self.reader.is_none() {
            self.reader = File::open(&self.path).ok().map(BufReader::new);
        }
        self.reader.as_mut()?.read_until(b'\n', &mut self.partial).ok()?;
        let line = String::from_utf8_lossy(self.partial.strip_suffix(b"\n")?).trim_end().to_string();
        self.partial.clear();
        Some(line)
    }
}

fn print(journal: &mut Journal<'_>, at: Time, text: &str) -> Result<(), RunError> {
    // A node must not control the terminal.
    let text = base::escape::printable_line(&plan::secret::redact(text));
    journal.emit(Event::Note { text: format!("{:.3} s {text}", at.seconds()) })
}
