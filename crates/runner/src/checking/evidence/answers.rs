//! Checks that every response had the shape that its operation expects. A value that could not be
//! parsed is neither present nor missing, so it makes the model's verdict `unknown`.

use std::collections::BTreeSet;

use base::NodeId;
use history::event::{EventPair, Events, Value};
use history::{Columns, ErrorKind, Function, NIL, Operation, Outcome};
use report::{Finding, FindingKind};

/// The finding if no operation has reached a node, although the nodes' own probes have passed.
pub(crate) fn unreachable_nodes(errors: impl Iterator<Item = ErrorKind>) -> Option<Finding> {
    let mut errors = errors.peekable();
    let is_unreachable = errors.peek().is_some() && errors.all(|error| error == ErrorKind::Unreachable);
    let detail = "no client could ever connect; a node must listen on `{addr}`, or on 0.0.0.0 and `{port}`, by the \
        time that it counts as ready";
    is_unreachable.then(|| Finding::new(FindingKind::RecoveryNotShown).with_detail(detail))
}

/// The reason for `unknown` if deletes of registers were sent, and none succeeded.
pub(crate) fn failed_deletes(columns: &Columns) -> Option<String> {
    let first = deletes(columns).find(|delete| !delete.was_never_sent())?;
    let has_succeeded = deletes(columns).any(|delete| delete.completion.outcome == Outcome::Ok);
    (!has_succeeded).then(|| format!("no delete was ever ok (error: {})", first.completion.error))
}

/// The registers that may have been deleted, if no read has ever found a key empty. The plan may
/// then fail to recognize the system's answer for a missing key.
pub(crate) fn possibly_misread_keys(columns: &Columns) -> BTreeSet<u32> {
    if columns.iter().any(found_nothing) {
        return BTreeSet::new();
    }
    deletes(columns).map(|delete| delete.request.key).collect()
}

/// Whether the operation has read an empty register.
pub(crate) fn found_nothing(operation: Operation) -> bool {
    let Operation { request, completion, .. } = operation;
    request.function == Function::Read && completion.outcome == Outcome::Ok && completion.result == NIL
}

fn deletes(columns: &Columns) -> impl Iterator<Item = Operation> {
    let is_delete = move |at: &usize| columns.function[*at] == Function::Write && columns.argument[*at] == NIL;
    (0..columns.len()).filter(is_delete).map(move |at| columns.get(at))
}

/// Which nodes gave malformed answers about registers, if any did.
pub(crate) fn malformed_registers(columns: &Columns) -> Option<String> {
    let malformed: Vec<usize> = (0..columns.len()).filter(|at| columns.error[*at].is_bad_response()).collect();
    let nodes: BTreeSet<NodeId> = malformed.iter().map(|at| NodeId(columns.node[*at])).collect();
    let nodes = nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    let are_reads = malformed.iter().all(|at| columns.function[*at] == Function::Read);
    match (malformed.len(), are_reads) {
        (0, _) => None,
        (1, true) => Some(format!("one read was answered with something that is no value, by {nodes}")),
        (count, true) => Some(format!("{count} reads were answered with something that is no value, by {nodes}")),
        (count, false) => Some(not_understood(count, &nodes)),
    }
}

/// Which nodes gave malformed answers about other objects, followed by the first such answer.
pub(crate) fn malformed_objects(events: &Events) -> Option<String> {
    const MALFORMED: [ErrorKind; 2] = [ErrorKind::Malformed, ErrorKind::ForeignValue];
    fn detail<'e>(operation: &EventPair<'e>) -> Option<&'e str> {
        MALFORMED.into_iter().find_map(|kind| error_text(operation.error(), kind))
    }
    let malformed: Vec<EventPair<'_>> =
        events.operations().ok()?.iter().filter(|operation| detail(operation).is_some()).collect();
    let first = detail(malformed.first()?)?;
    let nodes: BTreeSet<&str> = malformed.iter().filter_map(node).collect();
    let omitted = events.count_omitted(|class| MALFORMED.contains(&class.error));
    let start = not_understood(malformed.len() + omitted, &Vec::from_iter(nodes).join(", "));
    Some(if first.is_empty() { start } else { format!("{start}: {first}") })
}

/// Reads in transactions that returned a list where the workload has registers, or the reverse. A
/// client cannot tell, and the checker would refuse the whole history.
pub(crate) fn malformed_transactions(events: &Events, workload: &str) -> Option<String> {
    let (expects_list, expected) = match workload {
        "list-append" => (true, "a list"),
        "rw-register" => (false, "one value"),
        _ => return None,
    };
    let has_wrong_shape = |[function, _, value]: &[Value<'_>; 3]| {
        function.word() == Some("r") && !value.is_nil() && value.is_sequence() != expects_list
    };
    events.operations().ok()?.iter().find_map(|operation| {
        let [_, key, value] = operation.value().items().filter_map(Value::tuple).find(has_wrong_shape)?;
        let start = not_understood(1, node(&operation)?);
        Some(format!("{start}: expected {expected} for key {key}, not {}", value.describe()))
    })
}

/// The text of an event's error, if the error is of this kind. Events spell it `KIND: TEXT`.
pub(crate) fn error_text(error: Value<'_>, kind: ErrorKind) -> Option<&str> {
    let rest = error.word()?.strip_prefix(kind.name())?;
    Some(rest.strip_prefix(": ").unwrap_or(rest))
}

/// The node that got the operation.
pub(crate) fn node<'e>(operation: &EventPair<'e>) -> Option<&'e str> {
    operation.invoke.extra().get("node")?.word()
}

fn not_understood(count: usize, nodes: &str) -> String {
    match count {
        1 => format!("an answer from {nodes} was not understood"),
        _ => format!("{count} answers from {nodes} were not understood"),
    }
}
