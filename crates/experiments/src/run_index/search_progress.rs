//! How far a search has come. The search writes that into its `progress.json`, and the site reads it.

use serde::{Deserialize, Serialize};

/// More would not show in a chart.
const MAX_SAMPLES: usize = 200;

/// The state of a search that has not ended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SearchProgress {
    /// Since it began or resumed.
    pub seconds: f64,
    /// Until the end of its phase, which is searching or minimising.
    pub seconds_left: f64,
    /// Whether it is still learning an API.
    pub is_learning: bool,
    /// What its first run is doing, such as building an image; `None` after that run.
    pub first_run_phase: Option<String>,
    /// How far minimising has come, in words; `None` before that.
    pub minimizing: Option<String>,
    /// Its runs over time.
    pub samples: Vec<SearchSample>,
}

/// The counts of a search at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SearchSample {
    /// Since it began or resumed.
    pub seconds: f64,
    /// All runs so far.
    pub runs: usize,
    /// Those that have failed.
    pub failed: usize,
}

impl SearchProgress {
    /// Adds the present counts. A long search keeps its samples evenly spread.
    pub fn add_sample(&mut self, runs: usize, failed: usize) {
        if self.samples.len() >= MAX_SAMPLES {
            let min_gap = 2.0 * self.seconds / MAX_SAMPLES as f64;
            self.samples.dedup_by(|later, earlier| later.seconds - earlier.seconds < min_gap);
        }
        self.samples.push(SearchSample { seconds: self.seconds, runs, failed });
    }

    /// The phase and its time, like `searching, 9:41 left`.
    pub fn describe(&self) -> String {
        let left = SearchProgress::clock(self.seconds_left.ceil());
        match &self.minimizing {
            Some(state) => format!("minimising, at most {left} left: {state}"),
            None if self.is_learning => format!("learning the API, {} so far", SearchProgress::clock(self.seconds)),
            None if self.seconds_left > 0.0 => format!("searching, {left} left"),
            None => "finishing the last run".into(),
        }
    }

    /// Seconds as `9:41` or `1:09:41`.
    pub fn clock(seconds: f64) -> String {
        let seconds = seconds as u64;
        match seconds / 3600 {
            0 => format!("{}:{:02}", seconds / 60, seconds % 60),
            hours => format!("{hours}:{:02}:{:02}", seconds / 60 % 60, seconds % 60),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_search_keeps_few_samples_from_all_its_time() {
        let mut progress = SearchProgress { seconds_left: 4180.5, ..SearchProgress::default() };
        for second in 0..10_000 {
            progress.seconds = second as f64;
            progress.add_sample(second, 0);
        }
        assert!(progress.samples.len() <= MAX_SAMPLES);
        assert_eq!(progress.samples[0].runs, 0);
        assert!(progress.samples.windows(2).all(|pair| pair[1].runs - pair[0].runs < 400));
        assert_eq!(progress.describe(), "searching, 1:09:41 left");
    }
}
