//! Bugs that can be planted by one switch each; search for `PlantedBug::`.

proto::bugs! {
    "hashing";
    PointTaken = "point-taken", "order, smoothness",
        "pekko #3279, stathat/consistent #5, ringpop PR 317",
        "of two members whose points collide, the one that came last has the point, and when either leaves it is gone";
    TiesByOrder = "ties-by-order", "order",
        "RendezvousHash #1",
        "of two members that draw the same number for a key, the one that joined first has it";
}
