use std::time::Duration;

use history::{Answer, Function, Invocation, Request};

use crate::Arrivals;
use crate::probe::{Access, PROBE_SPACING};

/// What a process does when it has been answered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rest {
    /// How long it pauses.
    pub pause: Duration,
    /// The index of the operation with which it then goes on by itself. `None`: it is free for
    /// whatever is due.
    pub then: Option<u64>,
}

/// A step of a scenario, as reports name it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StepName {
    /// The scenario; empty of an audit.
    pub scenario: String,
    /// The step.
    pub step: String,
    /// The latency that it must keep at a quantile.
    pub objectives: Vec<(f64, Duration)>,
}

/// The requests of one workload on one object.
///
/// What is asked does not depend on what was answered: operation `i` is a pure function of the seed
/// and of `i`, so that a run can be repeated, and split over threads and machines, without talk.
/// `&mut` is for caches only. The exception is a workload that [listens](Generator::listens): it
/// may use the earlier answers of the process that asks (a fencing token, an offset).
///
/// Define [`request`](Generator::request) and [`final_reads`](Generator::final_reads) where
/// requests say all, as for registers; else [`invocation`](Generator::invocation) and
/// [`last`](Generator::last). Each is the other by default.
pub trait Generator: Send {
    /// The request of this index. Written values are unique: `index + 1`.
    fn request(&mut self, index: u64) -> Request {
        self.invocation(index, 0).request
    }

    /// Whether its requests include this function; a client must be able to do it.
    fn asks(&self, _function: Function) -> bool {
        true
    }

    /// Reads of every key that the requests handed out so far could have changed: what the final
    /// phase asks of every node, so that a lost write has nowhere to hide.
    fn final_reads(&self) -> Vec<Request> {
        self.last().iter().map(|last| last.request).collect()
    }

    /// The operation of this index, for this process.
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        self.request(index).into()
    }

    /// What the final phase asks. Of whom, the system says.
    fn last(&self) -> Vec<Invocation> {
        self.final_reads().into_iter().map(Invocation::from).collect()
    }

    /// The final read that follows this answer to one, where an object is read in pieces. The same
    /// read again if the answer lacks acknowledged writes and is worth a retry.
    fn follow_up(&self, _read: &Invocation, _answer: &Answer) -> Option<Invocation> {
        None
    }

    /// One of its own operations, from this index on, with which a new process can test whether
    /// the system still works. `None` if it has no operation of that kind.
    fn probe(&mut self, access: Access, index: u64, process: u32) -> Option<Invocation> {
        let fits = |invocation: &Invocation| Access::of(invocation) == Some(access);
        let drawn = (index..index + PROBE_SPACING).map(|index| self.invocation(index, process)).find(fits);
        drawn.or_else(|| self.last().into_iter().find(fits))
    }

    /// How many of its first operations only insert the initial data.
    fn preload(&self) -> u64 {
        0
    }

    /// Whether the load is meant to send this one of its [`steps`](Generator::steps).
    fn schedules_step(&self, _step: usize) -> bool {
        true
    }

    /// The model that its histories are held against, if the plan names none; `None`: the first
    /// that `assize check` knows for it.
    fn model(&self) -> Option<&'static str> {
        None
    }

    /// When its operations are due, if it says so itself: the plan has no load profile then.
    fn arrivals(&self) -> Option<Arrivals> {
        None
    }

    /// Whether it wants to be told of answers.
    fn listens(&self) -> bool {
        false
    }

    /// What came of an operation of this process, before the process asks again.
    fn heard(&mut self, _process: u32, _asked: &Invocation, _answer: &Answer) {}

    /// What a process does after what was [heard](Generator::heard): users of a scenario go on by
    /// themselves.
    fn rest(&self, _process: u32) -> Rest {
        Rest::default()
    }

    /// What is asked before the load begins.
    fn first(&self) -> Vec<Invocation> {
        Vec::new()
    }

    /// The steps of its scenarios, in the order of their keys, if it has any.
    fn steps(&self) -> Vec<StepName> {
        Vec::new()
    }

    /// For how many users at once it has values of their own, and the section of the plan that says
    /// so.
    fn most_users(&self) -> Option<(usize, String)> {
        None
    }

    /// Its copies for threads that ask side by side, if it has any; see [`Shards`](crate::Shards).
    fn shards(&mut self) -> &mut [Box<dyn Generator>] {
        &mut []
    }
}

impl<G: Generator + ?Sized> Generator for Box<G> {
    fn request(&mut self, index: u64) -> Request {
        (**self).request(index)
    }

    fn asks(&self, function: Function) -> bool {
        (**self).asks(function)
    }

    fn final_reads(&self) -> Vec<Request> {
        (**self).final_reads()
    }

    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        (**self).invocation(index, process)
    }

    fn last(&self) -> Vec<Invocation> {
        (**self).last()
    }

    fn follow_up(&self, read: &Invocation, answer: &Answer) -> Option<Invocation> {
        (**self).follow_up(read, answer)
    }

    fn probe(&mut self, access: Access, index: u64, process: u32) -> Option<Invocation> {
        (**self).probe(access, index, process)
    }

    fn preload(&self) -> u64 {
        (**self).preload()
    }

    fn schedules_step(&self, step: usize) -> bool {
        (**self).schedules_step(step)
    }

    fn model(&self) -> Option<&'static str> {
        (**self).model()
    }

    fn arrivals(&self) -> Option<Arrivals> {
        (**self).arrivals()
    }

    fn listens(&self) -> bool {
        (**self).listens()
    }

    fn heard(&mut self, process: u32, asked: &Invocation, answer: &Answer) {
        (**self).heard(process, asked, answer);
    }

    fn rest(&self, process: u32) -> Rest {
        (**self).rest(process)
    }

    fn first(&self) -> Vec<Invocation> {
        (**self).first()
    }

    fn steps(&self) -> Vec<StepName> {
        (**self).steps()
    }

    fn most_users(&self) -> Option<(usize, String)> {
        (**self).most_users()
    }

    fn shards(&mut self) -> &mut [Box<dyn Generator>] {
        (**self).shards()
    }
}

/// The keys that have been changed: one bit each.
#[derive(Clone, Debug, Default)]
pub(crate) struct Touched {
    words: Vec<u64>,
}

impl Touched {
    /// Nothing touched, with room for `keys` keys.
    pub(crate) fn new(keys: u32) -> Self {
        Touched { words: vec![0; (keys as usize).div_ceil(64)] }
    }

    pub(crate) fn insert(&mut self, key: u32) {
        let word = key as usize / 64;
        if word >= self.words.len() {
            self.words.resize(word + 1, 0);
        }
        self.words[word] |= 1 << (key % 64);
    }

    /// A read of each touched key, in order.
    pub(crate) fn reads(&self) -> Vec<Request> {
        let keys =
            (0..self.words.len() as u32 * 64).filter(|&key| self.words[key as usize / 64] >> (key % 64) & 1 == 1);
        keys.map(Request::read).collect()
    }
}
