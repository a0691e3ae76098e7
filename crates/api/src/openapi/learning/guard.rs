//! The last guard of a shared system: after each new kind of write, the objects that were there before
//! must be as they were.

use serde_json::Value;

use crate::engine::abort::ApiResult;
use crate::engine::file::template::RequestTemplate;
use crate::engine::judging::existing::{self, ExistingChange};
use crate::engine::judging::lists::entries;
use crate::openapi::sending::client::ApiClient;

/// Each is read again after every kind of write.
const MAX_LISTS: usize = 30;

/// The first pages of the lists that had entries.
#[derive(Default)]
pub(super) struct ExistingObjects {
    lists: Vec<WatchedList>,
}

struct WatchedList {
    request: RequestTemplate,
    entries: Vec<Value>,
    /// The fields that have changed without any write.
    unstable: Vec<String>,
}

impl ExistingObjects {
    pub async fn read(client: &mut ApiClient, lists: Vec<RequestTemplate>) -> ApiResult<ExistingObjects> {
        let mut existing = ExistingObjects::default();
        for request in lists {
            let Some(first) = read(client, &request).await?.filter(|entries| !entries.is_empty()) else { continue };
            let Some(entries) = read(client, &request).await? else { continue };
            let unstable = existing::changes(&first, &entries, None).into_iter().map(|change| change.field).collect();
            existing.lists.push(WatchedList { request, entries, unstable });
            if existing.lists.len() == MAX_LISTS {
                break;
            }
        }
        Ok(existing)
    }

    pub fn pages(&self) -> Vec<Vec<Value>> {
        self.lists.iter().map(|list| list.entries.clone()).collect()
    }

    /// Describes the first change. The run's own objects must have been removed.
    pub async fn first_change(&self, client: &mut ApiClient) -> ApiResult<Option<String>> {
        for list in &self.lists {
            let Some(now) = read(client, &list.request).await? else { continue };
            let changes = existing::changes(&list.entries, &now, client.user_name(""));
            if let Some(change) = changes.iter().find(|change| !list.unstable.contains(&change.field)) {
                return Ok(Some(describe(&list.request, change)));
            }
        }
        Ok(None)
    }
}

async fn read(client: &mut ApiClient, list: &RequestTemplate) -> ApiResult<Option<Vec<Value>>> {
    let response = client.send("list what was there", list).await?;
    Ok(entries(&response.json).filter(|_| response.is_success()).cloned())
}

fn describe(list: &RequestTemplate, ExistingChange { object, field, before, after }: &ExistingChange) -> String {
    let object = format!("the object with {object} in `{}`", list.endpoint());
    if field.is_empty() {
        format!("{object} is gone")
    } else {
        format!("`{field}` of {object} was {before}, and is {after}")
    }
}
