//! Translates client operations into transaction steps, and the steps' results into completions.
//!
//! | object | asked | steps |
//! | --- | --- | --- |
//! | register | `read`, `write`, `cas` | one of the same |
//! | transactions | `txn` of `r`, `w`, `append` | the same |
//! | bank | `transfer`; `read` of a list of accounts | two moves; a read of each |

use history::{Answer, Completion, Datum, Function, Invocation, NIL, Request};

use crate::step::{Key, KeyOperation, Object, Step, Steps, Value};

/// The transaction that does it; `None` if the store has no such thing.
pub(crate) fn steps_of(invocation: &Invocation) -> Option<Steps> {
    let acts = if invocation.is_plain() {
        vec![of_register(&invocation.request)?]
    } else {
        match (invocation.object, invocation.request.function) {
            ("txn", Function::Txn) => of_transaction(invocation)?,
            ("bank", Function::Transfer) => of_transfer(invocation)?,
            ("bank", Function::Read) => {
                let accounts = invocation.body.items().iter();
                accounts.map(|account| (key(invocation, Object::Bank, account), KeyOperation::Read)).collect()
            }
            _ => return None,
        }
    };
    u16::try_from(acts.len()).ok()?;
    Some((0..).zip(acts).map(|(place, (key, act))| (place, Step { key, act })).collect())
}

/// What it answered.
pub(crate) fn answer_to(invocation: &Invocation, reads: &[(u16, Value)]) -> Answer {
    let read = |place: usize| {
        let found = reads.iter().find(|(at, _)| usize::from(*at) == place);
        found.map_or(Datum::Nil, |(_, value)| value.datum.clone())
    };
    if invocation.is_plain() {
        return match invocation.request.function {
            Function::Read => Completion::ok(read(0).integer().map_or(NIL, |number| number as u64)).into(),
            _ => Completion::ok(NIL).into(),
        };
    }
    let items = invocation.body.items().iter().enumerate();
    match invocation.request.function {
        Function::Txn => Answer::ok(Datum::list(items.map(|(place, step)| match step.items() {
            [kind, key, _] if kind.text() == Some("r") => [kind.clone(), key.clone(), read(place)].into(),
            _ => step.clone(),
        }))),
        Function::Read => Answer::ok(Datum::map(items.map(|(place, account)| (account.clone(), read(place))))),
        _ => Completion::ok(NIL).into(),
    }
}

fn key(invocation: &Invocation, object: Object, cell: &Datum) -> Key {
    Key { object, part: invocation.request.key, cell: cell.clone() }
}

/// Numbers are kept as they are, bit by bit, so that all of them come back.
fn number(number: u64) -> Datum {
    if number == NIL { Datum::Nil } else { Datum::Integer(number as i64) }
}

fn of_register(request: &Request) -> Option<(Key, KeyOperation)> {
    let value = Value { datum: number(request.argument), size: request.size };
    let act = match request.function {
        Function::Read => KeyOperation::Read,
        Function::Write => KeyOperation::Write(value),
        Function::Cas => KeyOperation::Cas(number(request.expected), value),
        _ => return None,
    };
    Some((Key { object: Object::Register, part: request.key, cell: Datum::Nil }, act))
}

fn of_transaction(invocation: &Invocation) -> Option<Vec<(Key, KeyOperation)>> {
    let act = |step: &Datum| {
        let [kind, cell, value] = step.items() else { return None };
        let act = match kind.text()? {
            "r" => KeyOperation::Read,
            "w" => KeyOperation::Write(Value::bare(value.clone())),
            "append" => KeyOperation::Append(value.clone()),
            _ => return None,
        };
        Some((key(invocation, Object::Cells, cell), act))
    };
    invocation.body.items().iter().map(act).collect()
}

fn of_transfer(invocation: &Invocation) -> Option<Vec<(Key, KeyOperation)>> {
    let part = |name| invocation.body.get(name);
    let amount = part("amount")?.integer().filter(|amount| *amount >= 0)?;
    let account = |name, amount| Some((key(invocation, Object::Bank, part(name)?), KeyOperation::Move(amount)));
    Some(vec![account("from", -amount)?, account("to", amount)?])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;

    /// What a single node would answer, a line each.
    #[test]
    fn a_store_answers_what_was_asked() {
        let json = |text: &str| Datum::parse(text).expect("JSON");
        let mut store = Store::default();
        let mut told = Vec::new();
        for (at, asked) in (1..).zip([
            Invocation::from(Request::write(3, NIL - 1)),
            Invocation::from(Request::cas(3, 5, 6)),
            Invocation::from(Request::read(3)),
            Invocation::new("txn", Function::Txn, 0, json(r#"[["append",1,5],["r",1,null],["w",2,7],["r",3,null]]"#)),
            Invocation::new("bank", Function::Transfer, 0, json(r#"{"from":0,"to":1,"amount":4}"#)),
            Invocation::new("bank", Function::Transfer, 0, json(r#"{"from":0,"to":1,"amount":7}"#)),
            Invocation::new("bank", Function::Read, 0, json("[0,1]")),
        ]) {
            let answer = match store.run(&steps_of(&asked).expect("it is served")) {
                Ok(effect) => {
                    store.apply(effect.writes, at);
                    answer_to(&asked, &effect.reads).value().to_string()
                }
                Err(_) => "refused".into(),
            };
            told.push(answer);
        }
        let expected = [
            "null",
            "refused",
            "18446744073709551614",
            r#"[["append",1,5],["r",1,[5]],["w",2,7],["r",3,null]]"#,
            "null",
            "refused",
            r#"{"0":6,"1":14}"#,
        ];
        assert_eq!(told, expected);
        assert!(steps_of(&Invocation::new("set", Function::Add, 0, 1i64)).is_none());
    }
}
