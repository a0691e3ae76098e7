//! Tests that reports use the process and value names of the imported file.

use base::ProcessId;
use history::event::{Events, Notation};
use history::import::{self, Format};
use history::{object, register, txn};

fn events(text: &str) -> Events {
    import::read(text.as_bytes(), Format::JepsenEdn).expect("well formed")
}

#[test]
fn any_name_is_a_process_and_only_nemesis_is_no_client() {
    let names =
        ["0", "\"0\"", "0.0", ":reader", "\"reader\"", "7000000000", "-1", "\"007\"", "\"a b\"", "nemesis", ":nemesis"];
    let text: String = names.iter().map(|name| format!("{{:type :invoke, :f :read, :process {name}}}\n")).collect();
    let events = events(&text);
    let told: Vec<String> =
        events.iter().filter_map(|event| Some(events.process_name(event.process()?).into_owned())).collect();
    assert_eq!(told, ["0", "0", "0", "reader", "reader", "7000000000", "-1", "007", "a b"]);
    assert_eq!(events.iter().map(|event| event.process()).take(4).collect::<Vec<_>>()[..3], [Some(0); 3]);

    let mut exported = Vec::new();
    history::event::export(&events, Notation::JsonLines, &mut exported).expect("memory");
    let again = import::read(&exported, Format::JepsenJson).expect("it is read again");
    assert!(events.iter().zip(again.iter()).all(|(a, b)| a.process() == b.process()));
}

#[test]
fn registers_have_the_values_of_the_file() {
    let events = events(
        "{:type :invoke, :f :write, :value 3, :process \"w\"}\n{:type :ok, :f :write, :value 3, :process \"w\"}\n\
         {:type :invoke, :f :read, :process 1}\n{:type :ok, :f :read, :value \"3\", :process 1}\n\
         {:type :invoke, :f :read, :process 1}\n{:type :ok, :f :read, :value :none, :process 1}\n\
         {:type :invoke, :f :read, :process 1}\n{:type :ok, :f :read, :value nil, :process 1}\n",
    );
    let history = register::from_events(&events).expect("registers");
    let values: Vec<_> =
        history.iter().map(|op| history.value_name(op.completion.result.min(op.request.argument))).collect();
    assert_eq!(values, ["3", "\"3\"", "none", "nil"]);
    assert_eq!(history.process_name(history.iter().next().expect("a write").process), "w");
    assert_eq!(history.process_name(ProcessId(1)), "1");
    assert!(!history.has_times() && !history.has_nodes());
}

#[test]
fn a_process_keeps_its_name_after_an_unknown_outcome() {
    let events = events(
        "{:type :invoke, :f :txn, :value [[:r 1 nil]], :process 9, :time 1}\n{:type :info, :f :txn, :process 9, :time 2}\n\
         {:type :invoke, :f :txn, :value [[:r 1 nil]], :process 9, :time 3}\n{:type :ok, :f :txn, :value [[:r 1 \"3\"]], :process 9, :time 4}\n",
    );
    let transactions = txn::from_events(&events, false).expect("transactions");
    assert_eq!(transactions.process, [0, 1]);
    assert_eq!([0, 1].map(|process| transactions.process_name(process)), ["9", "9"]);
    assert_eq!(transactions.value(0), "\"3\"");
    assert!(transactions.has_times());
}

#[test]
fn objects_have_the_names_of_the_file() {
    let events = events(
        "{:type :invoke, :f :enqueue, :value \"3\", :process :producer}\n{:type :ok, :f :enqueue, :value \"3\", :process :producer}\n",
    );
    let objects = object::from_events(&events).expect("a queue");
    let call = objects.calls[0];
    assert_eq!((objects.process_name(call.process), objects.show(call.argument)), ("producer".into(), "\"3\"".into()));
    assert!(!objects.has_times());
}
