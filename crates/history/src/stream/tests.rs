use base::{NodeId, ProcessId, Rng, Seed};

use super::*;
use crate::agent_times::TimesWriter;
use crate::{Answer, Claim, ClockDomain, Completion, Datum, ErrorKind, Phase, Recorder, Request};

/// Records operations of three writers. Their times are up to `jitter` out of order, and all differ.
fn record_run(dir: &Path, seed: u64, jitter: u64) {
    let mut rng = Rng::new(Seed(seed));
    for writer in 0..3 {
        let mut recorder = Recorder::for_virtual_time(dir, writer, &ClockDomain::default()).unwrap();
        for index in 0..rng.below(3000) {
            let number = 3 * index + u64::from(writer);
            let sent = Time((index + rng.below(jitter + 1)) * 10_000 + number);
            let request = Request::read(rng.below(3) as u32);
            let process = ProcessId(number as u32);
            let claim = Claim { process, node: NodeId(0), request, due: sent, sent, phase: Phase::Load };
            if rng.chance(0.05) {
                recorder.never_sent(&claim);
                continue;
            }
            let slot = recorder.claim_with(&claim, &Datum::parse(&format!("[{number}]")).unwrap());
            let completion = if rng.chance(0.1) { Completion::fail(ErrorKind::Other) } else { Completion::ok(1) };
            let body = Datum::parse(&format!("\"answer {number}\"")).unwrap();
            recorder.complete_with(slot, Time(sent.0 + 5), &Answer { body, ..completion.into() });
        }
        recorder.finish().unwrap();
    }
}

fn describe(events: &Events) -> Vec<String> {
    let operations = events.operations().unwrap();
    let lines =
        operations.iter().map(|it| format!("{} {} {} {}", it.invoke.key(), it.invoke.value(), it.value(), it.error()));
    lines.collect()
}

#[test]
fn a_stream_has_the_operations_and_events_of_the_whole_history() {
    for seed in 0..6 {
        let dir = tempfile::tempdir().unwrap();
        record_run(dir.path(), seed, seed % 3 * 20);
        let history = History::open(dir.path()).unwrap();
        let stream = RecordStream::open(dir.path()).unwrap();
        assert!(stream.all().eq(history.all()), "seed {seed}");
        assert_eq!(stream.count(), history.all().count());

        let whole = describe(&recorded::events(dir.path()).unwrap());
        let mut visited = Vec::new();
        stream.visit_events(&|_| true, &mut |part| visited.extend(describe(part))).unwrap();
        assert_eq!(visited, whole, "seed {seed}");

        let (excerpt, events) = stream.excerpt(&(0..history.len()).step_by(7).collect()).unwrap();
        assert!(excerpt.iter().eq(history.iter().step_by(7)));
        assert!(describe(&events).iter().eq(whole.iter().step_by(7)));
        assert_eq!(events.count_omitted(|_| true), history.len() - excerpt.len());
    }
}

#[test]
fn the_times_of_an_agent_replace_the_widened_ones() {
    let dir = tempfile::tempdir().unwrap();
    let mut recorder = Recorder::for_virtual_time(dir.path(), 0, &ClockDomain::default()).unwrap();
    for key in 0..4 {
        let sent = Time(u64::from(key));
        let request = Request::read(key);
        let claim = Claim { process: ProcessId(key), node: NodeId(0), request, due: sent, sent, phase: Phase::Load };
        let slot = recorder.claim(&claim);
        recorder.complete(slot, Time(100), Completion::ok(1));
    }
    assert!(RecordStream::open_as_measured(dir.path()).unwrap().is_none());

    let mut times = TimesWriter::create(dir.path(), 0).unwrap();
    times.push(2, Time(20), Time(21));
    times.push(0, Time(30), Time(31));
    times.push_unmeasured(3);
    times.push(1, Time(10), Time(40));
    times.commit(Time::MAX).unwrap();
    let stream = RecordStream::open_as_measured(dir.path()).unwrap().unwrap();
    let measured = Vec::from_iter(stream.sent().map(|it| (it.request.key, it.sent.0, it.done.0)));
    assert_eq!(measured, [(1, 10, 40), (2, 20, 21), (0, 30, 31)]);
}
