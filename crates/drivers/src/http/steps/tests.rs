//! Tests the checks, extractions and redirects of scenario steps against canned responses.

use base::{NodeId, Time};
use proto::client::{Client, Effect, Effects};
use proto::{Target, TimerId, Token};

use super::*;
use crate::http::http_client::HttpClient;

fn step(function: Function, body: &str) -> Invocation {
    Invocation::new("scenario", function, 0, Datum::parse(body).expect("JSON"))
}

/// What comes of a step that gets these answers, and what was sent.
fn run_step(invocation: &Invocation, answers: &[&str]) -> (String, Answer) {
    let mut client = HttpClient::new(1, StepExchange::new(vec!["h:1".to_string()]));
    let mut effects = Effects::default();
    client.ask(Time::ZERO, Token(1), invocation, Target::Leader, &mut effects);
    for answer in answers {
        let (head, body) = answer.split_once("\n\n").unwrap_or((answer, ""));
        let head = head.replace('\n', "\r\n");
        let answer = format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        client.receive(Time(10_000_000), NodeId(0), answer.as_bytes(), &mut effects);
        // The second request on a connection may wait for a moment.
        client.timer(Time(20_000_000), TimerId(0), &mut effects);
    }
    let ended = effects.effects.iter().find_map(|effect| match effect {
        Effect::Complete(_, completion) => Some((*completion).into()),
        Effect::Answer(_, answer) => Some((**answer).clone()),
        _ => None,
    });
    (String::from_utf8(effects.bytes).expect("text"), ended.expect("it is over"))
}

#[track_caller]
fn check(body: &str, answer: &str, expected: (history::Outcome, ErrorKind, &str)) {
    let (_, ended) = run_step(&step(Function::Submit, body), &[answer]);
    let completion = ended.completion;
    assert_eq!((completion.outcome, completion.error, &*ended.body.to_string()), expected);
}

