//! [`ReferenceProtocol`] erases the types of a protocol. The runtime and the load engine see its
//! actors with messages as bytes, so they are compiled once and not once for each protocol.

use base::{Bytes, NodeId, Rng};
use history::{Action, Function, History, Operation};
use plan::reference::Field;
use proto::client::{ActorClient, Client};
use proto::{Actor, Bug, Context, Parameters, Protocol, Recovered, Target, Wired};
use sim::explore::{Finding, Judgement};

/// Boots a server of a specimen, messages as bytes.
pub type Boot = Box<dyn FnOnce(NodeId, Recovered, &mut Context<'_, Bytes>) -> Box<dyn Actor<Message = Bytes>>>;

type MakeClient = fn(&Parameters, usize, Rng) -> Result<Box<dyn Client>, String>;

/// A protocol that can be served.
pub struct ReferenceProtocol {
    /// Its name: the system's `kind`, and `assize node NAME`.
    pub name: &'static str,
    /// The role of whoever leads, in the protocol's words; empty if nobody does.
    pub leader: &'static str,
    /// The bugs that can be planted.
    pub bugs: &'static [Bug],
    /// The names of rare paths that its actors speak of.
    pub marks: &'static [&'static str],
    /// Settings that a plan may give, beside those of every specimen.
    pub parameters: &'static [Field],
    /// What its clients can ask.
    pub functions: &'static [Function],
    /// The workload that a hunt asks if nobody names another.
    pub workload: &'static str,
    /// The model that a hunt holds objects against, if it is less than the workload asks for: see
    /// [`proto::Specimen::PROMISE`].
    pub promise: Option<&'static str>,
    boot: fn(&Parameters, usize) -> Result<Boot, String>,
    pub(crate) client: MakeClient,
    pub(crate) world: fn(&Parameters, usize, sim::Options) -> Result<sim::World, String>,
    cluster: fn(&Parameters, sim::exhaust::Scope) -> Result<sim::exhaust::Cluster, String>,
    knobs: fn(&mut Rng, usize) -> Parameters,
    actions: fn(&mut Rng, usize, usize) -> Vec<(Action, Target)>,
}

fn boot<P: Protocol>(protocol: P) -> Boot {
    Box::new(move |me, disk, ctx| {
        let mut server = Wired::boot(ctx, |ctx| protocol.boot(me, disk, ctx));
        let lies = protocol.liars().into_iter().find(|(node, _)| *node == me);
        lies.into_iter().for_each(|(_, lies)| server.step(ctx, proto::Input::Lie(lies)));
        Box::new(server)
    })
}

/// How many operations one client actor may have under way: processes of a connection group share
/// its connections.
const CONCURRENCY: usize = 1024;

fn client<P: Protocol>(protocol: P, nodes: usize, rng: Rng) -> Box<dyn Client> {
    let boot = |ctx: &mut Context<'_, Bytes>| Wired::boot(ctx, |ctx| protocol.client(ctx));
    Box::new(ActorClient::new(nodes, CONCURRENCY, rng, boot))
}

impl ReferenceProtocol {
    /// What plans, hunts and docs need of a protocol.
    pub const fn new<P: proto::Specimen>() -> ReferenceProtocol {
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

    /// A boot of one of its servers.
    ///
    /// # Errors
    /// What is wrong with the parameters.
    pub fn boot(&self, parameters: &Parameters, nodes: usize) -> Result<Boot, String> {
        (self.boot)(parameters, nodes)
    }

    /// All of its participants within a small scope, to be searched exhaustively.
    ///
    /// # Errors
    /// What is wrong with the parameters, or that the specimen does not say its state.
    pub fn cluster(
        &self,
        parameters: &Parameters,
        scope: sim::exhaust::Scope,
    ) -> Result<sim::exhaust::Cluster, String> {
        (self.cluster)(parameters, scope)
    }
}

impl sim::explore::Specimen for ReferenceProtocol {
    fn world(&self, case: &sim::explore::Case, options: sim::Options) -> Result<sim::World, String> {
        (self.world)(&case.parameters, case.nodes, options)
    }

    fn knobs(&self, rng: &mut Rng, nodes: usize) -> Parameters {
        (self.knobs)(rng, nodes)
    }

    fn actions(&self, rng: &mut Rng, nodes: usize, most: usize) -> Vec<(Action, Target)> {
        (self.actions)(rng, nodes, most)
    }

    fn marks(&self) -> &'static [&'static str] {
        self.marks
    }

    fn judge(&self, operations: &[Operation]) -> Judgement {
        judge(operations, QUICK)
    }

    fn judge_patiently(&self, operations: &[Operation]) -> Judgement {
        judge(operations, PATIENT)
    }
}

fn judge(operations: &[Operation], budget: usize) -> Judgement {
    let history = History::from_operations(operations.to_vec());
    let options = check::Options { budget, ..check::Options::default() };
    let report = check::check(&history, &check::LINEARIZABLE, &options);
    match report.verdict {
        check::Verdict::Valid => Judgement::Holds,
        check::Verdict::Unknown { .. } => Judgement::Undecided,
        check::Verdict::Invalid => Judgement::Broken(Finding {
            by: check::LINEARIZABLE.name.into(),
            sentence: report.anomalies.first().map_or(String::new(), |anomaly| anomaly.story.join(" ")),
        }),
    }
}

/// How many steps the search for an order may take in a hunt. Few histories need a search at all;
/// one that is harder says nothing in the time that thousands of other runs take.
const QUICK: usize = 50_000;
/// And when the hunt is over: some ten seconds.
const PATIENT: usize = 100 * QUICK;
