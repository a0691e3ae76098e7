//! The state machine of a lock-holding process: which command it sends next, and how it handles
//! replies and the loss of its session.

use base::{Bytes, Time};
use history::{Completion, ErrorKind, NIL, Outcome};
use proto::{Access, Token};

use super::holder::{HeldLock, Holder, LockAction, PendingOperation};
use super::{Client, CommandPurpose, Ctx, path_of};
use crate::bugs::PlantedBug;
use crate::command::{Command, Condition, Query, Reply, number};
use crate::marks::Mark;

/// What a process does next.
enum NextStep {
    /// Wait for a reply, an event or a timer.
    Wait,
    /// Send this command or query.
    Send(Access),
    /// Complete the operation.
    Complete(Completion),
}

const LOST: Completion = Completion { outcome: Outcome::Fail, result: NIL, error: ErrorKind::Precondition };

impl Client {
    /// Advances a process's operation as far as possible.
    pub(super) fn advance(&mut self, ctx: Ctx, name: &str) {
        match self.next_step(ctx, name) {
            NextStep::Wait => {}
            NextStep::Send(access) => {
                let purpose = self.submit(ctx, CommandPurpose::Process(name.into()), access);
                if let Some(pending) = self.holders.get_mut(name).and_then(|holder| holder.pending.as_mut()) {
                    pending.purpose = Some((purpose, ctx.now.monotonic));
                }
            }
            NextStep::Complete(completion) => self.complete(ctx, name, completion),
        }
    }

    fn next_step(&mut self, ctx: Ctx, name: &str) -> NextStep {
        let settings = &self.settings;
        let listener = self.listener;
        let now = ctx.now.monotonic;
        let Some(holder) = self.holders.get_mut(name).filter(|holder| !holder.is_paused()) else {
            return NextStep::Wait;
        };
        let has_lease = now < holder.lease_until || settings.has(PlantedBug::DeafHolder) && holder.is_open;
        let Some(PendingOperation { key, since, lock_action, purpose: None, .. }) = &mut holder.pending else {
            return NextStep::Wait;
        };
        let key = *key;
        let session = holder.session;
        let command = |command: Command| NextStep::Send(Access::Command(command.encode()));
        let mut maybe_pause = || {
            let pauses = settings.stalls > 0.0 && ctx.rng.chance(settings.stalls);
            if pauses {
                ctx.out.mark(Mark::Stalled.number());
                holder.paused_until = Some(now + settings.stall);
            }
            pauses
        };
        match lock_action {
            LockAction::Acquire(_) if !holder.is_open => {
                let planted = settings.bug.map_or(0, PlantedBug::bit);
                command(Command::Open { session, listener, lease: settings.lease, planted })
            }
            LockAction::Acquire(mode) => {
                let mode = *mode;
                let delay = settings.lock_delay;
                command(Command::Acquire { session, path: path_of(key), mode, delay })
            }
            LockAction::Wait(_) if now.since(*since) < settings.wait => NextStep::Wait,
            LockAction::Wait(_) | LockAction::Leave => {
                ctx.out.mark(Mark::LeftQueue.number());
                *lock_action = LockAction::Leave;
                command(Command::Release { session, path: path_of(key) })
            }
            LockAction::Got(token, known) => {
                let token = *token;
                let known = *known;
                if !has_lease && !settings.has(PlantedBug::LeaseUnchecked) {
                    return NextStep::Wait;
                }
                if !has_lease {
                    holder.lease_until = now + settings.lease;
                }
                holder.held.insert(key, HeldLock { token, known });
                NextStep::Complete(Completion::ok(token))
            }
            LockAction::Release => {
                holder.held.remove(&key);
                command(Command::Release { session, path: path_of(key) })
            }
            LockAction::Write { token, value, is_checked } => {
                if !*is_checked && !has_lease {
                    return NextStep::Wait;
                }
                // The worst moment to pause: between checking the lease and writing.
                if !std::mem::replace(is_checked, true) && maybe_pause() {
                    return NextStep::Wait;
                }
                let fences = settings.fencing && !settings.has(PlantedBug::UnfencedWrite);
                let condition = if fences { Condition::Sequencer(*token) } else { Condition::None };
                let content = Bytes::copy_from_slice(&value.to_le_bytes());
                command(Command::Write { path: path_of(key), content, condition, ephemeral: None })
            }
            LockAction::Read { pause_drawn } => {
                if !std::mem::replace(pause_drawn, true) && maybe_pause() {
                    return NextStep::Wait;
                }
                match holder.held.get(&key).and_then(|held| held.known) {
                    Some(known) if has_lease => {
                        ctx.out.mark(Mark::ReadFromCache.number());
                        NextStep::Complete(Completion::ok(known))
                    }
                    _ => NextStep::Send(Access::Query(Query::Read(path_of(key)).encode())),
                }
            }
        }
    }

