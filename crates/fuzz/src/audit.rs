//! Fuzzes the parsers of `assize audit` directly, because their callers need a running cluster.

use audit::{bytes, credentials, ecosystem, osv};

use crate::input::{Target, parts, texts};

/// An OSV advisory with its ranges and CVSS vector, then a version.
pub const ADVISORY: Target = (advisory, || {
    let seed = |ecosystem: &str| {
        let advisory = serde_json::json!({
            "id": "A", "severity": [{"score": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:C/C:H/I:L/A:N"}],
            "affected": [{"package": {"ecosystem": ecosystem, "name": "a"}, "versions": ["v9"], "ranges":
                [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": "1:3.4~rc1-2+b"}]}]}],
        });
        [advisory.to_string().as_bytes(), b"\xf51.2.0-rc.1"].concat()
    };
    vec![seed("Go"), seed("Debian:12"), b"1.0_rc1-r2\xf51.0.post1".into()]
});

/// Requests, which the audit parses to mutate their fields and to change their credentials.
pub const MUTATION: Target = (mutation, || {
    texts(&[
        "PUT /a HTTP/1.1\r\nContent-Length: 14\r\n\r\n{\"a\":[1,\"b\"]}\n",
        "Cookie: a={secret.a}; /{env.HOME}/?token=b&pw=c {\"auth\": \"d\", <pin>e</pin>",
        "*2\r\n$3\r\nGET\r\n$1\r\na\r\n",
        "Q\0\0\0\x0dselect 1\0",
    ])
});

fn advisory(bytes: &[u8]) {
    let mut parts = parts(bytes).map(String::from_utf8_lossy);
    let text = parts.next().unwrap_or_default();
    let version = parts.next().unwrap_or_default();
    for order in ecosystem::names().filter_map(ecosystem::order) {
        if let Some((one, other)) = order(&text).zip(order(&version)) {
            assert_eq!(one.compare(&other), other.compare(&one).reverse());
        }
    }
    if let Ok(advisory) = serde_json::from_str::<osv::Advisory>(&text) {
        for ecosystem in [None, Some("Debian:12".into())] {
            let _ = advisory.finding(&osv::Package { ecosystem, name: "a".into(), version: version.to_string() });
        }
    }
}

fn mutation(bytes: &[u8]) {
    let _ = (bytes::split_http(bytes), bytes::show(bytes));
    let text = String::from_utf8_lossy(bytes);
    for setting in ["client.headers[0]", "client.put.body", "client.password"] {
        let found = credentials::find(setting, &text);
        let _ = (credentials::remove(&text, &found), credentials::falsify(&text, &found));
    }
    // The audit mutates only requests that a client has sent, and none is empty.
    for seed in (0..16).filter(|_| !bytes.is_empty()) {
        audit::mutate(bytes, 256, &mut base::Seed(seed).rng());
    }
}
