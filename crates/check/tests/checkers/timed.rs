//! Compares the checkers of files and of accounts in scenarios with their definitions.

use base::{Rng, Seed};
use check::{CheckRequest, Verdict, Workload};
use history::Outcome;
use history::import::{self, Format};

use crate::common::sample;

#[derive(Debug)]
struct Access {
    is_read: bool,
    /// What a read returns, or the number of a write. 0 stands for the initial state.
    value: u64,
    sent: u64,
    done: u64,
    outcome: Outcome,
}

/// A read returns a version that was not certainly replaced before it began.
#[test]
fn files_agree() {
    let fields = |access: &Access| match (access.is_read, access.value) {
        (false, version) => format!(r#""f":"write","value":{{"file":"a","how":"rename","version":{version}}}"#),
        (true, 0) => r#""f":"read","value":{"file":"a"}"#.to_string(),
        (true, version) => format!(r#""f":"read","value":{{"file":"a","version":{version}}}"#),
    };
    agrees("files", fields, |writes, reads| {
        reads.iter().all(|read| {
            let is_replaced = |since: u64| writes.iter().any(|write| since < write.sent && write.done < read.sent);
            match writes.iter().find(|write| write.value == read.value) {
                Some(source) => source.sent <= read.done && !is_replaced(source.done),
                None => read.value == 0 && !is_replaced(0),
            }
        })
    });
}

/// Some opening balance explains each read, and a credit of unknown outcome stays once it is seen.
#[test]
fn accounts_agree() {
    let fields = |access: &Access| {
        let (function, means) = if access.is_read {
            ("visit", r#"{"object":"bank","function":"read","account":1,"answer":"v"}"#)
        } else {
            ("submit", r#"{"object":"bank","function":"transfer","from":2,"to":1,"amount":"1"}"#)
        };
        let step = r#""step":"a step","send":["GET","/x","",""]"#;
        format!(r#""f":"{function}","value":{{{step},"took":{{"v":{}}},"means":[{means}]}}"#, access.value + 10)
    };
    agrees("scenario", fields, |writes, reads| {
        let explains = |opening: usize, read: &Access| {
            let certain = writes.iter().filter(|write| write.done < read.sent).count();
            let possible = writes.iter().filter(|write| write.sent <= read.done).count();
            (opening + certain..=opening + possible).contains(&(read.value as usize + 10))
        };
        let stays = |first: &Access, later: &Access| {
            let acknowledged = writes.iter().filter(|write| write.outcome == Outcome::Ok && write.sent <= first.done);
            let certain = writes.iter().filter(|write| write.done < later.sent);
            later.value as usize + acknowledged.count() >= first.value as usize + certain.count()
        };
        let is_kept = |first: &&Access| reads.iter().all(|later| later.sent <= first.done || stays(first, later));
        reads.iter().all(is_kept) && (0..20).any(|opening| reads.iter().all(|read| explains(opening, read)))
    });
}

/// `definition` gets the writes that may have happened, and the reads.
fn agrees(name: &str, fields: fn(&Access) -> String, definition: fn(&[&Access], &[&Access]) -> bool) {
    let workload = Workload::find(name).expect("a workload");
    let mut rng = Rng::new(Seed(0).derive(name));
    let mut valid = 0;
    let mut invalid = 0;
    let mut unknown = 0;
    for _ in sample(2_000, 1) {
        let accesses = random_accesses(&mut rng);
        let line = |(process, access): (usize, &Access)| {
            let Access { sent, done, outcome, .. } = access;
            let done = if *outcome == Outcome::Info { String::new() } else { format!(r#","done":{done}"#) };
            format!(r#"{{"process":{process},"outcome":"{outcome}","sent":{sent}{done},{}}}"#, fields(access)) + "\n"
        };
        let text: String = accesses.iter().enumerate().map(line).collect();
        let events = import::read(text.as_bytes(), Format::JsonLines).expect("a history");
        let verdict = workload.check(&events, &CheckRequest::default()).expect("a report").verdict;
        let possible = accesses.iter().filter(|access| access.outcome != Outcome::Fail);
        let (reads, writes): (Vec<_>, Vec<_>) = possible.partition(|access| access.is_read);
        assert_eq!(verdict != Verdict::Invalid, definition(&writes, &reads), "{verdict}\n{text}");
        match verdict {
            Verdict::Valid => valid += 1,
            Verdict::Invalid => invalid += 1,
            Verdict::Unknown { .. } => unknown += 1,
        }
    }
    println!("{name}: {valid} valid, {invalid} invalid, {unknown} unknown, all as the definition says");
    assert!(valid.min(invalid) > (valid + invalid + unknown) / 50, "{name} is one-sided");
}

fn random_accesses(rng: &mut Rng) -> Vec<Access> {
    let mut written = 0;
    let mut accesses = Vec::new();
    for index in 1..=rng.within(3..=7) {
        let is_read = rng.chance(0.5);
        written += u64::from(!is_read);
        let value = if is_read && rng.chance(0.3) { rng.below(written + 2) } else { written };
        let outcomes = [Outcome::Ok, Outcome::Ok, Outcome::Ok, Outcome::Info, Outcome::Fail];
        let outcome = if is_read { Outcome::Ok } else { *rng.pick(&outcomes) };
        let sent = index * 3;
        let done = if outcome == Outcome::Info { u64::MAX } else { sent + rng.within(1..=7) };
        accesses.push(Access { is_read, value, sent, done, outcome });
    }
    accesses
}
