//! The machine code that reads the virtual clock inside programs, and the patches that make the
//! vDSO jump to it.

use std::mem::offset_of;

use super::{BRK, SVC};
use crate::arch::{CLOCK_CODE_OFFSET, ClockPage, ReadCost, SKEW_PAGE_OFFSET, SkewPage};
use crate::kernel::Plain;

/// How the names of the vDSO's functions begin.
pub(crate) const SYMBOL_PREFIX: &str = "__kernel_";

/// The room between the executable and the clock.
const MIN_HEAP_BYTES: u64 = 12 << 30;
/// A patch has room only for the upper bits of the clock's address.
const JUMP_ALIGNMENT: u64 = 1 << 32;

/// Machine code. Each `mov` takes an operand of 16 bits.
const MOV_X8: u32 = 0xd280_0008;
const MOV_X0_INVERTED: u32 = 0x9280_0000;
const MOV_X16_SHIFTED_BY_32: u32 = 0xd2c0_0010;
const MOV_X16_KEEPING_UPPER: u32 = 0xf280_0010;
const BR_X16: u32 = 0xd61f_0200;
const RET: u32 = 0xd65f_03c0;
const NOP: u32 = 0xd503_201f;
/// Where branch targets are checked, a function must begin with this.
const BTI_C: u32 = 0xd503_245f;

// In place of the vDSO's clock_gettime(w0: clock, x1: struct timespec *). Keeps x1, and changes only
// registers that a function may change.
std::arch::global_asm!(
    ".pushsection .rodata",
    ".balign 4",
    ".globl assize_clock_code",
    ".hidden assize_clock_code",
    ".globl assize_clock_code_end",
    ".hidden assize_clock_code_end",
    "assize_clock_code:",
    // x9 = the clock's page
    "20:",
    "adr x9, 20b",
    "sub x9, x9, {code}",
    "ldr x2, [x9, {reads_left}]",
    "subs x2, x2, 1",
    "str x2, [x9, {reads_left}]",
    "b.mi 6f",
    // x5 = the number of repeats
    "add x2, sp, w0, uxtw",
    "ldp x3, x4, [x9, {sites}]",
    "stp x2, x3, [x9, {sites}]",
    "ldr x5, [x9, {repeats}]",
    "ldr x6, [x9, {increment}]",
    "add x5, x5, x6",
    "cmp x2, x3",
    "b.eq 22f",
    "cmp x2, x4",
    "csel x5, x5, xzr, eq",
    "22:",
    "str x5, [x9, {repeats}]",
    "ldr x6, [x9, {stop_at}]",
    "cmp x5, x6",
    "cset x6, hs",
    "str x6, [x9, {has_stopped}]",
    "b.hs 6f",
    // x2 = the cost of this read
    "add x5, x9, w5, uxtb {cost_shift}",
    "ldr w2, [x5, {base_ns}]",
    "ldr w3, [x5, {extra_ns}]",
    "ldr x4, [x9, {spent_ns}]",
    "add x4, x4, x3",
    "ldr x6, [x9, {credit_ns}]",
    "cmp x4, x6",
    "b.gt 23f",
    "str x4, [x9, {spent_ns}]",
    "add x2, x2, x3",
    "23:",
    // x2 = true time, and then the node's; x9 = the node's page
    "ldr x3, [x9, {now}]",
    "add x2, x2, x3",
    "str x2, [x9, {now}]",
    "add x9, x9, {skew_page}",
    "ldr x3, [x9, {drift_ppm}]",
    "cbz x3, 2f",
    // Whole milliseconds (x5) and the rest (x4) drift separately, so that no product overflows.
    "ldr x4, [x9, {since}]",
    "sub x4, x2, x4",
    "ldr w6, 24f",
    "sdiv x5, x4, x6",
    "msub x4, x5, x6, x4",
    "madd x2, x5, x3, x2",
    "mul x4, x4, x3",
    "sdiv x4, x4, x6",
    "add x2, x2, x4",
    "2:",
    "ldr x3, [x9, {shift}]",
    "add x2, x2, x3",
    "cbz w0, 3f", // CLOCK_REALTIME
    "cmp w0, 5", // CLOCK_REALTIME_COARSE
    "b.eq 3f",
    "cmp w0, 1", // CLOCK_MONOTONIC
    "b.eq 4f",
    "cmp w0, 4", // CLOCK_MONOTONIC_RAW
    "b.eq 4f",
    "cmp w0, 6", // CLOCK_MONOTONIC_COARSE
    "b.eq 4f",
    "cmp w0, 7", // CLOCK_BOOTTIME
    "b.eq 4f",
    "6:",
    "mov x8, {clock_gettime}", // the tracer handles all other clocks
    "svc 0",
    "ret",
    "3:",
    "ldr x3, [x9, {epoch}]",
    "add x2, x2, x3",
    "4:",
    "ldr x3, [x9, {reads}]",
    "add x3, x3, 1",
    "str x3, [x9, {reads}]",
    "ldr w6, 25f",
    "udiv x3, x2, x6",
    "msub x4, x3, x6, x2",
    "stp x3, x4, [x1]",
    "mov x0, 0",
    "ret",
    // Replaces gettimeofday(x0: struct timeval *, x1: struct timezone *).
    ".globl assize_day_code",
    ".hidden assize_day_code",
    "assize_day_code:",
    "cbz x1, 7f",
    "str xzr, [x1]",
    "7:",
    "cbz x0, 5f",
    "stp x29, x30, [sp, -16]!",
    "mov x29, sp",
    "mov x1, x0",
    "mov x0, 0",
    "bl 20b",
    "ldp x29, x30, [sp], 16",
    "ldr x2, [x1, 8]",
    "mov x3, 1000",
    "udiv x2, x2, x3",
    "str x2, [x1, 8]",
    "5:",
    "ret",
    "24: .word 1000000",
    "25: .word 1000000000",
    "assize_clock_code_end:",
    ".popsection",
    code = const CLOCK_CODE_OFFSET,
    now = const offset_of!(ClockPage, now),
    reads_left = const offset_of!(ClockPage, reads_left),
    sites = const offset_of!(ClockPage, counter.sites),
    repeats = const offset_of!(ClockPage, counter.repeats),
    increment = const offset_of!(ClockPage, counter.increment),
    spent_ns = const offset_of!(ClockPage, counter.spent_ns),
    credit_ns = const offset_of!(ClockPage, counter.credit_ns),
    stop_at = const offset_of!(ClockPage, counter.stop_at),
    has_stopped = const offset_of!(ClockPage, counter.has_stopped),
    cost_shift = const size_of::<ReadCost>().ilog2(),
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
    let code = match function {
        // Signal handlers return through this.
        "rt_sigreturn" => return Vec::new(),
        "clock_gettime" => jump_to(&raw const assize_clock_code),
        "gettimeofday" => jump_to(&raw const assize_day_code),
        "clock_getres" => [BTI_C, with_operand(MOV_X8, libc::SYS_clock_getres as u16), SVC, RET],
        _ => [BTI_C, with_operand(MOV_X0_INVERTED, !-libc::ENOSYS as u16), RET, NOP],
    };
    code.as_bytes().to_vec()
}

