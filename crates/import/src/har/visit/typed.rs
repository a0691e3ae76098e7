//! Finds the values that a recording's user or its client has made up, and puts fresh ones in their place.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use plan::secret::names_credential;

use super::places::{self, Place};
use crate::draft::Step;
use crate::har::Chain;
use crate::request::{HttpRequest, fixed_text, literal};
use crate::toml::Settings;
use crate::values::{Reference, TypedValue, WordOrigins, is_account, is_email, is_token, is_uuid, words};

const VALUE_BYTES: std::ops::RangeInclusive<usize> = 3..=200;
/// A text that more unrelated fields have is a default, like `false`.
const MAX_EQUAL_VALUES: usize = 4;

/// A value that no earlier response had, and that may have to be fresh in each visit.
pub(super) struct VisitValue {
    /// Its field, for messages.
    pub field: String,
    pub typed: TypedValue,
    /// The indices of the steps that send it.
    pub steps: Vec<usize>,
    /// Whether it names an account, or is random. An application may accept it twice, and mean the same object.
    pub is_identity: bool,
    uses: Vec<ValueUse>,
}

/// A place in a step that has a value.
struct ValueUse {
    step: usize,
    place: Place,
    is_doubtful: bool,
}

/// The index of a value, and the name of a place that may have an equal text by chance.
pub(super) type DoubtfulPlace = (usize, String);

impl VisitValue {
    /// The names of the places in a step at which the value is doubtful.
    pub(super) fn doubtful_places(&self, step: usize) -> impl Iterator<Item = &String> {
        self.uses.iter().filter(move |it| it.step == step && it.is_doubtful).map(|it| &it.place.context.name)
    }
}

/// Equal texts in unrelated fields are different values.
#[derive(Default)]
struct FoundValues {
    values: Vec<VisitValue>,
    /// The indices of the values with each text.
    by_text: HashMap<String, Vec<usize>>,
}

impl FoundValues {
    fn add(&mut self, value: VisitValue) {
        let indices = self.by_text.entry(value.typed.text.clone()).or_default();
        if indices.len() < MAX_EQUAL_VALUES {
            indices.push(self.values.len());
            self.values.push(value);
        }
    }

    /// The index of the value that a place has. A field belongs to the value that was typed in it, if there is one.
    fn meant_at(&self, place: &Place) -> Option<(usize, Reference)> {
        let indices = self.by_text.get(&place.value)?.iter();
        let references = indices.map(|index| (*index, &self.values[*index].typed));
        let references = references.map(|(index, typed)| (index, typed.reference_at(&place.context), &typed.field));
        let related = references.filter(|(_, reference, _)| *reference != Reference::Unrelated);
        let best = related.min_by_key(|(_, it, field)| (**field != place.context.name, *it == Reference::Doubtful));
        best.map(|(index, reference, _)| (index, reference))
    }

    fn add_use(&mut self, step: usize, place: Place) {
        let Some((index, reference)) = self.meant_at(&place) else { return };
        let value = &mut self.values[index];
        value.steps.extend((value.steps.last() != Some(&step)).then_some(step));
        value.uses.push(ValueUse { step, place, is_doubtful: reference == Reference::Doubtful });
    }
}

/// Each of the `requests` is that of one of the `chains`.
pub(super) fn find(chains: &[Chain], requests: &[&HttpRequest]) -> Vec<VisitValue> {
    let places = Vec::from_iter(requests.iter().map(|request| places::find(request)));
    let is_password = |place: &Place| place.may_be_typed && place.context.is_password();
    let has_password = Vec::from_iter(places.iter().map(|places| places.iter().any(is_password)));
    let places = Vec::from_iter(places.into_iter().map(without_placeholders));
    let candidates = places.iter().flatten().filter(|place| place.may_be_typed);
    let candidates = Vec::from_iter(candidates.map(|place| place.value.clone()));
    let mut origins = WordOrigins::for_values(candidates.iter().map(String::as_str));
    let mut received = ReceivedWords::for_values(&candidates);
    let mut found = FoundValues::default();
    for (step, places) in places.into_iter().enumerate() {
        let request = requests[step];
        places.iter().for_each(|place| origins.add_sent(step, &place.value));
        let names_account = |Place { context, value, .. }: &Place| {
            is_email(value) || (has_password[step] && is_account(context, value) && !value.contains(' '))
        };
        let mut candidates = Vec::from_iter(places.iter().filter(|it| request.method != "GET" && is_candidate(it)));
        // Another field may repeat the name of the account, and stand before it.
        candidates.sort_by_cached_key(|place| !names_account(place));
        for place in candidates {
            let Place { context, value, .. } = place;
            let is_account = names_account(place);
            if found.meant_at(place).is_some() || (!is_account && received.contains(value)) {
                continue;
            }
            let is_invented = origins.inventor_of(value) == Some(step);
            let typed = TypedValue::new(value, &context.name, &request.target, is_invented);
            found.add(VisitValue {
                field: if context.is_in_path() { "the path".into() } else { context.name.clone() },
                typed: if is_account { typed.for_account() } else { typed },
                steps: Vec::new(),
                is_identity: is_account || is_uuid(value),
                uses: Vec::new(),
            });
        }
        places.into_iter().for_each(|place| found.add_use(step, place));
        for entry in &chains[step] {
            origins.add_received(&entry.content);
            received.add(&entry.content);
        }
    }
    found.values
}

