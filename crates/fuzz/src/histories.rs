//! Fuzz targets for the history importers and the certificate parser.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use check::certificate::{Certificate, Subject, certify, verify};
use history::event::{self, Events, Notation};
use history::import::{self, Format};

use crate::input::{Target, choose, files, numbered, scratch_file, with_text};

/// Any input must give a history or an error with a position. The first byte selects the format and
/// the read size.
pub const IMPORT: Target = (import, || {
    let small = files("corpus/histories", "").into_iter().filter(|file| file.len() < 2_000);
    small.enumerate().map(|(index, file)| numbered(format_index(&file).unwrap_or(index % 16), file)).collect()
});

/// Files as `assize check` opens them, compressed ones too.
pub const FILE: Target = (
    |bytes| drop(history::History::open_lenient(scratch_file("history", bytes))),
    || [files("crates/history/tests/files", ""), files("corpus/histories/constructed/register", "")].concat(),
);

pub const CERTIFICATE: Target =
    (certificate, || CERTIFIED.iter().enumerate().map(|(index, (_, text))| numbered(index, text)).collect());

fn formats() -> Vec<Format> {
    Format::ALL.iter().copied().filter(|format| format.has_events()).collect()
}

fn format_index(file: &[u8]) -> Option<usize> {
    let format = Format::recognise(file).ok()?;
    formats().iter().position(|known| *known == format)
}

fn import(bytes: &[u8]) {
    let Some((choice, file)) = bytes.split_first() else { return };
    let _ = Format::recognise(file);
    match formats().get(usize::from(choice % 16)) {
        Some(format) => check_import(file, *format, usize::from(choice / 16) * 7 + 1),
        None => with_text(file, history::jsonl::parse),
    }
}

fn check_import(file: &[u8], format: Format, portion: usize) {
    let whole = import::read(file, format);
    let parts = import::read_stream(file, format, portion);
    assert_eq!(whole.as_ref().ok().map(edn), parts.as_ref().ok().map(edn), "{portion} bytes at a time");
    if let Err(error) = &whole {
        assert!(error.at <= file.len() && !error.message.is_empty());
    }
    if let Ok(events) = &whole {
        check_export(events);
    }
    if let Ok((events, _)) = import::read_lenient(file, format) {
        assert!(events.operations().is_ok(), "a lenient import is well formed");
        check_export(&events);
    }
}

fn check_export(events: &Events) {
    let exported = edn(events);
    let again = import::read(&exported, Format::JepsenEdn).expect("what is exported can be read");
    assert_eq!(exported, edn(&again), "and stays the same");
    let _ = history::register::from_events(events);
    let _ = history::object::from_events(events);
    let _ = history::txn::from_events(events, true);
    let _ = history::txn::from_events(events, false);
}

/// The events as EDN.
fn edn(events: &Events) -> Vec<u8> {
    let mut out = Vec::new();
    event::export(events, Notation::Edn, &mut out).expect("memory");
    out
}

/// Histories of the corpus, each with its certificate.
static CERTIFIED: LazyLock<Vec<(Subject, String)>> = LazyLock::new(|| {
    let certified = |workload: &check::Workload, file: &[u8]| {
        let events = import::read(file, Format::recognise(file).ok()?).ok()?;
        let report = workload.check(&events, &Default::default()).ok()?;
        let subject = Subject::from_events(&events, workload).ok()?;
        let text = certify(&subject, workload.name, &BTreeMap::new(), &report, &Default::default()).to_string();
        Some((subject, text))
    };
    let of_workload = |workload: &&'static check::Workload| {
        let files = files(&format!("corpus/histories/constructed/{}", workload.name), "");
        files.iter().filter_map(|file| certified(workload, file)).collect::<Vec<_>>()
    };
    check::WORKLOADS.iter().flat_map(of_workload).collect()
});

fn certificate(bytes: &[u8]) {
    let Some(((subject, _), file)) = choose(&CERTIFIED, bytes) else { return };
    with_text(file, |text| Certificate::parse(text).map(|certificate| verify(subject, &certificate)));
}
