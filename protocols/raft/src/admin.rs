//! Raft's admin operations: membership changes (dissertation §4), leadership transfer (§3.10) and
//! snapshots on demand.

use base::{NodeId, NodeSet, Time};
use history::AdminAction;
use proto::{Address, StateMachine};

use crate::bugs::PlantedBug;
use crate::log::EntryKind;
use crate::marks::Mark;
use crate::members::Members;
use crate::message::{Answer, Message};
use crate::progress::Progress;
use crate::replica::{Ctx, LeaderState, Replica, Role, answer};

/// The client that waits for the result of an admin operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AdminRequester {
    pub client: u32,
    pub id: u64,
}

/// A membership change that the leader is carrying out.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct MembershipChange {
    target: NodeSet,
    requester: AdminRequester,
    /// The deadline for new servers to catch up.
    deadline: Time,
}

/// A leadership transfer in progress.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct LeadershipTransfer {
    pub target: NodeId,
    requester: Option<AdminRequester>,
    deadline: Time,
    /// The target has been sent `TimeoutNow`.
    timeout_now_sent: bool,
}

/// New servers have this many election timeouts to catch up.
const CATCH_UP_TIMEOUTS: u32 = 10;

impl<S: StateMachine> Replica<S> {
    pub(crate) fn on_admin(&mut self, ctx: Ctx, client: u32, id: u64, action: AdminAction) {
        let requester = AdminRequester { client, id };
        if action == AdminAction::Compact {
            self.take_snapshot(ctx);
            return answer(ctx, client, id, Answer::Done(Default::default()));
        }
        if !self.is_leader() {
            return answer(ctx, client, id, Answer::NotLeader(self.leader));
        }
        match action {
            AdminAction::Members(target) => self.on_change(ctx, requester, target),
            AdminAction::Transfer(target) => self.on_transfer(ctx, requester, target),
            AdminAction::Compact => {}
        }
    }
}

/// Membership changes.
impl<S: StateMachine> Replica<S> {
    /// Allows one change at a time, and none before an entry of this term is committed. Until then
    /// an earlier leader's change may still commit, and the quorums of the two need not overlap
    /// (Ongaro, raft-dev, 10 July 2015).
    fn on_change(&mut self, ctx: Ctx, requester: AdminRequester, target: NodeSet) {
        let all_nodes = NodeSet::first(self.settings.nodes);
        let members = self.log.members();
        let deadline = ctx.now.monotonic + *self.settings.election_timeout.end() * CATCH_UP_TIMEOUTS;
        let is_stable = self.log.members_since() <= self.commit && !members.is_joint();
        let Role::Leader(leader) = &mut self.role else { return };
        let term_committed = self.commit >= leader.term_start || self.settings.has(PlantedBug::ChangesBeforeNoop);
        let is_valid = !target.is_empty() && target.without(all_nodes).is_empty();
        if !is_valid || !is_stable || !term_committed || leader.transfer.is_some() || leader.change.is_some() {
            return answer(ctx, requester.client, requester.id, Answer::Refused);
        }
        leader.change = Some(MembershipChange { target, requester, deadline });
        self.drive_change(ctx);
    }

    /// Takes the next step of a change once the last one is committed. Any leader leaves a
    /// committed joint configuration, even if it did not start the change; otherwise the cluster
    /// could stay joint for ever.
    #[inline]
    pub(crate) fn drive_change(&mut self, ctx: Ctx) {
        if let Role::Leader(leader) = &self.role
            && (leader.change.is_some() || self.log.members().is_joint())
        {
            self.advance_change(ctx);
        }
    }

    fn advance_change(&mut self, ctx: Ctx) {
        let Role::Leader(leader) = &self.role else { return };
        let members = self.log.members();
        let change = leader.change;
        if self.log.members_since() > self.commit
            && !(members.is_joint() && self.settings.has(PlantedBug::LeavesJointEarly))
        {
            return;
        }
        if members.is_joint() {
            if change.is_none() {
                ctx.out.mark(Mark::JointLeftBySuccessor);
            }
            return self.set_members(ctx, members.leave_joint());
        }
        let Some(change) = change else { return };
        if members.voters == change.target {
            return self.finish_change(ctx, change);
        }
        let new_servers = change.target.without(members.voters);
        let any_lagging = new_servers.iter().any(|node| leader.progress[node.index()].matched < self.commit);
        if !new_servers.without(members.learners).is_empty() {
            self.set_members(ctx, Members { learners: members.learners.or(new_servers), ..members });
        } else if !any_lagging {
            self.set_members(ctx, members.towards(change.target));
        } else if ctx.now.monotonic >= change.deadline {
            self.abort_change(ctx, change, new_servers);
        }
    }

