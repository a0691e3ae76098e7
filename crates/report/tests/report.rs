//! Tests every report format on sample runs, including one in which every text is hostile.

mod markup;
#[path = "../examples/gallery/sample.rs"]
mod sample;

use std::collections::BTreeSet;

use expect_test::expect;
use report::{
    Check, Colour, Fault, Micros, Objective, ObjectiveStatus, ParseError, RecoveryState, RunResults, SpectrumPoint,
    Verdict,
};

#[test]
fn a_green_run_in_the_terminal() {
    expect![[r#"

        VALID · raft-kv · raft-kv, 5 nodes · loopback · seed 42
          linearizable over 60 000 operations under 4 faults; all 6 objectives met
          649 of 60 000 operations (1.08 %) failed or got no answer; the others took p50 1.31 ms, p99 803 ms

        checks and objectives
          valid  linearizable                              60 000 operations in 31.0 ms
          met    lost writes    0        none
          met    p50 latency    1.31 ms  at most 5.00 ms
          met    p90 latency    3.92 ms  at most 50.0 ms
          met    achieved rate  1 484/s  at least 1 000/s
          met    error share    1.08 %   at most 10 %
          met    recovery time  1.30 s   at most 5.00 s    after fault #1

        metrics
          operations    60 000: 59 351 ok, 380 fail, 269 info
          rate          1 500/s offered, 1 484/s achieved
          latency       p50 1.31 ms, p99 never, p99.9 never
            answered    p50 1.31 ms, p99 803 ms, p99.9 981 ms
          availability  98.91 % answered, longest gap without an ok 1.31 s at 5.0 s
          elections     3
          errors        380 no-leader, 269 timeout

        faults
                                            from   until  answered  recovered  longest gap
          #1  kill leader (n1)             5.0 s   8.0 s   89.62 %     1.30 s       1.31 s
          #2  pause random (n4)           13.0 s  15.5 s     100 %    at once      2.78 ms
          #3  partition leader (n3)       20.0 s  24.0 s   96.96 %     1.10 s       1.12 s
          #4  partition minority (n2 n5)  29.0 s  32.0 s     100 %    at once       400 ms

        notes
          links between nodes run through relays of the testbed, which drop whole frames

          report  runs/00042/report.html
          $ assize run plans/raft-kv.toml --seed 42  # repeat the schedule
          $ assize check runs/00042  # check again
    "#]]
    .assert_eq(&sample::green().to_terminal(100, Colour::Off));
}

#[test]
fn a_red_run_in_the_terminal() {
    expect![[r#"

        INVALID · raft-kv-stale-read · raft-kv, 5 nodes · loopback · seed 7
          2 of 100 keys are broken (not linearizable)
          objective missed: p90 latency never, wanted at most 50.0 ms
          objective missed: error share 17.01 %, wanted at most 10 %
          objective missed: recovery time 7.20 s, wanted at most 5.00 s
          10 208 of 60 000 operations (17.01 %) failed or got no answer; the others took
          p50 1.33 ms, p99 890 ms

        checks and objectives
          INVALID  linearizable                              60 000 operations in 31.0 ms
          met      lost writes    0        none
          met      p50 latency    1.52 ms  at most 5.00 ms
          MISSED   p90 latency    never    at most 50.0 ms   too many operations got no answer
          met      achieved rate  1 245/s  at least 1 000/s
          MISSED   error share    17.01 %  at most 10 %
          MISSED   recovery time  7.20 s   at most 5.00 s    after fault #1, #2

        metrics
          operations    60 000: 49 792 ok, 6 130 fail, 4 078 info
          rate          1 500/s offered, 1 245/s achieved
          latency       p50 1.52 ms, p99 never, p99.9 never
            answered    p50 1.33 ms, p99 890 ms, p99.9 989 ms
          availability  82.98 % answered, longest gap without an ok 7.20 s at 6.0 s
          elections     3
          errors        6 130 no-leader, 4 078 timeout

        faults
                                       from   until  answered  recovered  longest gap
          #1  partition leader (n1)   6.0 s  14.0 s   22.47 %     7.20 s       7.20 s  with #2
          #2  kill follower (n4)     10.0 s  12.0 s       0 %     7.20 s       7.20 s  with #1
          #3  pause leader (n2)      25.0 s  28.0 s   96.62 %     1.10 s       1.10 s

        problems
          critical  two values at once, key 17
            p2 wrote 8790 (9.061 s to 9.064 s) had ended before p3 wrote 8812 (9.104 s
            to 9.106 s) began: 8790 came before 8812.
            But p1 read 8790 at 9.240 s, and by then, at 9.106 s, p3 had its write of
            8812 acknowledged: 8812 came before 8790.
            Each value was written once, so 8790 cannot be both before and after 8812.
          major  slow recovery from fault 3: pause of n2
            watched from 25.0 s to the end of the load

          report  runs/0007/report.html
          $ assize run plans/raft-kv-stale-read.toml --seed 7  # repeat the schedule
          $ assize check runs/0007  # check again
    "#]]
    .assert_eq(&sample::red().to_terminal(80, Colour::Off));
}

#[test]
fn an_unknown_run_in_the_terminal() {
    expect![[r#"

        UNKNOWN · raft-kv · raft-kv, 5 nodes · loopback · seed 1
          not known whether it is linearizable: key 3: out of budget after 10 000 000
          states
          no evidence that fault #2 (partition node) took effect
          latency and rate cannot be trusted: the load generator was late: p99 3.10 ms
          (the limit is 1.00 ms)
          1 353 of 60 000 operations (2.25 %) failed or got no answer; the others took
          p50 1.28 ms, p99 609 ms

        checks and objectives
          unknown  linearizable                                           60 000 operations in 31.0 ms
          met      lost writes    0                     none
          met      p50 latency    1.30 ms               at most 5.00 ms   although the load generator was late
          met      p90 latency    3.07 ms               at most 50.0 ms   although the load generator was late
          met      achieved rate  1 466/s               at least 1 000/s  although the load generator was late
          met      error share    2.25 %                at most 10 %
          unknown  recovery time  load ended too early  at most 5.00 s    untrusted

        metrics
          operations    60 000: 58 647 ok, 822 fail, 531 info
          rate          1 500/s offered, 1 466/s achieved
          latency       p50 1.30 ms, p99 never, p99.9 never (untrusted)
            answered    p50 1.28 ms, p99 609 ms, p99.9 960 ms
          availability  97.74 % answered, longest gap without an ok 1.90 s at 8.0 s
          elections     3
          errors        822 no-leader, 531 timeout

        faults
                                     from   until  answered   recovered  longest gap
          #1  kill leader (n1)      8.0 s  11.0 s   69.93 %      1.90 s       1.90 s
          #2  partition node (n5)  41.6 s  41.9 s     100 %  load ended      2.29 ms  no evidence
          #2: n5 → n1: cut ended: no traffic

        usual causes
          The run ended early, or lacks something that the check needs.
          The check's line in the report says what is missing. Deal with the other
          findings first.

        notes
          no root: partitions of the kernel's packet filter were left out

          report  runs/0001/report.html
          $ assize run plans/raft-kv.toml --seed 1  # repeat the schedule
          $ assize check runs/0001  # check again
    "#]]
    .assert_eq(&sample::unknown().to_terminal(80, Colour::Off));
}

#[test]
fn colours_change_nothing_but_colours() {
    for (name, results) in sample::all() {
        let coloured = results.to_terminal(90, Colour::On);
        let mut plain = String::new();
        for (i, part) in coloured.split("\u{1b}[").enumerate() {
            plain.push_str(if i == 0 { part } else { part.split_once('m').unwrap().1 });
        }
        let lines = |text: &str| text.lines().map(|line| line.trim_end().to_string()).collect::<Vec<_>>();
        assert_eq!(lines(&plain), lines(&results.to_terminal(90, Colour::Off)), "{name}");
    }
}

#[test]
fn no_text_from_outside_can_steer_the_terminal() {
    let text = sample::hostile().to_terminal(80, Colour::Off);
    let steers = |c: &char| (c.is_control() && *c != '\n') || ('\u{202a}'..='\u{202e}').contains(c);
    assert_eq!(text.chars().find(steers), None);
}

#[test]
fn junit_of_an_unknown_run() {
    expect![[r##"
        <?xml version="1.0" encoding="UTF-8"?>
        <testsuites name="raft-kv" tests="10" failures="0" errors="4" time="51.200">
          <testsuite name="check" tests="1" failures="0" errors="1" time="0.031" skipped="0">
            <properties><property name="seed" value="1"/></properties>
            <testcase classname="raft-kv.seed-1-395eb098.check" name="linearizable" time="0.031"><error message="unknown: key 3: out of budget after 10 000 000 states" type="error">unknown: key 3: out of budget after 10 000 000 states

        repeat the schedule: assize run plans/raft-kv.toml --seed 1

        check again: assize check runs/0001</error></testcase>
          </testsuite>
          <testsuite name="objectives" tests="7" failures="0" errors="2" time="0.000" skipped="0">
            <properties><property name="seed" value="1"/></properties>
            <testcase classname="raft-kv.seed-1-395eb098.objectives" name="linearizable" time="0.000"><error message="unknown: unknown, wanted valid" type="error">unknown: unknown, wanted valid

        repeat the schedule: assize run plans/raft-kv.toml --seed 1

        check again: assize check runs/0001</error></testcase>
            <testcase classname="raft-kv.seed-1-395eb098.objectives" name="lost writes" time="0.000"><system-out>met: 0, wanted none</system-out></testcase>
            <testcase classname="raft-kv.seed-1-395eb098.objectives" name="p50 latency" time="0.000"><system-out>met: 1.30 ms, wanted at most 5.00 ms (although the load generator was late)</system-out></testcase>
            <testcase classname="raft-kv.seed-1-395eb098.objectives" name="p90 latency" time="0.000"><system-out>met: 3.07 ms, wanted at most 50.0 ms (although the load generator was late)</system-out></testcase>
            <testcase classname="raft-kv.seed-1-395eb098.objectives" name="achieved rate" time="0.000"><system-out>met: 1 466/s, wanted at least 1 000/s (although the load generator was late)</system-out></testcase>
            <testcase classname="raft-kv.seed-1-395eb098.objectives" name="error share" time="0.000"><system-out>met: 2.25 %, wanted at most 10 %</system-out></testcase>
            <testcase classname="raft-kv.seed-1-395eb098.objectives" name="recovery time" time="0.000"><error message="unknown: load ended too early, wanted at most 5.00 s (untrusted: the load generator was late: p99 3.10 ms (the limit is 1.00 ms))" type="error">unknown: load ended too early, wanted at most 5.00 s (untrusted: the load generator was late: p99 3.10 ms (the limit is 1.00 ms))

        repeat the schedule: assize run plans/raft-kv.toml --seed 1

        check again: assize check runs/0001</error></testcase>
          </testsuite>
          <testsuite name="faults" tests="2" failures="0" errors="1" time="3.300" skipped="0">
            <properties><property name="seed" value="1"/></properties>
            <testcase classname="raft-kv.seed-1-395eb098.faults" name="#1 kill leader (n1)" time="3.000"><system-out>n1 is gone: process 4711 killed (signal 9)</system-out></testcase>
            <testcase classname="raft-kv.seed-1-395eb098.faults" name="#2 partition node (n5)" time="0.300"><error message="no evidence that it took effect" type="error">no evidence that it took effect
        n5 → n1: cut ended: no traffic

        repeat the schedule: assize run plans/raft-kv.toml --seed 1

        check again: assize check runs/0001</error></testcase>
          </testsuite>
        </testsuites>
    "##]].assert_eq(&sample::unknown().to_junit());
}

#[test]
fn junit_is_well_formed_and_counts_right() {
    for (name, results) in sample::all() {
        let xml = results.to_junit();
        let elements = markup::elements(&xml, false).unwrap_or_else(|error| panic!("{name}: {error}"));
        let count = |element: &str| elements.iter().filter(|name| *name == element).count();
        // Results without anything else have a test for their verdict.
        let all = (results.checks.len() + results.objectives.len() + results.scope.faults.len()).max(1);
        assert_eq!(count("testcase"), all, "{name}");
        let totals = format!("tests=\"{all}\" failures=\"{}\" errors=\"{}\"", count("failure"), count("error"));
        assert!(xml.lines().nth(1).unwrap().contains(&totals), "{name}: {totals}");
    }
}

#[test]
fn junit_hides_nothing() {
    let mut results = sample::green();
    let names = |xml: String| -> Vec<String> {
        xml.split("<testcase ").skip(1).map(|test| test.split(" time=").next().unwrap().to_string()).collect()
    };
    results.objectives.push(results.objectives[0].clone());
    let mut all = names(results.to_junit());
    results.seed += 1;
    all.extend(names(results.to_junit()));
    results.reproduction.plan += "\n[load]\nrate = '5/s'";
    all.extend(names(results.to_junit()));
    assert_eq!(BTreeSet::from_iter(&all).len(), all.len(), "{all:?}");

    results.reasons = vec!["cut short\u{0}\u{ffff}".into()];
    results.conclude();
    results.scope.left_out.push(Default::default());
    let xml = results.to_junit();
    assert!(
        xml.contains("name=\"verdict\" time=\"0.000\"><error message=\"unknown: cut short\u{fffd}\u{fffd}"),
        "{xml}"
    );
    let root = xml.lines().nth(1).unwrap();
    assert!(root.contains("errors=\"1\"") && !root.contains("skipped") && xml.contains("skipped=\"1\""), "{xml}");
}

#[test]
fn html_is_well_formed_whatever_it_shows() {
    let known: BTreeSet<&str> = ELEMENTS.split_whitespace().collect();
    for (name, results) in sample::all() {
        let page = results.to_html();
        let elements = markup::elements(&page, true).unwrap_or_else(|error| panic!("{name}: {error}"));
        let unknown: Vec<&String> = elements.iter().filter(|element| !known.contains(element.as_str())).collect();
        assert!(unknown.is_empty(), "{name}: {unknown:?}");
        let scripts = elements.iter().filter(|element| *element == "script").count();
        assert_eq!(scripts, if results.performance.series.windows.is_empty() { 0 } else { 2 }, "{name}");
    }
}

/// What a report is made of.
const ELEMENTS: &str = "html head meta title style body main header section article figure figcaption p h1 h2 h3 b i em small span div pre details summary \
    code ul ol li dl dt dd table thead tbody tr th td svg line path rect img script nav a";

#[test]
fn a_hostile_text_is_shown_and_not_run() {
    let page = sample::hostile().to_html();
    assert!(!page.contains("<script>alert") && !page.contains("</script><b>"), "it got through as it is");
    let data = page.split_once("id=\"data\">").unwrap().1.split_once("</script>").unwrap().0;
    let data: serde_json::Value = serde_json::from_str(data).expect("the script's data is whole");
    assert!(data["faults"][0][2].as_str().unwrap().contains("</script><script>alert"));
    assert!(page.contains("&lt;script&gt;alert(&#39;x&#39;)"), "it is not shown");
    assert!(!page.contains('\u{1b}') && !page.contains('\u{202e}'));
}

#[test]
fn html_fetches_nothing() {
    for (name, results) in sample::all() {
        let page = results.to_html().replace("href=\"#", "");
        for reference in ["href=", "url(", "@import", "<link", "fetch(", "src=\"http", "//cdn"] {
            assert!(!page.contains(reference), "{name} has `{reference}`");
        }
        let sources = page.matches(" src=\"").count();
        assert_eq!(sources, page.matches(" src=\"data:image/svg+xml;").count(), "{name}");
        assert!(page.len() < 150_000, "{name} has {} bytes", page.len());
    }
}

#[test]
fn odd_numbers_are_shown_somehow() {
    for odd in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, f64::MAX, -1.0, 0.0, f64::MIN_POSITIVE] {
        let mut results = sample::red();
        let window = &mut results.performance.series.windows[0];
        window.start = odd;
        window.seconds = odd;
        window.p50_us = Some(Micros::Finite(odd));
        results.performance.series.windows[9].asked = u64::MAX;
        results.extras.spectrum[0] = SpectrumPoint { quantile: odd, latency_us: Micros::Finite(odd) };
        (results.scope.faults[0].start, results.scope.faults[1].end) = (odd, odd);
        results.scope.faults[0].recovery.as_mut().unwrap().seconds = Some(odd);
        (results.load.rate.asked, results.load.rate.achieved, results.load.availability) = (odd, odd, Some(odd));
        (results.info.seconds, results.load.load_start, results.performance.leaders[1].at) = (odd, odd, odd);
        assert!(markup::elements(&results.to_html(), true).is_ok(), "html of {odd}");
        assert!(markup::elements(&results.to_junit(), false).is_ok(), "junit of {odd}");
        assert!(results.to_terminal(80, Colour::Off).contains("INVALID"), "terminal of {odd}");
    }
}

#[test]
fn html_says_the_verdict_before_anything_else_and_what_a_reader_looks_for() {
    let page = sample::red().to_html();
    let places: Vec<usize> =
        ["<h1>Invalid</h1>", "id=\"objectives\"", "id=\"problems\"", "class=\"picture\"", "id=\"time\""]
            .map(|part| page.find(part).unwrap_or_else(|| panic!("{part} is missing")))
            .to_vec();
    assert!(places.is_sorted(), "{places:?}");
    for part in [
        "id=\"faults\"",
        "id=\"spectrum\"",
        "id=\"outcomes\"",
        "id=\"plan\"",
        "id=\"repeat\"",
        "seed",
        "EPYC",
        "8790 cannot be both",
    ] {
        assert!(page.contains(part), "{part} is missing");
    }
}

#[test]
fn results_read_back_are_the_same() {
    for (name, results) in sample::all() {
        let text = results.to_json();
        let again = RunResults::from_json(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(again.to_json() == text && again == results, "{name} is not the same");
    }
}

#[test]
fn the_parts_of_the_results_are_not_nested_in_the_file() {
    let text = RunResults::default().to_json();
    let keys = text.lines().filter_map(|line| Some(line.strip_prefix("  \"")?.split_once('"')?.0));
    let expected = "format verdict reasons exit_code seed trusted untrusted_because run name folder system testbed \
        nodes started seconds load_start load_seconds operations elections rate latency_us service_us lateness_us \
        availability longest_gap checks objectives faults left_out findings problems anomalies timeline messages \
        functions steps scenarios errors leaders series resources stress trends nodes_over_time spectrum notes \
        repeat versions machine plan";
    assert_eq!(Vec::from_iter(keys).join(" "), expected);
}

#[test]
fn results_have_the_promised_fields() {
    let value: serde_json::Value = serde_json::from_str(&sample::unknown().to_json()).unwrap();
    for pointer in
        ["/format", "/seed", "/exit_code", "/elections", "/operations/ok", "/operations/fail", "/operations/info"]
    {
        assert!(value.pointer(pointer).is_some_and(|value| value.is_u64()), "{pointer}");
    }
    for pointer in ["/rate/asked", "/rate/achieved", "/latency_us/p50", "/faults/0/start", "/faults/0/recovery/seconds"]
    {
        assert!(value.pointer(pointer).is_some_and(|value| value.is_number()), "{pointer}");
    }
    assert_eq!(value["latency_us"]["p99"], "never");
    assert_eq!(value["verdict"], "unknown");
    assert_eq!(value["trusted"], false);
    assert_eq!(value["objectives"][0]["standing"], "unknown");
    assert_eq!(value["faults"][0]["evidence"][0], "n1 is gone: process 4711 killed (signal 9)");
}

#[test]
fn an_older_file_is_read_and_a_newer_one_refused_with_a_hint() {
    let old =
        RunResults::from_json(r#"{"format": 1, "verdict": "valid", "seed": 7, "some_field_of_then": true}"#).unwrap();
    assert_eq!((old.verdict, old.seed, old.trust.trusted), (Verdict::Valid, 7, false));
    assert_eq!(RunResults::from_json(r#"{"format": 99}"#).unwrap_err(), ParseError::Newer(99));
    assert!(
        RunResults::from_json("[]").is_err() && RunResults::from_json(r#"{"latency_us": {"p99": "soon"}}"#).is_err()
    );
}

#[test]
fn the_worst_decides() {
    use {
        ObjectiveStatus::{Met, Missed},
        Verdict::{Invalid, Valid},
    };
    // check, objective, fault proven: verdict, exit code
    let table = [
        (Valid, Met, true, Valid, 0),
        (Valid, ObjectiveStatus::Unknown, true, Valid, 2),
        (Valid, Missed, true, Valid, 1),
        (Valid, Met, false, Verdict::Unknown, 2),
        (Verdict::Unknown, Met, true, Verdict::Unknown, 2),
        (Verdict::Unknown, Missed, true, Verdict::Unknown, 1),
        (Invalid, Met, true, Invalid, 1),
        (Invalid, ObjectiveStatus::Unknown, false, Invalid, 1),
    ];
    for (check, standing, proven, verdict, exit_code) in table {
        let mut results = RunResults::default();
        results.checks.push(Check { model: "linearizable".into(), verdict: check, ..Check::default() });
        results.objectives.push(Objective { standing, ..Objective::default() });
        results.scope.faults.push(Fault { proven, ..Fault::default() });
        results.conclude();
        assert_eq!((results.verdict, results.exit_code), (verdict, exit_code), "{check:?} {standing:?} {proven}");
        assert_eq!(results.reasons.is_empty(), exit_code == 0, "{:?}", results.reasons);
    }
}

#[test]
fn nothing_checked_or_a_reason_given_is_never_valid() {
    let mut nothing = RunResults::default();
    nothing.conclude();
    assert_eq!(
        (nothing.verdict, nothing.exit_code, nothing.reasons[0].as_str()),
        (Verdict::Unknown, 2, "nothing was checked")
    );
    let valid = Check { model: "linearizable".into(), verdict: Verdict::Valid, ..Check::default() };
    let mut results = RunResults::default();
    results.checks = vec![valid];
    results.reasons = vec!["no write was ever ok".into()];
    results.conclude();
    assert_eq!((results.verdict, results.exit_code), (Verdict::Unknown, 2));
}

#[test]
fn what_was_measured_reaches_the_faults() {
    let results = sample::red();
    let recovery = results.scope.faults[0].recovery.as_ref().unwrap();
    assert_eq!((recovery.state, recovery.shared_by.as_slice()), (RecoveryState::Recovered, &[1, 2][..]));
    assert_eq!(results.scope.faults[1].recovery.as_ref(), Some(recovery), "fault 2 overlaps fault 1");
    assert!((recovery.seconds.unwrap() - 7.2).abs() < 0.06, "{recovery:?}");
    let asked: u64 = results.performance.series.windows.iter().map(|window| window.asked).sum();
    assert_eq!(asked, results.load.operations.total());
}
