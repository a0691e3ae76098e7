//! The registers and the stack in Go's protocol for calls that a debugger injects.

use libc::{user_fpregs_struct, user_regs_struct};

use super::registers::Registers;
use crate::arch::DebugTrap;
use crate::ids::Tid;
use crate::kernel::Memory;

/// The protocol asks for 256 bytes.
const MIN_FREE_STACK_BYTES: u64 = 512;
const WORD_BYTES: u64 = 8;

/// The registers that a goroutine had before it entered the protocol.
pub(crate) struct DebugCall {
    general: user_regs_struct,
    vectors: Box<user_fpregs_struct>,
}

impl DebugCall {
    /// Sends a thread to `debugCallV2`. `None` unless it is on the stack of a goroutine, with room to spare.
    pub fn begin(tid: Tid, entry: u64) -> Option<DebugCall> {
        let registers = Registers::read(tid)?;
        let general = registers.general();
        let memory = Memory::of(tid);
        let [low, high]: [u64; 2] = memory.read(registers.goroutine()).ok()?;
        if !(low.checked_add(MIN_FREE_STACK_BYTES)?..high).contains(&general.rsp) {
            return None;
        }
        // SAFETY: the structure has only integers.
        let mut vectors: Box<user_fpregs_struct> = Box::new(unsafe { std::mem::zeroed() });
        // SAFETY: the kernel fills the structure, which lives on.
        unsafe { libc::ptrace(libc::PTRACE_GETFPREGS, i32::from(tid), 0, &raw mut *vectors) };
        // The size of the arguments, two words below the return address.
        memory.write(general.rsp - 3 * WORD_BYTES, &0_u64).ok()?;
        call(tid, entry, 0)?;
        Some(DebugCall { general, vectors })
    }

    /// Why the thread has stopped.
    pub fn trap(tid: Tid) -> Option<DebugTrap> {
        Some(match Registers::read(tid)?.general().r12 {
            0 => DebugTrap::Ready,
            8 => DebugTrap::Refused,
            16 => DebugTrap::Finished,
            _ => DebugTrap::Returned,
        })
    }

    /// Calls a function without arguments, which returns to the trap at which the thread is.
    pub fn call_and_trap(tid: Tid, function: u64) {
        call(tid, function, 1);
    }

    /// Calls one that returns behind that trap.
    pub fn call_last(tid: Tid, function: u64) {
        call(tid, function, 0);
    }

    /// Gives the registers to the thread that has the goroutine now. That thread keeps its thread-local storage.
    pub fn restore(self, tid: Tid) {
        let Some(now) = Registers::read(tid) else { return };
        let user_regs_struct { rip, rsp, fs_base, gs_base, .. } = now.general();
        Registers(user_regs_struct { rip, rsp, fs_base, gs_base, ..self.general }).write(tid);
        // SAFETY: the kernel reads the structure, which lives on.
        unsafe { libc::ptrace(libc::PTRACE_SETFPREGS, i32::from(tid), 0, &raw const *self.vectors) };
    }
}

/// The function returns to so many bytes before the next instruction.
fn call(tid: Tid, function: u64, bytes_back: u64) -> Option<()> {
    let registers = Registers::read(tid)?;
    let stack = registers.frame().stack_pointer - WORD_BYTES;
    Memory::of(tid).write(stack, &(registers.instruction_pointer() - bytes_back)).ok()?;
    registers.with_stack_pointer(stack).with_instruction_pointer(function).write(tid);
    Some(())
}
