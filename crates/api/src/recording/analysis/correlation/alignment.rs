//! Finds the parts of two responses that correspond to each other.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};

use import::values::{ValueContext, is_separator};
use serde_json::Value;

use crate::engine::file::template::plain_text;

/// How many common words before and after a word must agree, from the strictest.
const CONTEXTS: [(usize, usize); 5] = [(8, 8), (2, 4), (2, 1), (3, 0), (1, 1)];
/// A value that more items have tells none of them apart.
const MAX_ITEMS_WITH_VALUE: usize = 50;

type Translate<'a> = &'a dyn Fn(&ValueContext, &str) -> Option<String>;

/// The words of a text, beside another text.
struct ComparedWords<'a> {
    common: Vec<&'a str>,
    /// Those that the other lacks, each with the number of common words before it.
    own: Vec<(usize, &'a str)>,
}

/// Pairs the words that only one of two texts has, by the common words around them.
pub(super) fn replaced_words<'a>(recorded: &'a str, live: &'a str) -> Vec<[&'a str; 2]> {
    let [old, new] = [recorded, live].map(|text| Vec::from_iter(text.split(is_separator).filter(|it| !it.is_empty())));
    let (old, new) = (ComparedWords::new(&old, &new), ComparedWords::new(&new, &old));
    let mut pairs = Vec::new();
    let mut paired = HashSet::new();
    for size in CONTEXTS {
        let mut by_context: HashMap<_, VecDeque<&str>> = HashMap::new();
        for (index, word) in &new.own {
            by_context.entry(new.around(*index, size)).or_default().push_back(word);
        }
        for (index, word) in &old.own {
            let partner = by_context.get_mut(&old.around(*index, size)).and_then(VecDeque::pop_front);
            if let Some(partner) = partner
                && paired.insert(word)
            {
                pairs.push([*word, partner]);
            }
        }
    }
    pairs
}

impl<'a> ComparedWords<'a> {
    fn new(words: &[&'a str], others: &[&str]) -> ComparedWords<'a> {
        let others: HashSet<&str> = others.iter().copied().collect();
        let mut compared = ComparedWords { common: Vec::new(), own: Vec::new() };
        for word in words {
            if others.contains(word) {
                compared.common.push(word);
            } else {
                compared.own.push((compared.common.len(), word));
            }
        }
        compared
    }

    fn around(&self, index: usize, (before, after): (usize, usize)) -> [&[&'a str]; 2] {
        let (earlier, later) = self.common.split_at(index);
        [&earlier[index.saturating_sub(before)..], &later[..after.min(later.len())]]
    }
}

/// Pairs the items of two lists by their content, and the rest by their order.
pub(super) fn similar_items<'a>(
    context: &ValueContext,
    [recorded, live]: [&'a [Value]; 2],
    translate: Translate<'_>,
) -> Vec<[&'a Value; 2]> {
    let mut items_with: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, item) in live.iter().enumerate() {
        leaves(context, item, &|_, _| None).into_iter().for_each(|it| items_with.entry(it).or_default().push(index));
    }
    items_with.retain(|_, items| items.len() <= MAX_ITEMS_WITH_VALUE);
    let mut common: BTreeMap<(usize, usize), usize> = BTreeMap::new();
    for (old, item) in recorded.iter().enumerate() {
        for leaf in leaves(context, item, translate) {
            // An equal number may be the id of another object.
            let weight = if leaf.1.parse::<u64>().is_ok() { 1 } else { 2 };
            items_with
                .get(&leaf)
                .into_iter()
                .flatten()
                .for_each(|new| *common.entry((old, *new)).or_default() += weight);
        }
    }
    let mut ranked = Vec::from_iter(common);
    ranked.sort_by_key(|((old, new), weight)| (Reverse(*weight), old.abs_diff(*new)));
    let [mut olds, mut news] = [recorded, live].map(|list| BTreeSet::from_iter(0..list.len()));
    let mut pairs = Vec::new();
    for ((old, new), _) in ranked {
        if olds.contains(&old) && news.remove(&new) {
            olds.remove(&old);
            pairs.push((old, new));
        }
    }
    pairs.extend(olds.into_iter().zip(news));
    pairs.into_iter().map(|(old, new)| [&recorded[old], &live[new]]).collect()
}

/// The names and the texts of the scalars in a value.
fn leaves(context: &ValueContext, value: &Value, translate: Translate<'_>) -> BTreeSet<(String, String)> {
    match value {
        Value::Object(fields) => {
            fields.iter().flat_map(|(name, value)| leaves(&context.field(name), value, translate)).collect()
        }
        Value::Array(items) => items.iter().flat_map(|item| leaves(context, item, translate)).collect(),
        scalar => {
            let text = plain_text(scalar);
            BTreeSet::from([(context.name.clone(), translate(context, &text).unwrap_or(text))])
        }
    }
}
