//! Verifies a certificate file against its history, by dispatching on the kind of proof.

use history::txn::Transactions;
use history::verdicts::models::is_model;
use history::verdicts::{Class, Edge, EdgeKind, Level, TxnAnomaly, Variant, Verdict};

use super::closed::{self, WitnessStatus};
use super::definition::ObjectState;
use super::file::{Certificate, CertifiedAnomaly, Flaw, IndexList, Proof, Rejection};
use super::isolation::{self, Commits, Replay, Rule};
use super::subject::HistoryRef;
use super::{classes, cycle, models, replay, single, transaction, weaker};

/// The result for a certificate that is not rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProofStatus {
    /// It proves its verdict.
    Proven,
    /// It contains no proof of its verdict, for this reason.
    Unproven(String),
}

/// Verifies a certificate using only the history and the definition of the model. Takes linear
/// time, except for the few operations of a witness, whose orders are all tried.
pub fn verify(subject: HistoryRef<'_>, certificate: &Certificate) -> Result<ProofStatus, Rejection> {
    if certificate.operations != subject.len() {
        let claimed = certificate.operations;
        let actual = subject.len();
        return Err(Rejection::at(0, format!("it belongs to another history: {claimed} operations, not {actual}")));
    }
    if certificate.fingerprint != subject.fingerprint() {
        return Err(Rejection::at(0, "it belongs to another history: the fingerprints differ"));
    }
    if let (Verdict::Valid, Some(why)) = (&certificate.verdict, subject.unobserved()) {
        return Ok(ProofStatus::Unproven(why));
    }
    subject.with_initial(&certificate.settings, |subject| verify_proof(subject, certificate))
}

fn verify_proof(subject: HistoryRef<'_>, certificate: &Certificate) -> Result<ProofStatus, Rejection> {
    let mismatch = || Rejection::at(0, format!("this is not a proof of `{}`", certificate.verdict.name()));
    let model = &certificate.model;
    match (&certificate.proof, &certificate.verdict, subject) {
        (Proof::None(why), ..) => Ok(ProofStatus::Unproven(why.clone())),
        (Proof::Order(order), Verdict::Valid, _) => to_status(order, verify_order(subject, certificate, order)?),
        (Proof::Commits(all), Verdict::Valid, HistoryRef::Transactions(history)) => commits(history, model, all),
        (Proof::Witness(witness), Verdict::Invalid, _) => {
            to_status(witness, verify_witness(subject, certificate, witness)?)
        }
        (Proof::Anomalies(all), Verdict::Invalid, HistoryRef::Transactions(history)) => anomalies(history, model, all),
        _ => Err(mismatch()),
    }
}

fn to_status(numbers: &IndexList, flaw: Option<Flaw>) -> Result<ProofStatus, Rejection> {
    match flaw {
        None => Ok(ProofStatus::Proven),
        Some(flaw) => Err(Rejection::at(numbers.line(flaw.place), flaw.why)),
    }
}

fn no_proof(certificate: &Certificate, what: &str) -> Rejection {
    Rejection::at(0, format!("{what} proves nothing of `{}` of `{}`", certificate.model, certificate.workload))
}

fn verify_order(
    subject: HistoryRef<'_>,
    certificate: &Certificate,
    order: &IndexList,
) -> Result<Option<Flaw>, Rejection> {
    let Certificate { workload, model, settings, .. } = certificate;
    match subject {
        HistoryRef::Registers(history) if is_model(model) => Ok(models::flaw(&history.operations, &order.all, model)),
        HistoryRef::Objects(history) => match ObjectState::first(workload, model, settings) {
            Some(first) => Ok(replay::refute(history, &first, &order.all)),
            None => Err(no_proof(certificate, "an order")),
        },
        HistoryRef::Transactions(history) if Level::find(model).is_some() => {
            Ok(transaction::flaw(history, &order.all, Variant::Realtime))
        }
        _ => Err(no_proof(certificate, "an order")),
    }
}

