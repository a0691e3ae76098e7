//! Tests loads with more connections than the limits of the process allow.

use std::net::TcpListener;
use std::process::Command;

use crate::bench::CommandOutput;

/// Opens 120 connections to a port that never answers.
fn load_under(limit: &str) -> CommandOutput {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let script = format!("{limit}; exec \"$0\" load {url} -c 120 --think 200ms --warmup 0s --for 2s --timeout 3s");
    CommandOutput::of(Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_assize")]).output().unwrap())
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_soft_limit_of_descriptors_is_raised_and_the_hard_one_is_named() {
    load_under("ulimit -Sn 100").expect(1).says(&["timeout: 120"]);
    load_under("ulimit -n 100").refuses(69, &["ran out of file descriptors", "may have 100 here", "ulimit -Hn"]);
}
