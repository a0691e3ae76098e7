//! The planted bugs of this protocol. A setting switches on one of them, to show that assize finds
//! it.
//!
//! Each is one `if` at the place where a real implementation had the mistake. Search for
//! `PlantedBug::`.

proto::bugs! {
    "gossip";
    SilentToTheDead = "silent-to-the-dead", "progress",
        "hashicorp/memberlist #311 and PR 345: messages from a member that was declared dead are dropped and not answered",
        "a member that was declared dead gets no reply, so it never learns of it and stays dead for ever";
    SuspicionRevives = "suspicion-revives", "precedence",
        "atomix PR 962: a SUSPECT update adds a member again that was removed",
        "the news that a member is suspected overrides the news that it is dead";
    NobodyElseAsked = "nobody-else-asked", "others-asked",
        "daos-stack/daos PR 10378: a member is suspected after the direct ping alone",
        "a member is suspected although nobody else has tried to reach it";
    IncarnationRestarts = "incarnation-restarts", "own-incarnation",
        "daos-stack/daos PR 5573: the incarnation begins at 0 again",
        "a member that restarts forgets its incarnation, and nobody believes that it lives";
    SuspectNotTold = "suspect-not-told", "suspect-told",
        "tarantool/tarantool #4249: a suspect learns of it too late to object",
        "a suspicion travels as any other rumour, and may reach the suspect last";
    RaisesForOthers = "raises-for-others", "own-incarnation",
        "Das, Gupta & Motivala 2002: only a member itself raises its incarnation",
        "a node that declares a member dead raises that member's incarnation, so that the news is surely believed";
    AssumesContacts = "assumes-contacts", "own-incarnation",
        "Lifeguard and its kin: what is configured is no news of who lives",
        "a configured member counts as alive before it has sent anything";
    AddsWhenMerging = "adds-when-merging", "join, counter",
        "Shapiro et al. 2011: the merge of a counter is no sum",
        "a counter that comes from another member is added to the own one and not compared with it";
    LastHeardWins = "last-heard-wins", "join, counter",
        "Dynamo 2007, 4.7: anti-entropy must tell newer from older",
        "what comes from another member replaces the own value, also if that is newer";
    RumoursOnly = "rumours-only", "progress, set",
        "Demers et al. 1987: rumours alone leave somebody out",
        "members spread rumours but never run anti-entropy, so that what was missed stays missed";
    AnswersFromMemory = "answers-from-memory", "set",
        "Paxos Made Live (2007), 5.1, the same of promises",
        "an addition is acknowledged before it is on disk, and a crash takes it back";
}
