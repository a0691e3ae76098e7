//! The socket filter of a tap, in the classic form that tcpdump uses. It returns how many bytes of a
//! packet to copy.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use diagnosis::ConnectionSample;
use libc::{
    BPF_A, BPF_ABS, BPF_ADD, BPF_ALU, BPF_AND, BPF_B, BPF_H, BPF_IND, BPF_JEQ, BPF_JGT, BPF_JMP, BPF_JSET, BPF_LD,
    BPF_LDX, BPF_LEN, BPF_MEM, BPF_MSH, BPF_MUL, BPF_RET, BPF_RSH, BPF_ST, BPF_X, SKF_AD_OFF, SKF_AD_PROTOCOL,
    SKF_AD_RANDOM, sock_filter,
};

use crate::flows::segment::{FIN, RST, SYN};
use crate::namespaces::packet_socket::checked;

// Offsets in the header of IPv4.
const PROTOCOL: u32 = 9;
const SOURCE_ADDRESS: u32 = 12;
const DESTINATION_ADDRESS: u32 = 16;

// The filter's variables.
const SOURCE_PORT: u32 = 0;
const DESTINATION_PORT: u32 = 1;
const HEADER_BYTES: u32 = 2;

const DROP: sock_filter = statement(BPF_RET, 0);
const COPY_ALL: sock_filter = statement(BPF_RET, u32::MAX);

/// Drops all but TCP over IPv4, and bare acknowledgements.
const PROLOGUE: &[sock_filter] = &[
    statement(BPF_LD | BPF_ABS, (SKF_AD_OFF + SKF_AD_PROTOCOL) as u32),
    skip(BPF_JEQ, libc::ETH_P_IP as u32, 0, 2),
    statement(BPF_LD | BPF_B | BPF_ABS, PROTOCOL),
    skip(BPF_JEQ, libc::IPPROTO_TCP as u32, 1, 0),
    DROP,
    // X is where the header of TCP begins.
    statement(BPF_LDX | BPF_B | BPF_MSH, 0),
    statement(BPF_LD | BPF_H | BPF_IND, 0),
    statement(BPF_ST, SOURCE_PORT),
    statement(BPF_LD | BPF_H | BPF_IND, 2),
    statement(BPF_ST, DESTINATION_PORT),
    // The data offset.
    statement(BPF_LD | BPF_B | BPF_IND, 12),
    statement(BPF_ALU | BPF_AND, 0xf0),
    statement(BPF_ALU | BPF_RSH, 2),
    statement(BPF_ALU | BPF_ADD | BPF_X, 0),
    statement(BPF_ST, HEADER_BYTES),
    // The flags.
    statement(BPF_LD | BPF_B | BPF_IND, 13),
    skip(BPF_JSET, (SYN | FIN | RST) as u32, 4, 0),
    statement(BPF_LDX | BPF_MEM, HEADER_BYTES),
    statement(BPF_LD | BPF_LEN, 0),
    skip(BPF_JGT | BPF_X, 0, 1, 0),
    DROP,
];

/// Replaces the socket's filter.
pub(super) fn attach(socket: &OwnedFd, samples: &[ConnectionSample]) -> io::Result<()> {
    let mut program = PROLOGUE.to_vec();
    program.extend(samples.iter().flat_map(sampled_server));
    program.push(COPY_ALL);
    let filter = libc::sock_fprog { len: program.len() as u16, filter: program.as_mut_ptr() };
    let length = size_of_val(&filter) as u32;
    // SAFETY: the kernel copies the program, which outlives the call.
    checked(unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_ATTACH_FILTER,
            (&raw const filter).cast(),
            length,
        )
    })
}

/// Decides on the packets of one server, and goes on with the others.
fn sampled_server(sample: &ConnectionSample) -> Vec<sock_filter> {
    let decision = [
        statement(BPF_LD | BPF_MEM, SOURCE_PORT),
        statement(BPF_LDX | BPF_MEM, DESTINATION_PORT),
        statement(BPF_ALU | BPF_ADD | BPF_X, 0),
        statement(BPF_ALU | BPF_MUL, ConnectionSample::HASH_FACTOR),
        skip(BPF_JGT, sample.max_hash, 1, 0),
        COPY_ALL,
        statement(BPF_LD | BPF_ABS, (SKF_AD_OFF + SKF_AD_RANDOM) as u32),
        skip(BPF_JGT, u32::MAX / ConnectionSample::COUNT_ONE_IN, 0, 1),
        DROP,
        statement(BPF_LD | BPF_MEM, HEADER_BYTES),
        statement(BPF_RET | BPF_A, 0),
    ];
    let address = sample.server.ip().to_bits();
    let port = sample.server.port().into();
    let is_of_server = [
        statement(BPF_LD | BPF_ABS, SOURCE_ADDRESS),
        skip(BPF_JEQ, address, 0, 2),
        statement(BPF_LD | BPF_MEM, SOURCE_PORT),
        skip(BPF_JEQ, port, 4, 0),
        statement(BPF_LD | BPF_ABS, DESTINATION_ADDRESS),
        skip(BPF_JEQ, address, 0, 2 + decision.len() as u8),
        statement(BPF_LD | BPF_MEM, DESTINATION_PORT),
        skip(BPF_JEQ, port, 0, decision.len() as u8),
    ];
    [&is_of_server[..], &decision].concat()
}

const fn statement(code: u32, operand: u32) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf: 0, k: operand }
}

/// Skips so many instructions, by the result of a test.
const fn skip(test: u32, operand: u32, if_true: u8, if_false: u8) -> sock_filter {
    sock_filter { code: (BPF_JMP | test) as u16, jt: if_true, jf: if_false, k: operand }
}
