use std::collections::BTreeSet;
use std::convert::Infallible;

use serde_json::{Value, json};

use super::*;

fn post(path: &str, body: &Value, answer: &Value) -> Value {
    let request = json!({
        "method": "POST",
        "url": format!("http://shop{path}"),
        "postData": {"mimeType": "application/json", "text": body.to_string()},
    });
    let content = json!({"mimeType": "application/json", "text": answer.to_string()});
    json!({"request": request, "response": {"status": 200, "content": content}})
}

fn visit(entries: &[Value]) -> RecordedVisit {
    RecordedVisit::read(&json!({"log": {"entries": entries}}).to_string(), "shop", &mut |_| None).unwrap()
}

fn shop() -> RecordedVisit {
    let done = json!({"success": true});
    visit(&[
        post("/join", &json!({"email": "ann@example.test", "password": "correct-horse-7"}), &done),
        post("/lists", &json!({"colour": "blue", "slug": "wishes"}), &done),
        post("/login", &json!({"username": "boss", "password": "only-for-tests"}), &done),
        post("/coupon", &json!({"code": "WELCOME"}), &done),
    ])
}

/// The shop takes an address twice, but no slug. It knows one boss and one coupon, which has so many uses.
fn learn(visit: &RecordedVisit, uses: usize) -> Result<Vec<String>, VisitRefusal> {
    let mut replay = |visits: &[VisitChanges]| {
        let (mut has_slug, mut uses) = (false, uses);
        let failure = |changes: &VisitChanges| {
            let fresh = BTreeSet::from_iter(visit.fresh_fields(changes));
            let step = if !fresh.contains("slug") && std::mem::replace(&mut has_slug, true) {
                1
            } else if fresh.contains("username") {
                2
            } else if fresh.contains("code") || uses == 0 {
                3
            } else {
                uses -= 1;
                return None;
            };
            Some(StepFailure::new(step, format!("step {step}")))
        };
        Ok::<_, Infallible>(visits.iter().map(failure).collect())
    };
    visit.learn(&mut replay).unwrap().map(|changes| visit.fresh_fields(&changes))
}

#[test]
fn new_accounts_and_unique_values_are_fresh_and_others_stay() {
    assert_eq!(learn(&shop(), 100), Ok(vec!["email".into(), "slug".into()]));
}

#[test]
fn a_step_that_no_fresh_value_helps_is_named() {
    assert_eq!(learn(&shop(), 1), Err(VisitRefusal::WorksOnce("step 3".into())));
    assert_eq!(learn(&shop(), 0), Err(VisitRefusal::DoesNotReplay("step 3".into())));
}

#[test]
fn the_workload_has_fresh_values_and_checks_but_no_password() {
    let learnt = shop().workload(&VisitChanges { fresh: [0].into(), ..VisitChanges::default() });
    let expected = [
        r#"set = { fresh_1 = "ann{unique}@example.test" }"#,
        r#"{"email":"{fresh_1}","password":"{recorded.PASSWORD}"}"#,
        r#"check = { present = ["/success"], json = { "/success" = true } }"#,
    ];
    assert!(expected.iter().all(|line| learnt.workload.contains(line)), "{}", learnt.workload);
    assert!(!learnt.workload.contains("correct-horse-7"));
    assert_eq!(learnt.credentials[0], ("PASSWORD".into(), "correct-horse-7".into()));
}

#[test]
fn equal_ids_in_graphql_come_from_the_object_that_the_field_names() {
    let query = |field: &str| json!({"query": format!("mutation ($id: ID!) {{ {field}(id: $id) {{ id }} }}"), "variables": {"id": "1"}});
    let learnt = visit(&[
        post(
            "/",
            &json!({"query": "{ payOrder { id } }"}),
            &json!({"data": {"payOrder": {"id": "1", "payments": [{"id": "1"}]}}}),
        ),
        post("/", &json!({"query": "{ me { id } }"}), &json!({"data": {"me": {"id": "1"}}})),
        post("/", &query("order"), &json!({})),
        post("/", &query("settlePayment"), &json!({})),
    ])
    .workload(&VisitChanges::default());
    let takes = r#"take = { id = "/data/payOrder/id", id_2 = "/data/payOrder/payments/0/id" }"#;
    assert!(learnt.workload.contains(takes) && learnt.workload.contains("POST / settlePayment"), "{}", learnt.workload);
}
