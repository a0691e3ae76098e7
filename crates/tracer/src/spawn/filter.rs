//! Compiles the table of intercepted system calls into a seccomp filter.

use libc::sock_filter;

use crate::world::syscalls::{CALLS, CONTAINER_CALLS};

/// When a call stops the program.
#[derive(Clone, Copy)]
pub enum Condition {
    Always,
    /// If the argument at this position has any of these bits.
    AnyBit(u32, i32),
    /// If the argument at this position has one of these values.
    OneOf(u32, &'static [i32]),
    /// Unless the arguments at these positions have all of the first values, and not the last one.
    Unless(&'static [(u32, i32)], (u32, i32)),
}

const LOAD: u16 = (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16;
const EQUAL: u16 = (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K) as u16;
const ANY_BIT: u16 = (libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K) as u16;
const RETURN: u16 = (libc::BPF_RET | libc::BPF_K) as u16;

const STOP: sock_filter = instruction(RETURN, libc::SECCOMP_RET_TRACE, 0, 0);
const PASS: sock_filter = instruction(RETURN, libc::SECCOMP_RET_ALLOW, 0, 0);

const fn instruction(code: u16, k: u32, yes: u8, no: u8) -> sock_filter {
    sock_filter { code, jt: yes, jf: no, k }
}

/// The filter of a program.
pub fn compile(is_in_container: bool) -> Vec<sock_filter> {
    // `seccomp_data` starts with the call's number, and has its arguments from byte 16 on.
    let load_argument = |position: u32| instruction(LOAD, 16 + 8 * position, 0, 0);
    let mut filter = vec![instruction(LOAD, 0, 0, 0)];
    for (calls, condition, _) in CALLS.iter().chain(CONTAINER_CALLS.iter().filter(|_| is_in_container)) {
        let body = match *condition {
            Condition::Always => vec![STOP],
            Condition::AnyBit(position, bits) => {
                vec![load_argument(position), instruction(ANY_BIT, bits as u32, 0, 1), STOP, PASS]
            }
            Condition::OneOf(position, values) => {
                let tests = values.iter().flat_map(|value| [instruction(EQUAL, *value as u32, 0, 1), STOP]);
                [load_argument(position)].into_iter().chain(tests).chain([PASS]).collect()
            }
            Condition::Unless(equal, (position, other)) => {
                let test =
                    |(at, value): &(u32, i32)| [load_argument(*at), instruction(EQUAL, *value as u32, 1, 0), STOP];
                let last = [load_argument(position), instruction(EQUAL, other as u32, 0, 1), STOP, PASS];
                equal.iter().flat_map(test).chain(last).collect()
            }
        };
        for call in *calls {
            filter.push(instruction(EQUAL, *call as u32, 0, body.len() as u8));
            filter.extend(&body);
        }
    }
    filter.push(PASS);
    filter
}
