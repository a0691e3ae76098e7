//! Sends the requests of an API file.
//!
//! - `objects`: creates the fresh objects that an operation needs. `removal` removes them.
//! - `rows`: what the database has of them, where no read shows it.
//! - `client`: adds the login, and retries after a 401 or a 429. `account` and `token_command` log in.

pub(crate) mod account;
pub(crate) mod client;
pub(crate) mod objects;
pub(crate) mod removal;
pub(crate) mod rows;
mod token_command;

use std::collections::BTreeSet;

use self::client::ApiClient;
use self::objects::CreatedObjects;
use self::rows::RowJournal;
use crate::engine::channel::RequestChannel;
use crate::engine::channel::calls::ServiceCalls;
use crate::engine::file::ApiFile;
use crate::engine::judging::model::SerialModel;
use crate::results::record::{OperationResults, RecordFile};

/// An application, as far as its API file describes it, with the objects that the run has created there.
pub(crate) struct TestedApp {
    pub api: ApiFile,
    pub client: ApiClient,
    pub objects: CreatedObjects,
    pub channel: RequestChannel,
    pub calls: ServiceCalls,
    /// What the record does not have yet.
    pub results: OperationResults,
    /// The fields that have differed in one of many equal serial runs.
    pub random_fields: BTreeSet<String>,
    rows: RowJournal,
    record_file: RecordFile,
}

impl TestedApp {
    pub fn new(channel: RequestChannel, client: ApiClient, objects: CreatedObjects, record_file: RecordFile) -> Self {
        TestedApp {
            api: ApiFile::default(),
            calls: ServiceCalls::new(client.settings.hook.clone(), channel.clone()),
            client,
            objects,
            channel,
            results: OperationResults::default(),
            random_fields: BTreeSet::new(),
            rows: RowJournal::default(),
            record_file,
        }
    }

    /// The fields that are not compared.
    pub fn masks(&self) -> BTreeSet<String> {
        SerialModel::new(&self.api, &self.random_fields).masks
    }

    pub async fn remove_objects(&mut self) {
        // If the stage is over, the clean-up finds the rest.
        let _ = removal::remove_all(self).await;
    }

    /// What would stay on a server that outlives the run, if the run were killed now.
    pub fn left_behind(&self) -> BTreeSet<String> {
        if !self.client.settings.is_attached {
            return BTreeSet::new();
        }
        let accounts = self.client.signed_up.iter().map(|name| format!("the account `{name}`"));
        self.objects.remaining().into_iter().chain(accounts).collect()
    }

    fn save_left_behind(&self) {
        if self.client.settings.is_attached {
            self.record_file.save_left_behind(&self.left_behind());
        }
    }
}
