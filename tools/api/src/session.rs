//! The parts of one run's script. A function takes the whole session only if it sends requests for the
//! objects of a trial.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use base::Rng;
use runner::folder::Folder;
use runner::{HookContext, ScriptInput, ScriptStage};

use crate::file::ApiFile;
use crate::judging::model::SerialModel;
use crate::observing::rows::RowJournal;
use crate::output::record::ApiRecord;
use crate::output::suspect::ApiSuspect;
use crate::sending::channel::{RequestChannel, Sent};
use crate::sending::client::ApiClient;
use crate::sending::objects::CreatedObjects;
use crate::sending::removal;
use crate::settings::ApiSettings;

pub(crate) struct ApiSession {
    pub channel: RequestChannel,
    pub settings: ApiSettings,
    pub client: ApiClient,
    pub api: ApiFile,
    pub objects: CreatedObjects,
    pub rows: RowJournal,
    pub record: ApiRecord,
    pub rng: Rng,
    pub recovery_timeout: Duration,
    /// Whether this is `assize try`.
    pub is_trial: bool,
    /// For each list of all objects, the most entries that a response has had.
    pub longest_lists: BTreeMap<String, usize>,
    /// The fields that have differed in one of many equal serial runs.
    pub random_fields: BTreeSet<String>,
    /// The bugs that trials of a recording have shown so far.
    pub examined_bugs: Vec<ApiSuspect>,
    pub folder: Folder,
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
        ApiSession {
            client: ApiClient::new(channel.clone(), settings.clone(), init_output, account_seeds),
            channel,
            settings,
            api: ApiFile::default(),
            objects: CreatedObjects::new(random("objects")),
            rows: RowJournal::default(),
            record: ApiRecord::default(),
            rng: input.seed.derive("api").rng(),
            recovery_timeout: input.recovery_timeout,
            is_trial: input.is_trial,
            longest_lists: BTreeMap::new(),
            random_fields: BTreeSet::new(),
            examined_bugs: Vec::new(),
            folder: input.folder.clone(),
        }
    }

    pub async fn enter(&mut self, stage: ScriptStage) {
        self.save_record();
        self.client.is_under_faults = stage == ScriptStage::Load && !self.settings.names_operations();
        self.channel.enter(stage).await;
    }

    /// A model without runs, and with all masks so far.
    pub fn new_model(&self) -> SerialModel {
        SerialModel::new(&self.api, &self.random_fields)
    }

    pub fn count_trial(&mut self) {
        self.channel.count_comparison();
        self.record.trials += 1;
    }

    pub async fn in_hook<T: Send + 'static>(
        &mut self,
        job: impl FnOnce(&mut HookContext<'_>) -> T + Send + 'static,
    ) -> Sent<T> {
        self.settings.hook.run(&self.channel, job).await
    }

    /// How long a state must stay wrong. A fault may have delayed a background job.
    pub fn settle_after_faults(&self) -> Duration {
        let settle = self.settings.settle;
        if self.settings.is_attached { settle } else { settle.max(self.recovery_timeout) }
    }

    pub async fn remove_objects(&mut self) {
        // If the stage is over, the clean-up finds the rest.
        let _ = removal::remove_all(self).await;
    }

    pub fn save_record(&mut self) {
        if self.settings.is_attached {
            self.record.left_behind = self.objects.remaining();
            self.record.left_behind.extend(self.client.signed_up.iter().map(|name| format!("the account `{name}`")));
        }
        self.write(ApiRecord::FILE, &serde_json::to_string(&self.record).expect("plain data"));
    }

    /// Writes a file of the run folder.
    pub fn write(&self, name: &str, text: &str) {
        if let Err(error) = self.folder.write(name, text.as_bytes()) {
            self.channel.fail(error.to_string());
        }
    }
}