fn verify_witness(
    subject: HistoryRef<'_>,
    certificate: &Certificate,
    witness: &IndexList,
) -> Result<Option<Flaw>, Rejection> {
    let Certificate { workload, model, settings, .. } = certificate;
    let mut sorted = witness.all.clone();
    sorted.sort_unstable();
    sorted.dedup();
    if sorted.len() != witness.all.len() || sorted.last().is_some_and(|last| *last as usize >= subject.len()) {
        return Ok(Some(Flaw::global("an operation is there twice, or does not exist")));
    }
    let status = match subject {
        HistoryRef::Registers(history) if model != "linearizable" => {
            let contradicts = weaker::contradicts(&history.operations, model, &sorted);
            let why = |explained: bool| {
                if explained {
                    "an order explains these operations"
                } else {
                    "these operations alone do not determine who wrote what was seen, or are too many to try all orders"
                }
            };
            return Ok((contradicts != Some(true)).then(|| Flaw::global(why(contradicts.is_some()))));
        }
        HistoryRef::Registers(history) => closed::registers(&history.operations, &sorted),
        HistoryRef::Objects(history) => match ObjectState::first(workload, model, settings) {
            Some(first) => closed::objects(history, &first, &sorted),
            None => return Err(no_proof(certificate, "a witness")),
        },
        _ => return Err(no_proof(certificate, "a witness")),
    };
    Ok(match status {
        WitnessStatus::Contradiction => None,
        WitnessStatus::Explained => Some(Flaw::global("an order explains these operations")),
        WitnessStatus::TooMany => Some(Flaw::global("these are too many operations to try all orders")),
        WitnessStatus::Lacks(missing) => {
            let first_missing = missing.first().copied().unwrap_or(0);
            Some(Flaw::global(format!("operation {first_missing} may explain these, and is not among them")))
        }
    })
}

/// Every order must satisfy its rule, and together they must exclude all that the level forbids.
fn commits(history: &Transactions, level: &str, all: &[(Rule, Variant, IndexList)]) -> Result<ProofStatus, Rejection> {
    let level = Level::find(level).ok_or_else(|| Rejection::at(0, format!("there is no level `{level}`")))?;
    let mut replayed = Vec::new();
    for (rule, keep, order) in all {
        let commits = Commits { rule: *rule, keep: *keep, order: order.all.clone() };
        match isolation::replay(history, &commits) {
            Replay::Fits => replayed.push(commits),
            Replay::Flaw(flaw) => return Err(Rejection::at(order.line(flaw.place), flaw.why)),
            Replay::TooLong => return Ok(ProofStatus::Unproven("it takes too long to replay the order".to_string())),
        }
    }
    let other = || format!("these orders do not prove `{}`", level.name);
    Ok(if isolation::proves(history, &replayed, level) { ProofStatus::Proven } else { ProofStatus::Unproven(other()) })
}

/// Every anomaly must be real, and the level must forbid one that is verified completely.
fn anomalies(history: &Transactions, level: &str, all: &[CertifiedAnomaly]) -> Result<ProofStatus, Rejection> {
    let level = Level::find(level).ok_or_else(|| Rejection::at(0, format!("there is no level `{level}`")))?;
    let mut proven = false;
    for certified in all {
        let anomaly = anomaly(history, certified)?;
        if let Some(flaw) = cycle::refute(history, &anomaly) {
            return Err(Rejection::at(certified.line, flaw));
        }
        proven |= match &anomaly.cycle[..] {
            _ if !level.forbids(Class::G1a, Variant::Plain) && single::needs_commit(history, &anomaly) => false,
            [] => single::is_fully_verified(history, &anomaly) && level.forbids(certified.class, certified.variant),
            cycle => {
                classes::classify_cycle(history, cycle).iter().any(|(class, variant)| level.forbids(*class, *variant))
            }
        };
    }
    let unproven = || "the operations alone do not prove the anomaly".to_string();
    Ok(if proven { ProofStatus::Proven } else { ProofStatus::Unproven(unproven()) })
}

fn anomaly(history: &Transactions, certified: &CertifiedAnomaly) -> Result<TxnAnomaly, Rejection> {
    let reject = |why: String| Rejection::at(certified.line, why);
    let named = certified.edges.iter().flat_map(|(_, from, to, _)| [*from, *to]);
    if let Some(t) = certified.transactions.iter().copied().chain(named).find(|t| *t as usize >= history.len()) {
        return Err(reject(format!("there is no transaction {t}")));
    }
    let edge = |(kind, from, to, key): &(String, u32, u32, String)| {
        let kind = EdgeKind::find(kind).ok_or_else(|| reject(format!("there is no edge `{kind}`")))?;
        let by_data = !matches!(kind, EdgeKind::So | EdgeKind::Rt);
        let has_name = |name: &String| name.escape_default().to_string() == *key;
        let key_index = history.keys.iter().position(has_name).filter(|_| by_data);
        if by_data && key_index.is_none() {
            return Err(reject(format!("there is no key `{key}`")));
        }
        Ok(Edge::new(kind, *from, *to, key_index.unwrap_or(0) as u32))
    };
    let cycle = certified.edges.iter().map(edge).collect::<Result<Vec<Edge>, Rejection>>()?;
    let class = certified.class;
    let variant = certified.variant;
    Ok(TxnAnomaly { class, variant, story: Vec::new(), transactions: certified.transactions.clone(), cycle })
}
