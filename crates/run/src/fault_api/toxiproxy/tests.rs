use serde_json::{Value, json};

use super::link::{NodeViews, ProxyLink};
use super::proxy::LinkProxy;
use super::routes::ProxyCall;
use super::separation::ProxyPorts;
use crate::fault_api::http::Request;

fn proxies() -> Vec<LinkProxy> {
    let link = ProxyLink { name: "pg".into(), target: "db".into(), port: Some("5432".into()), ..ProxyLink::default() };
    vec![LinkProxy::from_plan(link)]
}

/// Sends `METHOD PATH BODY` while the commands 1 and 2 run, and returns the status and the body.
fn send(proxies: &mut Vec<LinkProxy>, line: &str, headers: &[(&str, &str)]) -> (u16, Value) {
    send_from(json!([{ "name": "db", "host": "127.0.0.1", "ports": { "sql": 40000 } }]), proxies, line, headers)
}

fn view_of_services() -> Value {
    json!([{ "name": "db", "host": "db", "ports": { "sql": 5432 } }])
}

fn send_from(of_caller: Value, proxies: &mut Vec<LinkProxy>, line: &str, headers: &[(&str, &str)]) -> (u16, Value) {
    let mut words = line.splitn(3, ' ').map(String::from);
    let request = Request {
        method: words.next().unwrap(),
        path: words.next().unwrap(),
        body: words.next().unwrap_or_default().into_bytes(),
        headers: headers.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        ..Request::default()
    };
    let nodes = NodeViews { of_caller, of_services: view_of_services() };
    let ports = ProxyPorts { nodes: &nodes, open_alias: &|_, _, _| Ok(()) };
    let answer =
        ProxyCall { request: &request, nodes: &nodes, ports, allows_any_link: true, owners: &[1, 2] }.answer(proxies);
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
        (r#"POST /proxies/pg/toxics {"type": "custom"}"#, 400, "`custom`"),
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
fn listen_leads_into_the_run_whatever_was_requested() {
    let mut proxies = proxies();
    let mut send = |line| send(&mut proxies, line, &[]);
    let create = r#"POST /proxies {"Name": "pg", "LISTEN": "127.0.0.1:1", "upstream": "other:1"}"#;
    let (_, proxy) = send(create);
    assert_eq!([&proxy["listen"], &proxy["upstream"]], ["127.0.0.1:40000", "other:1"]);
    assert_eq!(send(create).0, 409);
    assert_eq!(send(r#"POST /proxies {"name": "unpublished", "upstream": "db:80"}"#).1["listen"], "127.0.0.1:0");
}

#[test]
fn a_further_proxy_of_a_link_gets_its_own_port() {
    let mut proxies = proxies();
    for (line, listen) in [
        (r#"POST /proxies {"name": "first", "upstream": "db:5432"}"#, Some("db:5432")),
        (r#"POST /proxies {"name": "second", "upstream": "db:5432"}"#, Some("db:61001")),
        ("GET /proxies/pg", Some("db:61002")),
        ("DELETE /proxies/first", None),
        (r#"POST /proxies/second {"enabled": false}"#, Some("db:61001")),
        ("DELETE /proxies/second", None),
        (r#"POST /proxies {"name": "third", "upstream": "db:5432"}"#, Some("db:5432")),
        (r#"POST /proxies {"name": "fourth", "upstream": "db:5432"}"#, Some("db:61001")),
    ] {
        assert_eq!(send_from(view_of_services(), &mut proxies, line, &[]).1["listen"].as_str(), listen, "{line}");
    }
    assert_eq!(proxies.iter().flat_map(LinkProxy::effects).count(), 0);
}

#[test]
fn no_proxy_breaks_another_one_of_a_published_port() {
    let mut proxies = proxies();
    for (line, status, effects) in [
        ("DELETE /proxies/pg", 204, 1),
        (r#"POST /proxies {"name": "next", "upstream": "127.0.0.1:40000"}"#, 201, 0),
        (r#"POST /proxies {"name": "pg"}"#, 201, 0),
        (r#"POST /proxies/pg {"Enabled": false}"#, 400, 0),
        ("DELETE /proxies/next", 204, 0),
        (r#"POST /proxies/pg {"Enabled": false}"#, 200, 1),
    ] {
        assert_eq!(send(&mut proxies, line, &[]).0, status, "{line}");
        assert_eq!(proxies.iter().flat_map(LinkProxy::effects).count(), effects, "{line}");
    }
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
