//! Fuzzes local inputs: frames at the packet switch, job outputs, files of the workload `files`,
//! and request paths of `assize serve`.

use std::io::Read;

use base::{Seed, Time};
use experiments::run_index::RunsFolder;
use testbed::flows::packet;
use testbed::{Forwarder, Host};

use crate::input::{Target, parts, scratch, scratch_file, texts, with_text};

pub const FRAME: Target = (frames, || {
    let frame = |to: [u8; 6], kind: [u8; 2]| {
        let tcp_header_length = [0x50];
        let headers = [&[0x45, 0, 0, 40, 0, 0, 0, 0, 64, 6][..], &[0; 22], &tcp_header_length, &[0; 7]].concat();
        [&to[..], &Host(1).mac(), &kind, &headers].concat()
    };
    vec![frame(Host(2).switched_mac(), [8, 0]), frame([0xff; 6], [8, 6])]
});

pub const OUTPUT: Target = (outputs, || vec![b"a,1\nb\t2\nb\t2\n\xf5a,2\nc 3".into(), vec![0; 16]]);

pub const SITE_PATH: Target = (site_path, || texts(&["run/log", "run/../../outside", "run/link", "/run//./log"]));

fn frames(input: &[u8]) {
    let mut switch = Forwarder::new(&[Host(1), Host(2), Host(3)], Seed(1).rng());
    parts(input).for_each(|frame| switch.accept(Time::ZERO, frame.into()));
    while switch.take_due(Time::MAX).is_some() {}
    packet::to_reset(input);
    packet::segments(input);
    packet::fragments(input);
    packet::udp_reply(input, |query| fault::DnsAnswer::Fail.response(query));
    packet::udp_data(input);
    testbed::egress::queried_host(input);
    testbed::egress::answered_addresses(input);
    packet::set_checksums(&mut input.to_vec());
}

fn outputs(input: &[u8]) {
    let baseline = parts(input).next().unwrap_or_default();
    let output = parts(input).nth(1).unwrap_or_default();
    drop(drivers::job::compare_outputs(&scratch_file("baseline", baseline), &scratch_file("output", output)));
    drop(drivers::files::read_shared_file(&scratch(""), "baseline"));
}

/// No path may lead out of the runs folder.
fn site_path(input: &[u8]) {
    std::fs::create_dir_all(scratch("runs/run")).unwrap();
    scratch_file("runs/run/log", b"inside");
    let _ = std::os::unix::fs::symlink(scratch_file("outside", b"outside"), scratch("runs/run/link"));
    with_text(input, |path| {
        let Ok(mut file) = RunsFolder::open(&scratch("runs")).unwrap().open_file(path) else { return };
        let mut text = String::new();
        file.read_to_string(&mut text).unwrap();
        assert_eq!(text, "inside");
    });
}
