//! Tests client templates: the requests that they render, how responses are classified, and the
//! diagnostics for wrong templates.

use expect_test::{Expect, expect};
use history::Outcome;
use plan::Document;
use proto::client::{Client, Effect, Effects};
use proto::{Target, Token};

use crate::http::http_client::HttpClient;

use super::*;

/// The templates of a plan's `[client]`, and what is wrong with them when registers are used.
fn read(client: &str) -> (Templates, String) {
    let document = Document::parse("my.toml", &format!("[client]\n{client}\n")).expect("TOML");
    let functions = Templates::from_plan(&document.root().section("client")).functions();
    read_for(client, "register", &functions)
}

/// The same when these functions of an object are invoked.
fn read_for(client: &str, object: &str, functions: &[Function]) -> (Templates, String) {
    let document = Document::parse("my.toml", &format!("[client]\n{client}\n")).expect("TOML");
    let section = document.root().section("client");
    let templates = Templates::from_plan(&section);
    templates.check(&section, object, functions, false);
    let quoted = document.finish().err().unwrap_or_else(|| document.warnings());
    (templates, quoted.list.iter().map(|it| format!("{}; {}\n", it.message, it.help)).collect())
}

#[track_caller]
fn sent(client: &str, request: Request, expected: Expect) {
    let (templates, quoted) = read(client);
    assert_eq!(quoted, "");
    let mut buffer = Vec::new();
    let hosts = vec!["localhost:80".to_string()];
    TemplateExchange::new(templates, hosts, "r-".into()).put_request(NodeId(0), &request, &mut buffer);
    expected.assert_eq(&String::from_utf8(buffer).expect("text").replace('\r', ""));
}

