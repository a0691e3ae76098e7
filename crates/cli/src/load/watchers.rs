//! Passes the progress of a load to `assize serve`, to `--metrics` and `--otlp`, and to the charts of the report.

use std::path::Path;

use experiments::run_index::LoadLog;
use history::ErrorKind;
use load::{Control, Tick};
use report::RunResults;
use runner::Event;
use terminal::exit::{CliResult, unwritable};
use url_load::TickSeries;

use super::LoadOptions;
use crate::metrics::MetricsPublisher;

pub struct LoadWatchers {
    pub series: TickSeries,
    metrics: Option<MetricsPublisher>,
    log: Option<LoadLog>,
    has_ticked: bool,
}

impl LoadWatchers {
    pub fn from_options(options: &LoadOptions) -> CliResult<LoadWatchers> {
        let metrics = MetricsPublisher::from_options(options.metrics, options.otlp)?;
        Ok(LoadWatchers { series: TickSeries::default(), metrics, log: None, has_ticked: false })
    }

    /// The control that the load must run under.
    pub fn control(&self) -> Control {
        Control::with_meter(self.metrics.as_ref().map(MetricsPublisher::meter))
    }

    /// Announces a load that is planned to take this long.
    pub fn begin(&mut self, url: &str, seconds: f64, options: &LoadOptions) -> CliResult<()> {
        let usual = Path::new("runs");
        self.log = match &options.runs {
            Some(runs) => Some(LoadLog::create(runs).map_err(|error| unwritable(runs, error))?),
            None if usual.is_dir() => LoadLog::create(usual).ok(),
            None => None,
        };
        self.emit(&Event::Started {
            run: String::new(),
            folder: String::new(),
            plan: plan::secret::redact(&without_queries(url)),
            seed: 0,
            system: String::new(),
            testbed: String::new(),
            nodes: url.split(' ').count(),
            seconds,
        });
        self.emit(&Event::Phase { at: 0.0, phase: "warm-up".into() });
        Ok(())
    }

    pub fn tick(&mut self, tick: &Tick) {
        self.series.add(tick);
        let mut event = runner::tick_event(tick);
        if !self.has_ticked {
            self.has_ticked = true;
            self.emit(&Event::Phase { at: event.at, phase: event.phase.clone() });
        }
        // As in the report, an error status counts as `fail`.
        let error_statuses = event.errors.get(&ErrorKind::Unexpected.to_string()).copied().unwrap_or(0).min(event.ok);
        event.ok -= error_statuses;
        event.fail += error_statuses;
        self.emit(&Event::Tick(event));
    }

    /// Gives the site the verdict and the report.
    pub fn finish(&mut self, results: &RunResults) {
        let Some(log) = self.log.take() else { return };
        let mut results = results.clone();
        results.info.name = without_queries(&results.info.name);
        results.breakdown.servers.iter_mut().for_each(|server| server.name = without_queries(&server.name));
        if let Err(error) = log.finish(results) {
            eprintln!("warning: `assize serve` has no report of this load: {error}");
        }
    }

    fn emit(&mut self, event: &Event) {
        self.metrics.iter().for_each(|metrics| metrics.observe(event));
        if let Some(log) = &mut self.log
            && let Err(error) = log.push(event)
        {
            eprintln!("warning: `assize serve` shows no more of this load: {error}");
            self.log = None;
        }
    }
}

/// A query may have a token that is not known as a secret.
fn without_queries(urls: &str) -> String {
    Vec::from_iter(urls.split(' ').filter_map(|url| url.split('?').next())).join(" ")
}