/// Code that makes a system call and then raises `SIGTRAP`.
pub(crate) fn call_and_trap(number: i64) -> Vec<u8> {
    [with_operand(MOV_X8, number as u16), SVC, BRK, NOP].as_bytes().to_vec()
}

/// The address of the [`ClockPage`] in every program.
pub(crate) fn clock_address() -> u64 {
    clock_code_address() - CLOCK_CODE_OFFSET
}

/// Some gigabytes above the executable, in one of the few ranges in which ThreadSanitizer accepts a
/// mapping. If the heap grows that far, `malloc` goes on with `mmap`.
///
/// The address space has 39 to 48 bits, depending on the kernel. That loads the executable at two thirds
/// of it, and puts the first stack with `AT_RANDOM` at its top.
fn clock_code_address() -> u64 {
    // SAFETY: takes a number.
    let on_stack = unsafe { libc::getauxval(libc::AT_RANDOM) };
    let executable = on_stack.next_power_of_two() / 3 * 2;
    (executable + MIN_HEAP_BYTES).next_multiple_of(JUMP_ALIGNMENT)
}

/// A jump to a label of the clock code, inside a program.
fn jump_to(label: *const u8) -> [u32; 4] {
    let upper = (clock_code_address() >> 32) as u16;
    let offset = (label.addr() - clock_code().as_ptr().addr()) as u16;
    [BTI_C, with_operand(MOV_X16_SHIFTED_BY_32, upper), with_operand(MOV_X16_KEEPING_UPPER, offset), BR_X16]
}

fn with_operand(mov: u32, operand: u16) -> u32 {
    mov | u32::from(operand) << 5
}