/// The places that have a plain text of a usual length.
fn without_placeholders(places: Vec<Place>) -> Vec<Place> {
    let places = places.into_iter().filter(|place| VALUE_BYTES.contains(&place.value.len()));
    places.filter_map(|place| Some(Place { value: fixed_text(&place.value)?, ..place })).collect()
}

fn is_candidate(Place { context, may_be_typed, .. }: &Place) -> bool {
    *may_be_typed
        && !context.is_password()
        && (context.is_in_path() || !names_credential(&context.name))
        && context.name != "query"
}

/// Tells whether a response had one of some values, by its words and by each two of them in a row.
struct ReceivedWords<'a> {
    /// A single word is paired with an empty one.
    unseen: HashSet<[&'a str; 2]>,
}

impl<'a> ReceivedWords<'a> {
    fn for_values(values: &'a [String]) -> ReceivedWords<'a> {
        ReceivedWords { unseen: values.iter().flat_map(|value| word_pairs(value)).collect() }
    }

    fn add(&mut self, text: &'a str) {
        word_pairs(text).for_each(|pair| _ = self.unseen.remove(&pair));
    }

    fn contains(&self, value: &str) -> bool {
        word_pairs(value).all(|pair| !self.unseen.contains(&pair))
    }
}

fn word_pairs(text: &str) -> impl Iterator<Item = [&str; 2]> {
    let mut last = "";
    words(text).flat_map(move |word| [["", word], [std::mem::replace(&mut last, word), word]])
}

/// Sets a fresh value for each of the `fresh` in the first step that sends it, and sends that from then on, except at
/// the `fixed` places.
pub(super) fn make_fresh(
    steps: &mut [Step],
    values: &[VisitValue],
    fresh: &BTreeSet<usize>,
    fixed: &BTreeSet<DoubtfulPlace>,
) {
    let mut sets: BTreeMap<usize, Settings> = BTreeMap::new();
    type Replacements<'a> = Vec<(&'a Place, String)>;
    let mut edits: BTreeMap<usize, BTreeMap<usize, Replacements<'_>>> = BTreeMap::new();
    for (number, &index) in (1..).zip(fresh) {
        let value = &values[index];
        let name = format!("fresh_{number}");
        sets.entry(value.steps[0]).or_default().0.push((name.clone(), fresh_template(&value.typed.text).into()));
        let is_fixed = |it: &&ValueUse| it.is_doubtful && fixed.contains(&(index, it.place.context.name.clone()));
        for ValueUse { step, place, .. } in value.uses.iter().filter(|it| !is_fixed(it)) {
            edits.entry(*step).or_default().entry(place.text).or_default().push((place, format!("{{{name}}}")));
        }
    }
    for (step, by_text) in edits {
        let mut texts = steps[step].request.as_mut().map(places::texts).unwrap_or_default();
        for (text, edits) in by_text {
            *texts[text] = edited(texts[text], edits);
        }
    }
    for (step, set) in sets {
        steps[step].control.set("set", set);
    }
}

/// If one place is inside another, only the outer one gets its placeholder.
fn edited(template: &str, mut edits: Vec<(&Place, String)>) -> String {
    edits.sort_by_key(|(place, _)| (place.range.start, std::cmp::Reverse(place.range.end)));
    let mut out = String::new();
    let mut copied = 0;
    for (place, placeholder) in edits {
        if place.range.start >= copied {
            out.extend([&template[copied..place.range.start], &placeholder]);
            copied = place.range.end;
        }
    }
    out + &template[copied..]
}

/// Another value of the same form in each visit.
fn fresh_template(value: &str) -> String {
    let random = |alphabet: &str| format!("{{fn.random_text({}, {alphabet})}}", value.len());
    match value.split_once('@') {
        Some((name, domain)) => format!("{name}{{unique}}@{domain}"),
        None if is_uuid(value) => "{uuid}".into(),
        None if value.chars().all(|c| c.is_ascii_digit()) => random("123456789"),
        None if is_token(value) && value.chars().all(|c| c.is_ascii_hexdigit()) => random("0123456789abcdef"),
        None => format!("{}{{unique}}", literal(value)),
    }
}
