//! [`ReferenceProtocol`] erases the types of a protocol. The runtime and the load engine see its
//! actors with messages as bytes, so they are compiled once and not once for each protocol.

use std::io;
use std::path::Path;

use base::{Bytes, NodeId, Rng};
use history::{AdminAction, Function, History, Operation};
use plan::reference::Field;
use proto::client::{ActorClient, Client};
use proto::{Actor, Bug, Context, EncodedActor, Parameters, Protocol, RecoveredState, Target};
use sim::explore::{Finding, HistoryVerdict};

/// Boots a server of a reference protocol, with messages as bytes.
pub type Boot = Box<dyn FnOnce(NodeId, RecoveredState, &mut Context<'_, Bytes>) -> Box<dyn Actor<Message = Bytes>>>;

type MakeClient = fn(&Parameters, usize, Rng) -> Result<Box<dyn Client>, String>;

/// The I/O of a protocol whose real nodes do more than exchange messages and keep a log. Each
/// function gets the settings and the number of nodes.
#[derive(Clone, Copy)]
pub struct ProtocolHooks {
    pub(crate) boot: fn(&Parameters, usize, &Path) -> Result<Boot, String>,
    pub(crate) review: fn(&Parameters, usize, &Path) -> io::Result<()>,
}

impl ProtocolHooks {
    /// `boot` starts a real node, given its data folder. `review` is [`sut::Deployment::review`].
    pub const fn new(
        boot: fn(&Parameters, usize, &Path) -> Result<Boot, String>,
        review: fn(&Parameters, usize, &Path) -> io::Result<()>,
    ) -> ProtocolHooks {
        ProtocolHooks { boot, review }
    }
}

/// A reference protocol with its types erased.
pub struct ReferenceProtocol {
    /// Its name: the system's `kind`, and `assize node NAME`.
    pub name: &'static str,
    /// The protocol's name for the leader's role; empty if it has no leader.
    pub leader: &'static str,
    /// The bugs that can be planted.
    pub bugs: &'static [Bug],
    /// The names of its coverage marks, which flag rare code paths.
    pub marks: &'static [&'static str],
    /// Its own settings in plans.
    pub parameters: &'static [Field],
    /// The functions that its clients support.
    pub functions: &'static [Function],
    /// The default workload of a seed search.
    pub workload: &'static str,
    /// The model that a seed search checks, if it is weaker than the workload's default: see
    /// [`proto::ReferenceProtocol::PROMISE`].
    pub promise: Option<&'static str>,
    boot: fn(&Parameters, usize) -> Result<Boot, String>,
    pub(crate) hooks: Option<ProtocolHooks>,
    pub(crate) client: MakeClient,
    pub(crate) world: fn(&Parameters, usize, sim::Options) -> Result<sim::World, String>,
    cluster: fn(&Parameters, sim::exhaust::Scope) -> Result<sim::exhaust::Cluster, String>,
    knobs: fn(&mut Rng, usize) -> Parameters,
    actions: fn(&mut Rng, usize, usize) -> Vec<(AdminAction, Target)>,
}

fn boot<P: Protocol>(protocol: P) -> Boot {
    Box::new(move |me, disk, ctx| {
        let mut server = EncodedActor::boot(ctx, |ctx| protocol.boot(me, disk, ctx));
        let modes = protocol.liars().into_iter().find(|(node, _)| *node == me);
        modes.into_iter().for_each(|(_, modes)| server.step(ctx, proto::Input::Lie(modes)));
        Box::new(server)
    })
}

/// The maximum operations in flight per client actor, which a group of processes shares.
const CONCURRENCY: usize = 1024;

fn client<P: Protocol>(protocol: P, nodes: usize, rng: Rng) -> Box<dyn Client> {
    let boot = |ctx: &mut Context<'_, Bytes>| EncodedActor::boot(ctx, |ctx| protocol.client(ctx));
    Box::new(ActorClient::new(nodes, CONCURRENCY, rng, boot))
}

