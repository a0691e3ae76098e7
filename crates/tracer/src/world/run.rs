//! The run loop. It runs one thread at a time, and passes each of its stops to the parts that it
//! concerns. When all threads wait, the virtual clock jumps to the next event.

use std::io;

use base::Time;

use super::World;
use crate::arch::{EmulatedInstruction, Registers};
use crate::control::{exec, lifecycle, signals, timers};
use crate::data::{Event, Nondeterminism, ProgramId};
use crate::ids::ThreadId;
use crate::inspect::FunctionHit;
use crate::kernel::ptrace::{self, Stop};
use crate::process::{ProcessEvent, SYSCALL_COST_NS, Thread};
use crate::scheduler::{CallProgress, Interruption, SwitchPlace};
use crate::time::{MONOTONIC_START, NEVER};

/// While threads are runnable, the network, timers and descriptors are checked this often.
const CHECK_INTERVAL_NS: i64 = 50_000;

impl World {
    /// Advances time until `until`, or until there is an event for the caller.
    ///
    /// # Errors
    /// If a program can neither go on nor be ended.
    pub fn run_until(&mut self, until: Time) -> io::Result<()> {
        let until = i64::try_from(until.0).unwrap_or(NEVER).saturating_add(MONOTONIC_START);
        let mut next_check = 0;
        let mut next_event = NEVER;
        while !self.needs_caller() && self.clock.now() < until && !self.watchdog.is_cancelled() {
            let now = self.clock.now();
            self.inspection.checkpoints.pass(now);
            let checks = self.scheduler.is_idle() || now >= next_check || self.options.shuffle;
            if checks {
                next_check = now + CHECK_INTERVAL_NS;
                next_event = self.advance_parts();
            }
            self.begin_next_turn();
            if let Some(thread) = self.scheduler.pick(&mut self.rng) {
                self.run_slice(thread);
            } else if checks && self.events.is_empty() && !self.inspection.observer.has_stopped() {
                let next = next_event.min(self.scheduler.next_due());
                self.clock.set(next.clamp(now, until));
            }
        }
        self.processor.allow_feature_queries();
        self.watchdog.take_error()
    }

    /// Runs a new process until it has executed its program. That takes no virtual time.
    pub(super) fn run_until_exec(&mut self, program: ProgramId) -> io::Result<()> {
        let start = self.clock.now();
        // The world may be stopped at the breakpoint of another program.
        let mut breakpoints = Vec::from_iter(std::iter::from_fn(|| self.take_breakpoint()));
        while !self.processes.program(program).has_begun
            && let Some(thread) = self.processes.find(self.processes.program(program).main.into())
        {
            self.step(thread.id);
            breakpoints.extend(self.take_breakpoint());
        }
        for number in breakpoints {
            self.inspection.observer.stop_at(number);
        }
        self.clock.set(start);
        self.watchdog.take_error()
    }

    fn needs_caller(&self) -> bool {
        !self.events.is_empty() || self.watchdog.has_failed() || self.inspection.observer.has_stopped()
    }

    /// Lets each part do what is due, and returns the time of the next packet, timer or end of a sync.
    fn advance_parts(&mut self) -> i64 {
        let next_of_network = self.advance_network();
        let next_timer = self.fire_timers();
        let next_of_disks = self.advance_disks();
        self.scheduler.poll_blocked();
        self.scheduler.wake_due(self.clock.now(), &self.processes);
        next_of_network.min(next_timer).min(next_of_disks)
    }

    pub(super) fn fire_timers(&mut self) -> i64 {
        let unmodelled = &mut self.inspection.unmodelled;
        timers::fire(&mut self.timers, &self.clock, &mut self.processes, &mut self.scheduler, unmodelled)
    }

    /// Runs a thread until it blocks or its time slice ends.
    fn run_slice(&mut self, thread: ThreadId) {
        log::trace!("{}: runs", self.processes[thread]);
        self.processor.forbid_feature_queries();
        self.inspection.stats.switches += 1;
        while self.scheduler[thread].is_ready() && !self.watchdog.has_failed() {
            if self.inspection.observer.has_stopped() {
                return self.scheduler.requeue_first(thread);
            }
            if self.scheduler[thread].must_yield() {
                return self.scheduler.requeue(thread, &mut self.rng, self.clock.now());
            }
            self.step(thread);
        }
    }

