//! A decorator that would have no effect is an error.

use super::check;

const MODEL: &str = "
class Counter(Model):
    def next(self):
        return 1
";

const WRAPPER: &str = "
import functools
def logged(function):
    return functools.wraps(function)(lambda *arguments: function(*arguments))
";

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_misplaced_decorator_is_refused() {
    for (rest, reason) in [
        ("@invariant\ndef small(it): return False", "`small` would never be checked"),
        ("class Part:\n @invariant\n def small(self): return False", "`Part.small` would never be checked"),
        ("    @invariant\n    def small(self): return False\n    def small(self): pass", "would never be checked"),
        ("    @property\n    @invariant\n    def small(self): return False", "would never be checked"),
        ("    @classmethod\n    @invariant\n    def small(cls): return False", "would never be checked"),
        ("    @invariant\n    @property\n    def small(self): return False", "goes on a plain function"),
        ("    @invariant\n    def small(self, limit): return False", "must take `self`"),
        ("    @invariant\n    def small(self): yield 'too large'", "must return True or False"),
        ("    @invariant\n    def small(self): return False, 'too large'", "must return True or False"),
        ("    @invariant\n    async def small(self): return False", "is async"),
        ("    @rule\n    def holds(self, history): yield 'no'", "not on the method `Counter.holds`"),
        ("    @operation\n    def add(self): pass", "not on the method `Counter.add`"),
        ("@rule\nclass Holds: pass", "goes on a plain function"),
        ("@rule(True)\ndef holds(history): yield 'no'", "only named options"),
        ("@rule\ndef holds(history): yield 'no'\n@rule\ndef holds(history): pass", "`holds` is declared twice"),
        ("@rule\ndef holds(history): pass\ndef holds(history): yield 'no'", "`holds` is defined again"),
        ("@rule\n@invariant\ndef holds(history): pass", "can have only one"),
        ("rule(eventually=True)\ndef holds(history): yield 'no'", "decorates nothing"),
        ("@operation\ndef next(c): pass\n@operation\ndef next(c): pass", "`next` is declared twice"),
        ("@logged\n@operation\ndef next(c): pass", "put `@operation` on top"),
        ("@operation\ndef nextt(c): pass", "no method `nextt` (it has `next`)"),
        ("@operation(modeled=False)\ndef next(c): pass", "would check nothing"),
        ("    def __init__(self): invariant(lambda self: False)", "comes too late"),
    ] {
        check(&format!("{WRAPPER}{MODEL}{rest}"), &["next; nil; 1"]).expect(2).says(&[reason]);
    }
    let without_model = "class Counter:\n @invariant\n def small(self): return False\n@rule\ndef holds(history): pass";
    check(without_model, &["next; nil; 1"]).expect(2).says(&["no subclass of `Model`"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_decorator_that_can_have_its_effect_has_it() {
    let replaced = "    @invariant\n    def small(self): return True\n\
                    class Strict(Counter):\n    @invariant\n    def small(self): return False";
    for rest in [
        "    @invariant()\n    def small(self): return False",
        "    @logged\n    @invariant\n    def small(self): return False",
        "    @invariant\n    def small(self): return False\nclass Child(Counter): pass",
        replaced,
        "@rule()\n@logged\ndef small(history): yield 'no'",
    ] {
        check(&format!("{WRAPPER}{MODEL}{rest}"), &["next; nil; 1"]).expect(1).says(&["`small`"]);
    }
}
