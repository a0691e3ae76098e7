//! The small private parsers that `build.rs` copies from their modules.

#![allow(dead_code)]

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use crate::bytes;
use crate::input::{Target, parts, scratch_file, texts, with_text};

include!(concat!(env!("OUT_DIR"), "/copied.rs"));

/// Files of /proc, as the audit, the testbed and the tracer read them.
pub const PROC: Target = (
    |input| with_text(input, proc),
    || texts(&["0100007F:1F90", "1 (a) b) S 0 1 1 0 -1 4 5 6 7 8 9 10 11 12 20 0 1 0 33 4", "Rss: 1 kB\na=1 2.5\n"]),
);

/// Shell commands, subnets, objectives of `assize load`, tables of verdicts, lock files, `.dockerignore`, and
/// the entries of a replica's log.
pub const LINE: Target = (line, || {
    let lock = format!("{HEADER}\n{}  a\n", "0".repeat(64));
    texts(&["A=\"$A\" b '${C?}' >d; e\\ f | `g`", "10.0.0.0/24", "p99.9 <= 20ms", "file\tverdict\na\tvalid\n", &lock])
});

/// Captured packets, and two requests from which the audit forges a third.
pub const PACKET: Target = (packet, || {
    let packet = b"E\0\0\0\0\0\0\0\0\x06\0\0\x7f\0\0\x01\x7f\0\0\x01\0\x01\0\x02\0\0\0\0\0\0\0\0P\0\0\0\0\0\0\0a";
    vec![packet.into(), b"PUT /a HTTP/1.1\r\nA: b\r\n\r\n\xf5PUT /b HTTP/1.1\r\nContent-Length: 1\r\n\r\n1".into()]
});

fn proc(text: &str) {
    let _ = (parse_address(text), parse_stat(1, text), field(text, "Rss:"));
    let _ = (number_in(text, "Tcp:", 1), SocketRow::parse(text));
    let _ = (zero_numbers(text), replace_fields(text, ":", |name| Some(name.into())));
}

fn line(input: &[u8]) {
    drop(read_lock(&scratch_file("lock", input)));
    with_text(input, |text| {
        let _ = (simple_commands(text), inherited_variables(text), parse_entry(text));
        let network = serde_json::json!({ "ipam": { "config": [{ "subnet": text }] } });
        let _ = compose_system::AddressPool::from_definition(&network);
        let _ = text.split_once(' ').map(|(name, output)| find(output, name));
        let _ = text.split_once(' ').map(|(path, rules)| is_surely_ignored(Path::new(path), rules));
        let _ = (url_load::LoadObjective::parse(text), table(text, ["file", "verdict"]));
    });
}

fn packet(input: &[u8]) {
    let _ = (attributes(input).count(), take_name(&mut &input[..]));
    let _ = (parse_packet(input), parts(input).zip(parts(input).skip(1)).map(|(one, other)| splice(one, other)).last());
}
