//! The planted bugs of this protocol. A setting switches on one of them, to show that assize finds
//! it.
//!
//! Each is one `if` at the place where a real implementation had the mistake. Search for
//! `PlantedBug::`.

proto::bugs! {
    "pbft";
    DropsPrepared = "drops-prepared", "agreement, linearizable",
        "johnhenry/raijin #8",
        "a view-change message omits what was prepared, and the next primary assigns that sequence number to another batch";
    OldestViewWins = "oldest-view-wins", "agreement, linearizable",
        "hyperledger/indy-plenum PR 673: the new view selects by a wrong number",
        "of several batches that were prepared for a sequence number, the new primary takes that of the earliest view";
    NewViewTooSoon = "new-view-too-soon", "agreement, linearizable",
        "hyperledger-archives/sawtooth-pbft PR 98: f + 1 is taken for a quorum",
        "f + 1 servers that want a view are enough to begin it";
    ExecutesPrepared = "executes-prepared", "agreement, linearizable",
        "Castro & Liskov 1999, 4.2: what the commit phase is for",
        "a batch is executed once it is prepared here, whether or not anybody else knows";
    VotesNotSaved = "votes-not-saved", "agreement, linearizable",
        "Paxos Made Live (2007), 5.1, the same of promises",
        "votes are sent before they are on disk, and a restarted server votes differently";
    ForgetsReplies = "forgets-replies", "same-state, linearizable",
        "Castro & Liskov 1999, 4.3: the last reply to each client is part of the state",
        "a state from another server comes without the replies that it sent, so that a repeated request is executed twice";
}
