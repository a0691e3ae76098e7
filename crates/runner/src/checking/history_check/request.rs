//! Chooses the workload, model and settings of a check: those of the request, then those of the
//! plan, then the defaults.

use check::workload::{INITIAL, Workload, detect_and_check, observed, unread};
use check::{CheckError, CheckRequest, LINEARIZABLE, Model, Options, Report};
use history::import::Import;
use history::{History, Origin};

use super::{HistoryChecker, corrupt_values};

impl HistoryChecker {
    /// The model to check a register history against.
    ///
    /// # Errors
    /// If the requested model, workload or settings do not apply to registers.
    pub fn register_model(
        &self,
        workload: Option<&Workload>,
        request: &CheckRequest,
    ) -> Result<&'static Model, String> {
        let plan_model = self.model.as_deref().filter(|model| Model::find(model).is_some());
        let name = request.model.as_deref().or(plan_model).unwrap_or(LINEARIZABLE.name);
        let model = Model::find(name).ok_or_else(|| format!("registers cannot be checked against `{name}`"))?;
        if let Some(other) = workload.filter(|workload| !workload.settings.iter().any(|(name, _)| *name == INITIAL)) {
            return Err(format!("this is a history of registers, not of `{}`", other.name));
        }
        let known = Workload::find("register").map_or(&[][..], |register| register.settings);
        match request.settings.keys().find(|name| !known.iter().any(|(known, _)| known == name)) {
            Some(name) => Err(format!("registers have no setting `{name}`")),
            None => Ok(model),
        }
    }

    /// Checks a register history. Adds the plan's initial value to a `request` that has none.
    ///
    /// # Errors
    /// If a staleness bound is malformed.
    pub fn check_registers(
        &self,
        history: &History,
        model: &Model,
        request: &mut CheckRequest,
    ) -> Result<Report, String> {
        if let Some(initial) = &self.initial {
            request.settings.entry(INITIAL.to_string()).or_insert_with(|| initial.clone());
        }
        let staleness = check::consistency::bound(&request.settings)?;
        let options = Options { staleness, initial: request.settings.get(INITIAL).cloned(), ..request.options.clone() };
        Ok(match history.origin {
            Origin::Records(_) => self.check(history, model, &options),
            _ => {
                let report = check::check(history, model, &options).unless_unobserved(|| {
                    observed::registers(&history.operations).or_else(|| unread::registers(&history.operations))
                });
                corrupt_values::add_registers(report, history, None)
            }
        })
    }

    /// Checks events as `workload`, or else as the plan's workload, or else as the detected one.
    ///
    /// # Errors
    /// If the history is malformed, or its workload is unknown or does not support the request.
    pub fn check_import(
        &self,
        import: &Import,
        workload: Option<&'static Workload>,
        request: &CheckRequest,
    ) -> Result<(&'static Workload, Report), CheckError> {
        let (workload, report) = match (workload, self.workload) {
            (Some(workload), _) => (workload, workload.check(&import.events, request)),
            (None, Some(workload)) => {
                let options = Options { own_run: true, ..request.options.clone() };
                (workload, self.check_events(&import.events, &CheckRequest { options, ..request.clone() }))
            }
            (None, None) => detect_and_check(import, request).map_err(CheckError::Unsupported)?,
        };
        Ok((workload, report?))
    }
}