impl ReferenceProtocol {
    /// Erases the types of a protocol.
    pub const fn new<P: proto::ReferenceProtocol>() -> ReferenceProtocol {
        ReferenceProtocol {
            name: P::NAME,
            leader: P::LEADER,
            bugs: P::BUGS,
            marks: P::MARKS,
            parameters: P::PARAMETERS,
            functions: P::FUNCTIONS,
            workload: P::WORKLOAD,
            promise: P::PROMISE,
            boot: |parameters, nodes| Ok(boot(P::parse(parameters, nodes)?)),
            hooks: None,
            client: |parameters, nodes, rng| Ok(client(P::parse(parameters, nodes)?, nodes, rng)),
            world: |parameters, nodes, options| {
                let options = sim::Options { leader: P::LEADER, ..options };
                Ok(sim::World::new(P::parse(parameters, nodes)?.simulated(), nodes, options))
            },
            cluster: |parameters, scope| sim::exhaust::Cluster::new(P::parse(parameters, scope.servers)?, scope),
            knobs: P::knobs,
            actions: P::actions,
        }
    }

    /// Adds I/O hooks to the protocol.
    #[must_use]
    pub const fn with_hooks(self, hooks: ProtocolHooks) -> ReferenceProtocol {
        ReferenceProtocol { hooks: Some(hooks), ..self }
    }

    /// The function that boots one of its servers.
    ///
    /// # Errors
    /// If the parameters are invalid.
    pub fn boot(&self, parameters: &Parameters, nodes: usize) -> Result<Boot, String> {
        (self.boot)(parameters, nodes)
    }

    /// A small cluster for the exhaustive search.
    ///
    /// # Errors
    /// If the parameters are invalid, or the protocol does not expose its state.
    pub fn cluster(
        &self,
        parameters: &Parameters,
        scope: sim::exhaust::Scope,
    ) -> Result<sim::exhaust::Cluster, String> {
        (self.cluster)(parameters, scope)
    }
}

impl sim::explore::SearchSubject for ReferenceProtocol {
    fn world(&self, case: &sim::explore::Case, options: sim::Options) -> Result<sim::World, String> {
        (self.world)(&case.parameters, case.nodes, options)
    }

    fn knobs(&self, rng: &mut Rng, nodes: usize) -> Parameters {
        (self.knobs)(rng, nodes)
    }

    fn actions(&self, rng: &mut Rng, nodes: usize, max_count: usize) -> Vec<(AdminAction, Target)> {
        (self.actions)(rng, nodes, max_count)
    }

    fn marks(&self) -> &'static [&'static str] {
        self.marks
    }

    fn judge(&self, operations: &[Operation]) -> HistoryVerdict {
        check_linearizable(operations, SEARCH_BUDGET)
    }

    fn judge_patiently(&self, operations: &[Operation]) -> HistoryVerdict {
        check_linearizable(operations, RECHECK_BUDGET)
    }
}

fn check_linearizable(operations: &[Operation], budget: usize) -> HistoryVerdict {
    let history = History::from_operations(operations.to_vec());
    let options = check::Options { budget, ..check::Options::default() };
    let report = check::check(&history, &check::LINEARIZABLE, &options);
    match report.verdict {
        check::Verdict::Valid => HistoryVerdict::Holds,
        check::Verdict::Unknown { .. } => HistoryVerdict::Undecided,
        check::Verdict::Invalid => HistoryVerdict::Broken(Finding {
            by: check::LINEARIZABLE.name.into(),
            sentence: report.anomalies.first().map_or(String::new(), |anomaly| anomaly.story.join(" ")),
        }),
    }
}

/// The budget of the linearizability search during a seed search, in steps. Few histories need the
/// search at all, and a harder one would take as long as thousands of other runs.
const SEARCH_BUDGET: usize = 50_000;
/// The budget for undecided histories after the seed search: some ten seconds.
const RECHECK_BUDGET: usize = 100 * SEARCH_BUDGET;
