//! Brings the threads of a [`ThreadOrder`] to their switch points, and gives them their turns.

use super::World;
use crate::arch::{Registers, nr};
use crate::handlers::python_hook;
use crate::ids::{NodeIndex, ThreadId};
use crate::inspect::call_group;
use crate::scheduler::{LanguageRuntime, Priorities, SwitchPlace, SwitchPoint};
use crate::thread_order::{OrderStats, ThreadOrder};
use crate::time::NEVER;

impl World {
    /// From now on threads take turns in this order. Call it before any function is held or recorded.
    /// The stacks come with the [end of the tests' hold](World::end_test_hold).
    pub fn begin_thread_order(&mut self, options: &ThreadOrder, keeps_stacks: bool) {
        self.scheduler.order = Some(Priorities::new(options.clone(), self.options.seed.derive("thread order")));
        self.inspection.functions.begin_order(options, (0..self.options.nodes).map(NodeIndex), &self.processes);
        self.inspection.held_stacks = keeps_stacks.then(Vec::new);
    }

    /// What that order has done so far.
    pub fn order_stats(&self) -> OrderStats {
        self.scheduler.order.as_ref().map(|order| order.stats.clone()).unwrap_or_default()
    }

    pub(super) fn is_ordered(&self, thread: ThreadId) -> bool {
        self.inspection.functions.is_ordered(&self.processes[thread], &self.processes)
    }

    /// Makes the end of a thread's call a switch point, if other threads can notice that call.
    pub(super) fn switch_after_call(&mut self, thread: ThreadId) {
        if !self.is_ordered(thread) {
            return;
        }
        let request = self.processes[thread].request();
        let task = &mut self.scheduler[thread];
        task.next_switch = match request.number {
            // With these a runtime hands out its work.
            nr::SYS_futex if task.runtime != LanguageRuntime::None => None,
            nr::SYS_futex => call_group(request).or(Some("syscall:wait")),
            _ => call_group(request),
        };
    }

    /// Either of the two may go on first.
    pub(super) fn switch_after_clone(&mut self, child: ThreadId, creator: ThreadId) {
        let is_of_runtime =
            self.scheduler[creator].runtime != LanguageRuntime::None && !self.processes[child].is_main();
        if !is_of_runtime && self.is_ordered(creator) {
            self.scheduler[creator].next_switch = Some("syscall:clone");
            self.scheduler[child].next_switch = Some("the start of a thread");
        }
    }

    /// Returns whether the call that a thread has entered only reports a line of Python. It is then answered.
    pub(super) fn switch_at_python_line(&mut self, thread: ThreadId) -> bool {
        if self.scheduler[thread].runtime != LanguageRuntime::Python {
            return false;
        }
        let Some(line) = python_hook::reported_line(&self.processes[thread]) else { return false };
        self.scheduler[thread].take_dispatch();
        self.processes[thread].set_result(0);
        self.wait_for_turn(thread, SwitchPlace { name: line.into(), has_line: true });
        true
    }

    pub(super) fn wait_for_turn(&mut self, thread: ThreadId, place: SwitchPlace) {
        let point = SwitchPoint { thread, owner: (self.processes[thread].process, self.owner_id(thread)), place };
        let Some(order) = &mut self.scheduler.order else { return };
        let is_change = order.count_point(&point);
        let starvation = order.options.starvation;
        if is_change && order.stats.changes.len() == 1 && !starvation.is_zero() {
            self.delay(thread, i64::try_from(starvation.as_nanos()).unwrap_or(NEVER));
        } else {
            order.enqueue(point.clone(), self.clock.now());
            self.scheduler.preempt(thread, NEVER);
        }
        if is_change {
            log::debug!("{}: gets the lowest priority at `{}`", self.processes[thread], point.place.name);
            self.keep_place(&point);
        }
    }

    pub(super) fn begin_next_turn(&mut self) {
        let is_idle = self.scheduler.is_idle();
        let Some(order) = &mut self.scheduler.order else { return };
        let Some(turn) = order.next_turn(self.clock.now(), is_idle) else { return };
        // Change points say more, so the other switches are shown only without any.
        if order.options.changes.as_ref().is_some_and(Vec::is_empty)
            && let Some(point) = &turn.overtaken
        {
            self.keep_place(point);
        }
        self.scheduler.wake(turn.thread);
    }

    fn owner_id(&self, id: ThreadId) -> u64 {
        let thread = &self.processes[id];
        match self.scheduler[id].runtime {
            LanguageRuntime::Go => Registers::read(thread.tid).map_or(0, |registers| registers.goroutine()),
            _ => thread.own_tid.0 as u64,
        }
    }

    fn keep_place(&mut self, point: &SwitchPoint) {
        self.keep_stack(point.thread, point.place.has_line.then_some(&point.place.name));
    }
}