    /// Dispatches the call at which a thread is stopped, if any, and lets it run to its next stop.
    fn step(&mut self, thread: ThreadId) {
        if self.scheduler[thread].take_dispatch() && !self.dispatch(thread) {
            return;
        }
        // A call that has waited returns without another dispatch.
        if self.scheduler[thread].has_returned() {
            self.inspection.observer.call_returned(thread);
        }
        if self.inspection.observer.has_stopped() {
            return;
        }
        if self.scheduler[thread].has_returned()
            && let Some(span) = self.inspection.functions.call_returned(thread)
        {
            return self.hold(thread, span);
        }
        if self.scheduler[thread].has_returned()
            && let Some(name) = self.scheduler[thread].next_switch.take()
        {
            return self.wait_for_turn(thread, SwitchPlace { name: name.into(), has_line: false });
        }
        self.clock.allow_reads(self.scheduler[thread].repeat_budget.counter(self.clock.now()));
        let signal = self.scheduler.resume(thread);
        let stop = self.run_own_code(thread, signal);
        let pause = self.scheduler[thread].repeat_budget.charge(self.clock.repeat_counter(), self.clock.now());
        let has_exited = matches!(stop, Some(Stop::Exited(_)));
        self.inspection.functions.restore(&self.processes[thread], has_exited);
        if let Some(stop) = stop {
            self.handle_stop(thread, stop);
        }
        if let Some(pause) = pause
            && self.scheduler[thread].is_ready()
        {
            self.scheduler.preempt(thread, self.clock.now() + pause);
        }
        self.follow_process_events();
    }

    /// Returns `None` if the thread is held or had to be interrupted.
    fn run_own_code(&mut self, id: ThreadId, signal: Option<i32>) -> Option<Stop> {
        let thread = &self.processes[id];
        if signal.is_none()
            && let Some(stepped) = self.inspection.functions.run_past_mutex(thread, self.clock.elapsed())
        {
            return stepped.map(|span| self.hold(id, span)).err();
        }
        ptrace::resume(thread.tid, signal);
        self.wait_past_breakpoints(id)
    }

    /// Waits for a thread that runs its own code, and lets it pass the breakpoints at functions.
    /// Returns `None` if it is held or had to be interrupted.
    fn wait_past_breakpoints(&mut self, id: ThreadId) -> Option<Stop> {
        let thread = &self.processes[id];
        loop {
            let trap = match self.watchdog.wait_for_code(thread, self.scheduler[id].interruptions()) {
                Ok(trap @ Stop::Signal(libc::SIGTRAP)) => trap,
                Ok(stop) => return Some(stop),
                Err(interruption) => {
                    self.interrupted(id, interruption);
                    return None;
                }
            };
            match self.inspection.functions.hit(thread, &self.processes, self.clock.elapsed()) {
                Some(FunctionHit::Stopped(stop)) => return Some(stop),
                Some(FunctionHit::Passes) => ptrace::resume(thread.tid, None),
                Some(FunctionHit::Held(span)) => {
                    self.hold(id, span);
                    return None;
                }
                Some(FunctionHit::Switches(place)) => {
                    self.wait_for_turn(id, place);
                    return None;
                }
                None => return Some(trap),
            }
        }
    }

    fn interrupted(&mut self, thread: ThreadId, interruption: Interruption) {
        let Thread { tid, node, .. } = self.processes[thread];
        let cause = match interruption {
            Interruption::Killed => return,
            Interruption::Busy(cause) => {
                self.inspection.stats.forced += 1;
                cause
            }
            Interruption::Asleep(registers) => {
                // The call is restarted later, when it may no longer have to wait.
                registers.with_restart().write(tid);
                self.processes.enter_call(thread, *registers);
                self.scheduler[thread].set_pending_call(None);
                self.inspection.stats.native += 1;
                self.inspection.unmodelled.note(node, format!("a wait in system call {}", registers.request().number));
                Some(Nondeterminism::Slept)
            }
        };
        if let Some(cause) = cause {
            self.inspection.checkpoints.note_nondeterminism(node, cause, self.clock.now());
        }
        self.scheduler.preempt_interrupted(thread, cause, self.clock.now());
    }

    pub(super) fn handle_stop(&mut self, thread: ThreadId, stop: Stop) {
        match stop {
            Stop::CallEntry => self.entered_call(thread),
            Stop::Cloned { is_vfork } => self.cloned(thread, is_vfork),
            Stop::Signal(libc::SIGSEGV) => self.faulted(thread),
            Stop::Signal(signal) => self.deliver_signal(thread, signal),
            Stop::JobControl => signals::process_stopped(&mut self.processes, &mut self.scheduler, thread),
            Stop::Exited(exit) => lifecycle::thread_exited(&mut self.processes, &mut self.scheduler, thread, exit),
            Stop::CallExit | Stop::Exec | Stop::Interrupt => {}
        }
    }

    fn entered_call(&mut self, thread: ThreadId) {
        let Thread { tid, node, .. } = self.processes[thread];
        let Some(registers) = Registers::read(tid) else { return };
        self.processes.enter_call(thread, registers);
        self.scheduler[thread].enter_call();
        self.inspection.stats.calls += 1;
        if self.switch_at_python_line(thread) {
            return;
        }
        let is_restart = self.scheduler[thread].has_pending_call();
        if self.identities.of(thread).is_some() {
            self.scheduler[thread].free_calls.note_call_in_container(&self.processes[thread]);
        } else if self.is_isolated {
            self.scheduler[thread].free_calls.note_call_on_host(&self.processes[thread], &self.processes);
        }
        if is_restart {
            return;
        }
        let is_free = self.scheduler[thread].free_calls.covers_call();
        let mut throttled_until = None;
        if !is_free {
            self.inspection.checkpoints.note(node, registers.request().number as u64, self.clock.now());
            self.charge_call(thread);
            self.switch_after_call(thread);
            throttled_until = self.scheduler.cpu_quotas.count_call(node, self.clock.now());
        }
        let caller = &self.processes[thread];
        let functions = &mut self.inspection.functions;
        let is_holdable =
            (!is_free && self.processes.is_under_test(caller)) || functions.can_race_in_test(caller, &self.processes);
        if is_holdable && let Some(span) = functions.enter_call(caller, self.clock.elapsed()) {
            self.hold(thread, span);
        } else if let Some(until) = throttled_until {
            self.scheduler.preempt(thread, until);
        }
    }

