//! Fuzzes the parsers that are too small for a target of their own.

use std::path::Path;

use crate::input::{Target, parts, scratch_file, texts, with_text};

/// Files of /proc, as the audit, the testbed and the tracer read them.
pub const PROC: Target = (
    |input| with_text(input, proc),
    || texts(&["0100007F:1F90", "1 (a) b) S 0 1 1 0 -1 4 5 6 7 8 9 10 11 12 20 0 1 0 33 4", "Rss: 1 kB\na=1 2.5\n"]),
);

/// Shell commands, subnets, objectives of `assize load`, tables of verdicts, lock files, `.dockerignore`, and
/// the entries of a replica's log.
pub const LINE: Target = (line, || {
    let lock = format!("# assize lock, version 1\n{}  a\n", "0".repeat(64));
    texts(&["A=\"$A\" b '${C?}' >d; e\\ f | `g`", "10.0.0.0/24", "p99.9 <= 20ms", "file\tverdict\na\tvalid\n", &lock])
});

/// The responses from which steps take values. Reading them in parts must give what reading them whole gives.
pub const LAZY_JSON: Target =
    (|input| with_text(input, lazy_json), || texts(&[r#"{"a": [1, {"b": "c\n"}, null], "7": -1.5e3}"#]));

/// Captured packets, DNS queries, and two requests from which the audit forges a third.
pub const PACKET: Target = (packet, || {
    let packet = b"E\0\0\0\0\0\0\0\0\x06\0\0\x7f\0\0\x01\x7f\0\0\x01\0\x01\0\x02\0\0\0\0\0\0\0\0P\0\0\0\0\0\0\0a";
    let query = b"id\x01\0\0\x01\0\0\0\0\0\0\x02db\0\0\x01\0\x01";
    vec![
        packet.into(),
        query.into(),
        b"PUT /a HTTP/1.1\r\nA: b\r\n\r\n\xf5PUT /b HTTP/1.1\r\nContent-Length: 1\r\n\r\n1".into(),
    ]
});

fn lazy_json(text: &str) {
    let lazy = history::LazyJson::parse(text);
    let whole = history::Datum::parse(text).ok();
    assert_eq!(lazy.as_ref().and_then(history::LazyJson::to_datum), whole);
    let (Some(lazy), Some(whole)) = (lazy, whole) else { return };
    let parts = whole.items().iter().chain(whole.pairs().iter().map(|(_, value)| value)).cloned().map(Some);
    assert!(lazy.members().iter().map(|member| member.value.to_datum()).eq(parts));
}

fn proc(text: &str) {
    audit::parse_socket_address(text);
    testbed::parse_stat(1, text);
    testbed::proc_field(text, "Rss:");
    testbed::SocketRow::parse(text);
    remote_backend::compose::proc_table_number(text, "Tcp:", 1);
    tracer::zero_numbers(text);
    tracer::replace_fields(text, ":", |name| Some(name.into()));
}

fn line(input: &[u8]) {
    drop(audit::read_lock(&scratch_file("lock", input)));
    with_text(input, |text| {
        audit::simple_commands(text);
        virtual_backend::inherited_variables(text);
        runner::parse_replica_log_entry(text);
        let network = serde_json::json!({ "ipam": { "config": [{ "subnet": text }] } });
        let _ = deployments::compose::AddressPool::from_definition(&network);
        let _ = url_load::LoadObjective::parse(text);
        let _ = experiments::expected_verdicts::parse_columns(text, ["file", "verdict"]);
        if let Some((first_word, rest)) = text.split_once(' ') {
            sut::find_init_value(rest, first_word);
            deployments::compose::is_surely_ignored(Path::new(first_word), rest);
        }
    });
}

fn packet(input: &[u8]) {
    calls::netlink::attributes(input).for_each(drop);
    drop(calls::netlink::receive(input, &mut Vec::new()));
    tracer::DnsQuery::parse(input);
    audit::parse_packet(input);
    for (signed, altered) in parts(input).zip(parts(input).skip(1)) {
        audit::splice_requests(signed, altered);
    }
}
