//! The registers of a stopped thread, and how a system call uses them.

use libc::user_regs_struct;

use super::{INT3, SYSCALL};
use crate::arch::{Request, StackFrame};
use crate::ids::Tid;
use crate::kernel::results::{restart_code, was_interrupted};
use crate::kernel::{Memory, Plain};

/// In `orig_rax`: the thread is in no system call, or the kernel is to skip it.
const NO_CALL: u64 = u64::MAX;

/// Carry, parity, adjust, zero, sign and overflow.
const ARITHMETIC_FLAGS: u64 = 0x8d5;

/// The general registers, laid out as in a core file.
pub(crate) type GeneralRegisters = user_regs_struct;

#[derive(Clone, Copy)]
#[repr(transparent)]
pub(crate) struct Registers(pub(super) user_regs_struct);

// SAFETY: 27 words.
unsafe impl Plain for Registers {}

impl Registers {
    /// `None` if the thread is gone.
    pub fn read(tid: Tid) -> Option<Registers> {
        let mut registers = Registers::zeroed();
        // SAFETY: the kernel fills the structure, which lives on.
        let result = unsafe { libc::ptrace(libc::PTRACE_GETREGS, i32::from(tid), 0, &raw mut registers.0) };
        (result == 0).then_some(registers)
    }

    pub fn write(&self, tid: Tid) {
        // SAFETY: the kernel reads the structure, which lives on.
        unsafe { libc::ptrace(libc::PTRACE_SETREGS, i32::from(tid), 0, &raw const self.0) };
    }

    pub fn general(&self) -> GeneralRegisters {
        self.0
    }

    /// Whether the interrupt at which the thread has stopped has cut a call short.
    pub fn is_in_interrupted_call(&self, _: Memory) -> bool {
        self.0.orig_rax as i64 >= 0 && was_interrupted(self.result())
    }

    /// With these, that call is restarted.
    pub fn with_restart(&self) -> Registers {
        self.with_result(restart_code(self.result()))
    }

    /// The call at whose entry the thread is.
    pub fn request(&self) -> Request {
        let user_regs_struct { orig_rax, rdi, rsi, rdx, r10, r8, r9, .. } = self.0;
        Request::new(orig_rax as i64, [rdi, rsi, rdx, r10, r8, r9])
    }

    /// With these, the kernel executes another call.
    pub fn with_request(&self, request: Request) -> Registers {
        let [rdi, rsi, rdx, r10, r8, r9] = request.args;
        Registers(user_regs_struct { orig_rax: request.number as u64, rdi, rsi, rdx, r10, r8, r9, ..self.0 })
    }

    /// With these, the kernel neither executes nor restarts the call.
    pub fn without_call(&self) -> Registers {
        Registers(user_regs_struct { orig_rax: NO_CALL, ..self.0 })
    }

    /// The result of the call that has just returned.
    pub fn result(&self) -> i64 {
        self.0.rax as i64
    }

    pub fn with_result(&self, result: i64) -> Registers {
        Registers(user_regs_struct { rax: result as u64, ..self.0 })
    }

    pub fn with_instruction_pointer(&self, address: u64) -> Registers {
        Registers(user_regs_struct { rip: address, ..self.0 })
    }

    pub fn with_stack_pointer(&self, address: u64) -> Registers {
        Registers(user_regs_struct { rsp: address, ..self.0 })
    }

    /// In code of Go 1.17 or later, the address of the running goroutine.
    pub fn goroutine(&self) -> u64 {
        self.0.r14
    }

    pub fn frame(&self) -> StackFrame {
        StackFrame {
            instruction_pointer: self.0.rip,
            stack_pointer: self.0.rsp,
            frame_pointer: self.0.rbp,
            link_register: None,
        }
    }

    pub fn instruction_pointer(&self) -> u64 {
        self.0.rip
    }

    /// Whether the next instruction can be single-stepped: it is no system call and no breakpoint.
    pub fn can_step(&self, memory: Memory) -> bool {
        memory.read::<[u8; 2]>(self.0.rip).is_ok_and(|code| code != SYSCALL && code[0] != INT3)
    }

    /// Whether the next instruction has the prefix `lock`, or is an `xchg` with memory.
    pub fn is_at_atomic(&self, memory: Memory) -> bool {
        const LOCK: u8 = 0xf0;
        const FIRST_REGISTER_OPERAND: u8 = 0xc0;
        let code = memory.read::<[u8; 4]>(self.0.rip).unwrap_or_default();
        let size_prefixes = code.iter().take_while(|byte| matches!(byte, 0x66 | 0x40..=0x4f)).count();
        matches!(code[size_prefixes..], [LOCK, ..] | [0x86 | 0x87, 0..FIRST_REGISTER_OPERAND, ..])
    }
}

/// What is compared between two passes through a loop.
#[derive(PartialEq, Eq)]
pub(crate) struct LoopState {
    pub registers: [u64; 17],
    flags: u64,
}

impl LoopState {
    /// `None` if the thread is gone.
    pub fn read(tid: Tid) -> Option<LoopState> {
        let Registers(general) = Registers::read(tid)?;
        let user_regs_struct { rip, rsp, rax, rbx, rcx, rdx, rsi, rdi, rbp, .. } = general;
        let user_regs_struct { r8, r9, r10, r11, r12, r13, r14, r15, .. } = general;
        let vectors = hash_vector_registers(tid);
        Some(LoopState {
            registers: [rip, rsp, rax, rbx, rcx, rdx, rsi, rdi, rbp, r8, r9, r10, r11, r12, r13, r14, r15 ^ vectors],
            flags: general.eflags & ARITHMETIC_FLAGS,
        })
    }
}

/// A hash of the floating-point and SSE registers of a stopped thread.
fn hash_vector_registers(tid: Tid) -> u64 {
    // SAFETY: the structure has only integers.
    let mut area: libc::user_fpregs_struct = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel fills the structure, which lives on.
    unsafe { libc::ptrace(libc::PTRACE_GETFPREGS, i32::from(tid), 0, &raw mut area) };
    let banks = [area.st_space.as_bytes(), area.xmm_space.as_bytes()];
    let words = banks.into_iter().flat_map(|bank| bank.as_chunks().0);
    words.fold(0, |hash, word| base::mix(hash, u64::from_ne_bytes(*word)))
}
