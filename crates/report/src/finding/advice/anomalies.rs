//! Advice on anomalies. One mistake shows under another name in each workload, so those share an entry.

use super::Advice;
use crate::AnomalyType::*;
use crate::FindingKind::{Anomaly, LostWrites};

pub(super) const ADVICE: &[Advice] = &[
    Advice {
        kinds: &[LostWrites, Anomaly(LostElement), Anomaly(LostValue), Anomaly(LastWriteUnseen)],
        causes: "The system answers before the write is committed, synced or replicated. Or it hides an error from \
                 its storage, or its recovery drops data.",
        next: "Find the write on the timeline, and the first fault after it. After a power cut look at syncing, \
               after a failover at replication, and after a broken link at error handling.",
    },
    Advice {
        kinds: &[
            Anomaly(StaleRead),
            Anomaly(NonMonotonicRead),
            Anomaly(OwnWriteUnseen),
            Anomaly(StaleFile),
            Anomaly(CounterWentBack),
            Anomaly(NotEmpty),
        ],
        causes: "A cache, a replica that lags or a former leader has answered. Or the newer data was lost in a \
                 crash.",
        next: "See on the timeline which node answered, and whether the newer data appears later. If it does, \
               correct how reads are routed or cached. If not, look for a lost write.",
    },
    Advice {
        kinds: &[
            Anomaly(PhantomRead),
            Anomaly(PhantomElement),
            Anomaly(PhantomValue),
            Anomaly(PhantomVersion),
            Anomaly(ReadFromTheFuture),
            Anomaly(ElementFromTheFuture),
            Anomaly(ValueFromTheFuture),
        ],
        causes: "Data of an earlier run is still there, or the system mixes up keys or replies. A write that the \
                 plan counts as failed may also have taken effect.",
        next: "Start with empty data, and check with `assize try PLAN` that answers are understood correctly. Then \
               search the timeline for the value.",
    },
    Advice {
        kinds: &[Anomaly(AbortedRead)],
        causes: "The plan counts an error as a definite failure, although the write may still happen, as after a \
                 timeout. Or the system shows data that it has not committed.",
        next: "Look at the error that the write got. Only errors that promise that nothing has changed may count as \
               `fail`.",
    },
    Advice {
        kinds: &[Anomaly(CorruptValue), Anomaly(CorruptData), Anomaly(CorruptFile), Anomaly(UnreadableFile)],
        causes: "A crash has torn a write, and no checksum reveals that. Or two requests share a buffer.",
        next: "Find the write on the timeline. In virtual time, `assize replay RUN --until TIME` leaves the files as \
               they were at that moment.",
    },
    Advice {
        kinds: &[
            Anomaly(SplitBrain),
            Anomaly(TwoLeaders),
            Anomaly(InconsistentOffset),
            Anomaly(SendWentBack),
            Anomaly(DifferentOrder),
        ],
        causes: "Two nodes have acted as leader, or a node has forgotten its vote or the end of its log in a crash.",
        next: "Look at the changes of leader on the timeline. Check that a leader needs a majority, and that votes \
               and logs are synced before the answer.",
    },
    Advice {
        kinds: &[Anomaly(LostUpdate), Anomaly(CasCycle), Anomaly(FalseRefusal)],
        causes: "The comparison and the write are not one atomic step, or the comparison uses an outdated copy.",
        next: "See whether it happens without faults. If so, a lock or a transaction is missing. If not, look at the \
               failover or the retry just before it.",
    },
    Advice {
        kinds: &[Anomaly(NoOrder), Anomaly(ConflictingOrders), Anomaly(ReadsThatDisagree), Anomaly(LongFork)],
        causes: "Replicas apply the same writes in different orders, or a retry has applied a write twice.",
        next: "Read the counterexample, and note which node answered each operation. Check that the system promises \
               this model with your settings.",
    },
    Advice {
        kinds: &[
            Anomaly(NonMonotonicWrite),
            Anomaly(WriteBeforeItsRead),
            Anomaly(CausalCycle),
            Anomaly(CausalWriteUnseen),
            Anomaly(OverwrittenRead),
            Anomaly(EarlierRowUnseen),
        ],
        causes: "Writes reach replicas or shards independently, or are ordered by clocks that differ.",
        next: "Note which node answered each operation. Check that clients keep their session when they reconnect, \
               and whether it happens without clock faults.",
    },
    Advice {
        kinds: &[Anomaly(FinalReadsDisagree), Anomaly(NoConvergence)],
        causes: "A replica has missed writes and nothing sends them again, or replicas resolve a conflict \
                 differently.",
        next: "Find the missing write on the timeline. If repair takes longer by design, raise `phases.settle`.",
    },
    Advice {
        kinds: &[Anomaly(IsolationAnomaly), Anomaly(PrecommittedRead), Anomaly(PollCycle)],
        causes: "The transactions run at a weaker isolation level than the plan checks, or the system has a bug in \
                 that level.",
        next: "Compare the level that the client asks for with `objectives.model`. Then follow the counterexample, \
               which says how each transaction depends on another.",
    },
    Advice {
        kinds: &[Anomaly(MissingBalance), Anomaly(NegativeBalance), Anomaly(WrongTotal), Anomaly(Oversold)],
        causes: "The application reads a value and writes it back without a lock, or changes two rows outside one \
                 transaction.",
        next: "See whether it happens without faults, which means that requests race. Put the check and all changes \
               into one transaction that locks the rows.",
    },
    Advice {
        kinds: &[
            Anomaly(CounterTooLow),
            Anomaly(CounterTooHigh),
            Anomaly(WrongSum),
            Anomaly(StockTooHigh),
            Anomaly(StockTooLow),
            Anomaly(MoneyMade),
            Anomaly(MoneyLost),
        ],
        causes: "A change was applied twice by a retry, overwritten by a concurrent one, or lost in a crash.",
        next: "If it happens without faults, make the change atomic. If it follows a lost reply or a timeout, give \
               each request an id by which a retry is recognised.",
    },
    Advice {
        kinds: &[Anomaly(Duplicate), Anomaly(DuplicateNotification)],
        causes: "A request took effect, its reply was lost, and it was sent again.",
        next: "Look for a timeout or a broken connection just before it. Give each request an id, and store the id \
               in the same transaction as the effect.",
    },
    Advice {
        kinds: &[Anomaly(DuplicateId), Anomaly(TokenDidNotGrow), Anomaly(TokenGivenTwice)],
        causes: "The counter behind the numbers went back in a crash or a failover, or they come from a clock.",
        next: "See which fault lies between the two operations. A number must be stored durably before it is given \
               out.",
    },
    Advice {
        kinds: &[Anomaly(OutOfOrder), Anomaly(Reordered)],
        causes: "A retry or a redelivery has let a later value overtake an earlier one.",
        next: "Check that the system promises this order, and how many requests a producer may have in flight.",
    },
    Advice {
        kinds: &[
            Anomaly(PollWentBack),
            Anomaly(PollSkipped),
            Anomaly(CommittedOffsetAhead),
            Anomaly(MissedNotification),
        ],
        causes: "After a reconnection the consumer continues from a wrong position, or the log was cut in a \
                 failover.",
        next: "Find the consumer's reconnection on the timeline, and compare its positions before and after.",
    },
    Advice {
        kinds: &[Anomaly(LockHeldTwice), Anomaly(LateWrite)],
        causes: "A lease ran out while its holder was paused or cut off, or the lock service lost the lock in a \
                 failover.",
        next: "See what happened to the first holder. Let the resource reject writes that carry an older fencing \
               token.",
    },
    Advice {
        kinds: &[Anomaly(RenameIsNotAtomic), Anomaly(LostFile), Anomaly(LostFileWrite)],
        causes: "The file system acknowledges a sync before the data or the folder is durable, or it renames by \
                 copying.",
        next: "Check its mount options and write caches, and see which fault followed the last write of the file.",
    },
    Advice {
        kinds: &[Anomaly(LostRecords), Anomaly(ChangedRecords), Anomaly(UnexpectedRecords), Anomaly(DuplicatedRecords)],
        causes: "A task ran again after a fault, and its partial output was kept or was taken for complete.",
        next: "Check that the job gives the same output twice without faults. Then look at how a task commits its \
               output.",
    },
    Advice {
        kinds: &[Anomaly(UnexpectedAnswer)],
        causes: "The application has answered with wrong or outdated data, or the step expects more than concurrent \
                 users allow.",
        next: "Compare the answer with the step's `expect`, and try the scenario alone with `assize try PLAN`.",
    },
    Advice {
        kinds: &[Anomaly(RequestRace), Anomaly(IgnoredPrecondition)],
        causes: "A handler reads, decides and writes without a lock, saves a whole row to change one column, or \
                 changes a counter without asking whether its own write had an effect.",
        next: "Run the script beside the report. Lock the row, or put the condition into the `UPDATE` or `DELETE`.",
    },
    Advice {
        kinds: &[Anomaly(StaleCache), Anomaly(ListMismatch)],
        causes: "A read fills a cache with what it saw before the write, or a write misses a cache or an index.",
        next: "If the application needs longer to catch up, raise `api.settle`.",
    },
    Advice {
        kinds: &[Anomaly(HalfDoneRequest)],
        causes: "The request writes in several transactions, or also to files, a queue or another service. Nothing \
                 completes or undoes the first steps when a later one fails.",
        next: "Put the writes into one transaction, with an outbox for the other services, or let a retry skip the \
               steps that are done.",
    },
    Advice {
        kinds: &[Anomaly(LostOrRepeatedRequest)],
        causes: "The application answers before it commits, ignores an error of its database, or retries a write \
                 that is not idempotent. The database may not sync.",
        next: "Look at the fault around the request in the timeline, and at the logs of that moment.",
    },
    Advice {
        kinds: &[Anomaly(WrongAnswer), Anomaly(BrokenRule)],
        causes: "The system checks and writes in two steps, or a fault has lost, repeated or cut off a write. If no \
                 operations overlap and no fault came before, the model or the rule may be wrong.",
        next: "Compare model and system with one client: `assize try PLAN`. After a change to the model, \
               `assize check RUN --model FILE` checks the same history again.",
    },
];
