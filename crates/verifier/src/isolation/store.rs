//! A multi-version store for replays: the versions of each key, in commit order.

use history::txn::{INITIAL, MicroOp, MicroOpKind, Transactions};

const NONE: u32 = u32::MAX;

/// The flaw of a transaction that fails [`VersionStore::reads_are_prefixes`].
pub(super) const MISPLACED_APPEND: &str = "read its own append in another place than it has";

/// The versions of all keys. The current transaction's writes follow the committed ones.
pub(super) struct VersionStore<'a> {
    transactions: &'a Transactions,
    /// The versions, grouped by key, and in parallel their writers.
    versions: Vec<u32>,
    writers: Vec<u32>,
    slots: Vec<KeyState>,
    /// Per version: its committer, and its position among the versions of its key.
    committed: Vec<(u32, u32)>,
}

/// The state of one key.
#[derive(Clone, Copy, Default)]
struct KeyState {
    /// The start of its versions, and the end of the committed ones.
    begin: u32,
    end: u32,
    /// The current transaction plus 1, its number of writes to the key, and the state it read.
    reader: u32,
    own_writes: u32,
    read: u32,
}

/// The state of a key that a read observed.
pub(super) enum ReadState {
    /// This many committed versions of other transactions.
    Committed(u32),
    /// The transaction's own write.
    Own,
    /// No state that was ever committed.
    Never,
}

