//! Copies parsers that are private to a module with I/O, so that they need not become public.

use std::{env, fs};

/// Each source file, and the first characters of the items to copy from it.
const ITEMS: &[(&str, &[&str])] = &[
    ("backends/compose/src/packets.rs", &["fn number_in("]),
    ("backends/virtual/src/environment.rs", &["const KEPT:", "fn inherited_variables("]),
    ("crates/run/src/expected_verdicts.rs", &["fn table<"]),
    ("core/runner/src/backend/replicas/logs.rs", &["fn parse_entry("]),
    ("core/sut/src/init_output.rs", &["fn find("]),
    ("crates/testbed/src/namespaces/netlink.rs", &["fn attributes(", "fn take_value<"]),
    ("crates/testbed/src/nodes/footprint.rs", &["fn field("]),
    ("crates/testbed/src/process.rs", &["struct Process ", "fn parse_stat("]),
    ("crates/testbed/src/unread.rs", &["struct SocketRow<", "impl SocketRow<"]),
    ("crates/tracer/src/machine/text.rs", &["fn replace_fields(", "fn zero_numbers("]),
    ("crates/tracer/src/network/dns_message.rs", &["const MAX_LABEL_BYTES:", "fn take_name("]),
    ("systems/compose/src/build_context.rs", &["fn is_surely_ignored("]),
    ("tools/audit/src/checks/lock.rs", &["const HEADER:", "fn read_lock("]),
    ("tools/audit/src/checks/plaintext.rs", &["fn parse_packet("]),
    ("tools/audit/src/checks/replay.rs", &["fn splice("]),
    ("tools/audit/src/checks/sockets.rs", &["fn parse_address("]),
    ("tools/audit/src/programs.rs", &["fn simple_commands("]),
];

fn main() {
    let mut copied = String::new();
    for (file, beginnings) in ITEMS {
        println!("cargo::rerun-if-changed=../{file}");
        let source = fs::read_to_string(format!("../{file}")).unwrap_or_else(|error| panic!("{file}: {error}"));
        for beginning in *beginnings {
            let end = match beginning.split(' ').next() {
                Some("const") => ";\n",
                Some("") => "\n    }\n",
                _ => "\n}\n",
            };
            let item = source.split_once(beginning).and_then(|(_, rest)| rest.split_once(end));
            let (rest, _) = item.unwrap_or_else(|| panic!("{file} has no `{beginning}`"));
            copied += &format!("{beginning}{rest}{end}");
        }
    }
    fs::write(env::var("OUT_DIR").unwrap() + "/copied.rs", copied).unwrap();
}
