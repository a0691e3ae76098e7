//! `None` matches a repeated argument only for a method that never returns a value.

use super::check;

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
