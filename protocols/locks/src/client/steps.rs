//! The state machine of a lock-holding process: which command it sends next, and how it handles
//! replies and the loss of its session.

use base::{Bytes, Time};
use history::{Completion, ErrorKind, NIL, Outcome};
use proto::Access;

use super::holder::{HeldLock, Holder, LockAction, PendingOperation};
use super::{Client, CommandPurpose, Ctx, path_of};
use crate::bugs::PlantedBug;
use crate::command::{Command, Condition, Query, Reply, number};
use crate::marks::Mark;

/// What a process can do at the moment.
enum NextStep {
    /// Nothing but wait.
    Rest,
    /// This command or question must be answered first.
    Send(Access),
    /// The operation is over.
    End(Completion),
}

const LOST: Completion = Completion { outcome: Outcome::Fail, result: NIL, error: ErrorKind::Precondition };

impl Client {
    /// Goes on with what a process does, as far as it gets.
    pub(super) fn advance(&mut self, ctx: Ctx, name: &str) {
        match self.next_step(ctx, name) {
            NextStep::Rest => {}
            NextStep::Send(access) => {
                let purpose = self.submit(ctx, CommandPurpose::Of(name.into()), access);
                let doing = self.holders.get_mut(name).and_then(|holder| holder.doing.as_mut());
                doing.into_iter().for_each(|doing| doing.purpose = Some((purpose, ctx.now.monotonic)));
            }
            NextStep::End(completion) => self.end(ctx, name, completion),
        }
    }

    fn next_step(&mut self, ctx: Ctx, name: &str) -> NextStep {
        let (settings, listener, now) = (&self.settings, self.listener, ctx.now.monotonic);
        let Some(holder) = self.holders.get_mut(name).filter(|holder| !holder.stands_still()) else {
            return NextStep::Rest;
        };
        let is_sure = now < holder.sure_until || settings.has(PlantedBug::DeafHolder) && holder.is_open;
        let Some(PendingOperation { key, since, lock_action, purpose: None, .. }) = &mut holder.doing else {
            return NextStep::Rest;
        };
        let (key, session) = (*key, holder.session);
        let command = |command: Command| NextStep::Send(Access::Command(command.encode()));
        let mut falls_still = || {
            let still = settings.stalls > 0.0 && ctx.rng.chance(settings.stalls);
            if still {
                ctx.out.mark(Mark::Stalled.number());
                holder.still_until = Some(now + settings.stall);
            }
            still
        };
        match lock_action {
            LockAction::Acquire(_) if !holder.is_open => {
                let planted = settings.bug.map_or(0, PlantedBug::bit);
                command(Command::Open { session, listener, lease: settings.lease, planted })
            }
            LockAction::Acquire(mode) => {
                let (mode, delay) = (*mode, settings.lock_delay);
                command(Command::Acquire { session, path: path_of(key), mode, delay })
            }
            LockAction::Wait(_) if now.since(*since) < settings.wait => NextStep::Rest,
            LockAction::Wait(_) | LockAction::Leave => {
                ctx.out.mark(Mark::LeftQueue.number());
                *lock_action = LockAction::Leave;
                command(Command::Release { session, path: path_of(key) })
            }
            LockAction::Got(token, known) => {
                let (token, known) = (*token, *known);
                if !is_sure && !settings.has(PlantedBug::LeaseUnchecked) {
                    return NextStep::Rest;
                }
                if !is_sure {
                    holder.sure_until = now + settings.lease;
                }
                holder.held.insert(key, HeldLock { token, known });
                NextStep::End(Completion::ok(token))
            }
            LockAction::Release => {
                holder.held.remove(&key);
                command(Command::Release { session, path: path_of(key) })
            }
            LockAction::Write { token, value, is_checked } => {
                if !*is_checked && !is_sure {
                    return NextStep::Rest;
                }
                // The worst moment to pause: between checking the lease and writing.
                if !std::mem::replace(is_checked, true) && falls_still() {
                    return NextStep::Rest;
                }
                let fences = settings.fencing && !settings.has(PlantedBug::UnfencedWrite);
                let condition = if fences { Condition::Sequencer(*token) } else { Condition::None };
                let content = Bytes::copy_from_slice(&value.to_le_bytes());
                command(Command::Write { path: path_of(key), content, condition, ephemeral: None })
            }
            LockAction::Read { is_awake } => {
                if !std::mem::replace(is_awake, true) && falls_still() {
                    return NextStep::Rest;
                }
                match holder.held.get(&key).and_then(|held| held.known) {
                    Some(known) if is_sure => {
                        ctx.out.mark(Mark::ReadFromCache.number());
                        NextStep::End(Completion::ok(known))
                    }
                    _ => NextStep::Send(Access::Query(Query::Read(path_of(key)).encode())),
                }
            }
        }
    }