    /// The target membership is committed. A leader that it removes steps down.
    fn finish_change(&mut self, ctx: Ctx, change: MembershipChange) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.change = None;
        answer(ctx, change.requester.client, change.requester.id, Answer::Done(Default::default()));
        if !change.target.contains(self.me) {
            ctx.out.mark(Mark::LeaderRemoved);
            self.resign(ctx);
        }
    }

    /// A new server did not catch up in time, so the new learners are removed.
    fn abort_change(&mut self, ctx: Ctx, change: MembershipChange, new_servers: NodeSet) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.change = None;
        ctx.out.mark(Mark::ChangeAborted);
        answer(ctx, change.requester.client, change.requester.id, Answer::Refused);
        let members = self.log.members();
        self.set_members(ctx, Members { learners: members.learners.without(new_servers), ..members });
    }

    /// Appends a configuration entry, which takes effect immediately.
    fn set_members(&mut self, ctx: Ctx, members: Members) {
        let before = self.log.members().all();
        let Role::Leader(leader) = &mut self.role else { return };
        for node in members.all().without(before).iter() {
            // Messages still in flight from the server's earlier membership belong to another
            // session.
            let progress = &mut leader.progress[node.index()];
            *progress = Progress::new(self.log.last_index() + 1, ctx.now.monotonic, progress.session + 1);
        }
        ctx.out.label(format!("sets members: {members}"));
        self.append(ctx, 0, [(EntryKind::Members, &members.encode()[..])].into_iter());
        // The new configuration may already have a quorum for uncommitted entries.
        self.advance_commit(ctx);
    }
}

/// Leadership transfer.
impl<S: StateMachine> Replica<S> {
    fn on_transfer(&mut self, ctx: Ctx, requester: AdminRequester, target: NodeId) {
        let voters = self.log.members().voters;
        let Role::Leader(leader) = &mut self.role else { return };
        if target == self.me {
            return answer(ctx, requester.client, requester.id, Answer::Done(Default::default()));
        }
        if !voters.contains(target) || leader.transfer.is_some() || leader.change.is_some() {
            return answer(ctx, requester.client, requester.id, Answer::Refused);
        }
        let deadline = ctx.now.monotonic + *self.settings.election_timeout.start();
        leader.transfer =
            Some(LeadershipTransfer { target, requester: Some(requester), deadline, timeout_now_sent: false });
        self.transferring = self.settings.has(PlantedBug::TransferOutlivesOffice);
        ctx.out.label(format!("hands over to {target} at term {}", self.term));
        self.drive_transfer(ctx);
    }

    /// Tells the target to campaign once it has the whole log, which no longer grows. After an
    /// election timeout the transfer is abandoned, because the target may be down.
    #[inline]
    pub(crate) fn drive_transfer(&mut self, ctx: Ctx) {
        if let Role::Leader(leader) = &self.role
            && leader.transfer.is_some()
        {
            self.advance_transfer(ctx);
        }
    }

    fn advance_transfer(&mut self, ctx: Ctx) {
        let last_index = self.log.last_index();
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(transfer) = &mut leader.transfer else { return };
        if ctx.now.monotonic >= transfer.deadline {
            let requester = transfer.requester;
            leader.transfer = None;
            self.transferring = false;
            ctx.out.mark(Mark::TransferExpired);
            ctx.out.label(format!("stays leader at term {}", self.term));
            // The target may have received the request, and may still campaign.
            if let Some(AdminRequester { client, id }) = requester {
                answer(ctx, client, id, Answer::LeaderChanged);
            }
        } else if !transfer.timeout_now_sent && leader.progress[transfer.target.index()].matched >= last_index {
            transfer.timeout_now_sent = true;
            // A follower that is told to campaign ignores stickiness, so leases are unsafe for the
            // rest of the term.
            leader.lease_revoked = true;
            let target = transfer.target;
            // No need to wait for the disk: the target has the log on its own.
            ctx.out.send_now(Address::Node(target), Message::TimeoutNow { term: self.term });
        }
    }

    /// The leader tells this node to start an election immediately.
    pub(crate) fn on_timeout_now(&mut self, ctx: Ctx, from: NodeId) {
        if !self.is_leader() && self.leader == Some(from) && self.log.members().is_voter(self.me) {
            self.campaign(ctx, true);
        }
    }

    /// Steps down, and tells the most up-to-date voter to campaign.
    fn resign(&mut self, ctx: Ctx) {
        let voters = self.log.members().voters;
        let Role::Leader(leader) = &self.role else { return };
        let best = voters.iter().max_by_key(|node| leader.progress[node.index()].matched);
        if let Some(best) = best.filter(|best| *best != self.me) {
            ctx.out.send_now(Address::Node(best), Message::TimeoutNow { term: self.term });
        }
        self.become_follower(ctx, self.term);
    }
}

/// Replies to pending admin operations when a leader is deposed, naming its successor if known.
pub(crate) fn finish_admin_requests(ctx: Ctx, leader: &LeaderState, successor: Option<NodeId>) {
    if let Some(MembershipChange { requester: AdminRequester { client, id }, .. }) = leader.change {
        answer(ctx, client, id, Answer::LeaderChanged);
    }
    if let Some(LeadershipTransfer { target, requester: Some(AdminRequester { client, id }), .. }) = leader.transfer {
        let handed_over = successor == Some(target);
        let result = if handed_over { Answer::Done(Default::default()) } else { Answer::LeaderChanged };
        answer(ctx, client, id, result);
    }
}
