//! The machine code that reads the virtual clock inside programs, and the patches that make the
//! vDSO jump to it.

use std::mem::offset_of;

use super::{INT3, SYSCALL};
use crate::arch::{CLOCK_CODE_OFFSET, ClockPage, ReadCost, SKEW_PAGE_OFFSET, SkewPage};

/// Below the executable, in one of the few ranges in which ThreadSanitizer accepts a mapping.
const CLOCK_ADDRESS: u64 = 0x5500_0000_0000;
/// How the names of the vDSO's functions begin.
pub(crate) const SYMBOL_PREFIX: &str = "__vdso_";

/// The vDSO's functions are at least this far apart.
const PATCH_BYTES: usize = 16;

/// Machine code. An operand follows each `mov`.
const MOV_EAX: &[u8] = &[0xb8];
const MOV_RAX: &[u8] = &[0x48, 0xb8];
const JMP_RAX: &[u8] = &[0xff, 0xe0];
const RET: &[u8] = &[0xc3];

// In place of the vDSO's clock_gettime(edi: clock, rsi: struct timespec *). Changes only registers
// that a function may change.
std::arch::global_asm!(
    ".pushsection .rodata",
    ".globl assize_clock_code",
    ".hidden assize_clock_code",
    ".globl assize_clock_code_end",
    ".hidden assize_clock_code_end",
    "assize_clock_code:",
    "movabs r8, {page}",
    "dec qword ptr [r8 + {reads_left}]",
    "js 6f",
    // rcx = the number of repeats
    "mov eax, edi",
    "add rax, rsp",
    "mov rdx, [r8 + {sites}]",
    "mov rcx, [r8 + {repeats}]",
    "add rcx, [r8 + {increment}]",
    "cmp rax, rdx",
    "je 22f",
    "cmp rax, [r8 + {sites} + 8]",
    "je 22f",
    "xor ecx, ecx",
    "22:",
    "mov [r8 + {sites}], rax",
    "mov [r8 + {sites} + 8], rdx",
    "mov [r8 + {repeats}], rcx",
    "cmp rcx, [r8 + {stop_at}]",
    "setae byte ptr [r8 + {has_stopped}]",
    "jae 6f",
    // rax = the cost of this read
    "movzx ecx, cl",
    "mov eax, [r8 + {cost_bytes} * rcx + {base_ns}]",
    "mov ecx, [r8 + {cost_bytes} * rcx + {extra_ns}]",
    "mov rdx, [r8 + {spent_ns}]",
    "add rdx, rcx",
    "cmp rdx, [r8 + {credit_ns}]",
    "jg 23f",
    "mov [r8 + {spent_ns}], rdx",
    "add rax, rcx",
    "23:",
    // rax = true time, and then the node's
    "add rax, [r8 + {now}]",
    "mov [r8 + {now}], rax",
    "lea r9, [r8 + {skew_page}]",
    "mov rcx, [r9 + {drift_ppm}]",
    "test rcx, rcx",
    "je 2f",
    "mov r10, rax",
    "sub rax, [r9 + {since}]",
    "imul rcx",
    "mov r11d, 1000000",
    "idiv r11",
    "add rax, r10",
    "2:",
    "add rax, [r9 + {shift}]",
    "test edi, edi",      // CLOCK_REALTIME
    "je 3f",
    "cmp edi, 5", // CLOCK_REALTIME_COARSE
    "je 3f",
    "cmp edi, 1", // CLOCK_MONOTONIC
    "je 4f",
    "cmp edi, 4", // CLOCK_MONOTONIC_RAW
    "je 4f",
    "cmp edi, 6", // CLOCK_MONOTONIC_COARSE
    "je 4f",
    "cmp edi, 7", // CLOCK_BOOTTIME
    "je 4f",
    "6:",
    "mov eax, {clock_gettime}", // the tracer handles all other clocks
    "syscall",
    "ret",
    "3:",
    "add rax, [r9 + {epoch}]",
    "4:",
    "inc qword ptr [r9 + {reads}]",
    "xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "mov [rsi], rax",
    "mov [rsi + 8], rdx",
    "xor eax, eax",
    "ret",
    // Replaces gettimeofday(rdi: struct timeval *, rsi: struct timezone *).
    ".globl assize_day_code",
    ".hidden assize_day_code",
    "assize_day_code:",
    "xor eax, eax",
    "test rsi, rsi",
    "je 7f",
    "mov [rsi], rax",
    "7:",
    "test rdi, rdi",
    "je 5f",
    "push rdi",
    "mov rsi, rdi",
    "xor edi, edi",
    "call assize_clock_code",
    "pop rdi",
    "mov rax, [rdi + 8]",
    "xor edx, edx",
    "mov ecx, 1000",
    "div rcx",
    "mov [rdi + 8], rax",
    "xor eax, eax",
    "5:",
    "ret",
    // Replaces time(rdi: time_t *).
    ".globl assize_time_code",
    ".hidden assize_time_code",
    "assize_time_code:",
    "push rdi",
    "sub rsp, 16",
    "mov rsi, rsp",
    "xor edi, edi",
    "call assize_clock_code",
    "pop rax",
    "pop rdi",
    "pop rdi",
    "test rdi, rdi",
    "je 5b",
    "mov [rdi], rax",
    "ret",
    // Replaces getcpu(rdi: unsigned *cpu, rsi: unsigned *node).
    ".globl assize_cpu_code",
    ".hidden assize_cpu_code",
    "assize_cpu_code:",
    "xor eax, eax",
    "test rdi, rdi",
    "je 8f",
    "mov [rdi], eax",
    "8:",
    "test rsi, rsi",
    "je 5b",
    "mov [rsi], eax",
    "ret",
    "assize_clock_code_end:",
    ".popsection",
    page = const CLOCK_ADDRESS,
    now = const offset_of!(ClockPage, now),
    reads_left = const offset_of!(ClockPage, reads_left),
    sites = const offset_of!(ClockPage, counter.sites),
    repeats = const offset_of!(ClockPage, counter.repeats),
    increment = const offset_of!(ClockPage, counter.increment),
    spent_ns = const offset_of!(ClockPage, counter.spent_ns),
    credit_ns = const offset_of!(ClockPage, counter.credit_ns),
    stop_at = const offset_of!(ClockPage, counter.stop_at),
    has_stopped = const offset_of!(ClockPage, counter.has_stopped),
    cost_bytes = const size_of::<ReadCost>(),
    base_ns = const offset_of!(ClockPage, costs) + offset_of!(ReadCost, base_ns),
    extra_ns = const offset_of!(ClockPage, costs) + offset_of!(ReadCost, extra_ns),
    skew_page = const SKEW_PAGE_OFFSET,
    drift_ppm = const offset_of!(SkewPage, drift_ppm),
    since = const offset_of!(SkewPage, since),
    shift = const offset_of!(SkewPage, shift),
    epoch = const offset_of!(SkewPage, epoch),
    reads = const offset_of!(SkewPage, reads),
    clock_gettime = const libc::SYS_clock_gettime,
);

