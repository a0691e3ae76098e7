//! The list of the reference protocols. Adding one takes one line here.
//!
//! The list instantiates the simulator for each protocol, which takes long to compile. That is why
//! it is here, where few changes reach it, and not in the registry of `run`.

use plan::reference::Section;
use sut::SystemKind;

use crate::ReferenceProtocol;

/// Makes both lists: each reference protocol is also a kind of system.
macro_rules! protocols {
    ($($protocol:ty $(=> $hooks:expr)?,)+) => {
        /// The reference protocols.
        pub static PROTOCOLS: &[ReferenceProtocol] = &[$(ReferenceProtocol::new::<$protocol>()$(.with_hooks($hooks))?,)+];

        /// The reference protocols as values of `system.kind`.
        pub const PROTOCOL_SYSTEMS: &[SystemKind] = &[$(system_kind::<$protocol>(),)+];
    };
}

protocols! {
    raft::RaftKv,
    paxos::PaxosRegister,
    pbft::PbftKv,
    commit::CommitKv,
    locks::Locks,
    ring_kv::RingKv,
    gossip::Gossip,
    mapreduce::MapReduce => crate::jobs::HOOKS,
}

/// The reference protocol of this name.
pub fn find_protocol(name: &str) -> Option<&'static ReferenceProtocol> {
    PROTOCOLS.iter().find(|protocol| protocol.name == name)
}

const fn system_kind<P: proto::ReferenceProtocol>() -> SystemKind {
    let mut kind = SystemKind::new(P::NAME, P::ABOUT, |system, _, _| Some(find_protocol(P::NAME)?.system(system)));
    kind.sections = || {
        let about = "Settings of our own systems.";
        vec![Section { path: "system", when: Some(("kind", P::NAME)), about, fields: P::PARAMETERS }]
    };
    kind
}
