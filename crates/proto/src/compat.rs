//! Released names, kept so that existing programs compile.

pub use crate::{
    ByzantineNode as Liar, DecodeError as Malformed, EncodedActor as Wired, FaultTolerance as Survives,
    RecoveredState as Recovered, ReferenceProtocol as Specimen,
};

pub(crate) mod client {
    pub use crate::client::ConnectionEnd as End;
}

pub(crate) mod consensus {
    pub use crate::consensus::{ConsensusNode as Decides, LogReplica as Replicates};
}

pub(crate) mod consensus_replicas {
    pub use crate::consensus::replicas::LogReplica as Replicates;
}

pub(crate) mod wire {
    pub use crate::wire::FrameKind as Kind;
}
