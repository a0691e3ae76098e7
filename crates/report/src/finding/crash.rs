//! Tells one crash of a node from another: by the message in its log, or else by its stack.

use super::{EvidenceKind, Finding};
use crate::signature::frame;

/// A crash is known by this many frames, below those of the C library.
const TOP_FRAMES: usize = 2;
const RUNTIME_FRAMES: [&str; 10] =
    ["libc.", "_", "abort", "raise", "gsignal", "pthread_kill", "std::", "core::", "runtime.", "ld-"];
/// What a shell logs about any crash of its child.
const SHELL_MESSAGES: [&str; 2] = ["Segmentation fault", "core dumped"];

impl Finding {
    /// Sets the fields `message` and `frames` from the evidence, if its kind has them.
    pub fn with_crash_site(self) -> Finding {
        if !self.kind.fields().contains(&"frames") {
            return self;
        }
        let stack = self.evidence.iter().filter(|line| line.kind == EvidenceKind::Frame);
        let functions = stack.filter_map(|line| frame(&line.text));
        let own = functions.skip_while(|name| RUNTIME_FRAMES.iter().any(|start| name.starts_with(start)));
        let frames = Vec::from_iter(own.take(TOP_FRAMES)).join(", called by ");
        // The scan for panics gives its lines a location; the end of a log has none.
        let logged = self.evidence.iter().find(|line| !line.location.is_empty());
        let mut message = logged.map(|line| line.text.clone()).unwrap_or_default();
        if !frames.is_empty() && SHELL_MESSAGES.iter().any(|words| message.contains(words)) {
            message.clear();
        }
        self.with("message", message).with("frames", frames)
    }
}
