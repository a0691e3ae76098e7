use serde_json::Value;

use crate::recorder::Recording;
use crate::recorder::credentials::{OutgoingCleaner, has_credentials};
use crate::recorder::entry::har_entry;
use crate::recorder::tap::{HttpTap, TappedExchange};

/// The client and the server take turns at each `|`. Then the server closes the connection.
fn exchanges(transcript: &str, piece_bytes: usize) -> Vec<TappedExchange> {
    let mut tap = HttpTap::default();
    let mut found = Vec::new();
    for (turn, text) in transcript.replace('\n', "\r\n").split('|').enumerate() {
        let send = [HttpTap::client_sent, HttpTap::server_sent][turn % 2];
        found.extend(text.as_bytes().chunks(piece_bytes).flat_map(|piece| send(&mut tap, piece, 0)));
    }
    found.extend(tap.server_sent(&[], 0));
    found
}

#[track_caller]
fn check(transcript: &str, expected: &[&str]) {
    let describe = |entry: Value| {
        let fields = ["/request/method", "/request/postData/text", "/response/status", "/response/content/text"];
        let values = Vec::from_iter(fields.iter().filter_map(|field| entry.pointer(field)).map(Value::to_string));
        values.join(" ").replace('"', "").trim().to_string()
    };
    for piece_bytes in [1, 1000] {
        assert_eq!(
            Vec::from_iter(exchanges(transcript, piece_bytes).iter().map(|it| har_entry(it, "http")).map(describe)),
            expected
        );
    }
}

#[test]
fn requests_are_paired_with_their_responses() {
    check(
        "PUT / HTTP/1.1\nExpect: 100-continue\nTransfer-Encoding: chunked\n\n|HTTP/1.1 100 Continue\n\n\
         |1\na\n1\nb\n0\n\n|HTTP/1.1 201 Created\nTransfer-Encoding: chunked\n\n1\nc\n0\n\n",
        &["PUT ab 201 c"],
    );
    check(
        "HEAD / HTTP/1.1\n\nGET / HTTP/1.1\n\n|HTTP/1.1 200 OK\nContent-Length: 5\n\nHTTP/1.0 404 No\n\nto the end",
        &["HEAD 200", "GET 404 to the end"],
    );
    check("POST / HTTP/1.1\nContent-Length: 4\n\n|HTTP/1.1 204 Early\n\n|late", &["POST late 204"]);
    check("DELETE / HTTP/1.1\n\n", &["DELETE 0"]);
}

#[test]
fn what_no_replay_needs_is_left_out() {
    check("GET / HTTP/1.1\n\n|HTTP/1.1 200 OK\nContent-Type: text/css\n\np {}", &["GET 200"]);
    check("GET / HTTP/1.1\nUpgrade: websocket\n\n|HTTP/1.1 101 Switching\n\n|GET / HTTP/1.1\n\n", &[]);
    check("POST / HTTP/1.1\nContent-Length: 9\n\nhalf", &[]);
    check("*1\n$4\nPING\n|+PONG\n", &[]);
}

#[test]
fn the_file_is_always_valid_and_stops_at_its_limit() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("visit.har");
    let recording = Recording::create(&path, 2000).unwrap();
    assert!(Recording::create(&path, 2000).is_err());
    for exchange in exchanges(&"GET / HTTP/1.1\n\n".repeat(9), 1000) {
        recording.add(&exchange, &Default::default());
        let bytes = std::fs::read(&path).unwrap();
        let har: Value = serde_json::from_slice(&bytes).unwrap();
        assert_eq!(har["log"]["entries"].as_array().unwrap().len(), recording.counts().requests);
        assert!(bytes.len() <= 2000);
    }
    assert!(recording.counts().requests > 2);
    assert_eq!(recording.take_warnings().len(), 1);
    assert_eq!(folder.path().read_dir().unwrap().count(), 1);
    assert!(Recording::create(&path, 2000).is_err(), "a finished recording stays");
}

#[test]
fn the_file_says_whether_it_was_cut_short() {
    for (requests, is_cut_short) in [(2, false), (9, true)] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("visit.har");
        let recording = Recording::create(&path, 2000).unwrap();
        exchanges(&"GET / HTTP/1.1\n\n".repeat(requests), 1000)
            .iter()
            .for_each(|it| recording.add(it, &Default::default()));
        recording.finish();
        let har: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        assert_eq!([recording.is_cut_short(), har["log"]["_cutShort"] == true], [is_cut_short; 2]);
    }
}

