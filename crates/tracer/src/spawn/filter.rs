//! Compiles the table of intercepted system calls into a seccomp filter.

use std::mem::offset_of;

use libc::{seccomp_data, sock_filter};

use crate::arch::nr;

/// When a call stops the program.
#[derive(Clone, Copy)]
pub(crate) enum Condition {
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

/// The filter that stops a program at these calls, by their numbers.
pub(crate) fn compile<'a>(rows: impl Iterator<Item = (&'a [i64], Condition)>) -> Vec<sock_filter> {
    let mut filter = vec![load(offset_of!(seccomp_data, nr))];
    for (calls, condition) in rows {
        let body = condition.compile();
        let length = u8::try_from(body.len()).expect("one jump skips a condition");
        for call in calls.iter().filter(|call| nr::exists(**call)) {
            filter.push(instruction(EQUAL, *call as u32, 0, length));
            filter.extend(&body);
        }
    }
    filter.push(PASS);
    filter
}

impl Condition {
    fn compile(self) -> Vec<sock_filter> {
        let stop_if = |test, value: i32| [instruction(test, value as u32, 0, 1), STOP];
        let stop_unless = |test, value: i32| [instruction(test, value as u32, 1, 0), STOP];
        let mut code = Vec::new();
        match self {
            Condition::Always => return vec![STOP],
            Condition::AnyBit(position, bits) => {
                code.push(load_argument(position));
                code.extend(stop_if(ANY_BIT, bits));
            }
            Condition::OneOf(position, values) => {
                code.push(load_argument(position));
                code.extend(values.iter().flat_map(|value| stop_if(EQUAL, *value)));
            }
            Condition::Unless(equal, (last_position, last_value)) => {
                for &(position, value) in equal {
                    code.push(load_argument(position));
                    code.extend(stop_unless(EQUAL, value));
                }
                code.push(load_argument(last_position));
                code.extend(stop_if(EQUAL, last_value));
            }
        }
        code.push(PASS);
        code
    }
}

/// Loads the lower half of an argument.
fn load_argument(position: u32) -> sock_filter {
    load(offset_of!(seccomp_data, args) + position as usize * size_of::<u64>())
}

fn load(offset: usize) -> sock_filter {
    instruction(LOAD, offset as u32, 0, 0)
}
