//! Finds the line of an explanation that says what is wrong. [`Anomaly`] cannot get a field for it, so
//! each checker keeps it at a fixed index of `story`, whatever its words are.

use check_report::{Anomaly, AnomalyKind};
use check_types::AnomalyType;

use super::scenario::{ALL_ACCOUNTS, SCENARIO};
use super::{Workload, api, custom, files, job};

impl Workload {
    /// The clause that says what is wrong in an anomaly, as this workload's check has returned it.
    /// `None` if no line stands by itself, as in the arguments about registers and transactions.
    pub fn conclusion<'a>(&self, anomaly: &'a Anomaly) -> Option<&'a str> {
        let is_of_object = matches!(anomaly.kind, AnomalyKind::Object(_)) && anomaly.operations.is_empty();
        if !is_of_object || [api::API.name, custom::CUSTOM.name, files::FILES.name].contains(&self.name) {
            return None;
        }
        let line = if self.name == SCENARIO.name {
            anomaly.story.get(index_in_scenario(anomaly)?)
        } else if self.name == job::JOB.name {
            // Examples of wrong output follow the jobs.
            anomaly.story.get(anomaly.indices.len()..)?.last()
        } else {
            anomaly.story.last()
        };
        line.map(String::as_str)
    }
}

fn index_in_scenario(anomaly: &Anomaly) -> Option<usize> {
    use AnomalyType::*;
    match anomaly.anomaly_type() {
        // It follows the steps that show it: none for the total, and else one or two.
        MoneyMade | MoneyLost if anomaly.title.ends_with(ALL_ACCOUNTS) => Some(0),
        UnexpectedAnswer | Oversold => Some(1),
        MoneyMade | MoneyLost | StockTooHigh | StockTooLow => Some(2),
        // The explanation of an object's checker is followed by a line for each step.
        _ => anomaly.story.len().checked_sub(anomaly.indices.len() + 1),
    }
}
