//! The planted bugs of this protocol. A setting switches on one of them, to show that assize finds
//! it.
//!
//! Each is one `if` at the place where a real implementation had the mistake. Search for
//! `PlantedBug::`.

proto::bugs! {
    "the ring";
    AdoptsUnasked = "adopts-unasked", "chord-invariant, progress",
        "P. Zave, How to Make Chord Correct (arXiv 1610.01140), on the protocol of 2001",
        "a member takes the predecessor of its successor for its new successor without asking whether that one is alive";
    KeepsTheDead = "keeps-the-dead", "lets-go-of-the-dead, chord-invariant",
        "bushidocodes/chord-grpc #156",
        "without a list of successors, a member goes on asking a dead one for ever";
    NeverMerges = "never-merges", "progress",
        "the protocol of 2001, which has no way back from two rings",
        "the two rings that form in a partition do not merge when it ends";
    HandoffOverwrites = "handoff-overwrites", "linearizable",
        "basho/riak_kv #847",
        "what is handed over late replaces what is there, newer or not";
    CounterRestarts = "counter-restarts", "linearizable",
        "basho/riak_kv #679",
        "a coordinator that restarts counts its versions from the beginning, so its writes look outdated";
    WallClock = "wall-clock", "linearizable",
        "Kingsbury, Call Me Maybe: Cassandra (2013): last write wins",
        "versions are ordered by the wall clocks of their coordinators";
    ReadsOnlyRead = "reads-only-read", "linearizable",
        "Attiya, Bar-Noy & Dolev (1995): why readers must write",
        "a read does not ensure that enough replicas have what it returns, so the next one may return what was there before";
    KeptBeforeDisk = "kept-before-disk", "linearizable",
        "Cassandra's `commitlog_sync: periodic`, its default",
        "a replica says that it has a version before its disk has it";
    HintsCount = "hints-count", "linearizable",
        "Dynamo, 4.6: a sloppy quorum",
        "nodes that stand in for others count as replicas, although strict quorums are promised";
    StaleContext = "stale-context", "linearizable",
        "Dynamo, 4.4: the coordinator makes the clock of a new version from what it has itself",
        "a write looks at the coordinator's own copy only, and what it has missed may win";
}
