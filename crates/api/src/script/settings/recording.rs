//! Where a plan has its recording: in the HAR files of `api.har`, or in the text of `api.recording`.

use plan::Table;

use crate::engine::file::recording::RecordingFile;
use crate::recording::analysis::copy::{RecordingCopy, SecretVariable};
use crate::recording::analysis::source::{RecordedFiles, Recording};

#[derive(Clone)]
pub(crate) struct RecordingSource {
    /// Beside a copy, they may be missing.
    har_files: Vec<String>,
    copy: Option<String>,
    /// The hosts in `client.routes`.
    routed_hosts: Vec<String>,
}

/// A recording without its secrets.
pub struct SavedRecording {
    /// The value of `api.recording`.
    pub text: String,
    /// The secrets that its replay needs.
    pub variables: Vec<SecretVariable>,
}

impl RecordingSource {
    pub fn from_plan(api: &Table<'_>, routes: &[Vec<String>]) -> Option<RecordingSource> {
        let routed_hosts = routes.iter().filter_map(|route| route.first().cloned()).collect();
        let har_files: Vec<String> = api.get("har").unwrap_or_default();
        let copy: Option<String> = api.unexpanded().get("recording");
        let originals: Vec<String> = api.get("recorded_from").unwrap_or_default();
        if har_files.is_empty() {
            Some(RecordingSource { har_files: originals, copy: Some(copy?), routed_hosts })
        } else {
            Some(RecordingSource { har_files, copy: None, routed_hosts })
        }
    }

    pub fn read(&self) -> Result<Recording, String> {
        let from_har_files = || Recording::from_files(self.read_har_files()?);
        let Some(text) = &self.copy else { return from_har_files() };
        let copy = RecordingCopy::parse(text)?;
        Recording::from_files(copy.restore(&|name| std::env::var(name).ok(), &|| from_har_files().ok())?)
    }

    pub fn for_saving(&self, learnt: &RecordingFile) -> Result<SavedRecording, String> {
        let copy = match &self.copy {
            Some(text) => RecordingCopy::parse(text)?,
            None => RecordingCopy::new(self.read_har_files()?, learnt),
        };
        Ok(SavedRecording { text: copy.to_text(), variables: copy.variables })
    }

    fn read_har_files(&self) -> Result<RecordedFiles, String> {
        RecordedFiles::read(&self.har_files, &self.routed_hosts)
    }
}
