//! A gossip member: its state and the dispatch of its inputs.

use std::collections::BTreeMap;

use base::{NodeId, Rng};
use proto::{Actor, Address, Barrier, Context, Input, LogPosition, Observation, RecoveredState, TimerId};

use crate::bugs::PlantedBug;
use crate::detector::{Detector, Suspicion};
use crate::marks::Mark;
use crate::message::Message;
use crate::permutation::NodePermutation;
use crate::rumours::RumourQueue;
use crate::settings::Settings;
use crate::status::{Condition, MemberStatus};
use crate::store::{ItemId, ItemValue, Store};
use crate::view::View;

pub(crate) type Ctx<'a, 'b> = &'a mut Context<'b, Message>;

/// The next member is probed.
pub(crate) const PERIOD: TimerId = TimerId(0);
/// The answer to a probe is late.
pub(crate) const ANSWER: TimerId = TimerId(1);
/// The answer to a probe for another is late.
pub(crate) const NACK: TimerId = TimerId(2);
/// A suspect has had its time.
pub(crate) const SUSPECT: TimerId = TimerId(3);
/// A round of gossip begins.
pub(crate) const ROUND: TimerId = TimerId(4);
/// All that is known is compared with another.
pub(crate) const REPAIR: TimerId = TimerId(5);

/// An event of a step, for [`oracle`](crate::oracle).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A member is held for something else.
    Changed {
        /// Who.
        node: NodeId,
        /// What it was held for.
        before: MemberStatus,
        /// And is now.
        after: MemberStatus,
    },
    /// Another member's value of an item was compared with the own one.
    Merged {
        /// The kind of object.
        id: ItemId,
        /// Whose value it was.
        by: NodeId,
        /// The own value.
        before: ItemValue,
        /// The other's.
        said: ItemValue,
        /// The resulting value.
        after: ItemValue,
    },
    /// A probe has failed.
    Accused {
        /// Who did not answer.
        node: NodeId,
        /// How many members were asked to probe indirectly.
        asked: usize,
        /// How many could have been.
        others: usize,
    },
    /// An accuser declares a suspect dead.
    Buried {
        /// Who.
        node: NodeId,
        /// Whether the accuser had notified it.
        was_told: bool,
    },
}

/// A member of a cluster.
#[derive(Clone, Debug)]
pub struct Server {
    pub(crate) me: NodeId,
    pub(crate) settings: Settings,
    pub(crate) view: View,
    /// The member's incarnation may be announced once this barrier is durable. Otherwise a crash
    /// could cause it to be reused.
    pub(crate) known_from: Barrier,
    pub(crate) detector: Detector,
    /// Invariant: those that the view holds for suspect.
    pub(crate) suspects: BTreeMap<NodeId, Suspicion>,
    pub(crate) store: Store,
    /// The members about which there are updates to spread.
    pub(crate) news: RumourQueue<NodeId>,
    /// Which items have changed.
    pub(crate) rumours: RumourQueue<ItemId>,
    /// Whether a round of gossip is to come.
    pub(crate) is_gossiping: bool,
    /// With whom all is compared next.
    pub(crate) partners: NodePermutation,
    pub(crate) journal: LogPosition,
    pub(crate) events: Vec<Event>,
}

impl Server {
    /// Starts or restarts a member.
    pub(crate) fn boot(me: NodeId, settings: Settings, disk: RecoveredState, ctx: Ctx<'_, '_>) -> Self {
        let first = MemberStatus::new(1, Condition::Alive);
        let known = if settings.joined { first } else { MemberStatus::UNKNOWN };
        let mut server = Server {
            me,
            view: View::new(settings.nodes, known),
            known_from: Barrier::NONE,
            detector: Detector::new(ctx.rng),
            suspects: BTreeMap::new(),
            store: Store::default(),
            news: RumourQueue::new(),
            rumours: RumourQueue::new(),
            is_gossiping: false,
            partners: NodePermutation::default(),
            journal: LogPosition::default(),
            events: Vec::new(),
            settings,
        };
        if server.has(PlantedBug::AssumesContacts) {
            NodeId::all(server.settings.nodes).filter(|node| *node != me).for_each(|node| server.change(node, first));
        }
        match server.recover(disk) {
            Ok(_) if server.has(PlantedBug::IncarnationRestarts) => server.live(ctx, 1),
            Ok(incarnation) => server.live(ctx, incarnation + 1),
            Err(error) => ctx.out.halt(format!("the disk holds malformed data: {error}")),
        }
        let Settings { period, repair, round, .. } = server.settings;
        // Members that start together do not go on in step.
        ctx.out.set_timer(PERIOD, part(ctx.rng, period));
        ctx.out.set_timer(REPAIR, part(ctx.rng, if server.settings.joined { repair } else { repair.min(round) }));
        if server.settings.spread.pulls() {
            server.gossip_on(ctx);
        }
        server
    }

