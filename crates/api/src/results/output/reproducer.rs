//! Writes a Python script that shows a finding with the standard library alone.
//!
//! Texts from the API get into it only as string literals.

use serde_json::Value;

use crate::engine::file::template::{ETAG, RequestTemplate};
use crate::engine::file::{ApiFile, ApiOperation, OperationKind};
use crate::engine::judging::evidence::StateEvidence;
use crate::engine::judging::state::{ApiState, FieldId};
use crate::openapi::observing::experiment::Experiment;
use crate::openapi::observing::views::StateView;
use crate::openapi::sending::objects;

const TEMPLATE: &str = include_str!("reproduce.py");
const BEGIN: &str = "# The finding.\n";
const END: &str = "# The rest is the same for every finding.\n";

/// What the script compares.
pub(super) enum Symptom<'a> {
    /// A state whose combination of these fields no serial order has.
    Fields(&'a [FieldId]),
    Statuses,
    /// A field of an object, and of its entry in a list.
    Mismatch(&'a [FieldId; 2]),
}

/// The script compares the values of one field, and takes all ids for equal.
pub(super) fn can_compare(field: &FieldId, evidence: &StateEvidence) -> bool {
    let names_object = |state: &ApiState| {
        state.observation().objects.iter().any(|object| state.show(field).contains(&format!("<{}>", object.label)))
    };
    let is_reference = evidence.serial.states().chain([&evidence.trial.state]).any(names_object);
    field.rows.is_none() && !is_reference
}

/// The script sees no rows, looks up no key in a list, and knows a read beside a write by its `GET`.
pub(super) fn can_send(api: &ApiFile, experiment: &Experiment) -> bool {
    let is_plain =
        |view: &StateView| !view.is_of_store() && !api.resource(&view.resource).is_some_and(|it| it.has_listed_key());
    let reads_by_post = |it: &ApiOperation| it.kind == OperationKind::Read && it.request.method != "GET";
    experiment.views.iter().all(is_plain) && !experiment.operations.iter().any(reads_by_post)
}

/// `ids` has those of the objects that the script does not create.
pub(super) fn script(
    api: &ApiFile,
    login: &str,
    ids: &Value,
    experiment: &Experiment,
    title: &str,
    symptom: &Symptom<'_>,
) -> String {
    let preparation = objects::preparation(api, &experiment.operations);
    let mut setup = Vec::from_iter(
        preparation
            .resources
            .iter()
            .enumerate()
            .map(|(index, it)| step(&it.create, &it.name, &objects::letters(index as u64, 2))),
    );
    setup.extend(preparation.preconditions.iter().map(|operation| operation_step(operation, 0)));
    let conditional = experiment.operations.iter().find(|operation| operation.request.has(ETAG));
    setup.extend(conditional.and_then(|it| Some(step(api.resource(&it.resource)?.read.as_ref()?, "", ""))));
    let requests =
        experiment.operations.iter().zip(&experiment.variants).map(|(it, variant)| operation_step(it, *variant));
    let parent = experiment.parent_deletion(api).and_then(|index| api.resource(&experiment.operations[index].resource));
    let after = parent.and_then(|parent| parent.recreate.as_ref()).map(|request| step(request, "", ""));
    let fields: &[FieldId] = match symptom {
        Symptom::Fields(fields) => fields,
        Symptom::Mismatch(fields) => *fields,
        Symptom::Statuses => &[],
    };
    let read = |id: &FieldId| {
        let view = experiment.views.iter().find(|view| view.name == id.view)?;
        let mode = match (view.is_entry, view.of_results) {
            (true, _) => ", in_list=True".into(),
            (false, true) => format!(", each={}", literal(&view.resource)),
            (false, false) => String::new(),
        };
        Some(format!("Read({}, {}{mode})", step(&view.request, "", ""), literal(&id.field)))
    };
    let lists = [
        ("SETUP", setup),
        ("REQUESTS", requests.collect()),
        ("AFTER", Vec::from_iter(after)),
        ("READS", fields.iter().filter_map(read).collect()),
    ];
    let mut finding = format!("TITLE = {}\nLOGIN = {}\n", literal(title), literal(login));
    finding += &format!("IDS = json.loads({})\n", literal(&ids.to_string()));
    for (name, items) in lists {
        let lines = String::from_iter(items.iter().map(|item| format!("\n    {item},")));
        finding += &format!("{name} = [{lines}{}]\n", if items.is_empty() { "" } else { "\n" });
    }
    let (head, rest) = TEMPLATE.split_once(BEGIN).expect("the template has its marks");
    let (_, tail) = rest.split_once(END).expect("the template has its marks");
    format!("{head}{BEGIN}{finding}\n\n{END}{tail}")
}

fn operation_step(operation: &ApiOperation, variant: u64) -> String {
    let creates = if operation.kind == OperationKind::Create { operation.resource.as_str() } else { "" };
    step(&operation.request, creates, &objects::unique_suffix(operation, variant))
}

fn step(request: &RequestTemplate, creates: &str, suffix: &str) -> String {
    let suffix = if request.has_unique_value() { suffix } else { "" };
    let named = [
        ("body", request.body.as_str()),
        ("headers", &request.headers.join("\n")),
        ("creates", creates),
        ("suffix", suffix),
    ];
    let named =
        named.iter().filter(|(_, text)| !text.is_empty()).map(|(name, text)| format!(", {name}={}", literal(text)));
    format!("Step({}{})", literal(&request.line()), String::from_iter(named))
}

/// A JSON string is a Python string too.
fn literal(text: &str) -> String {
    let reads_better_in_single_quotes =
        text.contains('"') && !text.contains(['\'', '\\']) && !text.contains(char::is_control);
    if reads_better_in_single_quotes { format!("'{text}'") } else { Value::from(text).to_string() }
}
