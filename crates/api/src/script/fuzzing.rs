//! Gives a fuzzer the parsers of recordings and of their responses.

use base::Time;

use crate::engine::file::ApiFile;
use crate::engine::file::recording::RecordingFile;
use crate::engine::judging::pages;
use crate::engine::trials::schedule::FirstTrial;
use crate::recording::analysis::browsers::Browsers;
use crate::recording::analysis::copy::RecordingCopy;
use crate::recording::analysis::source::{RecordedFiles, Recording};
use crate::recording::analysis::{mismatch, polling, second_user};

/// Reads a text as an API file, as a trial, as a saved recording, and as a HAR file whose steps each get the next
/// one's response.
pub fn replay_offline(text: &str) {
    drop(RecordingFile::parse("api.toml", text).map(|file| file.to_toml()));
    drop(FirstTrial::from_json(text));
    let files = Vec::from_iter(import::read_recording(text));
    let recorded = RecordedFiles { files: files.clone(), left_out: Default::default() };
    for saved in [text, &RecordingCopy::new(recorded, &RecordingFile::default()).to_text()] {
        let restored = RecordingCopy::parse(saved).and_then(|copy| copy.restore(&|name| Some(name.into()), &|| None));
        drop(restored.and_then(Recording::from_files));
    }
    let recording = Recording::from_exchanges(files);
    drop(polling::awaited_responses(&recording));
    drop(recording.steps_of_login_service());
    let mut browsers = Browsers::new(&recording);
    for (index, (step, next)) in recording.steps.iter().zip(recording.steps.iter().cycle().skip(1)).enumerate() {
        assert_eq!(step.request.with_values(&mut |_, _| None), step.request);
        let fields = Vec::from_iter(step.request.values().into_iter().map(|(context, _)| context.name));
        second_user::invented_values(&recording, index, &fields)
            .iter()
            .for_each(|it| assert_ne!(it.text, it.typed.text));
        browsers.fill(step, None, Time::ZERO);
        browsers.learn(index, step, &next.response);
        pages::has_same_outcome(&next.response, &step.response);
        pages::reading("", &step.response);
        mismatch::describe(&next.response, &step.response);
    }
}

/// Reads the file of the workload `api`, writes it again, and fills the placeholders of its requests.
pub fn fill_api_file(text: &str) {
    let Ok(file) = ApiFile::parse("api.toml", text) else { return };
    drop(file.to_toml());
    for operation in file.usable_operations() {
        drop(operation.request.fill(&|name| Some(name.into())));
    }
}
