//! The planted bugs of this protocol. A setting switches on one of them, to show that assize finds
//! it.
//!
//! Each is one `if` at the place where a real implementation had the mistake. Search for
//! `PlantedBug::`.

proto::bugs! {
    "commit-kv";
    CheckpointForgets = "checkpoint-forgets", "agreement, linearizable",
        "greenplum-db/gpdb PR 9940",
        "a checkpoint leaves out transactions that are committed and not yet done everywhere, so a restart aborts the rest of them";
    RecoveryTime = "recovery-time", "commit-time, linearizable",
        "matrixorigin/matrixone #25799",
        "a coordinator that restarts commits at the time of its own vote, not of the latest one: newer values stand in the way";
    AbortOfOtherKey = "abort-of-other-key", "agreement, linearizable",
        "scalar-labs/scalardb PR 2135",
        "a node that aborts for a dead coordinator records that under a different key than the coordinator's commit, so both succeed";
    RecoveryAbortsActive = "recovery-aborts-active", "agreement, linearizable",
        "citusdata/citus #1030",
        "a transaction without a record of its commit counts as aborted, although its votes are still being collected";
    DecisionNotDurable = "decision-not-durable", "agreement, linearizable",
        "get-convex/convex-backend #101",
        "participants are told to commit before the decision is on disk";
    NoCommitRecord = "no-commit-record", "agreement, linearizable",
        "memcp PR 787",
        "a commit is logged only at the participants: a crash between them leaves half of it";
    ReadsInDoubt = "reads-in-doubt", "linearizable",
        "citusdata/citus #3780",
        "after a restart, keys of an in-doubt transaction can be read before its outcome is known";
    SilenceIsDeath = "silence-is-death", "agreement, linearizable",
        "Skeen, \"Nonblocking Commit Protocols\", 1981",
        "three-phase commit under a partition: each side takes the other for dead and decides alone";
    ReadLocksEarly = "read-locks-early", "list-append",
        "Bernstein, Hadzilacos & Goodman, \"Concurrency Control and Recovery in Database Systems\", 1987",
        "a read-only participant releases its locks when it votes, while other participants still wait for theirs";
}
