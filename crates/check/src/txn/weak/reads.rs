//! The input of the weak levels: sessions, the reads-from relation, and the keys written.

use history::Outcome;
use history::txn::Transactions;

const NONE: u32 = u32::MAX;
/// The writer of the initial versions.
pub const NOBODY: u32 = u32::MAX;

/// Sessions, reads and writes as flat arrays. Fill `first_read` and `reads`, then add the rest.
pub struct Reads {
    /// The transactions of each session, in order.
    pub sessions: Vec<Vec<u32>>,
    /// Each transaction's predecessor in its process, or `u32::MAX`. Usually in the same session.
    pub previous: Vec<u32>,
    /// Where the reads of each transaction begin; one more entry than transactions.
    pub first_read: Vec<u32>,
    /// Key and writer of every read of another transaction's write, in program order.
    pub reads: Vec<(u32, u32)>,
    /// Where the keys that each transaction writes begin; one more entry than transactions.
    pub first_write: Vec<u32>,
    /// The written keys of each transaction, sorted and distinct.
    pub writes: Vec<u32>,
    /// The number of keys.
    pub keys: usize,
}

impl Reads {
    /// An empty value with room for this history.
    pub fn with_capacity(transactions: &Transactions) -> Reads {
        let reads = transactions.ops.iter().filter(|op| op.kind.is_read()).count();
        Reads {
            sessions: Vec::new(),
            previous: Vec::new(),
            first_read: Vec::with_capacity(transactions.len() + 1),
            reads: Vec::with_capacity(reads),
            first_write: Vec::with_capacity(transactions.len() + 1),
            writes: Vec::with_capacity(transactions.ops.len() - reads),
            keys: transactions.keys.len(),
        }
    }

    /// The number of transactions.
    pub fn len(&self) -> usize {
        self.first_read.len() - 1
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The reads of a transaction.
    pub fn read_by(&self, t: u32) -> &[(u32, u32)] {
        &self.reads[self.first_read[t as usize] as usize..self.first_read[t as usize + 1] as usize]
    }

    /// The keys that a transaction writes.
    pub fn written(&self, t: u32) -> &[u32] {
        &self.writes[self.first_write[t as usize] as usize..self.first_write[t as usize + 1] as usize]
    }

    /// Adds the keys that each transaction writes; those of aborted ones are never used.
    pub fn add_writes(&mut self, transactions: &Transactions) {
        for t in 0..transactions.len() as u32 {
            let begin = self.writes.len();
            self.first_write.push(begin as u32);
            for op in transactions.ops(t).iter().filter(|op| op.kind.is_write()) {
                if !self.writes[begin..].iter().rev().take(8).any(|key| *key == op.key) {
                    self.writes.push(op.key);
                }
            }
            if self.writes.len() - begin > 1 {
                self.writes[begin..].sort_unstable();
            }
            if self.writes.len() - begin > 8 {
                let mut txn_keys = self.writes.split_off(begin);
                txn_keys.dedup();
                self.writes.append(&mut txn_keys);
            }
        }
        self.first_write.push(self.writes.len() as u32);
    }

    /// Builds the sessions: the `ok` transactions of each process, and one session for each
    /// observed `info` transaction, which may take effect after later ones of its process. Also
    /// sets `previous`.
    pub fn add_sessions(&mut self, transactions: &Transactions, live: &[bool]) {
        let session_of = dense_numbers(&transactions.process);
        let mut singletons: Vec<Vec<u32>> = Vec::new();
        let mut sessions: Vec<Vec<u32>> = vec![Vec::new(); session_of.iter().max().map_or(0, |max| *max as usize + 1)];
        self.previous = vec![NONE; transactions.len()];
        for t in (0..transactions.len() as u32).filter(|t| live[*t as usize]) {
            let session = &mut sessions[session_of[t as usize] as usize];
            self.previous[t as usize] = session.last().copied().unwrap_or(NONE);
            if transactions.outcome[t as usize] == Outcome::Info {
                singletons.push(vec![t]);
            } else {
                session.push(t);
            }
        }
        sessions.retain(|session| !session.is_empty());
        sessions.append(&mut singletons);
        self.sessions = sessions;
    }

    /// A copy with every transaction in a session of its own.
    pub fn without_sessions(&self) -> Reads {
        Reads {
            sessions: (0..self.len() as u32).map(|t| vec![t]).collect(),
            previous: vec![NONE; self.len()],
            first_read: self.first_read.clone(),
            reads: self.reads.clone(),
            first_write: self.first_write.clone(),
            writes: self.writes.clone(),
            keys: self.keys,
        }
    }

    /// Each transaction's session and its position there; `u32::MAX` if it is in none.
    pub(super) fn positions(&self) -> (Vec<u32>, Vec<u32>) {
        let mut session_of = vec![NONE; self.len()];
        let mut position_of = vec![NONE; self.len()];
        for (session, members) in self.sessions.iter().enumerate() {
            for (position, t) in members.iter().enumerate() {
                (session_of[*t as usize], position_of[*t as usize]) = (session as u32, position as u32);
            }
        }
        (session_of, position_of)
    }
}

/// Numbers the processes densely, in order of their first transaction.
fn dense_numbers(processes: &[u32]) -> Vec<u32> {
    let mut next = 0;
    let mut number = |id: &mut u32| {
        if *id == NONE {
            *id = next;
            next += 1;
        }
        *id
    };
    let max = processes.iter().max().map_or(0, |max| *max as usize);
    if max < processes.len() * 2 + 1024 {
        let mut ids = vec![NONE; max + 1];
        return processes.iter().map(|process| number(&mut ids[*process as usize])).collect();
    }
    let mut ids = std::collections::BTreeMap::new();
    processes.iter().map(|process| number(ids.entry(*process).or_insert(NONE))).collect()
}
