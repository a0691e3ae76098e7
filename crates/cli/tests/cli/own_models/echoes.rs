//! `None` matches a repeated argument only for a method that never returns a value.

use super::check;
use crate::bench::Bench;

const REGISTER: &str = "
class Register(Model):
    def __init__(self):
        self.fields = {}
    def write(self, value):
        self.fields['value'] = value
    def store(self, value):
        return self.write(value)
    def flush(self, level):
        if level:
            return None
    def read(self, _=None):
        return self.fields.get('value')
    def swap(self, value):
        return self.exchange(value)
    def exchange(self, value):
        old = self.read()
        self.write(value)
        return old
    def limit(self, value):
        if value > 100:
            return 'too high'
        self.write(value)
";

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_method_without_a_value_matches_its_repeated_argument() {
    check(REGISTER, &["write; 1; 1", "store; 2; 2", "flush; 1; 1", "read; 2; 2"]).expect(0);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_method_with_a_value_does_not() {
    check(REGISTER, &["read; 3; 3", "write; 1; 1", "read; 1; 1"]).expect(1).says(&["the system: read(3) -> 3"]);
    check(REGISTER, &["swap; 3; 3"]).expect(1).says(&["the model allows: ok, no value"]);
    check(REGISTER, &["read; 3; 3", "write; 1; 1"]).expect(2).says(&["no answer to `read`"]);
    check(REGISTER, &["limit; 3; 3"]).expect(2).says(&["no answer to `limit`"]);
}

const COUNTER: &str = "
from assize_model import Model
class Counter(Model):
    def __init__(self):
        self.sum = None
    def add(self, amount):
        self.sum = (self.sum or 0) + amount
    def total(self):
        return self.sum
    def clear(self):
        self.sum = None
";

#[test]
#[ignore = "slow: cargo xtask test"]
fn the_one_value_of_a_line_is_the_result_of_a_method_without_arguments() {
    let bench = Bench::new();
    bench.write("model.py", COUNTER);
    let check = |operations: &[(&str, u32)]| {
        let line = |(time, (name, value)): (usize, &(&str, u32))| {
            let (sent, done) = (2 * time, 2 * time + 1);
            let fields = serde_json::json!({
                "process": 0, "f": name, "value": value, "outcome": "ok", "sent": sent, "done": done,
            });
            format!("{fields}\n")
        };
        bench.write("history.jsonl", &String::from_iter(operations.iter().enumerate().map(line)));
        bench.assize(&["check", "history.jsonl", "--model", "model.py"])
    };
    check(&[("add", 2), ("add", 3), ("total", 5)]).expect(0);
    check(&[("add", 2), ("add", 3), ("total", 3)]).expect(1).says(&["the model allows: 5"]);
    check(&[("total", 3), ("add", 3), ("total", 3)]).expect(1);
    check(&[("add", 2), ("clear", 2), ("total", 2)]).expect(2).says(&["TypeError"]);
}
