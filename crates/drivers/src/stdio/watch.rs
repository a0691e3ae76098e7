//! Converts a client program's results of the workload `watch` to their form in the history.

use history::{Datum, Function, Invocation};
use proto::values::quoted;

/// The result of an `ok` operation, or what was expected instead.
pub(crate) fn history_value(invocation: &Invocation, found: &Datum) -> Result<Datum, String> {
    let result = if invocation.request.function == Function::Write {
        let change = revision(found).map(|revision| Datum::from([revision.into(), invocation.value()]));
        change.ok_or("the revision of the write, from 1 on")
    } else if let Some(compacted) = found.get("compacted") {
        let compacted = revision(compacted).filter(|it| Some(*it) > invocation.value().integer());
        compacted.map(|it| Datum::map([("compacted", it.into())])).ok_or("a `compacted` revision above the start")
    } else {
        events(found).ok_or("a list of `[revision, value]`, or `{\"compacted\": revision}`")
    };
    result.map_err(|expected| format!("expected {expected}, not {}", quoted(found)))
}

fn events(found: &Datum) -> Option<Datum> {
    let Datum::List(items) = found else { return None };
    items.iter().map(event).collect::<Option<Vec<Datum>>>().map(Datum::list)
}

fn event(found: &Datum) -> Option<Datum> {
    let [at, value] = found.items() else { return None };
    let value = if value.is_nil() { Datum::Nil } else { number(value)?.into() };
    Some([revision(at)?.into(), value].into())
}

fn revision(found: &Datum) -> Option<i64> {
    number(found).filter(|revision| *revision > 0)
}

/// Stores often return numbers as text.
fn number(found: &Datum) -> Option<i64> {
    found.integer().or_else(|| found.text()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_need_revisions() {
        let read = |function, json| {
            let invocation = Invocation::new("watch", function, 0, 5i64);
            history_value(&invocation, &Datum::parse(json).unwrap()).ok().map(|it| it.to_string())
        };
        assert_eq!(read(Function::Write, "7").as_deref(), Some("[7,5]"));
        assert_eq!(read(Function::Write, "null"), None);
        assert_eq!(read(Function::Poll, r#"[["7","5"],[8,null]]"#).as_deref(), Some("[[7,5],[8,null]]"));
        assert_eq!(read(Function::Poll, r#"{"compacted":6}"#).as_deref(), Some(r#"{"compacted":6}"#));
        for wrong in ["null", "[7]", "[[0,5]]", r#"{"compacted":5}"#] {
            assert_eq!(read(Function::Poll, wrong), None, "{wrong}");
        }
    }
}
