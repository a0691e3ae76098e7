"""`node.py` with two invariants of Raft, stated through the Antithesis SDK."""

import importlib

from antithesis.assertions import always
from pysyncobj import SyncObj

receive, apply = SyncObj._SyncObj__onMessageReceived, SyncObj._SyncObj__applyLogEntries
known_commit_index = 0


def checked_receive(self: SyncObj, peer: object, message: object) -> None:
    global known_commit_index
    before = self.raftCommitIndex
    receive(self, peer, message)
    known_commit_index = self.raftCommitIndex
    always(known_commit_index >= before, "the commit index never falls", {"from": before, "to": known_commit_index})


def checked_apply(self: SyncObj) -> object:
    global known_commit_index
    if self._isLeader() and self.raftCommitIndex > known_commit_index:
        term = self._SyncObj__getEntries(self.raftCommitIndex, 1)[0][2]
        always(term == self._getTerm(), "a leader commits only entries of its own term", {"term": term})
    known_commit_index = self.raftCommitIndex
    return apply(self)


SyncObj._SyncObj__onMessageReceived, SyncObj._SyncObj__applyLogEntries = checked_receive, checked_apply
importlib.import_module("node")  # It serves for ever.
