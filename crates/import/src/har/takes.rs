//! The `take` settings of a plan: where a response has a value, and under which name later steps send it.

use std::collections::{BTreeMap, HashMap};

use crate::request::{pack_call, placeholder_name};
use crate::toml::{Settings, Value};

/// So many names with one stem are tried for a second use. Further values get new names.
const MAX_REUSED_NAMES: usize = 32;

/// Where a response has a value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Source {
    pub step: usize,
    /// The name that the response has for it.
    pub name: String,
    /// The extractor, in the syntax of `take`.
    pub extractor: Value,
    /// Whether the response has it percent-encoded.
    pub is_encoded: bool,
}

impl Source {
    pub(super) fn new(step: usize, name: &str, extractor: Value) -> Source {
        Source { step, name: name.into(), extractor, is_encoded: false }
    }

    /// In how many lists the value is. Its position in each may differ between runs.
    pub(super) fn lists(&self) -> usize {
        let Value::Text(pointer) = &self.extractor else { return 0 };
        pointer.split('/').filter(|key| key.parse::<u64>().is_ok()).count()
    }

    /// Whether it is a better source than one that was found before it. Of lists, the earlier counts.
    pub(super) fn replaces(&self, known: &Source) -> bool {
        self.lists() == 0 || (self.lists(), self.step) <= (known.lists(), known.step)
    }
}

struct Take {
    name: String,
    extractor: Value,
    /// The number of its last use, by which the takes of a step are ordered.
    order: usize,
}

/// A name is reserved from the step that takes a value to the last step that sends it.
#[derive(Default)]
pub(super) struct Takes {
    by_step: BTreeMap<usize, Vec<Take>>,
    /// For each source, the index of its latest take among those of its step.
    indices: HashMap<Source, usize>,
    /// The latest source of each name, and the last step that has sent it.
    reserved: HashMap<String, (Source, usize)>,
    /// How many placeholders were handed out.
    uses: usize,
    /// For each stem, the number up to which all names exist.
    counts: HashMap<String, usize>,
}

impl Takes {
    /// The placeholder by which the step `sender` sends the value of a source.
    pub(super) fn placeholder(&mut self, source: Source, sender: usize) -> String {
        let has_its_name = |index: &usize| self.reserved[&self.by_step[&source.step][*index].name].0 == source;
        let index = self.indices.get(&source).copied().filter(has_its_name).unwrap_or_else(|| self.add(&source));
        let take = &mut self.by_step.entry(source.step).or_default()[index];
        self.uses += 1;
        take.order = self.uses;
        let name = take.name.clone();
        let placeholder = if source.is_encoded {
            pack_call(&format!("{{fn.url_decode({{{name}}})}}"))
        } else {
            format!("{{{name}}}")
        };
        self.reserved.insert(name, (source, sender));
        placeholder
    }

    /// The `take` of a step.
    pub(super) fn of_step(&self, step: usize) -> Settings {
        let mut takes = Vec::from_iter(self.by_step.get(&step).into_iter().flatten());
        takes.sort_by_key(|take| take.order);
        Settings(takes.into_iter().map(|take| (take.name.clone(), take.extractor.clone())).collect())
    }

    /// Adds a take under a free name, and returns its index among those of its step.
    fn add(&mut self, source: &Source) -> usize {
        let stem = placeholder_name(&source.name);
        let numbered = |number: usize| if number == 1 { stem.clone() } else { format!("{stem}_{number}") };
        let is_free = |name: &String| self.reserved.get(name).is_none_or(|(_, last_use)| *last_use <= source.step);
        let count = self.counts.entry(stem.clone()).or_insert(MAX_REUSED_NAMES);
        let mut numbers = (1..=MAX_REUSED_NAMES).chain(*count + 1..);
        let number = numbers.find(|number| is_free(&numbered(*number))).expect("numbers never run out");
        *count = number.max(*count);
        let takes = self.by_step.entry(source.step).or_default();
        takes.push(Take { name: numbered(number), extractor: source.extractor.clone(), order: 0 });
        self.indices.insert(source.clone(), takes.len() - 1);
        takes.len() - 1
    }
}
