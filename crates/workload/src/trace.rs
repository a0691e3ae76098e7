//! `trace`: replays the recorded requests of a real system at their original times.
//!
//! **Object**: a register per key. **Guarantee under test**: linearizability. **Anomalies**: those
//! of `register`, under the system's real load with its hot keys, bursts and value sizes.
//!
//! The trace gives the time, function, key and size of each request. The written values are
//! generated and unique, so that the history can be checked. A `delete` becomes a write, because
//! registers cannot be emptied.

use std::sync::Arc;

use history::{Function, Invocation, Request};
use plan::Table;
use plan::reference::field;

use crate::generator::WrittenKeys;
use crate::{Arrivals, Generator, Shape, Spacing, Workload};

mod read;
mod time;

/// The registry's entry.
pub static TRACE: Workload = Workload {
    name: "trace",
    object: "register",
    about: "the operations of a file, sent at the times that it gives",
    reveals: "what `register` reveals, under the load that a system really has",
    functions: &[Function::Read, Function::Write],
    options: &[
        field(
            "file",
            "a path",
            "required",
            "The trace, beside the plan or where assize is started: CSV with the columns `time,function,key,size`, with or without these names above them, or JSON \
             Lines with these fields. `time` is in seconds or as `2026-11-21T10:46:00.5Z`; `function` is `get`, `set` or what else people call them; `size` is optional. \
             The plan has no `[load]` then; `phases.load` is as long as the trace unless it is set.",
        ),
        field("speed", "a number", "1.0", "2 replays twice as fast."),
    ],
    build: |section, _| Some(Box::new(Trace::from_plan(section)?)),
};

/// How long the trace in this text takes at this speed, in seconds; `None` if it cannot be read.
pub fn length(text: &str, speed: f64) -> Option<f64> {
    let (requests, _) = read::read(text).ok()?;
    Some(requests.last()?.seconds / speed)
}

struct Trace {
    requests: Vec<Request>,
    /// When each is due, in seconds from the first.
    times: Arc<[f64]>,
    touched: WrittenKeys,
}

impl Trace {
    fn from_plan(section: &Table<'_>) -> Option<Trace> {
        let file: Option<String> = section.need("file");
        let speed = section.or_declared::<f64>(TRACE.options, "speed");
        if !(speed > 0.0 && speed.is_finite()) {
            section.error("speed", format!("`speed` is {speed}"), "choose more than 0; 1 is the trace's own speed");
            return None;
        }
        let text = section.attached("file").unwrap_or(Err("a trace cannot be read here".into()));
        let requests = text.map_err(String::from).and_then(|text| {
            read::read(text).map_err(|error| format!("`{}`, {error}", file.as_deref().unwrap_or_default()))
        });
        let requests = match requests {
            Ok((requests, skipped)) => {
                for skipped in skipped.iter().take(3) {
                    let message = format!("`{}`: {skipped}", file.as_deref().unwrap_or_default());
                    section.warning("file", message, "delete it from the trace");
                }
                requests
            }
            Err(message) => {
                // A missing setting is already reported.
                if file.is_some() {
                    section.error("file", message, "a trace has the columns `time,function,key,size`");
                }
                return None;
            }
        };
        Some(Trace {
            times: requests.iter().map(|entry| entry.seconds / speed).collect(),
            requests: requests.into_iter().map(|entry| entry.request).collect(),
            touched: WrittenKeys::default(),
        })
    }

    fn request(&mut self, index: u64) -> Request {
        let request = self.requests[(index % self.requests.len() as u64) as usize];
        if request.function == Function::Read {
            return request;
        }
        self.touched.insert(request.key);
        Request { argument: index + 1, ..request }
    }
}

impl Generator for Trace {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        self.request(index).into()
    }

    fn value_sizes(&self) -> Vec<u32> {
        self.requests.iter().map(|request| request.size).collect()
    }

    fn invokes(&self, function: Function) -> bool {
        self.requests.iter().any(|request| request.function == function)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.touched.reads()
    }

    fn arrivals(&self) -> Option<Arrivals> {
        Some(Arrivals { shape: Shape::Listed(self.times.clone()), spacing: Spacing::Even })
    }
}
