//! Checks a client program's answer to a batch of sends, a transaction on logs, or a poll from the
//! consumer's own position.

use history::{Datum, Function, Invocation};

use super::{is_scalar, normalize, quoted};

/// Whether it is none of the operations that every driver can send: one send, or one poll that names its offsets.
pub(super) fn has_own_form(invocation: &Invocation) -> bool {
    let has_steps = matches!(invocation.request.function, Function::Send | Function::Poll | Function::Txn);
    has_steps && !matches!(invocation.body.items(), [step] if step.items().len() > 1)
}

/// The invoked steps with their results.
pub(super) fn completed(invocation: &Invocation, found: &Datum) -> Result<Datum, String> {
    let steps = invocation.body.items();
    let answers = found.items();
    if steps.len() != answers.len() {
        return Err(format!("expected the {} steps with their results, not {}", steps.len(), quoted(found)));
    }
    let mismatch = |step: &Datum, answer: &Datum| format!("expected the result of `{step}`, not {}", quoted(answer));
    let results =
        steps.iter().zip(answers).map(|(step, it)| completed_step(step, it).ok_or_else(|| mismatch(step, it)));
    Ok(Datum::list(results.collect::<Result<Vec<_>, _>>()?))
}

/// `None` also for `abort`, after which a transaction is never `ok`.
fn completed_step(step: &Datum, answer: &Datum) -> Option<Datum> {
    match (step.items(), answer.items()) {
        ([function, log, value], [same_function, same_log, record]) if function == same_function && log == same_log => {
            match record.items() {
                [Datum::Integer(_), same_value] if same_value == value => Some(answer.clone()),
                [Datum::Nil, same_value] if same_value == value => Some(step.clone()),
                _ => (record == value).then(|| step.clone()),
            }
        }
        ([function, ..], [same_function, Datum::Map(logs)]) if function == same_function => {
            if function.text() != Some("poll") {
                return None;
            }
            let polled: Option<Vec<_>> = logs.iter().map(|(log, records)| polled_log(log, records)).collect();
            polled.map(|logs| [function.clone(), Datum::map(logs)].into())
        }
        _ => None,
    }
}

fn polled_log(log: &Datum, records: &Datum) -> Option<(Datum, Datum)> {
    let is_record = |record: &Datum| matches!(record.items(), [Datum::Integer(_), value] if is_scalar(value));
    let is_valid = matches!(records, Datum::List(records) if records.iter().all(is_record));
    let log = normalize(log).integer()?;
    is_valid.then(|| (log.into(), records.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_accepted(steps: &str, answer: &str) -> bool {
        let invocation = Invocation::new("log", Function::Txn, 0, Datum::parse(steps).unwrap());
        assert!(has_own_form(&invocation));
        completed(&invocation, &Datum::parse(answer).unwrap()).is_ok()
    }

    #[test]
    fn an_answer_repeats_every_step() {
        let steps = r#"[["send",1,7],["poll"]]"#;
        assert!(is_accepted(steps, r#"[["send",1,[4,7]],["poll",{"0":[[2,5]]}]]"#));
        assert!(is_accepted(steps, r#"[["send",1,[null,7]],["poll",{}]]"#));
        assert!(!is_accepted(steps, r#"[["send",1,[4,7]]]"#));
        assert!(!is_accepted(steps, r#"[["send",1,[4,8]],["poll",{}]]"#));
        assert!(!is_accepted(steps, r#"[["send",2,[4,7]],["poll",{}]]"#));
        assert!(!is_accepted(steps, r#"[["send",1,[4,7]],["poll",{"0":[5]}]]"#));
        assert!(!is_accepted(r#"[["send",1,7],["abort"]]"#, r#"[["send",1,[4,7]],["abort"]]"#));
    }
}
