use serde_json::{Value, json};

use super::proxy::LinkProxy;
use super::routes::ProxyCall;
use super::settings::ProxyLink;
use crate::http::Request;

fn proxies() -> [LinkProxy; 1] {
    let link = ProxyLink { name: "pg".into(), target: "db".into(), from: None, port: Some("5432".into()) };
    [LinkProxy::new(link)]
}

/// Sends `METHOD PATH BODY` while the commands 1 and 2 run, and returns the status and the body.
fn send(proxies: &mut [LinkProxy], line: &str, headers: &[(&str, &str)]) -> (u16, Value) {
    let mut words = line.splitn(3, ' ').map(String::from);
    let request = Request {
        method: words.next().unwrap(),
        path: words.next().unwrap(),
        body: words.next().unwrap_or_default().into_bytes(),
        headers: headers.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        ..Request::default()
    };
    let nodes = json!([{ "name": "db", "host": "db" }]);
    let answer = ProxyCall { request: &request, nodes: &nodes, owners: &[1, 2] }.answer(proxies);
    let response = answer.unwrap_or_else(|error| error.to_response());
    (response.status, serde_json::from_slice(&response.body).unwrap())
}

#[test]
fn a_toxic_has_defaults_and_an_update_keeps_what_it_leaves_out() {
    let mut proxies = proxies();
    let mut send = |line| send(&mut proxies, line, &[]);
    let add = r#"POST /proxies/pg/toxics {"type": "latency", "attributes": {"latency": 9}}"#;
    assert_eq!(send(add).0, 200);
    assert_eq!(send(add).0, 409);
    let toxic = json!({
        "name": "latency_downstream",
        "type": "latency",
        "stream": "downstream",
        "toxicity": 1.0,
        "attributes": { "latency": 9, "jitter": 2 },
    });
    assert_eq!(send(r#"PATCH /proxies/pg/toxics/latency%5Fdownstream {"attributes": {"jitter": 2}}"#), (200, toxic));
    assert_eq!(send("POST /reset").0, 204);
    assert_eq!(send("GET /proxies/pg/toxics"), (200, json!([])));
}

#[test]
fn what_is_not_supported_is_named_and_changes_nothing() {
    let mut proxies = proxies();
    for (line, status, named) in [
        (r#"POST /proxies/pg/toxics {"type": "slicer"}"#, 400, "`slicer`"),
        (r#"POST /proxies/pg/toxics {"type": "timeout", "toxicity": 0.5}"#, 400, "`toxicity`"),
        (r#"POST /proxies/pg/toxics {"type": "timeout", "stream": "both"}"#, 400, "`both`"),
        (r#"POST /proxies/pg/toxics {"type": "timeout", "attributes": {"rate": 1}}"#, 400, "`rate`"),
        (r#"POST /proxies/pg/toxics {"type": "timeout", "attributes": {"timeout": -1}}"#, 400, "`-1`"),
        (r#"POST /proxies/pg {"enabled": false, "upstream": "other:1"}"#, 400, "`upstream`"),
        (r#"POST /populate [{"name": "pg", "enabled": false}, {"name": "other"}]"#, 400, "`other`"),
        ("GET /proxies/other", 404, "`other`"),
        ("GET /metrics", 404, "`GET /metrics`"),
    ] {
        let (answered, body) = send(&mut proxies, line, &[]);
        assert!(answered == status && body["error"].to_string().contains(named), "{line}: {body}");
    }
    for browser in [("User-Agent", "Mozilla/5.0"), ("Origin", "null")] {
        assert_eq!(send(&mut proxies, "DELETE /proxies/pg", &[browser]).0, 403);
    }
    assert!(proxies[0].effects().is_empty());
}

#[test]
fn a_proxy_that_is_created_again_keeps_the_upstream_of_the_plan() {
    let mut proxies = proxies();
    send(&mut proxies, "DELETE /proxies/pg", &[]);
    assert_eq!(send(&mut proxies, "GET /proxies", &[]), (200, json!({})));
    let (status, proxy) = send(&mut proxies, r#"POST /proxies {"name": "pg", "upstream": "other:1"}"#, &[]);
    assert_eq!((status, &proxy["upstream"], &proxy["enabled"]), (201, &json!("db:5432"), &json!(true)));
}

#[test]
fn changes_end_with_the_last_command_that_may_have_made_them() {
    let mut proxies = proxies();
    send(&mut proxies, r#"POST /proxies/pg/toxics {"type": "timeout"}"#, &[]);
    send(&mut proxies, r#"POST /proxies/pg {"enabled": false}"#, &[]);
    for (command, effects_left) in [(1, 2), (2, 0)] {
        proxies[0].release(command);
        assert_eq!(proxies[0].effects().len(), effects_left);
    }
}
