//! Certificates: proofs of a verdict that can be verified without trusting the checker.
//!
//! A `valid` verdict rests on an order of the operations, and an `invalid` one on a few operations
//! that contradict each other. [`certify`] turns a report into a [`Certificate`], which can be
//! stored as a file, and [`verify`] checks it against the history ([`Subject`]).
//! [`Options::recheck`](crate::Options) verifies a verdict in memory instead; one that fails
//! becomes `unknown` ([`Verdict::is_bug`](crate::Verdict::is_bug)).
//!
//! All verification is in the crate `verifier`, which cannot import a checker.

mod certify;
mod subject;

pub use certify::certify;
pub use subject::Subject;
pub use verifier::{Certificate, CertifiedAnomaly, IndexList, Proof, ProofStatus, Rejection};
pub use verifier::{cycle, isolation, object, register, single, transaction, witness};

/// Verifies a certificate against its history, using only the definition of the model. Takes linear
/// time, except for the few operations of a witness, whose orders are all tried.
pub fn verify(subject: &Subject, certificate: &Certificate) -> Result<ProofStatus, Rejection> {
    verifier::verify(subject.history(), certificate)
}
