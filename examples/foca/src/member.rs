//! Wraps the `foca` library as an assize actor, so that its messages and timers go through the
//! simulator.

use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

use base::{Bytes, NodeId};
use epidemic::{EventLog, MemberEvent};
use foca::{
    Config, Foca, Identity, Member, NoCustomBroadcast, Notification, PeriodicParams, PostcardCodec, Runtime, Timer,
};
use proto::{Actor, Address, Context, Input, Protocol, RecoveredState, TimerId};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use serde::{Deserialize, Serialize};

/// A node and its incarnation number. foca does not let a dead identity rejoin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Name {
    node: u16,
    life: u16,
}

impl Identity for Name {
    type Addr = u16;

    fn renew(&self) -> Option<Name> {
        Some(Name { life: self.life + 1, ..*self })
    }

    fn addr(&self) -> u16 {
        self.node
    }

    fn win_addr_conflict(&self, adversary: &Name) -> bool {
        self.life > adversary.life
    }
}

/// A cluster whose members know each other from the start.
pub struct FocaCluster {
    pub members: usize,
    /// Records which members are suspected or declared dead, and by which member.
    pub notes: EventLog,
}

impl FocaCluster {
    /// Uses the timings of assize's SWIM, so that the two are comparable, and foca's LAN defaults
    /// for everything else.
    fn config(&self) -> Config {
        let own = gossip::Settings::new(self.members);
        let mut config = Config::new_lan(NonZeroU32::new(self.members as u32).expect("there are members"));
        config.probe_period = own.period;
        config.probe_rtt = own.timeout;
        config.suspect_to_down_after = own.suspicion_range(self.members).0;
        let num_members = NonZeroUsize::new(own.fanout).expect("they talk to somebody");
        config.periodic_gossip = Some(PeriodicParams { frequency: own.round, num_members });
        config
    }
}

impl Protocol for FocaCluster {
    type Message = Bytes;
    type Server = FocaMember;
    type Client = NoClient;

    fn boot(&self, me: NodeId, _disk: RecoveredState, ctx: &mut Context<'_, Bytes>) -> FocaMember {
        let rng = SmallRng::seed_from_u64(ctx.rng.next_u64());
        let foca = Foca::new(Name { node: me.0, life: 0 }, self.config(), rng, PostcardCodec);
        // It starts probing once it knows a member. The random delay keeps members from probing in
        // step.
        ctx.out.set_timer(START, ctx.rng.duration(Duration::ZERO..=self.config().probe_period));
        FocaMember {
            foca,
            state: MemberState { me, notes: self.notes.clone(), timers: BTreeMap::new() },
            others: self.members,
        }
    }

    fn client(&self, _ctx: &mut Context<'_, Bytes>) -> NoClient {
        NoClient
    }
}

/// The timer that gives a member the initial membership list. foca's timers start at 1.
const START: TimerId = TimerId(0);

/// A member.
pub struct FocaMember {
    foca: Foca<Name, PostcardCodec, SmallRng, NoCustomBroadcast>,
    state: MemberState,
    others: usize,
}

impl FocaMember {
    fn start(&mut self, ctx: &mut Context<'_, Bytes>) -> Result<(), foca::Error> {
        let me = self.state.me.0;
        let others = (0..self.others as u16).filter(|node| *node != me);
        let others = others.map(|node| Member::alive(Name { node, life: 0 }));
        self.foca.apply_many(others, false, self.state.with(ctx))
    }

    fn fire(&mut self, ctx: &mut Context<'_, Bytes>, event: Timer<Name>) -> Result<(), foca::Error> {
        let accused = match &event {
            Timer::ChangeSuspectToDown { member_id, .. } => Some(*member_id),
            _ => None,
        };
        let mut state = self.state.with(ctx);
        state.accused = accused;
        self.foca.handle_timer(event, state)
    }
}

impl Actor for FocaMember {
    type Message = Bytes;

    fn step(&mut self, ctx: &mut Context<'_, Bytes>, input: Input<Bytes>) {
        let done = match input {
            Input::Message { message, .. } => self.foca.handle_data(&message, self.state.with(ctx)),
            Input::Timer(START) => self.start(ctx),
            Input::Timer(TimerId(timer)) => match self.state.timers.remove(&timer) {
                Some(event) => self.fire(ctx, event),
                None => Ok(()),
            },
            _ => Ok(()),
        };
        // An error means that foca rejected an input, such as a late message, and changed nothing.
        drop(done);
    }
}

/// The state of a member outside foca.
struct MemberState {
    me: NodeId,
    notes: EventLog,
    /// foca's pending timer events, by timer id.
    timers: BTreeMap<u32, Timer<Name>>,
}

impl MemberState {
    fn with<'a, 'b>(&'a mut self, ctx: &'a mut Context<'b, Bytes>) -> StepRuntime<'a, 'b> {
        StepRuntime { state: self, ctx, accused: None }
    }
}

/// The runtime that foca uses during one step.
struct StepRuntime<'a, 'b> {
    state: &'a mut MemberState,
    ctx: &'a mut Context<'b, Bytes>,
    /// The member whose suspicion timeout fires in this step, if any.
    accused: Option<Name>,
}

impl StepRuntime<'_, '_> {
    /// No clock drifts here and all members start together, so a member's time is the world's.
    fn note(&self, note: MemberEvent) {
        self.state.notes.add(self.ctx.now.monotonic, self.state.me, note);
    }
}

impl Runtime<Name> for StepRuntime<'_, '_> {
    fn notify(&mut self, notification: Notification<'_, Name>) {
        if let Notification::MemberDown(member) = notification {
            self.note(MemberEvent::Dead(NodeId(member.node)));
            if self.accused == Some(*member) {
                self.note(MemberEvent::Buried(NodeId(member.node)));
            }
        }
    }

    fn send_to(&mut self, to: Name, data: &[u8]) {
        self.ctx.out.send(Address::Node(NodeId(to.node)), Bytes::copy_from_slice(data));
    }

    fn submit_after(&mut self, event: Timer<Name>, after: Duration) {
        if let Timer::ChangeSuspectToDown { member_id, .. } = &event {
            self.note(MemberEvent::Accused(NodeId(member_id.node)));
        }
        // The simulator scans all timer ids that were ever set, so ids are reused.
        let timers = &mut self.state.timers;
        let free = (1..).find(|timer| !timers.contains_key(timer)).expect("there are enough");
        timers.insert(free, event);
        self.ctx.out.set_timer(TimerId(free), after);
    }
}

/// A placeholder: these members have no clients.
pub struct NoClient;

impl Actor for NoClient {
    type Message = Bytes;

    fn step(&mut self, _ctx: &mut Context<'_, Bytes>, _input: Input<Bytes>) {}
}
