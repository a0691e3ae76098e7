//! Produces certificates: turns a checker's report into a proof that the verifier accepts.

use std::collections::BTreeMap;

use crate::object::find;
use crate::report::Report;
use history::History;
use history::object::Objects;
use history::txn::Transactions;
use history::verdicts::{EdgeKind, Level, Options, Rule, TxnAnomaly, Variant, Verdict};
use verifier::closed::{self, WitnessStatus};
use verifier::definition::{ObjectState, Settings};
use verifier::{Certificate, CertifiedAnomaly, HistoryRef, IndexList, Proof, ProofStatus, isolation, weaker};

use super::{Subject, verify};

/// The certificate of a report that was made with [`Options::certificate`]. It is verified at once;
/// if there is no valid proof, the certificate says why.
pub fn certify(
    subject: &Subject,
    workload: &str,
    settings: &BTreeMap<String, String>,
    report: &Report,
    options: &Options,
) -> Certificate {
    let proof = subject.history().with_initial(settings, |history| match &report.verdict {
        Verdict::Unknown { reason, .. } => Proof::None(reason.clone()),
        Verdict::Valid => order(history, workload, settings, report, options),
        Verdict::Invalid => contradiction(history, workload, settings, report),
    });
    let mut certificate = Certificate {
        workload: workload.to_string(),
        model: report.model.to_string(),
        settings: settings.clone(),
        operations: subject.len(),
        fingerprint: subject.fingerprint(),
        verdict: report.verdict.clone(),
        proof,
        remarks: remarks(report),
    };
    match verify(subject, &certificate) {
        Ok(ProofStatus::Proven) => {}
        Ok(ProofStatus::Unproven(why)) => certificate.proof = Proof::None(why),
        Err(rejection) => certificate.proof = Proof::None(rejection.why),
    }
    certificate
}

/// The report's explanations and level verdicts, as comments.
fn remarks(report: &Report) -> Vec<String> {
    let explanations =
        report.anomalies.iter().flat_map(|anomaly| std::iter::once(&anomaly.title).chain(&anomaly.story));
    let levels = report.isolation.iter().flat_map(|isolation| &isolation.levels);
    explanations.cloned().chain(levels.map(|(name, verdict)| format!("level {name} {}", verdict.name()))).collect()
}

fn order(subject: HistoryRef<'_>, workload: &str, settings: &Settings, report: &Report, options: &Options) -> Proof {
    if let (None, Some(commits)) = (&report.order, commits(subject, report)) {
        return Proof::Commits(commits);
    }
    let maybe_order = match subject {
        HistoryRef::Registers(history) => register_order(history, report, options),
        HistoryRef::Objects(history) => {
            ObjectState::first(workload, report.model, settings).and_then(|first| find::order(history, &first, options))
        }
        _ => report.order.clone(),
    };
    let why = || format!("no order proves `{}` of this history", report.model);
    maybe_order.map_or_else(|| Proof::None(why()), |order| Proof::Order(order.into()))
}

/// A minimal set of commit orders that proves the level.
fn commits(subject: HistoryRef<'_>, report: &Report) -> Option<Vec<(Rule, Variant, IndexList)>> {
    let (HistoryRef::Transactions(history), Some(isolation)) = (subject, &report.isolation) else { return None };
    let level = Level::find(report.model)?;
    let mut needed = isolation.commits.clone();
    if !isolation::proves(history, &needed, level) {
        return None;
    }
    for at in (0..needed.len()).rev() {
        let commit = needed.remove(at);
        if !isolation::proves(history, &needed, level) {
            needed.insert(at, commit);
        }
    }
    Some(needed.into_iter().map(|commit| (commit.rule, commit.keep, commit.order.into())).collect())
}

/// A linearization order also proves every model that linearizability implies.
fn register_order(history: &History, report: &Report, options: &Options) -> Option<Vec<u32>> {
    if report.order.is_some() || !history::verdicts::models::implies("linearizable", report.model) {
        return report.order.clone();
    }
    let options = Options { certificate: true, own_run: false, ..options.clone() };
    crate::register::linearizable(history, &options)
        .order
        .or_else(|| crate::consistency::order(history, report.model, &options.limit))
}

fn contradiction(subject: HistoryRef<'_>, workload: &str, settings: &Settings, report: &Report) -> Proof {
    let operations = match subject {
        HistoryRef::Registers(history) if report.model != "linearizable" => {
            let is_confirmed =
                |indices: &&Vec<u32>| weaker::contradicts(&history.operations, report.model, indices) == Some(true);
            report.anomalies.iter().map(|anomaly| &anomaly.indices).find(is_confirmed).cloned()
        }
        HistoryRef::Registers(history) => {
            let columns = &history.operations;
            let keys = &history.operations.key;
            let status = |witness: &[u32]| closed::registers(columns, witness);
            let same_key =
                |i: u32| (0..keys.len() as u32).filter(|at| keys[*at as usize] == keys[i as usize]).collect();
            witness_or_whole_key(report, &status, same_key)
        }
        HistoryRef::Objects(history) => object_witness(history, workload, settings, report),
        HistoryRef::Transactions(history) => return anomalies(history, report),
    };
    let why = || "the operations of the witness are not a proof by themselves".to_string();
    operations.map_or_else(|| Proof::None(why()), |witness| Proof::Witness(witness.into()))
}

fn object_witness(history: &Objects, workload: &str, settings: &Settings, report: &Report) -> Option<Vec<u32>> {
    let first = ObjectState::first(workload, report.model, settings)?;
    let key = |i: u32| history.calls[i as usize].key;
    let same_key = |i: u32| (0..history.len() as u32).filter(|at| key(*at) == key(i)).collect();
    witness_or_whole_key(report, &|witness| closed::objects(history, &first, witness), same_key)
}

/// The first witness that is a proof once it is closed; otherwise all operations on its key.
fn witness_or_whole_key(
    report: &Report,
    status: &dyn Fn(&[u32]) -> WitnessStatus,
    same_key: impl Fn(u32) -> Vec<u32>,
) -> Option<Vec<u32>> {
    let closed = |operations: &[u32]| closed::completed(operations, status).ok();
    report.anomalies.iter().find_map(|anomaly| closed(&anomaly.indices)).or_else(|| {
        let key_ops = same_key(*report.anomalies.first()?.indices.first()?);
        if key_ops.len() <= closed::MAX_WITNESS_OPERATIONS { closed(&key_ops) } else { None }
    })
}

/// The anomalies that the verifier confirms.
fn anomalies(history: &Transactions, report: &Report) -> Proof {
    let evidence = report.isolation.iter().flat_map(|isolation| &isolation.evidence);
    let confirmed = evidence.filter(|anomaly| verifier::cycle::refute(history, anomaly).is_none());
    let confirmed: Vec<CertifiedAnomaly> = confirmed.map(|anomaly| to_certified(history, anomaly)).collect();
    if confirmed.is_empty() {
        return Proof::None("the anomaly rests on a search for the order of versions".to_string());
    }
    Proof::Anomalies(confirmed)
}

fn to_certified(history: &Transactions, anomaly: &TxnAnomaly) -> CertifiedAnomaly {
    let key = |kind: EdgeKind, key: u32| match kind {
        EdgeKind::So | EdgeKind::Rt => String::new(),
        _ => history.keys[key as usize].escape_default().to_string(),
    };
    let edges = anomaly.cycle.iter();
    let edges = edges.map(|edge| (edge.kind().name().to_string(), edge.from, edge.to, key(edge.kind(), edge.key())));
    CertifiedAnomaly::new(anomaly.class, anomaly.variant, anomaly.transactions.clone(), edges.collect())
}
