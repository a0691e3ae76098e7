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
        let mut has_slug = false;
        let mut uses = uses;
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

/// The workload that is learnt from a server which has only these routes; `*` stands for a fresh value.
fn learnt_workload(visit: &RecordedVisit, routes: &[&str]) -> String {
    let failure = |changes: &VisitChanges| {
        let steps = visit.steps_with(changes, 0);
        let is_unknown =
            |step: &Step| !routes.contains(&&*step.request.as_ref().unwrap().target.replace("{fresh_1}", "*"));
        steps.iter().position(is_unknown).map(|step| StepFailure::new(step, "404".into()))
    };
    let changes = visit.learn(&mut |visits| Ok::<_, Infallible>(visits.iter().map(failure).collect()));
    visit.workload(&changes.unwrap().unwrap()).workload
}

#[test]
fn a_replay_tells_a_route_from_the_name_of_an_account() {
    let done = json!({});
    let visit = visit(&[
        post("/signup", &json!({"username": "seller", "password": "correct-horse-7", "role": "seller"}), &done),
        post("/seller/offers", &json!({"title": "Best seller mug", "owner": "seller"}), &done),
    ]);
    let with_route = learnt_workload(&visit, &["/signup", "/seller/offers"]);
    let expected = [
        r#"{"password":"{recorded.PASSWORD}","role":"seller","username":"{fresh_1}"}"#,
        r#"request = "POST /seller/offers""#,
        r#"{"owner":"{fresh_1}","title":"Best seller mug"}"#,
    ];
    assert!(expected.iter().all(|line| with_route.contains(line)), "{with_route}");
    let with_pages_of_users = learnt_workload(&visit, &["/signup", "/seller/offers", "/*/offers"]);
    assert!(with_pages_of_users.contains(r#"request = "POST /{fresh_1}/offers""#), "{with_pages_of_users}");
}

#[test]
fn a_file_stays_as_it_is_unless_it_is_a_credential_or_came_from_a_response() {
    let [photo, key, state] = ["/9j/4AAQ+ann", "MIIEv/QIBA+D", "dDwtMT+A4/Mz"].map(|it| it.repeat(1000));
    let body =
        json!({"name": "ann", "photo": photo, "private_key": key, "state": state, "password": "correct-horse-7"});
    let learnt = visit(&[post("/form", &json!({}), &json!({"state": state})), post("/join", &body, &json!({}))])
        .workload(&VisitChanges { fresh: [0].into(), ..VisitChanges::default() });
    let start = r#"{"name":"{fresh_1}","password":"{recorded.PASSWORD}","photo":""#;
    let end = r#"","private_key":"{recorded.PRIVATE_KEY}","state":"{state}"}"#;
    let without_photo = learnt.workload.replace(&photo, "PHOTO");
    assert!(without_photo.contains(&format!("{start}PHOTO{end}")), "{without_photo:.900}");
    assert!(learnt.credentials.contains(&("PRIVATE_KEY".into(), key)));
}

/// Cubic time would take hours here.
#[test]
fn each_of_many_ids_gets_a_take() {
    const COUNT: usize = 3000;
    let ids = Vec::from_iter((0..COUNT).map(|number| format!("a{number:07}f")));
    let boxes = String::from_iter(ids.iter().map(|id| format!("<input name=ids value={id}>")));
    let mut page = post("/mails", &json!({}), &json!({}));
    page["response"]["content"] = json!({"mimeType": "text/html", "text": boxes});
    let list = post("/mails", &json!({}), &Value::from_iter(ids.iter().map(|id| json!({"id": id}))));
    for (source, stem) in [(list, "id"), (page, "ids")] {
        let archive = post("/archive", &json!({"ids": ids}), &json!({}));
        let workload = visit(&[source, archive]).workload(&VisitChanges::default()).workload;
        let names = String::from_iter((2..=COUNT).map(|number| format!(r#","{{{stem}_{number}}}""#)));
        assert!(workload.contains(&format!(r#"{{"ids":["{{{stem}}}"{names}]}}"#)), "{workload:.500}");
    }
}
