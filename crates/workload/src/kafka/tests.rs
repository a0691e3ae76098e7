use history::{Completion, ErrorKind};

use super::*;

fn logs(settings: &str) -> KafkaGenerator {
    let document = plan::Document::parse("my.toml", &format!("[workload]\n{settings}")).unwrap();
    KafkaGenerator::from_plan(&document.root().section("workload"), Seed(1)).unwrap()
}

fn parsed(text: &str) -> Datum {
    Datum::parse(text).unwrap()
}

#[test]
fn final_polls_go_on_until_the_log_has_shown_its_last_acknowledged_record() {
    let mut logs = logs("keys = 2\nmix.assign = '100%'");
    let answer = |text: &str| Answer::ok(Datum::parse(text).unwrap());
    let send = Invocation::new("log", Function::Send, 0, Datum::Nil);
    logs.on_complete(0, &send, &mut answer(r#"[["send",1,[4,99]]]"#), None);
    let empty = answer(r#"[["poll",{}]]"#);
    assert_eq!(logs.follow_up(&logs.poll_from(0, 0), &empty), None);
    assert_eq!(
        logs.follow_up(&logs.poll_from(1, 0), &answer(r#"[["poll",{"1":[[3,98]]}]]"#)),
        Some(logs.poll_from(1, 4))
    );
    assert_eq!(logs.follow_up(&logs.poll_from(1, 4), &empty), Some(logs.poll_from(1, 4)));
    assert_eq!(logs.follow_up(&logs.poll_from(1, 5), &empty), None);
}

#[test]
fn a_consumer_goes_on_after_what_it_saw_and_anew_from_what_was_committed() {
    let mut logs = logs("keys = 2\nmix.assign = '100%'");
    assert_eq!(logs.poll(3).value(), parsed(r#"[["poll",{"0":0,"1":0}]]"#));
    assert!(logs.commit(3).is_none(), "there is nothing to commit");
    let poll = logs.poll(3);
    logs.on_complete(3, &poll, &mut Answer::ok(parsed(r#"[["poll",{"1":[[4,7],[6,8]]}]]"#)), None);
    assert_eq!(logs.poll(3).value(), parsed(r#"[["poll",{"0":0,"1":7}]]"#));
    assert_eq!(logs.commit(3).unwrap().value(), parsed(r#"{"1":7}"#));
    let anew = logs.invocation(0, 3);
    assert_eq!((anew.request.function, anew.value()), (Function::Assign, parsed("[0,1]")));
    logs.on_complete(3, &anew, &mut Answer::ok(parsed(r#"{"1":6}"#)), None);
    assert_eq!(logs.poll(3).value(), parsed(r#"[["poll",{"0":0,"1":6}]]"#));
    assert!(logs.commit(3).is_none());
}

#[test]
fn a_consumer_with_its_own_position_joins_first_and_after_each_error() {
    let mut logs = logs("keys = 2\nmix = { poll = '50%', subscribe = '25%', assign = '25%' }");
    let subscribe = logs.poll(0);
    assert_eq!((subscribe.request.function, subscribe.value()), (Function::Subscribe, parsed("[0,1]")));
    logs.on_complete(0, &subscribe, &mut Answer::ok(Datum::Nil), None);
    let poll = logs.poll(0);
    assert_eq!(poll.value(), parsed(r#"[["poll"]]"#));
    let records = Answer::ok(parsed(r#"[["poll",{"1":[[4,7]]}]]"#));
    logs.on_complete(0, &poll, &mut records.clone(), None);
    assert_eq!(logs.commit(0).unwrap().value(), parsed(r#"{"1":5}"#));
    logs.on_complete(0, &poll, &mut Completion::fail(ErrorKind::Timeout).into(), None);
    assert_eq!(logs.poll(0), subscribe);

    logs.on_complete(0, &logs.join(Function::Assign), &mut Answer::ok(parsed(r#"{"0":0,"1":0}"#)), None);
    logs.on_complete(0, &poll, &mut records.clone(), None);
    assert!(logs.commit(0).is_none(), "it is no member of the group");
}

#[test]
fn values_are_unique_across_batches_and_transactions() {
    let mut logs = logs("batch = 3\nmix = { send = '50%', txn = '50%' }");
    let operations = Vec::from_iter((0..2_000).map(|index| logs.invocation(index, 0)));
    let steps = || operations.iter().flat_map(|operation| operation.body.items());
    let values = Vec::from_iter(steps().filter_map(|step| step.items().get(2)?.integer()));
    assert_eq!(BTreeSet::from_iter(&values).len(), values.len());
    let aborted = operations.iter().filter(|operation| is_aborted(operation)).count();
    let polls = steps().filter(|step| step.items()[0].text() == Some("poll")).count();
    assert!((70..130).contains(&aborted) && (430..570).contains(&polls), "{aborted} aborts, {polls} polls");
}