/// Each message is its first line and headers, `;;`, and its body.
fn entry(request: &str, response: &str) -> Value {
    let message = |first: &str, text: &str| {
        let (head, body) = text.split_once(";;").unwrap_or((text, ""));
        format!("{first}{head}\nContent-Length: {}\n\n{body}", body.len())
    };
    let (target, rest) = request.split_at(request.find(['\n', ';']).unwrap_or(request.len()));
    let request = message(&format!("POST {target} HTTP/1.1\nHost: pay.test"), rest);
    har_entry(&exchanges(&format!("{request}|{}", message("HTTP/1.1 200 OK", response)), 1000)[0], "https")
}

#[test]
fn an_outgoing_call_keeps_no_credential_wherever_it_stands() {
    const KEY: &str = "Xq7Lm2Vb9Tn4Rk8W";
    plan::secret::register_token("known-from-a-file");
    for (request, response) in [
        ("/\nAuthorization: Bearer KEY\nX-Team: sesame\nCookie: a=sesame", ""),
        ("/services/KEY", ";;no such hook: KEY"),
        ("/known-from-a-file?a=known-from-a-file;;known-from-a-file", ";;known-from-a-file"),
        ("/?a=%2FKEY&password=sesame", ""),
        (r#"/;;{"routing_key": "KEY", "user": {"password": "sesame"}}"#, r#";;{"id": "a_KEY"}"#),
        ("/;;grant_type=client_credentials&client_secret=sesame", r#";;{"access_token": "KEY", "pin": "sesame1"}"#),
        ("/;;<login><password>sesame</password></login>", ""),
        ("/", "\nSet-Cookie: a=sesame\nX-Auth-Token: sesame\nLocation: /KEY;;<a href='https://a.test/KEY'>"),
        ("/", r#";;{"id": "KEY"}"#),
    ] {
        let key = if response.contains("a_KEY") { format!("a_{KEY}") } else { KEY.into() };
        let mut entry = entry(&request.replace("KEY", &key), &response.replace("KEY", KEY));
        OutgoingCleaner::default().clean(&mut entry);
        let text = entry.to_string();
        assert!([KEY, "sesame", "known-from"].iter().all(|secret| !text.contains(secret)), "{text}");
    }
}

#[test]
fn an_outgoing_call_keeps_what_the_stand_in_needs() {
    let charge = r#"{"id":"ch_3Nq8ZtLk2a9X","amount":4100,"status":"paid","url":"https://b-0f3a9c1e77b2.test/a"}"#;
    let mut cleaner = OutgoingCleaner::default();
    let mut first = entry("/v1/admin?password=admin\nContent-Type: a/b;;amount=4100", &format!(";;{charge}"));
    let mut second = entry("/v1/charges/ch_3Nq8ZtLk2a9X", "");
    [&mut first, &mut second].into_iter().for_each(|entry| cleaner.clean(entry));
    assert_eq!(first["request"]["url"], "https://pay.test/v1/admin?password=999000999");
    assert_eq!(first["request"]["postData"], serde_json::json!({ "mimeType": "a/b", "text": "amount=4100" }));
    assert_eq!(first["response"]["content"]["text"], charge);
    assert_eq!(second["request"]["url"], "https://pay.test/v1/charges/ch_3Nq8ZtLk2a9X");
}

#[test]
fn the_credentials_of_a_client_are_noticed() {
    for (request, response) in [
        ("/;;user=ann&password=a", ""),
        (r#"/;;{"pin": 1234}"#, ""),
        ("/\nAuthorization: Basic YTpi", ""),
        ("/\nCookie: a=b", ""),
        ("/confirm/Xq7Lm2Vb9Tn4Rk8W", ""),
        ("/;;number=4242424242424242", ""),
        ("/", "\nSet-Cookie: a=b"),
        ("/", r#";;{"token": "Zq81xK4vB7"}"#),
        ("/", ";;<input type='password' name='word'>"),
    ] {
        assert!(has_credentials(&entry(request, response)), "{request} {response}");
    }
    assert!(!has_credentials(&entry(r#"/orders?page=2;;{"item": "mug"}"#, r#";;{"id": 7}"#)));
}
