//! The simulator's inputs: saved cases, recordings and scripts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sim::explore::{Case, HistoryVerdict, Scope, SearchSubject};
use sim::{Options, Recording, Transcript, World};

use crate::input::{Target, files, with_text};

pub const CASE: Target = (|bytes| _ = case(bytes), || files("corpus/sim", ".json"));

pub const RECORDING: Target = (recording, || vec![vec![1, 2, 2, 7, 0x80, 1, 0]]);

pub const SCRIPT: Target = (script, || {
    let commands = |script: Vec<u8>| {
        let text = String::from_utf8(script).unwrap();
        let lines = text.lines().take_while(|line| *line != "----").filter(|line| !line.starts_with('#'));
        lines.flat_map(|line| [line, "\n"]).collect::<String>().into_bytes()
    };
    ["protocols", "crates/sim/testdata"].iter().flat_map(|folder| files(folder, ".txt")).map(commands).collect()
});

/// A protocol with a wall-clock limit, because a valid input may specify hours or many nodes.
struct TimeLimitedSubject<'a> {
    protocol: &'a str,
    end: Instant,
}

fn time_limited(protocol: &str) -> TimeLimitedSubject<'_> {
    TimeLimitedSubject { protocol, end: Instant::now() + Duration::from_millis(200) }
}

impl SearchSubject for TimeLimitedSubject<'_> {
    fn world(&self, case: &Case, options: Options) -> Result<World, String> {
        let end = self.end;
        let protocol = reference_system::built_in::find_protocol(self.protocol)
            .filter(|_| case.nodes < 10 && Instant::now() < end);
        // The deadline is tested at each livelock check, so make those frequent.
        let options = Options { livelock: (100, Duration::ZERO), ..options };
        let mut world = protocol.ok_or("unknown or too large")?.world(case, options)?;
        world.end_when(Arc::new(move || Instant::now() > end));
        Ok(world)
    }

    fn judge(&self, _history: &[history::Operation]) -> HistoryVerdict {
        HistoryVerdict::Holds
    }
}

fn case(bytes: &[u8]) -> Option<()> {
    let file: serde_json::Value = serde_json::from_slice(bytes).ok()?;
    let case: Case = serde_json::from_value(file["case"].clone()).ok()?;
    case.validate().ok()?;
    case.run(&time_limited(file["specimen"].as_str()?), Transcript::Kinds).ok().map(drop)
}

fn recording(bytes: &[u8]) {
    if let Ok(recording) = Recording::from_bytes(bytes) {
        assert_eq!(Recording::from_bytes(&recording.to_bytes()).unwrap().len(), recording.len());
    }
}

fn script(bytes: &[u8]) {
    let subject = time_limited("raft-kv");
    let build = |cluster: &sim::script::ClusterSpec| {
        let mut case = Case::draw(1, &Scope::default(), &subject);
        case.nodes = cluster.nodes;
        case.parameters = cluster.parameters.clone();
        subject.world(&case, cluster.options.clone())
    };
    with_text(bytes, |text| sim::script::run(text, build));
}
