//! Fills in what some tests omit from their histories: missing invocations, and the boundaries of a
//! queue drain.

use std::collections::BTreeMap;

use super::{ArenaPos, EventKind, Events, NO_PROCESS, Row, Symbol};

impl Events {
    /// Completes the events of tests that do not record every invocation.
    ///
    /// - If there are no invocations at all, each event is a whole operation, and only process
    ///   order is known.
    /// - Tests of message brokers record a drain as its dequeues: `:invoke :drain`, `:ok :dequeue`
    ///   and so on, until `:ok :drain`. Each dequeue gets an invocation.
    pub(crate) fn normalize(&mut self) {
        if !self.rows.is_empty() && self.rows.iter().all(|row| row.kind != EventKind::Invoke) {
            self.real_time = false;
            let with_invocation = |row: &Row| [Row { kind: EventKind::Invoke, error: ArenaPos::NIL, ..*row }, *row];
            self.rows = self.rows.iter().flat_map(with_invocation).collect();
        }
        if self.functions().any(|name| name == "drain") && self.functions().any(|name| name == "dequeue") {
            let drain = self.arena.symbol("drain");
            let dequeue = self.arena.symbol("dequeue");
            self.split_drains(drain, dequeue);
        }
    }

    fn split_drains(&mut self, drain: Symbol, dequeue: Symbol) {
        let mut clients: BTreeMap<u32, ProcessProgress> = BTreeMap::new();
        // The invocations to insert, each with the row that it follows, and the rows to remove.
        let mut added = Vec::new();
        let mut removed = Vec::new();
        for at in 0..self.rows.len() {
            let row = self.rows[at];
            if row.process == NO_PROCESS {
                continue;
            }
            let previous = clients.get(&row.process).copied().unwrap_or_default();
            let open_function = previous.open.map(|open| self.rows[open].function);
            let mut client = ProcessProgress { last: at, open: None, in_drain: previous.in_drain };
            match (row.kind, previous.open) {
                (EventKind::Invoke, open) => {
                    client.open = Some(at);
                    // Dequeues may be invoked inside a drain; the drain then continues after them.
                    if open_function == Some(drain) && row.function == dequeue {
                        removed.extend(open);
                        client.in_drain = true;
                    }
                }
                (_, Some(open)) if open_function == Some(drain) && row.function == dequeue => {
                    self.rows[open].function = dequeue;
                    client.in_drain = true;
                }
                (_, None) if previous.in_drain && (row.function == drain || row.function == dequeue) => {
                    let time = self.rows[previous.last].time;
                    let nil = ArenaPos::NIL;
                    added.push((previous.last, Row { kind: EventKind::Invoke, value: nil, error: nil, time, ..row }));
                }
                _ => {}
            }
            client.in_drain &= row.kind == EventKind::Invoke || row.function != drain;
            clients.insert(row.process, client);
        }
        if !added.is_empty() || !removed.is_empty() {
            self.replace(added, &removed);
        }
    }

    /// Inserts each added row after the given index, and removes the rows `removed`.
    fn replace(&mut self, mut added: Vec<(usize, Row)>, removed: &[usize]) {
        added.sort_by_key(|(after, _)| *after);
        let mut added = added.into_iter().peekable();
        let mut rows = Vec::with_capacity(self.rows.len() + added.len());
        for (at, row) in self.rows.iter().enumerate() {
            if removed.binary_search(&at).is_err() {
                rows.push(*row);
            }
            while let Some((_, row)) = added.next_if(|(after, _)| *after == at) {
                rows.push(row);
            }
        }
        self.rows = rows;
    }
}

/// What a process has done so far.
#[derive(Clone, Copy, Default)]
struct ProcessProgress {
    /// Its last row.
    last: usize,
    /// The pending invocation.
    open: Option<usize>,
    /// Whether it is within a drain that is recorded as dequeues.
    in_drain: bool,
}
