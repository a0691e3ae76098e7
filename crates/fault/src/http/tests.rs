use base::{NodeId, Seed};

use super::*;
use crate::{FlowFault, HTTP_ERROR};

const GET: &str = "> GET /a HTTP/1.1\r\n\r\n";
const POST: &str = "> POST /pay/1 HTTP/1.1\r\n\r\n";
const OK: &str = "< HTTP/1.1 200 OK\r\n\r\n";

fn read(options: &str) -> Result<HttpFilter, String> {
    let document = plan::Document::parse("plan.toml", options).unwrap();
    let effect = (HTTP_ERROR.read)(&document.root()).unwrap();
    document.finish().map_err(|errors| errors.to_string())?;
    let fault: &FlowFault = effect.mechanism().unwrap().downcast_ref().unwrap();
    Ok(HttpFilter::from_flow(&fault.flow(NodeId(0), 2, |_| None).unwrap()).unwrap())
}

/// The index of the segment that gets the error. Those of the client start with `>`.
fn answered_at(filter: &mut HttpFilter, segments: &[&str]) -> Option<usize> {
    let mut exchange = HttpExchange::default();
    let mut rng = Seed(1).rng();
    segments.iter().position(|segment| match segment.split_at(2) {
        ("> ", data) => filter.on_client_data(&mut exchange, data.as_bytes(), &mut rng).is_some(),
        (_, data) => filter.on_server_data(&mut exchange, data.as_bytes(), &mut rng).is_some(),
    })
}

#[track_caller]
fn check(options: &str, segments: &[&str], expected: Option<usize>) {
    assert_eq!(answered_at(&mut read(options).unwrap(), segments), expected);
}

#[test]
fn requests_are_chosen_by_method_and_path() {
    check("method = 'post'", &[GET, OK, POST, OK], Some(2));
    check("path = '/pay'\nwhen = 'after'", &[GET, OK, POST, OK], Some(3));
    check("path = '/pay'\nmethod = 'GET'", &[GET, OK, POST, OK], None);
    check("path = '/pay'", &["> GET http://bank/pay HTTP/1.0\r\n"], Some(0));
    check("path = '/pay'", &[&format!("> GET /pay?{}", "a".repeat(1400))], Some(0));
    check("share = '0%'", &[GET, OK], None);
}

#[test]
fn bodies_and_interim_responses_pass() {
    let interim = "< HTTP/1.1 100 Continue\r\n\r\n";
    check("method = 'GET'", &[POST, interim, GET, OK], None);
    check("when = 'after'", &[POST, interim, "> body", OK], Some(3));
    check("when = 'after'", &[POST, &format!("{interim}HTTP/1.1 200 OK")], Some(1));
    check("when = 'after'", &["> the end of an earlier request", OK, GET, OK], Some(3));
}

#[test]
fn the_limit_counts_across_connections() {
    let mut filter = read("limit = 2").unwrap();
    assert_eq!([GET; 3].map(|request| answered_at(&mut filter, &[request])), [Some(0), Some(0), None]);
    assert_eq!(filter.outcome(), Ok(2));
}

#[test]
fn other_protocols_pass_and_are_named() {
    for (data, name) in [("> \x16\x03\x01", "TLS"), ("> PRI * HTTP/2.0\r\n", "HTTP/2"), ("> GET /key\r\n", "another")] {
        let mut filter = read("").unwrap();
        assert_eq!(answered_at(&mut filter, &[data]), None);
        assert!(filter.outcome().unwrap_err().contains(name));
    }
}

#[test]
fn wrong_options_are_refused() {
    for options in ["status = 200", "limit = 0", "method = 'GET, PUT'", "path = 'pay'", "path = '/*'", "when = 'now'"] {
        assert!(read(options).is_err(), "{options}");
    }
}