unsafe extern "C" {
    static assize_clock_code: u8;
    static assize_day_code: u8;
    static assize_clock_code_end: u8;
    static assize_time_code: u8;
    static assize_cpu_code: u8;
}

/// The code that every program maps at [`CLOCK_CODE_OFFSET`].
pub(crate) fn clock_code() -> &'static [u8] {
    let start = &raw const assize_clock_code;
    let end = &raw const assize_clock_code_end;
    // SAFETY: both labels stand in this order in one read-only section, with nothing but
    // initialised bytes between them.
    unsafe { std::slice::from_raw_parts(start, end.offset_from(start) as usize) }
}

/// The code that replaces the start of a function of the vDSO.
pub(crate) fn patch(function: &str) -> Vec<u8> {
    let mut code = match function {
        "clock_gettime" => jump_to(&raw const assize_clock_code),
        "gettimeofday" => jump_to(&raw const assize_day_code),
        "time" => jump_to(&raw const assize_time_code),
        "getcpu" => jump_to(&raw const assize_cpu_code),
        "clock_getres" => [&system_call(libc::SYS_clock_getres), RET].concat(),
        _ => [MOV_EAX, &(-libc::ENOSYS).to_le_bytes(), RET].concat(),
    };
    code.resize(PATCH_BYTES, 0);
    code
}

/// Code that makes a system call and then raises `SIGTRAP`.
pub(crate) fn call_and_trap(number: i64) -> Vec<u8> {
    [system_call(number), vec![INT3]].concat()
}

/// The address of the [`ClockPage`] in every program.
pub(crate) fn clock_address() -> u64 {
    CLOCK_ADDRESS
}

fn system_call(number: i64) -> Vec<u8> {
    [MOV_EAX, &(number as i32).to_le_bytes(), &SYSCALL].concat()
}

/// A jump to a label of the clock code, inside a program.
fn jump_to(label: *const u8) -> Vec<u8> {
    let offset = label.addr() - clock_code().as_ptr().addr();
    let address = CLOCK_ADDRESS + CLOCK_CODE_OFFSET + offset as u64;
    [MOV_RAX, &address.to_le_bytes(), JMP_RAX].concat()
}
