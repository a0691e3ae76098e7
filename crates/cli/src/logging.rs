//! Shows on standard error what assize does, as far as `ASSIZE_LOG` asks for it.

use std::time::Instant;

use log::{Log, Metadata, Record};

const VARIABLE: &str = "ASSIZE_LOG";

/// The crates that log, beside the backends. Libraries are left out, because they log what they send.
const CRATES: [&str; 3] = ["runner", "testbed", "tracer"];

/// Installs the logger if the variable is set.
pub fn init() {
    let Some(directives) = std::env::var(VARIABLE).ok().filter(|text| !text.is_empty()) else { return };
    let filter = match env_filter::Builder::new().try_parse(&directives) {
        Ok(builder) => builder.build(),
        Err(error) => return eprintln!("warning: `{VARIABLE}`: {error}; write it like `tracer::network=debug`"),
    };
    log::set_max_level(filter.filter());
    let logger = Box::leak(Box::new(StderrLogger { filter, start: Instant::now() }));
    log::set_logger(logger).expect("there is no other logger");
}

struct StderrLogger {
    filter: env_filter::Filter,
    start: Instant,
}

impl Log for StderrLogger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let name = metadata.target().split("::").next().unwrap_or_default();
        (CRATES.contains(&name) || name.ends_with("_backend")) && self.filter.enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        if !self.enabled(record.metadata()) || !self.filter.matches(record) {
            return;
        }
        let (clock, seconds) = match base::logging::virtual_time() {
            Some(now) => ("virtual", now.seconds()),
            None => ("real", self.start.elapsed().as_secs_f64()),
        };
        let message = plan::secret::redact(&record.args().to_string());
        let message = base::escape::printable_line(&message);
        eprintln!("[{seconds:11.6} {clock:7}] {:5} {}: {message}", record.level(), record.target());
    }

    fn flush(&self) {}
}
