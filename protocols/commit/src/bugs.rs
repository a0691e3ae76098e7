//! Bugs that can be planted by one switch each, to prove that the bench finds them.
//!
//! Each is one `if` at the place in the code where somebody's implementation really had it; search
//! for `PlantedBug::`.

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
        "who aborts for a dead coordinator enters that under another key than the coordinator its commit, so both succeed";
    RecoveryAbortsActive = "recovery-aborts-active", "agreement, linearizable",
        "citusdata/citus #1030",
        "a transaction without a record of its commit counts as aborted, although its votes are still being collected";
    DecisionNotDurable = "decision-not-durable", "agreement, linearizable",
        "get-convex/convex-backend #101",
        "participants are told to commit before the decision is on disk";
    NoCommitRecord = "no-commit-record", "agreement, linearizable",
        "memcp PR 787",
        "a commit is written down nowhere but at the participants: a crash between them leaves half of it";
    ReadsInDoubt = "reads-in-doubt", "linearizable",
        "citusdata/citus #3780",
        "after a restart, what is in doubt can be read before it is known what became of it";
    SilenceIsDeath = "silence-is-death", "agreement, linearizable",
        "Skeen, \"Nonblocking Commit Protocols\", 1981",
        "three-phase commit under a partition: each side takes the other for dead and decides alone";
    ReadLocksEarly = "read-locks-early", "list-append",
        "Bernstein, Hadzilacos & Goodman, \"Concurrency Control and Recovery in Database Systems\", 1987",
        "who only reads gives back its locks when it votes, while other participants still wait for theirs";
}
