//! The healthcheck of a service, and how long those of a project can delay its start.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use crate::compose::dependencies::{ServiceDependency, StartCondition};
use crate::compose::project::ComposeProject;
use crate::compose::service::{items, scalar};

/// Some files ask for thousands of retries. A start that has failed must still end.
const MAX_TIME_TO_DECIDE: Duration = Duration::from_secs(3600);

/// The `Healthcheck` in the configuration of each service's image, by the name of the service.
pub type ImageHealthchecks = BTreeMap<String, Value>;

/// A healthcheck, with Docker's defaults.
#[derive(Clone, Debug)]
pub struct Healthcheck {
    /// The program and its arguments.
    pub words: Vec<String>,
    /// The pause before each check.
    pub interval: Duration,
    /// How long a check may take.
    pub timeout: Duration,
    /// For this long after a start, failures do not count.
    pub start_period: Duration,
    /// The interval during the start period.
    pub start_interval: Duration,
    /// So many failures in a row make the service unhealthy.
    pub retries: u64,
}

impl Healthcheck {
    /// Each setting of the service replaces that of the image. `None` if there is no check.
    ///
    /// # Errors
    /// If a duration is invalid. The error completes "the service ...".
    pub fn new(own: &Value, of_image: &Value) -> Result<Option<Healthcheck>, String> {
        let test = if own["test"].is_null() { &of_image["Test"] } else { &own["test"] };
        let in_shell = |line: String| vec!["/bin/sh".into(), "-c".into(), line];
        let words = match (test.as_str(), &Vec::from_iter(items(test).iter().filter_map(scalar))[..]) {
            _ if own["disable"] == true => return Ok(None),
            (Some(line), _) => in_shell(line.into()),
            (_, [form, line @ ..]) if form == "CMD-SHELL" => in_shell(line.join(" ")),
            (_, [form, words @ ..]) if form == "CMD" && !words.is_empty() => words.into(),
            _ => return Ok(None),
        };
        let span = |key: &str, key_of_image: &str, default_seconds| {
            let parse = |text: &str| text.parse::<jiff::SignedDuration>().map(|it| it.unsigned_abs());
            let own = own[key]
                .as_str()
                .map(parse)
                .transpose()
                .map_err(|_| format!("has a `healthcheck.{key}` that is no duration"))?;
            let span = own.or(of_image[key_of_image].as_u64().map(Duration::from_nanos)).filter(|span| !span.is_zero());
            Ok::<_, String>(span.unwrap_or(Duration::from_secs(default_seconds)))
        };
        Ok(Some(Healthcheck {
            words,
            interval: span("interval", "Interval", 30)?,
            timeout: span("timeout", "Timeout", 30)?,
            start_period: span("start_period", "StartPeriod", 0)?,
            start_interval: span("start_interval", "StartInterval", 5)?,
            retries: own["retries"].as_u64().or(of_image["Retries"].as_u64()).filter(|it| *it > 0).unwrap_or(3),
        }))
    }

    /// When a service is healthy or unhealthy at the latest, if the checks themselves are quick.
    fn time_to_decide(&self) -> Duration {
        let checks = self.interval.saturating_mul(self.retries.try_into().unwrap_or(u32::MAX));
        checks.saturating_add(self.start_period).min(MAX_TIME_TO_DECIDE)
    }
}

/// How long the longest chain of services can wait for healthchecks.
pub(crate) fn longest_wait(project: &ComposeProject, of_images: &ImageHealthchecks) -> Duration {
    let own_wait = |name: &str| {
        let own = &project.services.get(name)?.spec["healthcheck"];
        let check = Healthcheck::new(own, of_images.get(name).unwrap_or(&Value::Null)).ok()??;
        Some(check.time_to_decide())
    };
    let mut starts: BTreeMap<&String, Duration> = BTreeMap::new();
    // Each round follows the chains by one more service.
    for _ in 0..project.services.len() {
        let met_at = |dependency: &ServiceDependency| {
            let wait = own_wait(&dependency.service).filter(|_| dependency.condition == StartCondition::Healthy);
            starts.get(&dependency.service).copied().unwrap_or_default() + wait.unwrap_or_default()
        };
        let start = |name: &str| project.dependencies(name).iter().map(met_at).max().unwrap_or_default();
        let later = BTreeMap::from_iter(project.services.keys().map(|name| (name, start(name))));
        if later == starts {
            break;
        }
        starts = later;
    }
    starts.into_iter().map(|(name, start)| start + own_wait(name).unwrap_or_default()).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_add_up_along_a_chain() {
        let project = crate::compose::tests::project(
            "services:
  app: {depends_on: {db: {condition: service_healthy}, other: {condition: service_started}}}
  db: {healthcheck: {test: ok, interval: 1m, start_period: 20s}}
  other: {healthcheck: {test: ok, interval: 3m30s, retries: 1}}",
        );
        assert_eq!(longest_wait(&project, &ImageHealthchecks::new()).as_secs(), 210);
        let of_images = [("app".to_string(), serde_json::json!({ "Test": ["CMD", "ok"] }))];
        assert_eq!(longest_wait(&project, &of_images.into()).as_secs(), 200 + 90);
    }
}
