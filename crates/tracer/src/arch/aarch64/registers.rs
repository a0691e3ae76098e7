//! The registers of a stopped thread, and how a system call uses them.
//!
//! A call has its number in `x8` and its arguments from `x0` on, and its result overwrites `x0`.
//! The kernel executes its own copy of the number, which is a separate register set. At the exit of
//! a call it shows a marker in `x7`, so registers that were read there must not be written later.

use object::elf::{NT_ARM_SYSTEM_CALL, NT_FPREGSET, NT_PRSTATUS};
use rustix::io::Errno;

use super::{INSTRUCTION_BYTES, SVC, atomics, breakpoint};
use crate::arch::{Request, StackFrame};
use crate::ids::Tid;
use crate::kernel::results::failure;
use crate::kernel::{Memory, Plain};

/// The thread is in no system call, or the kernel is to skip it.
const NO_CALL: i32 = -1;

const CALL_NUMBER: usize = 8;
const FRAME_POINTER: usize = 29;
const LINK_REGISTER: usize = 30;

/// Negative, zero, carry and overflow.
const ARITHMETIC_FLAGS: u64 = 0xf << 28;

/// The general registers, laid out as in a core file.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct GeneralRegisters {
    x: [u64; 31],
    sp: u64,
    pc: u64,
    pstate: u64,
}

// SAFETY: 34 words.
unsafe impl Plain for GeneralRegisters {}

#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct Registers {
    general: GeneralRegisters,
    /// The kernel's copy of the call's number.
    call: i32,
    _padding: i32,
}

// SAFETY: integers without gaps.
unsafe impl Plain for Registers {}

impl Registers {
    /// `None` if the thread is gone.
    pub fn read(tid: Tid) -> Option<Registers> {
        Some(Registers { general: read_set(tid, NT_PRSTATUS)?, call: read_set(tid, NT_ARM_SYSTEM_CALL)?, _padding: 0 })
    }

    pub fn write(&self, tid: Tid) {
        write_set(tid, NT_PRSTATUS, &self.general);
        write_set(tid, NT_ARM_SYSTEM_CALL, &self.call);
    }

    pub fn general(&self) -> GeneralRegisters {
        self.general
    }

    /// Whether the interrupt at which the thread has stopped may have cut a call short. The kernel
    /// has then set it back to the call, or has failed that.
    pub fn is_in_interrupted_call(&self, memory: Memory) -> bool {
        let is_behind_call = || memory.read(self.general.pc.wrapping_sub(INSTRUCTION_BYTES)) == Ok(SVC);
        self.next_instruction(memory) == Some(SVC) || (self.result() == failure(Errno::INTR) && is_behind_call())
    }

    /// With these, that call is restarted, unless `EINTR` has overwritten its first argument.
    pub fn with_restart(&self) -> Registers {
        *self
    }

    /// The call at whose entry the thread is.
    pub fn request(&self) -> Request {
        let number = self.general.x[CALL_NUMBER] as i32;
        Request::new(number.into(), std::array::from_fn(|position| self.general.x[position]))
    }

    /// With these, the kernel executes another call.
    pub fn with_request(&self, request: Request) -> Registers {
        let mut changed = Registers { call: request.number as i32, ..*self };
        changed.general.x[CALL_NUMBER] = request.number as u64;
        changed.general.x[..request.args.len()].copy_from_slice(&request.args);
        changed
    }

    /// With these, the kernel neither executes nor restarts the call.
    pub fn without_call(&self) -> Registers {
        Registers { call: NO_CALL, ..*self }
    }

    /// The result of the call that has just returned.
    pub fn result(&self) -> i64 {
        self.general.x[0] as i64
    }

    pub fn with_result(&self, result: i64) -> Registers {
        let mut changed = *self;
        changed.general.x[0] = result as u64;
        changed
    }