impl<'a> VersionStore<'a> {
    /// Allocates room for all writes, so that nothing ever moves.
    pub(super) fn new(transactions: &'a Transactions) -> VersionStore<'a> {
        let (keys, versions) = transactions.sizes();
        let mut slots = vec![KeyState::default(); keys];
        transactions.ops.iter().for_each(|op| slots[op.key as usize].end += u32::from(op.kind.is_write()));
        let mut end = 0;
        for slot in &mut slots {
            let count = slot.end;
            *slot = KeyState { begin: end, end, reader: 0, own_writes: 0, read: NONE };
            end += count;
        }
        let zeros = || vec![0; end as usize];
        let committed = vec![(NONE, NONE); versions];
        VersionStore { transactions, versions: zeros(), writers: zeros(), slots, committed }
    }

    /// The number of committed versions of a key.
    pub(super) fn len(&self, key: u32) -> u32 {
        let slot = &self.slots[key as usize];
        slot.end - slot.begin
    }

    /// The committers of the versions that came after `state`.
    pub(super) fn writers_after(&self, key: u32, state: u32) -> &[u32] {
        let slot = &self.slots[key as usize];
        &self.writers[(slot.begin + state) as usize..slot.end as usize]
    }

    /// The writer of the last version in a state of a key.
    pub(super) fn writer_of_state(&self, key: u32, state: u32) -> Option<u32> {
        let slot = &self.slots[key as usize];
        state.checked_sub(1).map(|last| self.writers[(slot.begin + last) as usize])
    }

    /// Whether each list that `t` read, with its own appends, is a prefix of the committed list.
    /// The appends of others are already verified, so the last element decides.
    pub(super) fn reads_are_prefixes(&self, t: u32) -> bool {
        let lists = self.transactions.ops(t).iter().map(|op| self.transactions.list(op));
        lists.filter_map(|list| Some((list.last()?, list.len()))).all(|(last, length)| {
            let (_, position) = self.committed[*last as usize];
            position as usize + 1 == length
        })
    }

    /// The writer of the version that precedes this transaction's first write to the key.
    pub(super) fn previous_writer(&self, version: u32, key: u32) -> Option<u32> {
        let slot = &self.slots[key as usize];
        let (t, position) = self.committed[version as usize];
        let before = self.writers[slot.begin as usize..(slot.begin + position) as usize].iter();
        before.rev().copied().find(|writer| *writer != t)
    }

    /// The writer of a key's last version.
    pub(super) fn last(&self, key: u32) -> Option<u32> {
        self.writers_after(key, 0).last().copied()
    }

    /// The committer of a version; `None` for the initial version and uncommitted ones.
    pub(super) fn writer_of(&self, version: u32) -> Option<u32> {
        self.committed.get(version as usize).map(|(writer, _)| *writer).filter(|writer| *writer != NONE)
    }

    /// Applies a write of the current transaction.
    #[inline]
    pub(super) fn write(&mut self, t: u32, op: &MicroOp) {
        let slot = self.slot(t, op.key);
        let at = (slot.end + slot.own_writes) as usize;
        slot.own_writes += 1;
        if let Some(version) = self.versions.get_mut(at) {
            *version = op.value;
        }
    }

    /// Applies a read of the current transaction, which must see its own writes. With `strict`,
    /// those must come last in a list, and repeated reads must see the same committed state.
    #[inline]
    pub(super) fn read(&mut self, t: u32, op: &MicroOp, strict: bool) -> ReadState {
        self.slot(t, op.key);
        // Not copied: loading fields that were just stored would stall store forwarding.
        let slot = &self.slots[op.key as usize];
        let state = match op.kind {
            MicroOpKind::ReadList => self.list(op, slot, strict),
            _ => self.register(t, op, slot),
        };
        match state {
            ReadState::Committed(state) if strict => {
                let read = &mut self.slots[op.key as usize].read;
                let before = std::mem::replace(read, state);
                if before == NONE || before == state { ReadState::Committed(state) } else { ReadState::Never }
            }
            // After its own write, a transaction reads that write.
            state => state,
        }
    }

    fn slot(&mut self, t: u32, key: u32) -> &mut KeyState {
        let slot = &mut self.slots[key as usize];
        if slot.reader != t + 1 {
            *slot = KeyState { reader: t + 1, own_writes: 0, read: NONE, ..*slot };
        }
        slot
    }

    fn list(&self, op: &MicroOp, slot: &KeyState, strict: bool) -> ReadState {
        let mut base = self.transactions.list(op);
        let own_writes = &self.versions[slot.end as usize..(slot.end + slot.own_writes) as usize];
        match base.strip_suffix(own_writes) {
            Some(rest) => base = rest,
            None if strict || own_writes.iter().any(|version| !base.contains(version)) => return ReadState::Never,
            None => {}
        }
        while let Some((_, rest)) = base.split_last().filter(|(last, _)| !strict && own_writes.contains(last)) {
            base = rest;
        }
        let state = base.len() as u32;
        let committed = &self.versions[slot.begin as usize..slot.end as usize];
        let was_committed = committed.starts_with(base) && self.is_transaction_boundary(slot, state);
        if was_committed { ReadState::Committed(state) } else { ReadState::Never }
    }

    fn register(&self, t: u32, op: &MicroOp, slot: &KeyState) -> ReadState {
        if slot.own_writes > 0 {
            let last = self.versions[(slot.end + slot.own_writes - 1) as usize];
            return if last == op.value { ReadState::Own } else { ReadState::Never };
        }
        if op.value == INITIAL {
            return ReadState::Committed(0);
        }
        let (writer, position) = self.committed[op.value as usize];
        let is_committed_by_other = position != NONE && writer != t;
        if is_committed_by_other && self.is_transaction_boundary(slot, position + 1) {
            ReadState::Committed(position + 1)
        } else {
            ReadState::Never
        }
    }

    /// Whether a state includes all or none of each transaction's writes to the key.
    fn is_transaction_boundary(&self, slot: &KeyState, state: u32) -> bool {
        let at = (slot.begin + state) as usize;
        state == 0 || at == slot.end as usize || self.writers[at] != self.writers[at - 1]
    }

    /// Commits the writes of `t`, calling `key` for each. False: a version was already committed.
    #[inline]
    pub(super) fn commit(&mut self, t: u32, mut key: impl FnMut(u32)) -> bool {
        let transactions = self.transactions;
        transactions.ops(t).iter().filter(|op| op.kind.is_write()).all(|op| {
            key(op.key);
            let slot = &mut self.slots[op.key as usize];
            let at = slot.end as usize;
            (self.versions[at], self.writers[at]) = (op.value, t);
            let position = slot.end - slot.begin;
            slot.end += 1;
            std::mem::replace(&mut self.committed[op.value as usize], (t, position)).0 == NONE
        })
    }
}
