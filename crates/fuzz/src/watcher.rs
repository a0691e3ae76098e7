//! The watcher of a network: segments in any order, on a few connections.

use std::net::{Ipv4Addr, SocketAddrV4};

use base::Time;
use diagnosis::{NetworkWatcher, WatchedSegment};

use crate::input::{SEPARATOR, Target, parts};

// The first byte of a part has the connection in its lowest two bits, and these flags.
const FROM_SERVER: u8 = 0x04;
const OPENS: u8 = 0x08;
const CLOSES: u8 = 0x10;
const IS_LOST: u8 = 0x20;
const IS_COUNTED: u8 = 0x40;
const ENDS_INTERVAL: u8 = 0x80;

pub const SEGMENTS: Target = (watch, || {
    let parts: [&[u8]; 8] = [
        b"\x08",
        b"\x00GET /a/1 HTTP/1.1\r\n\r\n",
        b"\x09",
        b"\x01\0\0\0\x10\0\x03\0\0user\0a\0\0",
        b"\x05Z\0\0\0\x05T",
        b"\x01Q\0\0\0\x0dSELECT 1\0",
        b"\x85Z\0\0\0\x05T",
        b"\x14HTTP/1.1 204 No Content\r\n\r\n",
    ];
    vec![parts.join(&SEPARATOR)]
});

fn watch(input: &[u8]) {
    let host = |index: u8| Ipv4Addr::new(10, 0, 0, index);
    let mut watcher = NetworkWatcher::new([(host(1), "app".into()), (host(2), "db".into())].into());
    let mut sequences = [u32::MAX - 9; 8];
    for (index, (&flags, data)) in (0..).zip(parts(input).filter_map(<[u8]>::split_first)) {
        let now = Time(index * 100_000_000);
        let client = SocketAddrV4::new(host(flags & 1), 5000 + u16::from(flags & 2));
        let server = SocketAddrV4::new(host((flags & 1) + 1), 80);
        let [source, destination] = if flags & FROM_SERVER == 0 { [client, server] } else { [server, client] };
        let sequence = &mut sequences[usize::from(flags & 7)];
        let mut segment = WatchedSegment::new(source, destination, *sequence, data);
        *sequence = sequence.wrapping_add(data.len() as u32);
        segment.opens = flags & (OPENS | FROM_SERVER) == OPENS;
        segment.closes = flags & CLOSES != 0;
        segment.counted_bytes = (flags & IS_COUNTED != 0).then_some(1 << 16);
        if flags & IS_LOST == 0 {
            watcher.add_segment(now, &segment);
        }
        watcher.resample(now);
        assert!(watcher.open_requests("app") <= Some(2), "it has two connections");
        if flags & ENDS_INTERVAL != 0 {
            watcher.end_interval(now);
        }
    }
}
