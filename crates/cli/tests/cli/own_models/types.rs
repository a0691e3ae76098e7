//! Arguments, answers and keys keep their types, or are refused.

use super::{check, run_seats, seats, seats_with};
use crate::bench::Bench;

/// Sends each value through a list, an answer and `earlier`. Operations, model and rule all compare by `repr`.
const ROUND_TRIP: &str = r#"
import collections, dataclasses, datetime, decimal, enum, fractions, typing, uuid
from assize_model import *

class Colour(enum.Enum):
    RED = "red"
class Level(enum.IntEnum):
    HIGH = 7
class Seat(typing.NamedTuple):
    row: str
    number: int
@dataclasses.dataclass(frozen=True)
class Price:
    seat: Seat
    amount: decimal.Decimal

VALUES = [
    ("A", (1, [2.0])), {10, 9}, frozenset({(1, 2)}), {1: "a", (2, 3): {None: b"\xff"}}, b"id", Colour.RED, Level.HIGH,
    Price(Seat("B", 2), decimal.Decimal("1.50")), True, 1, 3.0, 0.1, float("inf"), 2**70 + 1, uuid.UUID(int=5),
    datetime.datetime(2020, 1, 2, 3), datetime.timedelta(1, 2), fractions.Fraction(1, 3), collections.Counter("aab"),
    collections.deque([5]), "text", [{"a": None}],
]

def show(value):
    return f"set {sorted(value)}" if type(value) is set else repr(value)

def is_known(value):
    return show(value) in map(show, VALUES)

@operation(value=VALUES, reads=True)
def echo(c, value):
    assert is_known(value) and c.key, value
    return value

@operation(value=earlier(echo))
def again(c, value):
    assert is_known(value), value
    c.get(f"/shows/{c.key}/tickets")
    return {"007": c.key}

class Mirror(Model):
    def echo(self, value):
        return value if is_known(value) else "another type"
    def again(self, value):
        return {"007": any_value()} if is_known(value) else "another type"

@rule
def types_are_kept(history):
    for op in history:
        expected = op.args["value"] if op.name == "echo" else {"007": op.key}
        if not is_known(op.args["value"]) or show(op.result) != show(expected):
            yield "It has another type.", op
    if len({show(op.result) for op in history.of(echo)}) < len(VALUES):
        yield "A value is missing."
"#;

#[test]
#[ignore = "slow: cargo xtask test"]
fn values_reach_operations_models_and_rules_as_they_are() {
    testkit::require!(virtual time);
    let bench = seats();
    bench.write("seats/model.py", ROUND_TRIP);
    run_seats(&bench, &[]).expect(0);
    bench.assize(&["check", "runs/latest", "--model", "seats/model.py"]).expect(0);
    bench.write("other.py", &ROUND_TRIP.replace("return value if", "return (value, 1) if"));
    bench.assize(&["check", "runs/latest", "--model", "other.py"]).expect(1);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_rule_has_the_key_that_the_operation_had() {
    let bench = Bench::exclusive();
    bench.assize(&["new", "example", "seats"]).expect(0);
    bench.write("seats/model.py", ROUND_TRIP);
    run_seats(&bench, &["testbed=loopback"]).expect(0);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_set_has_no_order_and_a_made_up_id_keeps_its_type() {
    testkit::require!(virtual time);
    let bench = seats_with(&[
        ("range(1, 5)", "range(8, 12)"),
        ("[\"ticket\"]", "[\"ticket\"].encode()"),
        ("{ticket}", "{ticket.decode()}"),
        ("c.get(f\"/shows/{c.key}/tickets\")", "set(c.get(f\"/shows/{c.key}/tickets\").values())"),
        ("return self.seats", "return list(self.seats.values())"),
    ]);
    run_seats(&bench, &[]).expect(0);
    let script = std::fs::read_to_string(bench.path("seats/model.py")).unwrap();
    bench.write("other.py", &script.replace("list(self.seats.values())", "list(self.seats.values())[:1]"));
    bench.assize(&["check", "runs/latest", "--model", "other.py"]).expect(1);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn what_cannot_keep_its_type_is_refused() {
    for (values, reason) in [
        ("[(1, 2), [1, 2]]", "cannot tell (1, 2) from [1, 2]"),
        ("[{1: 0, '1': 0}]", "cannot tell the key '1'"),
        ("[object()]", "a value of the type `object`"),
    ] {
        let script = format!("@operation(it={values})\ndef put(c, it): pass\n@rule\ndef holds(history): pass");
        check(&script, &["put; 1; 1"]).expect(2).says(&[reason]);
    }
    testkit::require!(virtual time);
    let bench = seats_with(&[("return c.get(f\"/shows/{c.key}/tickets\")", "return 1j")]);
    run_seats(&bench, &[]).expect(2).says(&["a value of the type `complex`"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn answers_of_other_tools_match_as_in_python() {
    for (expression, answer, code) in [
        ("{frozenset({2, 10}), frozenset()}", "[[] [10 2]]", 0),
        ("{1, 2}", "[1 2 2]", 1),
        ("(1, 2)", "[2 1]", 1),
        ("Decimal('0.10')", "0.1", 0),
        ("Decimal('2.0')", "2", 0),
        ("Decimal('0.11')", "0.1", 1),
        ("{(1, 2): True}", "{[1 2] 1}", 0),
        ("2**70 + 1", "1180591620717411303425", 0),
        ("2**70", "1180591620717411303425", 1),
    ] {
        let script = format!("from decimal import Decimal\nclass M(Model):\n def get(self):\n  return {expression}");
        check(&script, &[&format!("get; nil; {answer}")]).expect(code);
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn the_keys_of_edn_maps_keep_their_types() {
    let script = "
class Bank(Model):
    def balance(self, accounts):
        return accounts.get(1)
@rule
def keys_are_numbers(history):
    return ['a text' for op in history if list(op.args) != [1, 'b']]
";
    check(script, &["balance; {1 5 :b 6}; 5"]).expect(0);
}
