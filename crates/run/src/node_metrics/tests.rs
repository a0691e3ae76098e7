use crate::node_metrics::exposition::Exposition;
use crate::node_metrics::request::read_response;
use crate::node_metrics::selector::SeriesSelector;

const ANSWER: &str = r#"# HELP requests All of them.
# TYPE requests counter
requests{code="200",path="/a\"},\\\n"} 7 1700000000000
requests{code="500",} 2e1
requests { code = "503" } 1 # {trace="x"} 1
requests{code="504 1000
# TYPE keys_total gauge
keys_total -3
untyped_total 4
# TYPE sync_seconds histogram
sync_seconds_bucket{le="+Inf"} 5
sync_seconds_sum 0.5
# TYPE pause summary
pause{quantile="0.5"} NaN
pause{quantile="1"} 0.25
query{db="a",quantile="0.99"} 0.3
query{db="b",quantile="0.99"} 0.4
get_p99_ms{db="a"} 3
get_p99_ms{db="b"} 4
# TYPE size histogram
size_bucket{db="a",le="1"} 1
size_bucket{db="a",le="+Inf"} 2
size_bucket{db="b",le="1"} 10
size_bucket{db="b",le="+Inf"} 20
"#;

fn read(selector: &str) -> String {
    let exposition = Exposition::parse(ANSWER).unwrap();
    let selector = SeriesSelector::parse(selector).unwrap();
    exposition.value(&selector).map_or_else(|| exposition.hint(&selector), |value| format!("{value:?}"))
}

#[test]
fn the_series_that_match_are_summed() {
    assert_eq!(read("requests"), "Counter(28.0)");
    assert_eq!(read("requests{code=~'5..'}"), "Counter(21.0)");
    assert_eq!(read("requests{code!~'5', code!='503', path=''}"), "Counter(20.0)");
    assert_eq!(read(r#"requests{path="/a\"},\\\n"}"#), "Counter(7.0)");
}

#[test]
fn quantiles_and_buckets_with_different_bounds_are_not_summed() {
    let objection =
        |what, example| format!("it matches {what}, which cannot be added up; choose one, like `{example}`");
    assert_eq!(read("pause"), objection("2 quantiles", r#"pause{quantile="1"}"#));
    assert_eq!(read("query{quantile='0.99'}"), objection("2 quantiles", r#"query{db="b",quantile="0.99"}"#));
    assert_eq!(read("get_p99_ms"), objection("2 quantiles", r#"get_p99_ms{db="b"}"#));
    assert_eq!(read("size_bucket"), objection("4 buckets", r#"size_bucket{db="b",le="+Inf"}"#));
    assert_eq!(read(r#"query{db="b",quantile="0.99"}"#), "Gauge(0.4)");
    assert_eq!(read("size_bucket{le='1'}"), "Counter(11.0)");
}

#[test]
fn the_declared_type_comes_before_the_name() {
    assert_eq!(read("keys_total"), "Gauge(-3.0)");
    assert_eq!(read("untyped_total"), "Counter(4.0)");
    assert_eq!(read("sync_seconds_bucket{le='+Inf'}"), "Counter(5.0)");
    assert_eq!(read("pause{quantile='1'}"), "Gauge(0.25)");
}

#[test]
fn a_missing_series_gets_a_hint() {
    assert_eq!(read("reqests"), "did you mean `requests`?");
    assert_eq!(read("sync_seconds"), "did you mean `sync_seconds_bucket` or `sync_seconds_sum`?");
    assert_eq!(read("keys_total{db='0'}"), "the labels differ, as in `keys_total -3`");
    assert_eq!(read("pause{quantile='0.5'}"), "its value is not a finite number");
}

#[test]
fn other_text_is_refused() {
    for selector in ["", "{a='b'}", "rate(a[1m])", "a{b=c}", "a{b='c'", "a{b='c' d='e'}", "a{b=~'('}"] {
        assert!(SeriesSelector::parse(selector).is_err(), "{selector}");
    }
    assert!(Exposition::parse("<html>\nnot found\n</html>").is_none());
    let endless = format!("HTTP/1.1 200 OK\r\n\r\n{}", "a 1\n".repeat(2 << 20));
    assert_eq!(read_response(endless.as_bytes(), false).err().unwrap(), "the answer is longer than 8 MiB");
}