    /// The events of the last step.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Its view of all members.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// The data that it has.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Its own status.
    pub fn standing(&self) -> MemberStatus {
        self.view.get(self.me)
    }

    pub(crate) fn has(&self, bug: PlantedBug) -> bool {
        self.settings.has(bug)
    }

    /// Sends what speaks of members only: it need not wait until data is on disk.
    pub(crate) fn say(&self, ctx: Ctx<'_, '_>, to: NodeId, message: Message) {
        ctx.out.send_after(self.known_from, Address::Node(to), message);
    }

    fn on_message(&mut self, ctx: Ctx<'_, '_>, from: NodeId, message: Message) {
        if self.has(PlantedBug::SilentToTheDead) && self.view.get(from).is(Condition::Dead) {
            return;
        }
        match message {
            Message::Ping { number, news } => {
                self.hear_all(ctx, news);
                let news = self.news_for(from);
                self.say(ctx, from, Message::Ack { number, news });
            }
            Message::Ack { number, news } => {
                self.hear_all(ctx, news);
                self.on_ack(ctx, from, number);
            }
            Message::Relay { number, node, news } => {
                self.hear_all(ctx, news);
                self.on_relay(ctx, from, number, node);
            }
            Message::Nack { number } => self.on_nack(number),
            Message::Rumours { news, items, asks } => {
                self.hear_all(ctx, news);
                self.merge(ctx, from, &items);
                if asks {
                    self.push_updates(ctx, from);
                }
            }
            Message::Compare { view, branches } => self.on_compare(ctx, from, view, &branches),
            Message::Members { all, asks } => self.on_members(ctx, from, &all, asks),
            Message::Items { items, wanted } => self.on_items(ctx, from, &items, &wanted),
            Message::Request { .. } | Message::Reply { .. } => {}
        }
    }
}

impl Actor for Server {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        if input == Input::BatchEnd {
            return;
        }
        self.events.clear();
        match input {
            Input::Message { from: Address::Node(from), message } if from.index() < self.settings.nodes => {
                self.on_message(ctx, from, message);
            }
            Input::Message { from: Address::Client(client), message: Message::Request { id, ask } } => {
                self.on_request(ctx, client, id, ask);
            }
            Input::Timer(PERIOD) => self.on_period(ctx),
            Input::Timer(ANSWER) => self.probe_indirectly(ctx),
            Input::Timer(NACK) => self.on_late_relays(ctx),
            Input::Timer(SUSPECT) => self.on_suspects_due(ctx),
            Input::Timer(ROUND) => self.on_round(ctx),
            Input::Timer(REPAIR) => self.on_repair(ctx),
            Input::Durable(barrier) => self.journal.on_durable(ctx.out, barrier),
            Input::DiskFailed { error } => {
                ctx.out.mark(Mark::DiskRefused);
                ctx.out.halt(format!("the disk failed: {error}"));
            }
            _ => {}
        }
    }

    fn observe(&self) -> Observation {
        let gauges = vec![
            ("members", self.view.members() as u64),
            ("suspects", self.suspects.len() as u64),
            ("incarnation", u64::from(self.standing().incarnation())),
            ("health", u64::from(self.detector.health())),
            ("items", self.store.len() as u64),
        ];
        Observation { gauges, ..Observation::default() }
    }

    fn standing(&self) -> (&'static str, u64) {
        ("", 0)
    }

    fn heeds_disk(&self) -> bool {
        self.journal.is_checkpointing()
    }

    fn features(&self) -> u64 {
        let missing = self.settings.nodes - self.view.members();
        let counts = [missing, self.suspects.len(), self.detector.health() as usize / 3];
        counts.iter().fold(self.detector.features(), |sum, count| sum << 2 | (*count).min(3) as u64)
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

/// A random part of a span.
pub(crate) fn part(rng: &mut Rng, span: std::time::Duration) -> std::time::Duration {
    rng.duration(std::time::Duration::ZERO..=span)
}
