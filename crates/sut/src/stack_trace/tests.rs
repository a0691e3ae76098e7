use super::*;

/// Compares the quotes of all traces, whose lines are joined by `|`.
#[track_caller]
fn check(log: &str, expected: &[&str]) {
    let traces = StackTrace::find_all(&Vec::from_iter(log.lines().map(String::from)));
    assert_eq!(Vec::from_iter(traces.iter().map(|trace| trace.quote().join("|"))), expected);
}

#[test]
fn python_prints_the_innermost_frame_last() {
    check(
        "Traceback (most recent call last):\n  File \"a\", line 9, in main\n    f()\n  File \"a\", line 2, in f\nKeyError",
        &["KeyError|  File \"a\", line 2, in f|  File \"a\", line 9, in main"],
    );
}

#[test]
fn pythons_faulthandler_prints_it_first() {
    check(
        "Aborted\n\nCurrent thread 0x1 (most recent call first):\n  File \"a\", line 2 in f\n  File \"a\", line 9 in main",
        &["Aborted|  File \"a\", line 2 in f|  File \"a\", line 9 in main"],
    );
}

#[test]
fn go_is_quoted_without_its_runtime_and_other_goroutines() {
    check(
        "panic: torn\n\ngoroutine 1 [running]:\npanic({0x1})\n\tpanic.go:7 +0x1\nmain.f()\n\ta.go:3 +0x2\n\n\
         goroutine 2 [sleep]:\nmain.idle()\n\ta.go:9",
        &["panic: torn|  main.f() at a.go:3"],
    );
    check(r#"{"level":"fatal","stacktrace":"main.f\n\ta.go:3"}"#, &["  main.f at a.go:3"]);
}

#[test]
fn java_and_ruby_are_quoted_with_the_root_cause() {
    check(
        "Outer\n\tat a\nCaused by: Middle\n\tat b\n\t... 1 more\nCaused by: Root\n\tat c\n\t... 2 more",
        &["Outer|  at a|Caused by: Root|  at c"],
    );
    check(
        "a:1:in 'f': outer\n\tfrom a:2\na:3:in 'g': root\n\tfrom a:4",
        &["a:1:in 'f': outer|  from a:2|a:3:in 'g': root|  from a:4"],
    );
}

#[test]
fn native_stacks_are_found() {
    check(
        "torn\nstack backtrace:\n   0: core::panicking::panic_fmt\n   1: db::f\n       at a.rs:3\n   2: db::main",
        &["torn|  db::f at a.rs:3|  db::main"],
    );
    for frame in ["#0 0x1 in f a.cc:3", "0# f() at a.cc:3", "@     0x1 f()", "./db(f+0x1)[0x2]"] {
        check(&format!("torn\n{frame}"), &[&format!("torn|  {frame}")]);
    }
}

#[test]
fn erlang_has_two_formats() {
    check("badarg\n  in function  a:f/1\n  in call from a:g/0", &["badarg|  in function  a:f/1|  in call from a:g/0"]);
    check("** {badarg,\n  [{a,f,1,\n    [{line,7}]}]}", &["** {badarg,|  [{a,f,1,[{line,7}]}]}"]);
}

#[test]
fn separate_errors_stay_apart_and_deep_stacks_are_cut() {
    let log = format!("One\n    at f\nTwo\n{}", "    at g\n".repeat(50));
    check(&log, &["One|  at f", &format!("Two{}", "|  at g".repeat(MAX_FRAMES))]);
    check("at noon\nfrom n1: hello\n12: ready\n{\"stack\": \"tcp\"}", &[]);
}
