//! Implements `assize check --certify`, which writes a proof of the verdict, and `--certificate`,
//! which verifies such a proof without running a checker.

use std::path::Path;
use std::time::Instant;

use ::check::certificate::{Certificate, Proof, ProofStatus, Subject, certify, verify};
use ::check::workload::{CheckRequest, WORKLOADS, Workload};
use ::check::{Report, Verdict};
use base::io_error::explain;
use terminal::exit::{CliResult, Exit};

use super::output::{CertificateSummary, FileVerdict, operations};

/// Writes the certificate of a report, and returns its summary.
pub fn write(
    file: &Path,
    subject: &Subject,
    workload: &str,
    request: &CheckRequest,
    report: &Report,
) -> CliResult<CertificateSummary> {
    let certificate = certify(subject, workload, &request.settings, report, &request.options);
    std::fs::write(file, certificate.to_string()).map_err(|error| {
        Exit::Unavailable.error(format!("cannot write the certificate {}: {}", file.display(), explain(&error)))
    })?;
    Ok(summary(file, &certificate))
}

/// Reads a certificate.
pub fn read(file: &Path) -> CliResult<Certificate> {
    let text = base::text::read(file).map_err(|error| {
        let exit = if error.kind() == std::io::ErrorKind::NotFound { Exit::NoInput } else { Exit::BadData };
        exit.error(format!("{}: {}", file.display(), explain(&error)))
    })?;
    Certificate::parse(&text).map_err(|refused| Exit::BadData.error(format!("{}:{refused}", file.display())))
}

/// Verifies a certificate against its history.
pub fn check(history: &Path, file: &Path, subject: &Subject, certificate: &Certificate) -> CliResult<FileVerdict> {
    let start = Instant::now();
    let status = verify(subject, certificate).map_err(|refused| {
        let line_suffix = if refused.line > 0 { format!(":{}", refused.line) } else { String::new() };
        Exit::BadData.error(format!("{}{line_suffix}: the certificate is refused: {}", file.display(), refused.why))
    })?;
    let verdict = match status {
        ProofStatus::Proven => certificate.verdict.clone(),
        ProofStatus::Unproven(why) => match &certificate.verdict {
            unknown @ Verdict::Unknown { .. } => unknown.clone(),
            claimed => Verdict::unknown(format!("`{}` is claimed without a proof: {why}", claimed.name())),
        },
    };
    let workload = Workload::find(&certificate.workload).map_or("", |workload| workload.name);
    let model_name = WORKLOADS.iter().flat_map(|workload| workload.models).find(|model| **model == certificate.model);
    let report = Report::new(model_name.copied().unwrap_or(""), verdict, subject.len());
    let checked = FileVerdict::new(history, workload, report, start.elapsed().as_secs_f64(), None);
    Ok(checked.with_certificate(CertificateSummary { again: true, ..summary(file, certificate) }))
}

fn summary(file: &Path, certificate: &Certificate) -> CertificateSummary {
    let (proof, what) = match &certificate.proof {
        Proof::Order(order) => ("order", format!("an order of {}", operations(order.all.len()))),
        Proof::Commits(all) => {
            let rules: Vec<&str> = all.iter().map(|(rule, ..)| rule.name()).collect();
            ("commits", format!("orders of commits ({})", rules.join(", ")))
        }
        Proof::Witness(witness) => ("witness", format!("{} that contradict each other", operations(witness.all.len()))),
        Proof::Anomalies(all) => {
            ("anomalies", format!("{} anomal{}, edge by edge", all.len(), if all.len() == 1 { "y" } else { "ies" }))
        }
        Proof::None(why) => ("none", format!("no proof: {why}")),
    };
    CertificateSummary { file: file.display().to_string(), proof, what, again: false }
}