#[test]
fn requests_are_as_the_plan_has_them() {
    sent(
        "put = { request = 'put /kv/{key} HTTP/1.1', body = '{value}' }",
        Request::write(3, 42),
        expect![[r#"
            PUT /kv/r-3 HTTP/1.1
            Host: localhost:80
            Content-Length: 2

            42"#]],
    );
    sent(
        r#"cas = { request = "PUT /kv/{key}", body = '{"v": {value}}', headers = ["host: store", "If-Match:{expected}"] }"#,
        Request::cas(3, 41, 42),
        expect![[r#"
            PUT /kv/r-3 HTTP/1.1
            Host: store
            If-Match: 41
            Content-Type: application/json
            Content-Length: 9

            {"v": 42}"#]],
    );
    sent(
        "get = { request = 'GET /kv?key={key}' }",
        Request::read(3),
        expect![[r#"
            GET /kv?key=r-3 HTTP/1.1
            Host: localhost:80

        "#]],
    );
}

#[test]
fn one_mistake_gives_one_message() {
    let quoted = |client: &str| read(client).1;
    expect!["`/kv/{key}` is not a request; write it like `GET /kv/{key}`, `GRPC package.Service/Method` or `WS /path`; a space in the path is `%20`\n"]
        .assert_eq(&quoted("get = { request = '/kv/{key}' }"));
    expect!["`value` is not a JSON pointer; write `/value`\n"]
        .assert_eq(&quoted("get = { request = 'GET /{key}', json = 'value' }"));
    expect!["`$.a.b` is not a JSON pointer; write `/a/b`\n"]
        .assert_eq(&quoted("get = { request = 'GET /{key}', json = '$.a.b' }"));
    expect![[r#"
        answers to `HEAD` have no body, so no value can be read; use `GET`
    "#]]
    .assert_eq(&quoted("get = { request = 'HEAD /{key}' }"));
    expect!["`Accept` is not a header; write it like `Accept: text/plain`\n"]
        .assert_eq(&quoted("get = { request = 'GET /{key}', headers = ['Accept'] }"));
    expect![[r#"
        `Content-Length` is set by assize; leave it out
    "#]]
    .assert_eq(&quoted("put = { request = 'PUT /{key}', body = '{value}', headers = ['Content-Length: 1'] }"));
    expect![[r#"
        `client.put.body` begins like JSON and is none: EOF while parsing an object; look at its brackets, commas and quotes; it is sent as it is
    "#]].assert_eq(&quoted("put = { request = 'PUT /{key}', body = '{\"v\": {value}' }"));
    expect![[r#"
        unknown placeholder `{keys}`; did you mean `{key}`?
    "#]]
    .assert_eq(&quoted("get = { request = 'GET /{keys}' }"));
    expect![[r#"
        `client.get` names no `{key}`, so every key is the same; write `{key}` where the key belongs
    "#]]
    .assert_eq(&quoted("get = { request = 'GET /kv' }"));
    expect![[r#"
        `client.put` names no `{value}`, so every value is the same; write `{value}` where the value belongs
    "#]]
    .assert_eq(&quoted("put = { request = 'PUT /{key}' }"));
}

#[test]
fn numbers_and_texts_are_read_alike() {
    let value = |client: &str, body: &str| {
        let exchange = TemplateExchange::new(read(client).0, vec!["h:1".into()], String::new());
        let response = Response { status: 200, body: body.into(), close: false };
        let completion = exchange.completion(&Request::read(0), &response);
        (completion.outcome == Outcome::Ok).then_some(completion.result)
    };
    let plain = "get = { request = 'GET /{key}' }";
    for body in ["42", "42\n", "42....", "\"42\"", "42.0"] {
        assert_eq!(value(plain, body), Some(42), "{body}");
    }
    for body in ["", "\n", "null", "\"\""] {
        assert_eq!(value(plain, body), Some(NIL), "{body}");
    }
    assert_eq!(value(plain, r#"{"value": 42}"#), None, "the plan does not say where the value is");
    let inside = "get = { request = 'GET /{key}', json = '/value' }";
    for body in [r#"{"value": 42}"#, r#"{"value": "42"}"#] {
        assert_eq!(value(inside, body), Some(42), "{body}");
    }
    assert_eq!(value(inside, r#"{"value": null}"#), Some(NIL));
    assert_eq!(value(inside, "oops"), None);
}

fn json(text: &str) -> Datum {
    Datum::parse(text).expect(text)
}

/// The requests for the operations on an object: a line for each.
#[test]
fn every_function_of_an_object_becomes_a_request() {
    let mut quoted = String::new();
    let mut ask = |client: &str, object, function, key, value: &str| {
        let mut exchange = TemplateExchange::new(read(client).0, vec!["h:1".into()], "r-".into()).of_process(3);
        exchange.token = 7i64.into();
        let mut buffer = Vec::new();
        exchange.put_invocation(NodeId(0), &Invocation::new(object, function, key, json(value)), &mut buffer);
        let text = String::from_utf8(buffer).expect("text");
        let (head, body) = text.split_once("\r\n\r\n").expect("a head");
        let is_json = if head.contains("application/json") { " (JSON)" } else { "" };
        quoted += &format!("{} {body}{is_json}\n", head.split(" HTTP").next().expect("a line"));
    };
    use Function::{Acquire, Commit, Dequeue, Enqueue, Poll, Release, Send, Transfer, Txn};
    ask("enqueue = { request = 'POST /q/{key}', body = '{value}' }", "queue", Enqueue, 2, "5");
    ask("dequeue = { request = 'DELETE /q/{key}?by={process}' }", "queue", Dequeue, 2, "null");
    ask("acquire = { request = 'POST /l/{key}', body = '{\"by\": {process}}' }", "lock", Acquire, 2, r#""3.0""#);
    ask("release = { request = 'DELETE /l/{key}/{token}' }", "lock", Release, 2, r#""3.0""#);
    let transfer = r#"{"from":0,"to":4,"amount":2}"#;
    ask("transfer = { request = 'POST /a/{from}/pay?to={to}&n={amount}' }", "bank", Transfer, 0, transfer);
    ask("transfer = { request = 'POST /t', body = '{value}' }", "bank", Transfer, 0, transfer);
    let txn = r#"[["append",7,12],["r",9,null]]"#;
    ask("txn = { request = 'POST /txn', body = '{value}' }", "txn", Txn, 0, txn);
    ask("txn = { request = 'POST /txn', body = '{\"steps\": {value}, \"text\": \"{value}\"}' }", "txn", Txn, 0, txn);
    ask("txn = { request = 'GET /txn?steps={value}' }", "txn", Txn, 0, r#"[["r",9,null]]"#);
    ask("send = { request = 'POST /log/{key}', body = '{value}' }", "log", Send, 0, r#"[["send",2,5]]"#);
    ask("poll = { request = 'GET /log/{key}?from={offset}' }", "log", Poll, 0, r#"[["poll",{"1":4,"2":0}]]"#);
    ask("commit = { request = 'PUT /at', body = '{value}' }", "log", Commit, 0, r#"{"1":4,"2":0}"#);
    expect![[r#"
        POST /q/r-2 5
        DELETE /q/r-2?by=3 
        POST /l/r-2 {"by": "3.0"} (JSON)
        DELETE /l/r-2/7 
        POST /a/0/pay?to=4&n=2 
        POST /t {"from":0,"to":4,"amount":2} (JSON)
        POST /txn [["append","r-7",12],["r","r-9",null]] (JSON)
        POST /txn {"steps": [["append","r-7",12],["r","r-9",null]], "text": "[[\"append\",\"r-7\",12],[\"r\",\"r-9\",null]]"} (JSON)
        GET /txn?steps=%5B%5B%22r%22%2C%22r-9%22%2Cnull%5D%5D 
        POST /log/r-2 5
        GET /log/r-1?from=4 
        PUT /at {"r-1":4,"r-2":0} (JSON)
    "#]]
    .assert_eq(&quoted);
}

/// What came of it: a line for each answer.
#[test]
fn answers_are_values_of_their_function_or_are_not_understood() {
    let mut quoted = String::new();
    let mut respond = |client: &str, (object, function, value): (&'static str, Function, &str), status, body: &str| {
        let mut exchange = TemplateExchange::new(read(client).0, vec!["h:1".into()], "r-".into());
        let response = Response { status, body: body.into(), close: false };
        let invocation = Invocation::new(object, function, 0, json(value));
        let answer = exchange.answer(&invocation, &mut Vec::new(), &response).expect("one answer is all");
        quoted += &format!("{} {} {}\n", answer.completion.outcome, answer.completion.error, answer.value());
    };
    let dequeue = ("queue", Function::Dequeue, "null");
    let plain = "dequeue = { request = 'DELETE /{key}', missing = [404], fail = [409] }";
    respond(plain, dequeue, 200, "5");
    respond(plain, dequeue, 200, r#""5""#);
    respond(plain, dequeue, 204, "");
    respond(plain, dequeue, 404, "<html>");
    respond(plain, dequeue, 409, "");
    respond(plain, dequeue, 500, "");
    respond(plain, dequeue, 200, r#"{"value":5}"#);
    let inside = "dequeue = { request = 'DELETE /{key}', json = '/a/0/value' }";
    respond(inside, dequeue, 200, r#"{"a":[{"value":5}]}"#);
    respond(inside, dequeue, 200, "{}");
    respond(inside, dequeue, 200, r#"{"a":[]}"#);
    let set = ("set", Function::Read, "null");
    respond("read = { request = 'GET /{key}' }", set, 200, r#"[1,"2"]"#);
    respond("read = { request = 'GET /{key}' }", set, 200, r#"[{"id":1}]"#);
    respond("read = { request = 'GET /{key}', items = ['/id'] }", set, 200, r#"[{"id":1}]"#);
    respond("read = { request = 'GET /{key}', missing = [404] }", ("counter", Function::Read, "null"), 404, "");
    let accounts = "read = { request = 'GET /', items = ['/id', '/euros'] }";
    respond(accounts, ("bank", Function::Read, "[0]"), 200, r#"[{"id":0,"euros":"10"}]"#);
    respond(accounts, ("bank", Function::Read, "[0]"), 200, r#"[{"id":0,"euros":10.5}]"#);
    let txn = ("txn", Function::Txn, r#"[["append",7,12],["r",9,null]]"#);
    respond("txn = { request = 'POST /' }", txn, 200, r#"[["append","r-7",[12]],["r","r-9",[1,2]]]"#);
    respond("txn = { request = 'POST /' }", txn, 200, r#"[["r","r-9",[1,2]]]"#);
    respond("generate = { request = 'POST /' }", ("ids", Function::Generate, "null"), 200, "f81d4fae-7dec");
    respond("generate = { request = 'POST /' }", ("ids", Function::Generate, "null"), 200, "<html>no</html>");
    respond(
        "acquire = { request = 'POST /', json = '/token' }",
        ("lock", Function::Acquire, "1"),
        200,
        r#"{"token":7}"#,
    );
    respond("send = { request = 'POST /{key}' }", ("log", Function::Send, r#"[["send",2,5]]"#), 200, "3");
    let poll = ("log", Function::Poll, r#"[["poll",{"1":4,"2":0}]]"#);
    respond("poll = { request = 'GET /{key}' }", poll, 200, "[[4,9]]");
    respond("poll = { request = 'GET /' }", poll, 200, r#"{"r-2":[[0,9]]}"#);
    respond("poll = { request = 'GET /' }", poll, 200, r#"{"r-3":[[0,9]]}"#);
    expect![[r#"
        ok none 5
        ok none 5
        ok none null
        ok none null
        fail precondition-failed null
        info other "`client.dequeue` was answered with status 500, which is not in its `ok`"
        info malformed "`client.dequeue`: expected a value or nothing, not `{\"value\":5}`; `json` says where in an object the value stands"
        ok none 5
        ok none null
        ok none null
        ok none [1,2]
        fail malformed "`client.read`: expected a list of values, not `[{\"id\":1}]`; `items` says where in each element the value stands"
        ok none [1]
        ok none 0
        ok none {"0":10}
        fail malformed "`client.read`: expected a whole number for each account, not `[[0,10.5]]`"
        ok none [["append",7,12],["r",9,[1,2]]]
        info malformed "`client.txn`: expected the steps of the transaction with what was read, not `[[\"r\",\"r-9\",[1,2]]]`"
        ok none "f81d4fae-7dec"
        info malformed "`client.generate`: expected an id, not `\"<html>no</html>\"`"
        ok none 7
        ok none [["send",2,[3,5]]]
        ok none [["poll",{"1":[[4,9]]}]]
        ok none [["poll",{"2":[[0,9]]}]]
        fail malformed "`client.poll`: expected a list of `[offset, value]` for each log, not `{\"r-3\":[[0,9]]}`; `json` says where in an object the value stands"
    "#]].assert_eq(&quoted);
}

#[test]
fn missing_templates_and_placeholders_are_reported() {
    let quoted = |client: &str, object: &str, functions: &[Function]| read_for(client, object, functions).1;
    let queue = [Function::Enqueue, Function::Dequeue, Function::Drain];
    expect![[r#"
        the workload invokes `enqueue`, which `[client]` does not describe; add it, like `enqueue = { request = "POST /queues/{key}", body = "{value}" }`
        the workload invokes `dequeue`, which `[client]` does not describe; add it, like `dequeue = { request = "DELETE /queues/{key}/first", missing = [404] }`
    "#]].assert_eq(&quoted("get = { request = 'GET /{key}' }", "queue", &queue));
    let one = "enqueue = { request = 'POST /q', body = '{valeu}' }\ndequeue = { request = 'POST /q/{key}' }";
    expect![[r#"
        `client.enqueue` names no `{key}`, so every key is the same; write `{key}` where the key belongs; if the system has only one, set `workload.keys = 1`
        unknown placeholder `{valeu}`, which is sent as it is; did you mean `{value}`?
    "#]].assert_eq(&quoted(one, "queue", &queue));
    expect![[r#"
        `client.transfer` names no `{amount}`, so every amount is the same; write `{amount}` where the amount belongs
    "#]]
    .assert_eq(&quoted("transfer = { request = 'POST /{from}/{to}' }", "bank", &[Function::Transfer]));
    let both = "get = { request = 'GET /{key}' }\nread = { request = 'GET /{key}' }";
    expect![[r#"
        `get` and `read` are the same function; leave out `read`
    "#]]
    .assert_eq(&quoted(both, "register", &[Function::Read]));
    for (object, function, line) in examples::EXAMPLES {
        assert_eq!(quoted(line, object, &[*function]), "", "{line}");
    }
}

/// A queue that cannot be drained is dequeued until it is empty; what was taken before an error is
/// not forgotten.
#[test]
fn a_queue_is_drained_by_dequeues() {
    let drained = |answers: &[&str]| {
        let templates = read("dequeue = { request = 'POST /{key}' }").0;
        let mut client = HttpClient::new(1, TemplateExchange::new(templates, vec!["h:1".into()], String::new()));
        let node = NodeId(0);
        let mut effects = Effects::default();
        let drain = Invocation::new("queue", Function::Drain, 0, Datum::Nil);
        client.ask(base::Time::ZERO, Token(1), &drain, Target::Leader, &mut effects);
        for (second, answer) in (1..).zip(answers) {
            let now = base::Time(second * 1_000_000_000);
            client.receive(now, node, format!("HTTP/1.1 {answer}").as_bytes(), &mut effects);
            // A write waits a moment before it uses a connection again.
            client.timer(now + std::time::Duration::from_millis(10), proto::TimerId(0), &mut effects);
        }
        let ends = effects.effects.into_iter().find_map(|effect| match effect {
            Effect::Complete(_, completion) => Some(Answer::from(completion)),
            Effect::Answer(_, answer) => Some(*answer),
            _ => None,
        });
        ends.map(|answer| format!("{} {}", answer.completion.outcome, answer.value()))
    };
    let five = "200 OK\r\nContent-Length: 1\r\n\r\n5";
    let six = "200 OK\r\nContent-Length: 1\r\n\r\n6";
    assert_eq!(drained(&[five, six]), None);
    assert_eq!(drained(&[five, six, "204 No Content\r\n\r\n"]), Some("ok [5,6]".to_string()));
    assert_eq!(drained(&["204 No Content\r\n\r\n"]), Some("ok []".to_string()));
    let refused = "500 Oops\r\nContent-Length: 0\r\n\r\n";
    assert!(drained(&[five, refused]).is_some_and(|quoted| quoted.starts_with("info")));
}

/// Followers send clients to the leader, with the same request.
#[test]
fn a_redirect_to_another_node_is_followed() {
    let invocation = |status: &str, request: &Request, target: Target| {
        let templates = read("get = { request = 'GET /{key}' }\nput = { request = 'PUT /{key}', body = '{value}' }").0;
        let hosts = vec!["127.0.0.1:1".to_string(), "127.0.0.1:2".to_string()];
        let mut client = HttpClient::new(2, TemplateExchange::new(templates, hosts, String::new()));
        let mut effects = Effects::default();
        client.ask(base::Time::ZERO, Token(1), &(*request).into(), target, &mut effects);
        let answer = format!("HTTP/1.1 {status}\r\nLocation: http://127.0.0.1:2/3\r\nContent-Length: 0\r\n\r\n");
        client.receive(base::Time(1), NodeId(0), answer.as_bytes(), &mut effects);
        let written = |effect: &Effect| matches!(effect, Effect::Write { node, .. } if *node == NodeId(1));
        let reason = effects.effects.iter().find_map(|effect| match effect {
            Effect::Answer(_, answer) => Some(answer.value().to_string()),
            _ => None,
        });
        (effects.effects.iter().any(written), reason.unwrap_or_default())
    };
    let read = Request::read(3);
    let write = Request::write(3, 4);
    let first = Target::Node(NodeId(0));
    assert!(invocation("307 Temporary Redirect", &write, first).0);
    assert!(invocation("302 Found", &read, first).0);
    let quoted = "\"`client.put` was answered with status 302, which is not in its `ok`\"".to_string();
    assert_eq!(invocation("302 Found", &write, first), (false, quoted), "it may become a GET");
    assert!(!invocation("307 Temporary Redirect", &read, Target::Only(NodeId(0))).0, "only this node was to be asked");
}

#[test]
fn a_failed_compare_and_set_is_evidence_only_if_its_precondition_failed() {
    let (templates, quoted) = read(
        r#"[client.cas]
        request = "POST /kv/{key}?from={expected}&to={value}"
        fail = [400, 409, 412, 503]
        classify = [
          { json = { "/swapped" = false }, outcome = "precondition-failed" },
          { status = [500], text = "no quorum", outcome = "fail" },
          { text = "timed out", outcome = "info" },
        ]"#,
    );
    assert_eq!(quoted, "");
    let exchange = TemplateExchange::new(templates, vec!["localhost:80".to_string()], String::new());
    let outcome = |status: u16, body: &str| {
        let bytes = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let context = http1::ResponseContext { head: false, ended: false };
        let (response, _) = http1::read_final_response(bytes.as_bytes(), context).unwrap().unwrap();
        let completion = exchange.completion(&Request::cas(0, 1, 2), &response);
        format!("{} {}", completion.outcome, completion.error)
    };
    assert_eq!([outcome(409, ""), outcome(412, "")], ["fail precondition-failed"; 2]);
    assert_eq!([outcome(400, ""), outcome(503, "")], ["fail other", "fail unavailable"]);
    assert_eq!(outcome(200, r#"{"swapped": true}"#), "ok none");
    assert_eq!(outcome(200, r#"{"swapped": false}"#), "fail precondition-failed");
    assert_eq!([outcome(500, "no quorum"), outcome(500, "oops")], ["fail other", "info other"]);
    assert_eq!(outcome(200, "request timed out"), "info other");
}