    pub fn with_instruction_pointer(&self, address: u64) -> Registers {
        Registers { general: GeneralRegisters { pc: address, ..self.general }, ..*self }
    }

    pub fn with_stack_pointer(&self, address: u64) -> Registers {
        Registers { general: GeneralRegisters { sp: address, ..self.general }, ..*self }
    }

    /// In code of Go 1.17 or later, the address of the running goroutine.
    pub fn goroutine(&self) -> u64 {
        self.general.x[28]
    }

    pub fn frame(&self) -> StackFrame {
        StackFrame {
            instruction_pointer: self.general.pc,
            stack_pointer: self.general.sp,
            frame_pointer: self.general.x[FRAME_POINTER],
            link_register: Some(self.general.x[LINK_REGISTER]),
        }
    }

    pub fn instruction_pointer(&self) -> u64 {
        self.general.pc
    }

    /// Whether the next instruction can be single-stepped: it is no system call and no breakpoint.
    pub fn can_step(&self, memory: Memory) -> bool {
        self.next_instruction(memory).is_some_and(|code| code != SVC && !breakpoint::is_trap(code))
    }

    pub fn is_at_atomic(&self, memory: Memory) -> bool {
        self.next_instruction(memory).is_some_and(atomics::is_atomic)
    }
}

/// For the emulation of instructions. In those, register 31 is zero, or as a base the stack pointer.
impl Registers {
    pub(super) fn next_instruction(&self, memory: Memory) -> Option<u32> {
        memory.read(self.general.pc).ok()
    }

    pub(super) fn operand(&self, register: usize) -> u64 {
        self.general.x.get(register).copied().unwrap_or(0)
    }

    pub(super) fn base_address(&self, register: usize) -> u64 {
        self.general.x.get(register).copied().unwrap_or(self.general.sp)
    }

    /// The state after the next instruction, if that sets this register.
    pub(super) fn after_instruction(&self, register: usize, value: u64) -> Registers {
        let mut after = self.with_instruction_pointer(self.general.pc + INSTRUCTION_BYTES);
        if let Some(destination) = after.general.x.get_mut(register) {
            *destination = value;
        }
        after
    }
}

/// What is compared between two passes through a loop.
#[derive(PartialEq, Eq)]
pub(crate) struct LoopState {
    /// `pc`, `sp`, and a hash of all others.
    pub registers: [u64; 3],
    flags: u64,
}

impl LoopState {
    /// `None` if the thread is gone.
    pub fn read(tid: Tid) -> Option<LoopState> {
        let GeneralRegisters { x, sp, pc, pstate } = read_set(tid, NT_PRSTATUS)?;
        let vectors: [[u64; 2]; 32] = read_set(tid, NT_FPREGSET)?;
        let others = x.into_iter().chain(vectors.into_iter().flatten()).fold(0, base::mix);
        Some(LoopState { registers: [pc, sp, others], flags: pstate & ARITHMETIC_FLAGS })
    }
}

/// Reads the start of a register set; `None` if the thread is gone.
fn read_set<T: Plain>(tid: Tid, set: u32) -> Option<T> {
    let mut value = T::zeroed();
    let mut buffer = libc::iovec { iov_base: (&raw mut value).cast(), iov_len: size_of::<T>() };
    // SAFETY: the kernel writes to `buffer` and within `value`, which live on.
    let result = unsafe { libc::ptrace(libc::PTRACE_GETREGSET, i32::from(tid), set as usize, &raw mut buffer) };
    (result == 0).then_some(value)
}

fn write_set<T: Plain>(tid: Tid, set: u32, value: &T) {
    let mut buffer = libc::iovec { iov_base: std::ptr::from_ref(value).cast_mut().cast(), iov_len: size_of::<T>() };
    // SAFETY: the kernel writes to `buffer` and only reads `value`, which live on.
    unsafe { libc::ptrace(libc::PTRACE_SETREGSET, i32::from(tid), set as usize, &raw mut buffer) };
}