    /// Handles the reply to a process's command.
    pub(super) fn on_process_reply(&mut self, ctx: Ctx, name: &str, purpose: Token, reply: Result<Reply, Completion>) {
        let now = ctx.now.monotonic;
        let Some(holder) = self.holders.get_mut(name) else { return };
        let Some(pending) = &mut holder.pending else { return };
        let Some((_, sent)) = pending.purpose.take_if(|(own, _)| *own == purpose) else { return };
        let reply = match reply {
            Ok(reply) => reply,
            Err(completion) => return self.on_failure(ctx, name, completion),
        };
        let key = pending.key;
        match (&mut pending.lock_action, reply) {
            (LockAction::Acquire(_), Reply::Done) => {
                holder.is_open = true;
                self.extend_lease(ctx, name, sent);
            }
            (LockAction::Acquire(_), Reply::Granted(token, content)) => {
                self.grant(ctx, name, token, Some(number(&content)))
            }
            (lock_action @ LockAction::Acquire(_), Reply::Waiting(after)) => *lock_action = LockAction::Wait(after),
            // The session expired between two operations. Nothing was held, so open another.
            (LockAction::Acquire(_), Reply::NoSession) => holder.reset_session(ctx.rng.next_u64()),
            (LockAction::Release, Reply::Done) => return self.complete(ctx, name, Completion::ok(NIL)),
            (LockAction::Write { value, .. }, Reply::Done) => {
                let known = Some(*value);
                holder.held.get_mut(&key).into_iter().for_each(|held| held.known = known);
                return self.complete(ctx, name, Completion::ok(NIL));
            }
            (LockAction::Write { .. }, _) => {
                ctx.out.mark(Mark::LateWrite.number());
                holder.held.remove(&key);
                return self.complete(ctx, name, LOST);
            }
            (LockAction::Read { .. }, reply) => {
                let answer = super::read(Ok(reply.clone()));
                // If the lock is still held, no other process has written since the server's read.
                if let (Some(held), true) = (holder.held.get_mut(&key), now < holder.lease_until) {
                    held.known = if let Reply::Content(content) = &reply { Some(number(content)) } else { Some(NIL) };
                }
                return self.complete(ctx, name, answer.completion);
            }
            _ => return self.complete(ctx, name, LOST),
        }
        self.advance(ctx, name);
    }

    /// A command failed, or its outcome is unknown. After an unknown outcome, the process continues
    /// under a new id.
    fn on_failure(&mut self, ctx: Ctx, name: &str, completion: Completion) {
        let pending = self.holders.get(name).and_then(|holder| holder.pending.as_ref());
        let is_open = self.holders.get(name).is_some_and(|holder| holder.is_open);
        let completion = match pending.map(|pending| &pending.lock_action) {
            // Without a session nothing was acquired. A process that leaves the queue does not hold
            // the lock, whatever the server's state.
            Some(LockAction::Acquire(_)) if !is_open => Completion::fail(completion.error),
            Some(LockAction::Leave) => {
                self.complete(ctx, name, LOST);
                self.holders.remove(name);
                return;
            }
            _ => completion,
        };
        self.complete(ctx, name, completion);
        if completion.outcome == Outcome::Info {
            self.holders.remove(name);
        }
    }

    fn complete(&mut self, ctx: Ctx, name: &str, completion: Completion) {
        let pending = self.holders.get_mut(name).and_then(|holder| holder.pending.take());
        pending.into_iter().for_each(|pending| ctx.out.complete(pending.token, completion));
    }

    /// Handles a grant from an event or a KeepAlive reply. Returns false if the process does not
    /// wait for it.
    pub(super) fn on_grant(&mut self, ctx: Ctx, name: &str, path: &str, token: u64, content: Option<u64>) -> bool {
        let pending = self.holders.get(name).and_then(|holder| holder.pending.as_ref());
        let is_newer = |lock_action: &LockAction| matches!(lock_action, LockAction::Wait(after) if token > *after);
        let is_awaited = pending.is_some_and(|pending| is_newer(&pending.lock_action) && path_of(pending.key) == path);
        if is_awaited {
            self.grant(ctx, name, token, content);
        }
        is_awaited
    }

    /// Grants the lock to the process, which may be paused at the moment.
    fn grant(&mut self, ctx: Ctx, name: &str, token: u64, content: Option<u64>) {
        let Some(holder) = self.holders.get_mut(name) else { return };
        if !holder.is_open {
            return self.complete(ctx, name, LOST); // granted to an expired session
        }
        if self.settings.stalls > 0.0 && ctx.rng.chance(self.settings.stalls) {
            ctx.out.mark(Mark::Stalled.number());
            holder.paused_until = Some(ctx.now.monotonic + self.settings.stall);
        }
        holder.pending.iter_mut().for_each(|pending| pending.lock_action = LockAction::Got(token, content));
    }

    /// Extends the lease, counted from when the confirmed command was sent.
    pub(super) fn extend_lease(&mut self, ctx: Ctx, name: &str, sent_at: Time) {
        let lease = self.settings.safe_lease();
        let now = ctx.now.monotonic;
        let Some(holder) = self.holders.get_mut(name) else { return };
        if holder.lease_until != Time::ZERO && holder.lease_until <= now && now < sent_at + lease {
            ctx.out.mark(Mark::Saved.number());
        }
        holder.lease_until = holder.lease_until.max(sent_at + lease);
    }

    /// Runs at every KeepAlive interval. A process that has been in jeopardy for too long gives up.
    pub(super) fn check_lease(&mut self, ctx: Ctx, name: &str) {
        let now = ctx.now.monotonic;
        let grace = self.settings.grace;
        let Some(Holder { is_open: true, lease_until, paused_until: None, .. }) = self.holders.get(name) else {
            return self.advance(ctx, name);
        };
        if now >= *lease_until {
            ctx.out.mark(Mark::Jeopardy.number());
        }
        if now >= *lease_until + grace && !self.settings.has(PlantedBug::DeafHolder) {
            return self.on_session_lost(ctx, name);
        }
        self.advance(ctx, name);
    }

    /// Handles the loss of a process's session and locks. A pending command still gets its reply.
    pub(super) fn on_session_lost(&mut self, ctx: Ctx, name: &str) {
        ctx.out.mark(Mark::Lost.number());
        let session = ctx.rng.next_u64();
        let Some(holder) = self.holders.get_mut(name) else { return };
        holder.reset_session(session);
        if let Some(PendingOperation { purpose: None, lock_action, .. }) = &holder.pending
            && !matches!(lock_action, LockAction::Acquire(_))
        {
            self.complete(ctx, name, LOST);
        }
    }
}