    /// A command of a process was answered.
    pub(super) fn on_reply_to(
        &mut self,
        ctx: Ctx,
        name: &str,
        purpose: proto::Token,
        reply: Result<Reply, Completion>,
    ) {
        let now = ctx.now.monotonic;
        let Some(holder) = self.holders.get_mut(name) else { return };
        let Some(doing) = &mut holder.doing else { return };
        let Some((_, sent)) = doing.purpose.take_if(|(own, _)| *own == purpose) else { return };
        let reply = match reply {
            Ok(reply) => reply,
            Err(completion) => return self.on_refusal(ctx, name, completion),
        };
        let key = doing.key;
        match (&mut doing.lock_action, reply) {
            (LockAction::Acquire(_), Reply::Done) => {
                holder.is_open = true;
                self.confirm(ctx, name, sent);
            }
            (LockAction::Acquire(_), Reply::Granted(token, content)) => {
                self.give(ctx, name, token, Some(number(&content)))
            }
            (lock_action @ LockAction::Acquire(_), Reply::Waiting(after)) => *lock_action = LockAction::Wait(after),
            // Between two operations of the process the session had ended. It has nothing to lose,
            // and begins another.
            (LockAction::Acquire(_), Reply::NoSession) => holder.begin_anew(ctx.rng.next_u64()),
            (LockAction::Release, Reply::Done) => return self.end(ctx, name, Completion::ok(NIL)),
            (LockAction::Write { value, .. }, Reply::Done) => {
                let known = Some(*value);
                holder.held.get_mut(&key).into_iter().for_each(|held| held.known = known);
                return self.end(ctx, name, Completion::ok(NIL));
            }
            (LockAction::Write { .. }, _) => {
                ctx.out.mark(Mark::LateWrite.number());
                holder.held.remove(&key);
                return self.end(ctx, name, LOST);
            }
            (LockAction::Read { .. }, reply) => {
                let answer = super::read(Ok(reply.clone()));
                // If the lock is still held, no other process has written since the server's read.
                if let (Some(held), true) = (holder.held.get_mut(&key), now < holder.sure_until) {
                    held.known = if let Reply::Content(content) = &reply { Some(number(content)) } else { Some(NIL) };
                }
                return self.end(ctx, name, answer.completion);
            }
            _ => return self.end(ctx, name, LOST),
        }
        self.advance(ctx, name);
    }

    /// A command failed, or its outcome is unknown. After an unknown outcome, the process continues
    /// under a new id.
    fn on_refusal(&mut self, ctx: Ctx, name: &str, completion: Completion) {
        let doing = self.holders.get(name).and_then(|holder| holder.doing.as_ref());
        let is_open = self.holders.get(name).is_some_and(|holder| holder.is_open);
        let completion = match doing.map(|doing| &doing.lock_action) {
            // Without a session nothing was taken, and who leaves the queue does not have the lock,
            // whatever the server thinks.
            Some(LockAction::Acquire(_)) if !is_open => Completion::fail(completion.error),
            Some(LockAction::Leave) => {
                self.end(ctx, name, LOST);
                self.holders.remove(name);
                return;
            }
            _ => completion,
        };
        self.end(ctx, name, completion);
        if completion.outcome == Outcome::Info {
            self.holders.remove(name);
        }
    }

    fn end(&mut self, ctx: Ctx, name: &str, completion: Completion) {
        let doing = self.holders.get_mut(name).and_then(|holder| holder.doing.take());
        doing.into_iter().for_each(|doing| ctx.out.complete(doing.token, completion));
    }

    /// A process that waited has the lock, as a server says unasked or in passing. `false`: it does
    /// not wait for it.
    pub(super) fn was_given(&mut self, ctx: Ctx, name: &str, path: &str, token: u64, known: Option<u64>) -> bool {
        let doing = self.holders.get(name).and_then(|holder| holder.doing.as_ref());
        let is_next = |lock_action: &LockAction| matches!(lock_action, LockAction::Wait(after) if token > *after);
        let waits = doing.is_some_and(|doing| is_next(&doing.lock_action) && path_of(doing.key) == path);
        if waits {
            self.give(ctx, name, token, known);
        }
        waits
    }

    /// Grants the lock to the process, which may be paused at the moment.
    fn give(&mut self, ctx: Ctx, name: &str, token: u64, known: Option<u64>) {
        let Some(holder) = self.holders.get_mut(name) else { return };
        if !holder.is_open {
            return self.end(ctx, name, LOST); // it was given to a session that is over
        }
        if self.settings.stalls > 0.0 && ctx.rng.chance(self.settings.stalls) {
            ctx.out.mark(Mark::Stalled.number());
            holder.still_until = Some(ctx.now.monotonic + self.settings.stall);
        }
        holder.doing.iter_mut().for_each(|doing| doing.lock_action = LockAction::Got(token, known));
    }

    /// The session is alive for one lease from some time after `asked`.
    pub(super) fn confirm(&mut self, ctx: Ctx, name: &str, asked: Time) {
        let (trust, now) = (self.settings.trust(), ctx.now.monotonic);
        let Some(holder) = self.holders.get_mut(name) else { return };
        if holder.sure_until != Time::ZERO && holder.sure_until <= now && now < asked + trust {
            ctx.out.mark(Mark::Saved.number());
        }
        holder.sure_until = holder.sure_until.max(asked + trust);
    }

    /// Runs at every KeepAlive interval. A process that has been in jeopardy for too long gives up.
    pub(super) fn look_after(&mut self, ctx: Ctx, name: &str) {
        let (now, grace) = (ctx.now.monotonic, self.settings.grace);
        let Some(Holder { is_open: true, sure_until, still_until: None, .. }) = self.holders.get(name) else {
            return self.advance(ctx, name);
        };
        if now >= *sure_until {
            ctx.out.mark(Mark::Jeopardy.number());
        }
        if now >= *sure_until + grace && !self.settings.has(PlantedBug::DeafHolder) {
            return self.lose(ctx, name);
        }
        self.advance(ctx, name);
    }

    /// The session of a process is over: it holds nothing any more. What it has sent is still
    /// answered.
    pub(super) fn lose(&mut self, ctx: Ctx, name: &str) {
        ctx.out.mark(Mark::Lost.number());
        let session = ctx.rng.next_u64();
        let Some(holder) = self.holders.get_mut(name) else { return };
        holder.begin_anew(session);
        match &holder.doing {
            Some(PendingOperation { purpose: None, lock_action: LockAction::Acquire(_), .. }) | None => {}
            Some(PendingOperation { purpose: None, .. }) => self.end(ctx, name, LOST),
            Some(_) => {}
        }
    }
}
