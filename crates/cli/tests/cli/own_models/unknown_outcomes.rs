//! Many unknown outcomes without a fault earn no `valid`.

use super::{run_seats, seats, seats_with};
use crate::bench::Bench;

/// What a library does with a refusal.
const RAISES: (&str, &str) = (
    "    return c.post(f\"/shows/{c.key}/tickets\", {\"seat\": seat}, refused=409)[\"ticket\"]",
    "    try:\n        return c.post(f\"/shows/{c.key}/tickets\", {\"seat\": seat}, refused=409)[\"ticket\"]\n    \
     except Refused:\n        raise OSError('duplicate seat')",
);
const EARLY_KILL: &str = "faults.at=[{at=\"100ms\", lasts=\"500ms\", kind=\"kill\", target=\"n1\"}]";
const KILL: &str = "faults.at=[{at=\"1s\", lasts=\"1s\", kind=\"kill\", target=\"n1\"}]";

/// Expects a run that is `unknown` because of this operation.
#[track_caller]
fn is_unchecked(bench: &Bench, set: &[&str], operation: &str) {
    run_seats(bench, set).expect(2).says(&["without a fault", "`Refused`"]);
    let finding = &bench.results()["findings"][0];
    assert_eq!(finding["kind"], "unchecked-outcomes", "{finding}");
    assert_eq!(finding["fields"]["operation"], operation, "{finding}");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn refusals_that_a_library_raises_are_not_checked() {
    testkit::require!(virtual time);
    let bench = seats_with(&[RAISES]);
    is_unchecked(&bench, &[], "reserve");
    is_unchecked(&bench, &["phases.load=6s", EARLY_KILL], "reserve");
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn neither_are_reads_that_raise() {
    testkit::require!(virtual time);
    let read = "@operation(reads=True)\ndef tickets(c: Client) -> object:\n";
    let raising = |error: &str| {
        let imports = "import itertools\nfrom assize_model import Fail\nCALLS = itertools.count()\n";
        seats_with(&[(read, &format!("{imports}{read}    if next(CALLS) % 4 == 1:\n        raise {error}('busy')\n"))])
    };
    is_unchecked(&raising("OSError"), &["phases.load=4s"], "tickets");
    run_seats(&raising("Fail"), &["phases.load=4s", "objectives.error_share=15%"]).expect(0);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_fault_explains_the_unknown_outcomes_that_it_causes() {
    testkit::require!(virtual time);
    // `urllib` does not say that it has sent nothing, so each call during the outage has an unknown outcome.
    let script = "
from urllib.request import urlopen
from assize_model import *
@operation(seat=unique)
def reserve(c, seat):
    urlopen(f'http://{c.host}:{c.port}/shows/{c.key}/tickets', b'{\"seat\": %d}' % seat).close()
@rule
def the_outage_was_met(history):
    if sum(op.unknown for op in history) < len(history) / 10:
        yield 'Too few outcomes are unknown.'
";
    let bench = seats();
    bench.write("seats/model.py", script);
    run_seats(&bench, &["phases.load=4s", KILL]).expect(0);
}
