//! The parts of one run's script. Only a function that both sends requests and records results takes
//! the whole session.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use base::Rng;
use history::Datum;
use runner::{ScriptInput, ScriptStage};

use crate::engine::channel::RequestChannel;
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::client::ApiClient;
use crate::openapi::sending::objects::CreatedObjects;
use crate::results::output::findings::Counterexample;
use crate::results::record::{ApiRecord, RecordFile};
use crate::script::settings::ApiSettings;

pub(crate) struct ApiSession {
    pub channel: RequestChannel,
    pub settings: ApiSettings,
    pub app: TestedApp,
    pub record: ApiRecord,
    pub files: RecordFile,
    /// How many requests had been sent when the learnt API was last saved.
    pub requests_at_save: u64,
    pub rng: Rng,
    pub recovery_timeout: Duration,
    /// Whether this is `assize try`.
    pub is_trial: bool,
}

impl ApiSession {
    pub fn new(channel: RequestChannel, settings: ApiSettings, input: &ScriptInput<'_>) -> ApiSession {
        // A server that outlives the run may have seen its seed before.
        let is_attached = settings.is_attached;
        let random =
            |part: &str| if is_attached { RandomState::new().hash_one(part) } else { input.seed.derive(part).0 };
        let new_account_seeds = || ["names", "passwords"].map(random);
        // There, all runs of a search share one account.
        let account_seeds =
            if is_attached { sut::memo::remember("API accounts", new_account_seeds) } else { new_account_seeds() };
        let init_output = input.system.info().init_output.clone();
        let client = ApiClient::new(channel.clone(), settings.clone(), init_output, account_seeds);
        let files = RecordFile::new(input.folder.clone(), channel.clone());
        ApiSession {
            app: TestedApp::new(channel.clone(), client, CreatedObjects::new(random("objects")), files.clone()),
            channel,
            settings,
            record: ApiRecord::default(),
            files,
            requests_at_save: 0,
            rng: input.seed.derive("api").rng(),
            recovery_timeout: input.recovery_timeout,
            is_trial: input.is_trial,
        }
    }

    pub async fn enter(&mut self, stage: ScriptStage) {
        self.save_record();
        self.app.client.is_under_faults = stage == ScriptStage::Load && !self.settings.names_operations();
        self.channel.enter(stage).await;
    }

    /// How long a state must stay wrong. A fault may have delayed a background job.
    pub fn settle_after_faults(&self) -> Duration {
        let settle = self.settings.settle;
        if self.settings.is_attached { settle } else { settle.max(self.recovery_timeout) }
    }

    /// The record, with what the application has shown since the last call.
    pub fn updated_record(&mut self) -> &mut ApiRecord {
        self.record.add_results(&mut self.app.results);
        self.record.left_behind = self.app.left_behind();
        &mut self.record
    }

    pub fn save_record(&mut self) {
        let record = self.updated_record().clone();
        self.files.save(&record);
    }

    /// Stores a finding with its evidence, unless its bug is known.
    pub fn add_finding(&mut self, counterexample: Counterexample) {
        if self.record.findings.iter().any(|known| known.location == counterexample.finding.location) {
            return;
        }
        let number = self.record.findings.len() + 1;
        let evidence = serde_json::to_string_pretty(&counterexample.evidence).expect("plain data");
        self.files.write(&format!("observations-{number}.json"), &evidence);
        let script_file = format!("reproduce-{number}.py");
        if let Some(script) = &counterexample.finding.script {
            self.files.write(&script_file, script);
        }
        let violation: Datum = counterexample.for_history(&script_file);
        self.channel.add_violation(violation);
        self.record.findings.push(counterexample.finding);
        self.save_record();
    }
}
