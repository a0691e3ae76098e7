//! The table of the anomalies that the checkers find. An entry has a description, a name that never
//! changes, and the title in reports. Each is also a kind of finding.

macro_rules! anomaly_types {
    ($(#[doc = $about:literal] $variant:ident = $name:literal, $title:literal;)*) => {
        /// The kind of an anomaly, of any checker.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum AnomalyType {
            $(#[doc = $about] $variant,)*
        }

        impl AnomalyType {
            /// Every type.
            pub const ALL: &[AnomalyType] = &[$(AnomalyType::$variant),*];

            /// Its name in JSON and in `expect`, which never changes.
            pub fn name(self) -> &'static str {
                match self { $(AnomalyType::$variant => $name,)* }
            }

            /// How reports call it.
            pub fn title(self) -> &'static str {
                match self { $(AnomalyType::$variant => $title,)* }
            }

            /// What it means, in Markdown.
            pub fn about(self) -> &'static str {
                match self { $(AnomalyType::$variant => $about.trim_start(),)* }
            }
        }
    };
}

anomaly_types! {
    // Registers.

    /// A read returned a value that nobody wrote.
    PhantomRead = "phantom-read", "phantom read";
    /// A read returned a value that is cut off, torn, or belongs to another write.
    CorruptValue = "corrupt-value", "corrupt value";
    /// A read returned the value of a write that failed.
    AbortedRead = "aborted-read", "aborted read";
    /// A read returned a value before its write was invoked.
    ReadFromTheFuture = "read-from-the-future", "read from the future";
    /// A read returned older data than the model allows.
    StaleRead = "stale-read", "stale read";
    /// A value was seen again after another had replaced it.
    SplitBrain = "split-brain", "two values at once";
    /// Two compare-and-sets replaced the same value.
    LostUpdate = "lost-update", "lost update";
    /// Compare-and-sets depend on each other's values.
    CasCycle = "cas-cycle", "cycle of compare-and-sets";
    /// A compare-and-set failed although the expected value was there all the time.
    FalseRefusal = "false-refusal", "false refusal";
    /// No order of the operations explains their results.
    NoOrder = "no-order", "no order explains what was seen";

    // Weaker models of registers.

    /// After all writing had ended, a read missed the last write.
    LastWriteUnseen = "last-write-unseen", "the last write was not seen in the end";
    /// After all writing had ended, two reads returned different values.
    FinalReadsDisagree = "final-reads-disagree", "reads disagree in the end";
    /// A process read an older value after a newer one.
    NonMonotonicRead = "non-monotonic-read", "a process read backwards";
    /// The writes of one process were seen in another order.
    NonMonotonicWrite = "non-monotonic-write", "writes of a process were seen out of order";
    /// A process missed its own earlier write.
    OwnWriteUnseen = "own-write-unseen", "a process did not read its own write";
    /// A write was visible before a value that its process had read.
    WriteBeforeItsRead = "write-before-its-read", "a write was seen without what its process had read";
    /// Operations causally precede each other.
    CausalCycle = "causal-cycle", "a cycle of causes";
    /// A read found nothing, although a write causally preceded it.
    CausalWriteUnseen = "causal-write-unseen", "a write was not seen";
    /// A read returned a value that was overwritten in its causal past.
    OverwrittenRead = "overwritten-read", "an overwritten value was read";
    /// The orders of writes that the reads imply have a cycle.
    ConflictingOrders = "conflicting-orders", "what was seen cannot be put in order";

    // Transactions.

    /// Transactions break the isolation level. The field `anomaly` has the class, like `G2-item`.
    IsolationAnomaly = "isolation-anomaly", "isolation anomaly";
    /// Two reads saw two writes in opposite orders.
    LongFork = "long-fork", "long fork";
    /// A read saw a row, but not one that was inserted before it.
    EarlierRowUnseen = "earlier-row-unseen", "row seen without an earlier one";
    /// A read of a bank has no balance for an account.
    MissingBalance = "missing-balance", "missing balance";
    /// An account of a bank is overdrawn.
    NegativeBalance = "negative-balance", "negative balance";
    /// The balances of a bank do not add up to its total.
    WrongTotal = "wrong-total", "wrong total";

    // Sets and counters.

    /// An acknowledged element is missing from a set.
    LostElement = "lost-element", "lost element";
    /// A set has an element that nobody added.
    PhantomElement = "phantom-element", "phantom element";
    /// An element was read before it was added.
    ElementFromTheFuture = "element-from-the-future", "element from the future";
    /// Reads of a set fit no single order of its additions.
    ReadsThatDisagree = "reads-that-disagree", "reads that disagree";
    /// The nodes' last reads of a set differ.
    NoConvergence = "no-convergence", "no convergence";
    /// A counter is lower than its changes allow.
    CounterTooLow = "counter-too-low", "counter too low";
    /// A counter is higher than its changes allow.
    CounterTooHigh = "counter-too-high", "counter too high";
    /// A counter that only grows was read lower than before.
    CounterWentBack = "counter-went-back", "counter went back";
    /// The final value of a counter is no possible sum of its changes.
    WrongSum = "wrong-sum", "wrong sum";
    /// An id was given out twice.
    DuplicateId = "duplicate-id", "duplicate id";

    // Queues, logs and watches.

    /// An acknowledged value never came out of a queue or log.
    LostValue = "lost-value", "lost value";
    /// A value came out that nobody put in.
    PhantomValue = "phantom-value", "phantom value";
    /// A value came out before it was put in.
    ValueFromTheFuture = "value-from-the-future", "value from the future";
    /// A value or element is there more often than it was put in.
    Duplicate = "duplicate", "duplicate";
    /// Values came out in another order than they went in.
    OutOfOrder = "out-of-order", "out of order";
    /// The values of one producer were delivered out of order.
    Reordered = "reordered", "reordered";
    /// A queue was reported empty while it held a value.
    NotEmpty = "not-empty", "not empty";
    /// One offset of a log has two values.
    InconsistentOffset = "inconsistent-offset", "inconsistent offset";
    /// A later send to a log got an earlier offset.
    SendWentBack = "send-went-back", "send went back";
    /// A consumer polled offsets that it had passed.
    PollWentBack = "poll-went-back", "poll went back";
    /// A consumer skipped a record of a log.
    PollSkipped = "poll-skipped", "poll skipped";
    /// A log reports a committed offset beyond any that was committed.
    CommittedOffsetAhead = "committed-offset-ahead", "committed offset ahead";
    /// A poll saw a record before its transaction committed.
    PrecommittedRead = "precommitted-read", "precommitted read";
    /// Transactions on logs polled each other's sends.
    PollCycle = "poll-cycle", "circular information flow (G1c)";
    /// A watcher saw one change twice.
    DuplicateNotification = "duplicate-notification", "duplicate notification";
    /// A watcher skipped a change.
    MissedNotification = "missed-notification", "missed notification";
    /// Watchers saw changes in different orders.
    DifferentOrder = "different-order", "different order";

    // Locks and leaders.

    /// A lock had more holders than it allows.
    LockHeldTwice = "lock-held-twice", "lock held twice";
    /// A later holder of a lock got no higher fencing token.
    TokenDidNotGrow = "token-did-not-grow", "token did not grow";
    /// Two holders of a lock got the same fencing token.
    TokenGivenTwice = "token-given-twice", "token given twice";
    /// A write was accepted after its lock had passed to another holder.
    LateWrite = "late-write", "late write";
    /// One term had two leaders.
    TwoLeaders = "two-leaders", "two leaders";

    // Files and jobs.

    /// File I/O read other bytes than were written.
    CorruptData = "corrupt-data", "corrupt data";
    /// A file holds no complete version.
    CorruptFile = "corrupt-file", "corrupt file";
    /// A file was missing or incomplete while a rename replaced it.
    RenameIsNotAtomic = "rename-is-not-atomic", "rename is not atomic";
    /// A file that was written does not exist.
    LostFile = "lost-file", "lost file";
    /// An acknowledged version of a file is gone.
    LostFileWrite = "lost-file-write", "lost write";
    /// A read returned an outdated version of a file.
    StaleFile = "stale-file", "stale file";
    /// A file holds a version that nobody wrote.
    PhantomVersion = "phantom-version", "version that was not written";
    /// A file that was written cannot be read.
    UnreadableFile = "unreadable-file", "unreadable file";
    /// The output of a job lacks records.
    LostRecords = "lost-records", "lost records";
    /// The output of a job has records with other values.
    ChangedRecords = "changed-records", "changed records";
    /// The output of a job has records that it should not have.
    UnexpectedRecords = "unexpected-records", "unexpected records";
    /// The output of a job has records twice.
    DuplicatedRecords = "duplicated-records", "duplicated records";

    // Scenarios.

    /// The answer to a step was not what the plan expects.
    UnexpectedAnswer = "unexpected-answer", "unexpected answer";
    /// More of an item was sold than was in stock.
    Oversold = "oversold", "oversold";
    /// The stock of an item is higher than its changes explain.
    StockTooHigh = "stock-too-high", "more in stock than was left";
    /// The stock of an item is lower than its changes explain.
    StockTooLow = "stock-too-low", "less in stock than was left";
    /// An account holds more than its changes explain.
    MoneyMade = "money-made", "money made";
    /// An account holds less than its changes explain.
    MoneyLost = "money-lost", "money lost";

    // HTTP APIs.

    /// Two requests at once left a state that neither of their serial orders leaves.
    RequestRace = "request-race", "race of two requests";
    /// Two writes with the same `If-Match` both succeeded. In turn, the second is refused.
    IgnoredPrecondition = "ignored-precondition", "ignored precondition";
    /// After a read beside a write, later reads go on returning the old state.
    StaleCache = "stale-cache", "stale cache";
    /// An object and its entry in a list no longer agree.
    ListMismatch = "list-mismatch", "list mismatch";
    /// The effect of an acknowledged request is missing at the end, or is there twice.
    LostOrRepeatedRequest = "lost-or-repeated-request", "lost or repeated request";
    /// A request that met a fault has left a part of its effect, and sending it again does not help.
    HalfDoneRequest = "half-done-request", "half-done request";

    // Users' own models and rules.

    /// An operation got an answer that your own model allows in no order of the operations.
    WrongAnswer = "wrong-answer", "wrong answer";
    /// One of your own rules has named operations that break it.
    BrokenRule = "broken-rule", "broken rule";
}

impl AnomalyType {
    /// Whether it is one of the kinds that the checkers of registers find key by key.
    pub fn is_of_one_register(self) -> bool {
        use AnomalyType::*;
        matches!(
            self,
            PhantomRead
                | AbortedRead
                | ReadFromTheFuture
                | StaleRead
                | SplitBrain
                | LostUpdate
                | CasCycle
                | FalseRefusal
                | NoOrder
        )
    }

    /// Whether acknowledged data is missing.
    pub fn is_loss(self) -> bool {
        use AnomalyType::*;
        matches!(self, LostUpdate | LostElement | LostValue | LostFile | LostFileWrite | LostRecords | MoneyLost)
    }

    /// Whether, where replicas may lag, only a final read proves it.
    pub fn needs_final_read(self) -> bool {
        use AnomalyType::*;
        matches!(self, LostElement | WrongSum | NoConvergence | LastWriteUnseen | FinalReadsDisagree)
    }
}