#[test]
fn an_answer_is_taken_apart() {
    use history::Outcome::{Fail, Info, Ok};
    let send = r#"{"step": "buy: pay", "send": ["POST", "/pay", "", "x"], "refused": [409]"#;
    let take =
        r#""take": {"a": ["json", "/a/1"], "l": ["header", "X-Id"], "c": ["cookie", "sid"], "t": ["text", "[", "]"]}"#;
    check(
        &format!("{send}, {take}}}"),
        "201 Created\nx-id: 7\nSet-Cookie: sid=s1; Path=/\n\n{\"a\": [1, {\"b\": 2}]}",
        (Ok, ErrorKind::None, r#"{"took":{"a":{"b":2},"l":"7","c":"s1","t":"1, {\"b\": 2}"}}"#),
    );
    check(&format!("{send}}}"), "200 OK", (Ok, ErrorKind::None, "null"));
    check(&format!("{send}}}"), "409 Conflict\n\nsold out", (Fail, ErrorKind::Precondition, "null"));
    let wrong =
        r#"{"error-message":"`buy: pay` was answered with status 500: `oh`","error-status":500,"error-response":"oh"}"#;
    check(&format!("{send}}}"), "500 Oops\n\noh", (Info, ErrorKind::Other, wrong));
    let missing = r#"{"wrong":"expected `2` at `/a`, found `1`"}"#;
    check(&format!("{send}, \"json\": {{\"/a\": 2}}}}"), "200 OK\n\n{\"a\": 1}", (Ok, ErrorKind::Unexpected, missing));
    let missing = r#"{"wrong":"the answer does not contain `Hello`: it is empty"}"#;
    check(&format!("{send}, \"text\": \"Hello\"}}"), "200 OK", (Ok, ErrorKind::Unexpected, missing));
    let missing = r#"{"wrong":"there is no value at `/a` for `x`: `{}`"}"#;
    let take = r#""take": {"x": ["json", "/a"]}"#;
    check(&format!("{send}, {take}}}"), "200 OK\n\n{}", (Ok, ErrorKind::Unexpected, missing));
}

#[test]
fn json_is_searched_at_any_depth_and_in_lists() {
    let page = r#"200 OK

{"a": [{"id": 2}, {"b": {"id": 3}}], "id": 1, "tags": ["new", "hot"]}"#;
    for (fields, expected) in [
        (r#""take": {"x": ["json", "/**/id", {"match": "all"}]}"#, r#"{"x":[1,2,3]}"#),
        (r#""includes": {"/tags": "hot", "/id": 1}, "json_regex": {"/tags": "^n.w$", "/id": "^[0-9]$"}"#, "null"),
        (r#""json": {"/tags": "hot"}"#, "at `/tags`, found"),
        (r#""includes": {"/tags": "old"}"#, "at `/tags`, found"),
        (r#""json_regex": {"/id": "[a-z]"}"#, "at `/id`, found `1`"),
    ] {
        let step = step(Function::Visit, &format!(r#"{{"send": ["GET", "/", "", ""], {fields}}}"#));
        let result = run_step(&step, &[page]).1.value().to_string();
        assert!(result.contains(expected), "{fields}: {result}");
    }
}

#[test]
fn checks_polls_and_matches_read_the_answer() {
    let result = |fields: &str, answer| {
        let step = step(Function::Visit, &format!(r#"{{"send": ["GET", "/", "", ""], {fields}}}"#));
        run_step(&step, &[answer]).1.value().to_string()
    };
    let page = "200 OK\nX-Id: 7\n\n<a href=1>a</a> <a href=2>b</a>";
    for (fields, expected) in [
        (r#""take": {"a": ["css", "a", "href", {"match": "all"}]}"#, r#"{"a":["1","2"]}"#),
        (r#""take": {"a": ["css", "a", "", {"match": "random"}]}, "random": 3"#, r#"{"a":"b"}"#),
        (r#""take": {"a": ["regex", "f=(.)", {"match": 3, "default": "no"}]}"#, r#"{"a":"no"}"#),
        (r#""take": {"a": ["regex", "Id: (.)", {"in": "headers"}]}"#, r#"{"a":"7"}"#),
        (
            r#""text": ["a", "b"], "checks": [{"not_regex": ["Id"], "in": "headers"}]"#,
            "the head of the answer matches `Id`",
        ),
        (r#""within_ns": 1000000"#, "expected the answer within 1ms, not 10.0ms"),
        (r#""until": {"status": [201]}, "try": [2, 2]"#, "`until` did not hold in 2 tries: the status is 200"),
    ] {
        assert!(result(fields, page).contains(expected), "{fields}: {}", result(fields, page));
    }
    assert_eq!(result(r#""until": {"status": [200]}, "try": [1, 2]"#, "404 Not Found"), POLL_PENDING.to_string());
}

#[test]
fn redirects_are_followed_unless_the_plan_wants_them() {
    let answers = ["303 See Other\nLocation: /home\nSet-Cookie: sid=1", "200 OK\n\nHello"];
    let log_in = r#"{"send": ["POST", "/login", "Content-Type: a/b\r\n", "x"], "text": "Hello""#;
    let (sent, ended) = run_step(&step(Function::Submit, &format!("{log_in}}}")), &answers);
    assert!(sent.ends_with("GET /home HTTP/1.1\r\nHost: h:1\r\nCookie: sid=1\r\n\r\n"), "{sent}");
    assert_eq!((ended.completion.error, &*ended.body.to_string()), (ErrorKind::None, "null"));
    let wanted = r#"{"send": ["POST", "/login", "", "x"], "take": {"next": ["header", "Location"]}}"#;
    let (_, ended) = run_step(&step(Function::Submit, wanted), &answers[..1]);
    assert_eq!(ended.body.get("took").map(Datum::to_string).as_deref(), Some(r#"{"next":"/home"}"#));
}

#[test]
fn null_may_be_a_miss() {
    let take = r#"{"a": ["json", "/n", {"default": "x"}], "b": ["json", "/n", {"default": "x", "not_null": 1}]}"#;
    let step = step(Function::Visit, &format!(r#"{{"send": ["GET", "/", "", ""], "take": {take}}}"#));
    assert_eq!(run_step(&step, &["200 OK\n\n{\"n\": null}"]).1.body.to_string(), r#"{"took":{"a":null,"b":"x"}}"#);
}
