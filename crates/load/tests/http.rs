//! Tests load against servers that use every permitted form of HTTP response, and some forbidden
//! ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::Seed;
use drivers::http::http_client::HttpClient;
use drivers::http::http_template::{TemplateExchange, Templates};
use history::{Completion, Outcome, Phase, Request};
use load::{Control, Engine, EngineOptions, Limit, OutcomeCounts, Stage, Work};
use proto::Target;
use testkit::http::{HttpRequest, Server, Store, Then};
use workload::Profile;
use workload::register::{Options, Register};

const CLIENT: &str = "[client]
get = { request = 'GET /{key}', missing = [404] }
put = { request = 'PUT /{key}', body = '{value}' }";

/// A time limit that only a hang reaches.
const LONG: Duration = Duration::from_secs(60);

/// An answer's bytes for a status and a body.
type Responder = fn(&HttpRequest, u16, &str) -> (String, Then);

fn engine(speak: Responder) -> (Server, Engine) {
    let store = Store::default();
    let server = Server::start(move |asked| {
        let (status, body) = store.handle(asked);
        let (text, then) = speak(asked, status, &body);
        (text.into_bytes(), then)
    });
    let document = plan::Document::parse("my.toml", CLIENT).expect("TOML");
    let templates = Arc::new(Templates::from_plan(&document.root().section("client")));
    let host = server.address.to_string();
    let client = move |_| -> Box<dyn proto::client::Client> {
        let exchange = TemplateExchange::new(Templates::clone(&templates), vec![host.clone()], String::new());
        Box::new(HttpClient::new(1, exchange))
    };
    let mut options = EngineOptions::new(vec![server.address], client);
    options.processes = 4;
    options.timeout = LONG;
    (server, Engine::new(options, None, Instant::now()).expect("an engine"))
}

/// Reads and writes in a closed loop, as fast as the server answers.
fn load(speak: Responder, reads: f64) -> OutcomeCounts {
    let (_server, mut engine) = engine(speak);
    let mut generator = Register::new(Seed(1), &Options { keys: 5, reads, ..Options::default() });
    let profile = Profile::closed(4);
    let work = Work::Load { profile: &profile, generator: &mut generator, limit: Limit::Operations(400) };
    let stage = Stage { phase: Phase::Load, work, drain: LONG };
    engine.run(stage, &Control::new(), |_| ()).expect("it runs").counts
}

/// Each request on its own, one after the other.
fn ask(speak: Responder, requests: &[Request]) -> Vec<Completion> {
    let (_server, mut engine) = engine(speak);
    let mut answers = Vec::new();
    for request in requests {
        let requests = [(*request, Target::Leader)];
        let work = Work::List { requests: &requests, within: LONG };
        let stage = Stage { phase: Phase::Load, work, drain: LONG };
        answers.extend(engine.run(stage, &Control::new(), |_| ()).expect("it runs").answers);
    }
    answers.into_iter().map(|answer| answer.expect("an answer")).collect()
}

fn plain(_: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    (format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len()), Then::Keep)
}

fn one_dot_zero(_: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    (format!("HTTP/1.0 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len()), Then::Close)
}

fn one_dot_zero_kept(_: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    let head = format!("HTTP/1.0 {status} X\r\nconnection: Keep-Alive\r\ncontent-length:{}", body.len());
    (format!("{head}\r\n\r\n{body}"), Then::Keep)
}

fn announced_close(_: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    let head = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}", body.len());
    (format!("{head}\r\n\r\n{body}"), Then::Close)
}

fn until_close(_: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    (format!("HTTP/1.1 {status} X\r\n\r\n{body}"), Then::Close)
}

fn chunked(_: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    let chunks: String = body.chars().map(|c| format!("1;x=y\r\n{c}\r\n")).collect();
    let head = format!("HTTP/1.1 {status} X\r\nTransfer-Encoding: chunked\r\nContent-Length: 999");
    (format!("{head}\r\n\r\n{chunks}0\r\nA: b\r\n\r\n"), Then::Keep)
}

fn informed(asked: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    let early = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </x>\r\n\r\n";
    (early.to_string() + &plain(asked, status, body).0, Then::Keep)
}

fn no_content(asked: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    if asked.method == "PUT" { ("HTTP/1.1 204 X\r\n\r\n".into(), Then::Keep) } else { plain(asked, status, body) }
}

fn silent_close(asked: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    (plain(asked, status, body).0, Then::Close)
}

fn close_after_three(asked: &HttpRequest, status: u16, body: &str) -> (String, Then) {
    (plain(asked, status, body).0, if asked.before == 2 { Then::Close } else { Then::Keep })
}

#[test]
fn nothing_is_lost_however_a_server_ends_its_answers() {
    let ways: [(&str, Responder); 8] = [
        ("HTTP/1.1", plain),
        ("HTTP/1.0", one_dot_zero),
        ("HTTP/1.0 with keep-alive", one_dot_zero_kept),
        ("Connection: close", announced_close),
        ("a body until the end", until_close),
        ("chunks", chunked),
        ("informational answers", informed),
        ("204", no_content),
    ];
    for (name, speak) in ways {
        let counts = load(speak, 0.5);
        assert_eq!((counts.ok, counts.fail, counts.info), (400, 0, 0), "{name}: {counts:?}");
    }
}

#[test]
fn values_come_back_as_they_were_written() {
    for speak in [plain, one_dot_zero, until_close, chunked] as [Responder; 4] {
        let answers = ask(speak, &[Request::write(1, 42), Request::read(1), Request::read(2)]);
        assert!(answers.iter().all(|answer| answer.outcome == Outcome::Ok), "{answers:?}");
        assert_eq!((answers[1].result, answers[2].result), (42, history::NIL));
    }
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn reads_go_on_when_a_server_closes_without_a_word() {
    for speak in [silent_close, close_after_three] as [Responder; 2] {
        let counts = load(speak, 1.0);
        assert_eq!((counts.ok, counts.fail, counts.info), (400, 0, 0), "{counts:?}");
    }
}

/// A write on a connection that is being closed may have taken place. The client learns in time
/// what the server does.
#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn writes_are_kept_off_connections_that_are_about_to_close() {
    let counts = load(silent_close, 0.0);
    assert_eq!((counts.fail, counts.ok + counts.info), (0, 400), "{counts:?}");
    assert!(counts.info <= 8, "{counts:?}");
}

#[test]
fn an_answer_that_breaks_off_is_not_ok() {
    let ways: [Responder; 4] = [
        |_, _, _| ("HTTP/1.1 200 X\r\nContent-Length: 9\r\n\r\n4".into(), Then::Close),
        |_, _, _| ("HTTP/1.1 200 X\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n4\r\n".into(), Then::Close),
        |_, _, _| ("HTTP/1.1 200 X\r\nContent-Le".into(), Then::Close),
        |_, _, _| (String::new(), Then::Close),
    ];
    for speak in ways {
        let answers = ask(speak, &[Request::read(1), Request::write(1, 42)]);
        let outcomes: Vec<Outcome> = answers.iter().map(|answer| answer.outcome).collect();
        assert_eq!(outcomes, [Outcome::Fail, Outcome::Info]);
    }
}
