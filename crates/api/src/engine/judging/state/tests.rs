//! Two trials, tagged `azone` and `aztwo`. The first has the folders 1 and 2, and the second 11 and 12.

use serde_json::json;

use super::*;
use crate::engine::judging::observation::OwnObject;

fn observation(tag: &str, first_id: u64, value: Value) -> Observation {
    let folder = |(label, id): (&str, u64)| OwnObject {
        label: label.into(),
        id: id.to_string(),
        noun: "folder".into(),
        sent_as: vec!["into".into()],
        is_result: label == "new folder",
    };
    Observation {
        tag: tag.into(),
        objects: [("folder", first_id), ("new folder", first_id + 1)].map(folder).into(),
        readings: vec![Reading { view: "post".into(), error: None, found: vec![value] }],
        ..Observation::default()
    }
}

fn state(value: Value) -> ApiState {
    observation("azone", 1, value).into()
}

#[track_caller]
fn check(one: Value, other: Value, expected: &[&str]) {
    let fields = state(one).differences(&observation("aztwo", 11, other).into(), &BTreeSet::new());
    assert_eq!(Vec::from_iter(fields.iter().map(|id| &id.field)), expected);
}

#[test]
fn ids_times_tags_and_the_order_of_lists_do_not_count() {
    check(
        json!({ "id": 1, "title": "azonex", "at": "2030-01-01T10:00:00Z", "tags": ["a", "b"], "likes": null }),
        json!({ "id": 2, "title": "aztwox", "at": "2030-01-02T11:00:00.5Z", "tags": ["b", "a"], "likes": [] }),
        &[],
    );
    check(json!([{ "a": 1, "b": 2 }, { "a": 3, "b": 4 }]), json!([{ "a": 3, "b": 4 }, { "a": 1, "b": 2 }]), &[]);
}

#[test]
fn counters_duplicates_and_missing_links_do() {
    check(json!({ "stars": 0 }), json!({ "stars": -1 }), &["stars"]);
    check(json!({ "by": ["al"] }), json!({ "by": ["al", "al"] }), &["by", "by[]"]);
    check(json!({ "tag_id": 3 }), json!({ "tag_id": null }), &["tag_id"]);
    check(json!({ "title": "azonex" }), json!({ "title": "aztwoy" }), &["title"]);
}

#[test]
fn values_stay_in_their_rows() {
    let orders = |first, second| json!({ "orders": [{ "name": "a", "is": first }, { "name": "b", "is": second }] });
    check(orders("paid", "open"), orders("open", "paid"), &["orders[].{is, name}"]);
    let [ours, theirs] = [orders("paid", "open"), orders("open", "paid")].map(state);
    let field = &ours.differences(&theirs, &BTreeSet::new())[0];
    assert_eq!(ours.show(field), r#"("open", "b"), ("paid", "a")"#);
    for mask in ["post: orders[].is", "post: orders[].{is, name}"] {
        assert_eq!(ours.differences(&theirs, &BTreeSet::from([mask.into()])), []);
    }
}

#[test]
fn a_reference_must_lead_to_the_same_object() {
    for field in ["folder_id", "parentFolderId", "folder", "into"] {
        check(json!({ field: 1 }), json!({ field: 11 }), &[]);
        check(json!({ field: 1 }), json!({ field: 12 }), &[field]);
    }
    check(json!({ "folder": { "id": 1 } }), json!({ "folder": { "id": 99 } }), &["folder.id"]);
    check(json!({ "folders": [1, 2] }), json!({ "folders": [12, 11] }), &[]);
    // Other tables have the same numbers.
    check(json!({ "author_id": 1, "folders": 2 }), json!({ "author_id": 12, "folders": 2 }), &[]);
}

#[test]
fn an_object_whose_creation_got_no_answer_is_no_wrong_reference() {
    let mut unanswered = observation("aztwo", 11, json!({ "folder_id": 12 }));
    unanswered.objects.pop();
    let differences = |other: &Observation| state(json!({ "folder_id": 2 })).unstable_fields(&other.clone().into());
    assert_eq!(differences(&unanswered), ["post: folder_id"]);
    unanswered.may_have_more_objects = true;
    assert_eq!(differences(&unanswered), [""; 0]);
}

#[test]
fn a_large_number_is_a_time_only_near_the_present() {
    check(json!({ "credit": 1_000_000_000 }), json!({ "credit": 1_000_000_001 }), &["credit"]);
    check(json!({ "balance": 1_900_000_000 }), json!({ "balance": 1_900_000_001 }), &["balance"]);
    check(json!({ "a": 1_900_000_000, "b": 1.9e12 }), json!({ "a": 1_900_000_007, "b": 1.91e12 }), &[]);
    let at = |value| ApiState::from(Observation { clock: Some(1_800_000_000), ..observation("azone", 1, value) });
    let later = json!({ "points": 2_000_000_001, "seen": 1_800_000_009 });
    assert_eq!(
        at(json!({ "points": 2_000_000_000, "seen": 1_800_000_000 })).unstable_fields(&at(later)),
        ["post: points"]
    );
}

#[test]
fn extra_copies_are_told_from_other_differences() {
    let serial = state(json!({ "events": ["closed"], "likes": 1 }));
    let wrong = |value: Value| {
        let trial = state(value);
        let mut fields = trial.differences(&serial, &BTreeSet::new());
        fields.retain(|field| !trial.has_extra_copies(field, [&serial].into_iter()));
        Vec::from_iter(fields.into_iter().map(|id| id.field))
    };
    assert_eq!(wrong(json!({ "events": ["closed", "closed"], "likes": 2 })), ["likes"]);
    assert_eq!(wrong(json!({ "events": ["closed", "opened"], "likes": 1 })), ["events[]"]);
}

#[test]
fn a_failed_attempt_excuses_only_its_own_list() {
    let is_excused = |statuses: [&str; 2], field: &str| {
        let payments = statuses.map(|status| json!({ "status": status }));
        state(json!({ "payments": payments, "balance": 1 })).lists_failed_attempt(&FieldId::new(&"post".into(), field))
    };
    assert!(is_excused(["failed", "paid"], "payments"));
    assert!(is_excused(["payment_failed", "paid"], "payments[].status"));
    assert!(!is_excused(["failed", "paid"], "balance"));
    assert!(!is_excused(["pending", "paid"], "payments[].status"));
    assert!(!is_excused(["failed", "failed"], "payments[].status"));
}

#[test]
fn a_stored_state_is_the_same_and_has_no_secret() {
    let whole = state(json!({ "title": "azonex", "keys": [{ "apiToken": "s3cr3t" }] }));
    let stored = serde_json::to_string(&whole).unwrap();
    assert!(!stored.contains("s3cr3t"), "{stored}");
    assert_eq!(serde_json::from_str::<ApiState>(&stored).unwrap(), whole);
}