    fn hold(&mut self, thread: ThreadId, span: i64) {
        if self.inspection.functions.tests.contains(&self.processes[thread]) {
            self.keep_stack(thread, None);
        }
        self.delay(thread, span);
    }

    pub(super) fn delay(&mut self, thread: ThreadId, span: i64) {
        let until = self.clock.now().saturating_add(span);
        if self.inspection.functions.tests.contains(&self.processes[thread]) {
            self.inspection.timeouts.note_hold(until);
        }
        self.scheduler.preempt(thread, until);
    }

    /// Charges a thread for one call, in time and from its time slice.
    fn charge_call(&mut self, thread: ThreadId) {
        self.clock.set(self.clock.now() + SYSCALL_COST_NS);
        self.processes.count_call(thread);
        self.scheduler[thread].shorten_slice();
    }

    fn cloned(&mut self, creator: ThreadId, is_vfork: bool) {
        let child = lifecycle::cloned(&mut self.processes, &mut self.scheduler, creator, is_vfork, self.clock.now());
        self.scheduler[child].repeat_budget = self.scheduler[creator].repeat_budget.for_child();
        self.scheduler[child].runtime = self.scheduler[creator].runtime;
        self.identities.inherit(child, creator);
        self.inspection.add_thread(child);
        if self.processes[child].is_main() {
            self.inspection.functions.forked(self.processes[child].process, self.processes[creator].process);
        }
        if !is_vfork {
            self.inspection.functions.cloned(&self.processes[child], &self.processes[creator], &self.processes);
            self.switch_after_clone(child, creator);
        }
    }

    /// Some instructions fault so that they can be emulated.
    fn faulted(&mut self, thread: ThreadId) {
        let Thread { tid, node, .. } = self.processes[thread];
        let counter = self.clock.monotonic(node, self.clock.now()) as u64;
        match self.processor.emulate(tid, counter) {
            Some(EmulatedInstruction::FeatureQuery) => {}
            Some(EmulatedInstruction::CounterRead) => {
                self.charge_call(thread);
                self.scheduler.count_call(thread, CallProgress::Idle, self.clock.now());
            }
            None => self.deliver_signal(thread, libc::SIGSEGV),
        }
    }

    fn deliver_signal(&mut self, thread: ThreadId, signal: i32) {
        let thread = &self.processes[thread];
        let program = thread.program;
        self.inspection.crashes.note_signal(thread, signal, self.clock.elapsed(), &mut self.processor);
        if let Some(exit) = signals::deliver(&self.processes, &mut self.scheduler, thread, signal, self.clock.now()) {
            lifecycle::exit_program(&mut self.processes, &mut self.scheduler, program, exit);
        }
    }

    /// Lets the other parts follow what has changed in the table of processes.
    pub(super) fn follow_process_events(&mut self) {
        while let Some(event) = self.processes.take_event() {
            match event {
                ProcessEvent::Executed(thread) => self.executed(thread),
                ProcessEvent::ProcessReaped(process) => {
                    self.timers.forget_process(process);
                    self.storage.forget_process(process);
                    self.inspection.functions.forget_code(process);
                }
                ProcessEvent::ProgramExited(program) => {
                    self.processes.set_exit_time(program, self.now());
                    self.events.push_back(Event::Ended(program));
                }
                ProcessEvent::ProgramReaped(program) => {
                    self.timers.forget_program(program);
                    self.identities.ipc.remove(&program);
                    self.processes.set_console(program, None);
                }
                ProcessEvent::DescriptorsLost(node) => {
                    self.inspection.unmodelled.note(node, "threads that outlive the main thread, which need Linux 6.9");
                }
            }
        }
    }

    fn executed(&mut self, thread: ThreadId) {
        let thread = &self.processes[thread];
        match self.identities.of_mut(thread.id) {
            Some(credentials) => credentials.exec(),
            None => self.inspection.host_files.note_executable(thread.tid, self.project_path.as_ref()),
        }
        if self.is_isolated && self.identities.of(thread.id).is_none() {
            exec::align_stack(thread);
        }
        self.timers.delete_posix_timers(thread.process);
        self.inspection.functions.forget_code(thread.process);
        self.inspection.functions.tests.executed(thread);
        let task = &mut self.scheduler[thread.id];
        task.runtime = exec::language_runtime(thread);
        task.repeat_budget = exec::repeat_budget(task.runtime, self.clock.now());
        let random_bytes = |length| self.machine.random_bytes(thread.program, length);
        exec::prepare_program(thread, &self.watchdog, &self.clock, random_bytes);
    }
}
