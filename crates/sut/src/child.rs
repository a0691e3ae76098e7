//! Waits for a child process, with a time limit and a way to stop.

use std::io;
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

/// The pause between two looks at the child. It doubles, because most children end at once.
const FIRST_PAUSE: Duration = Duration::from_micros(250);
const MAX_PAUSE: Duration = Duration::from_millis(4);

/// The exit status of a child, or `None` if it still runs after `limit` or when `must_stop` holds. It is not killed.
///
/// # Errors
/// If the child cannot be waited for.
pub fn wait_for_child(
    child: &mut Child,
    limit: Duration,
    must_stop: &mut dyn FnMut() -> bool,
) -> io::Result<Option<ExitStatus>> {
    let began = Instant::now();
    let mut pause = FIRST_PAUSE;
    loop {
        let status = child.try_wait()?;
        if status.is_some() || began.elapsed() >= limit || must_stop() {
            return Ok(status);
        }
        std::thread::sleep(pause);
        pause = MAX_PAUSE.min(2 * pause);
    }
}

/// Gives a child `limit` to end. Returns false if it still runs.
pub fn ends_within(child: &mut Child, limit: Duration) -> bool {
    !matches!(wait_for_child(child, limit, &mut || false), Ok(None))
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn the_wait_ends_with_the_child_the_limit_or_a_stop() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        assert!(!ends_within(&mut child, Duration::from_millis(5)));
        assert_eq!(wait_for_child(&mut child, Duration::MAX, &mut || true).unwrap(), None);
        child.stdin = None;
        assert!(wait_for_child(&mut child, Duration::MAX, &mut || false).unwrap().unwrap().success());
    }
}
