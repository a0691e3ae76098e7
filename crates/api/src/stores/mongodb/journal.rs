//! The journal of one server: a copy of its documents, and how they have changed.
//!
//! The command `dbHash` has a digest of each collection, so only those with a new one are read again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bson::raw::CString;
use bson::{RawArrayBuf, RawBson, RawBsonRef, RawDocument, RawDocumentBuf, cstr, rawdoc};
use serde_json::Value;

use super::ADMIN;
use super::client::MongodbClient;
use super::documents::{self, ID, id_of, items, number};
use crate::stores::constraint::{Constraint, ConstraintChange, ConstraintRule, NO_SUCH_CONSTRAINT};
use crate::stores::network::{StoreError, StoreResult};
use crate::stores::sql::{
    JournalBatch, JournalEntry, JournalFuture, NumberCell, RowJournal, Sequences, TablePatch, joined,
};
use crate::stores::tables::{Row, TablePath, TableSchema};

/// `dbHash` knows a time series only by the collection of its buckets.
const BUCKETS_PREFIX: &str = "system.buckets.";
const SERVER_DATABASES: [&str; 3] = [ADMIN, "config", "local"];
/// Each look at the rows hashes them all.
const MAX_MEGABYTES: usize = 64;
/// An open transaction keeps `dbHash` waiting.
const LOCK_TIMEOUT_MS: i32 = 5000;

pub(super) struct MongodbJournal {
    client: MongodbClient,
    /// The id of each is its index.
    collections: Vec<Collection>,
    /// By database and name. Their documents cannot be replaced, so no undo reaches them.
    time_series: BTreeSet<(String, String)>,
    /// What the next `read` returns.
    batch: JournalBatch,
}

struct Collection {
    database: String,
    name: String,
    schema: Arc<TableSchema>,
    /// Empty if it must be read again; `None` once it is dropped.
    digest: Option<String>,
    /// In their natural order.
    documents: Vec<RawDocumentBuf>,
}

impl MongodbJournal {
    pub fn new(client: MongodbClient) -> MongodbJournal {
        MongodbJournal { client, collections: Vec::new(), time_series: BTreeSet::new(), batch: JournalBatch::default() }
    }

    /// Without the server's own.
    async fn databases(&mut self) -> StoreResult<Vec<String>> {
        let listed = self.client.run(ADMIN, rawdoc! { "listDatabases": 1, "nameOnly": true }).await?;
        let names = items(&listed, "databases").filter_map(|database| database.get_str("name").ok());
        Ok(names.filter(|name| !SERVER_DATABASES.contains(name)).map(String::from).collect())
    }

    /// By database and collection. Views and the server's own collections have none.
    async fn digests(&mut self) -> StoreResult<BTreeMap<(String, String), String>> {
        let mut digests = BTreeMap::new();
        for database in &self.databases().await? {
            let hashed = self.client.run(database, rawdoc! { "dbHash": 1, "maxTimeMS": LOCK_TIMEOUT_MS }).await?;
            for (name, digest) in hashed.get_document("collections")?.iter().flatten() {
                let time_series = name.as_str().strip_prefix(BUCKETS_PREFIX);
                self.time_series.extend(time_series.map(|name| (database.clone(), name.into())));
                let name = time_series.unwrap_or(name.as_str());
                if !name.starts_with("system.") {
                    digests.insert((database.into(), name.into()), digest.as_str().unwrap_or_default().into());
                }
            }
        }
        Ok(digests)
    }

    async fn update(&mut self) -> StoreResult<()> {
        let digests = self.digests().await?;
        for collection in self.collections.iter_mut().filter(|it| it.digest.is_some()) {
            if !digests.contains_key(&(collection.database.clone(), collection.name.clone())) {
                self.batch.note_altered_table(&collection.name);
                collection.digest = None;
                collection.documents.clear();
            }
        }
        for ((database, name), digest) in digests {
            let known = self.collections.iter().position(|it| it.database == database && it.name == name);
            let index = match known {
                Some(index) if self.collections[index].digest.as_ref() == Some(&digest) => continue,
                Some(index) => index,
                None => self.add_collection(&database, &name).await?,
            };
            let documents = self.client.list(&database, rawdoc! { "find": name, "batchSize": i32::MAX }).await?;
            self.batch.entries.extend(self.collections[index].replace_documents(documents));
            self.collections[index].digest = Some(digest);
        }
        Ok(())
    }

    /// Returns its index.
    async fn add_collection(&mut self, database: &str, name: &str) -> StoreResult<usize> {
        let indexes = self.client.list(database, rawdoc! { "listIndexes": name }).await?;
        let only_field = |index: &RawDocumentBuf| {
            let is_unique = index.get_bool("unique").unwrap_or(false);
            let fields =
                Vec::from_iter(documents::row(index.get_document("key").ok()?).into_iter().map(|(field, _)| field));
            <[String; 1]>::try_from(fields).ok().filter(|_| is_unique).map(|[field]| field)
        };
        let schema = TableSchema {
            id: self.collections.len() as u64,
            path: TablePath::new(&self.client.endpoint, &[database, name]),
            key: vec![ID.into()],
            references: BTreeMap::new(),
            unique: indexes.iter().filter_map(only_field).collect(),
            is_writable: !self.time_series.contains(&(database.into(), name.into())),
        };
        let (database, name) = (database.into(), name.into());
        self.collections.push(Collection {
            database,
            name,
            schema: schema.into(),
            digest: None,
            documents: Vec::new(),
        });
        Ok(self.collections.len() - 1)
    }

    async fn check_size(&mut self) -> StoreResult<()> {
        let mut bytes = 0.0;
        for database in self.databases().await? {
            let figures = self.client.run(&database, rawdoc! { "dbStats": 1 }).await?;
            bytes += figures.get("dataSize")?.and_then(number).unwrap_or(0.0);
        }
        if bytes > MAX_MEGABYTES as f64 * 1e6 {
            return Err(StoreError::Definite(format!("it has more than {MAX_MEGABYTES} MB; start with less data")));
        }
        Ok(())
    }

    /// With `keeps_places`, a document that stays is replaced, and so keeps its place in the natural order.
    async fn undo(&mut self, patch: &TablePatch<'_>, keeps_places: bool) -> StoreResult<()> {
        let Collection { database, name, documents, digest, .. } = &mut self.collections[patch.table as usize];
        let read =
            |images: &[&str]| images.iter().map(|image| documents::from_image(image)).collect::<StoreResult<Vec<_>>>();
        let (removed, added) = (read(&patch.deletions)?, read(&patch.insertions)?);
        let id_text = |document: &RawDocumentBuf| format!("{:?}", document.get(ID));
        let kept_ids = BTreeSet::from_iter(added.iter().filter(|_| keeps_places).map(id_text));
        let mut deletes = RawArrayBuf::new();
        for document in removed.iter().filter(|document| !kept_ids.contains(&id_text(document))) {
            deletes.push(rawdoc! { "q": { "_id": { "$eq": id_of(document)? } }, "limit": 1 });
        }
        let mut commands =
            Vec::from_iter((!deletes.is_empty()).then(|| rawdoc! { "delete": name.clone(), "deletes": deletes }));
        for document in &added {
            let update = rawdoc! { "q": { "_id": id_of(document)? }, "u": document.clone(), "upsert": true };
            commands.push(rawdoc! { "update": name.clone(), "updates": [update], "bypassDocumentValidation": true });
        }
        for command in commands {
            self.client.run(database, command).await?;
        }
        let removed = BTreeSet::from_iter(removed.iter().map(|it| it.as_bytes()));
        documents.retain(|document| !removed.contains(document.as_bytes()));
        documents.extend(added);
        *digest = Some(String::new());
        Ok(())
    }

    fn find(&self, table: u64, key: &[String]) -> Option<(&Collection, &RawDocument)> {
        let collection = self.collections.get(table as usize)?;
        let mut all = collection.documents.iter();
        Some((collection, all.find(|document| collection.schema.has_key(&documents::row(document), key))?))
    }
}

impl Collection {
    /// An update is a deletion and an insertion with the same key.
    fn replace_documents(&mut self, documents: Vec<RawDocumentBuf>) -> Vec<JournalEntry> {
        let only_in = |ours: &[RawDocumentBuf], theirs: &[RawDocumentBuf]| {
            let theirs = BTreeSet::from_iter(theirs.iter().map(|it| it.as_bytes()));
            Vec::from_iter(
                ours.iter().filter(|it| !theirs.contains(it.as_bytes())).map(|it| Some(documents::version(it))),
            )
        };
        let entry = |old, new| JournalEntry { table: self.schema.clone(), old, new };
        let deleted = only_in(&self.documents, &documents).into_iter().map(|old| entry(old, None));
        let entries =
            deleted.chain(only_in(&documents, &self.documents).into_iter().map(|new| entry(None, new))).collect();
        self.documents = documents;
        entries
    }
}

impl RowJournal for MongodbJournal {
    fn description(&self) -> String {
        format!("MongoDB in {}", self.client.endpoint.service)
    }

    fn tables(&self) -> Vec<Arc<TableSchema>> {
        self.collections.iter().map(|collection| collection.schema.clone()).collect()
    }

    fn install(&mut self) -> JournalFuture<'_, ()> {
        Box::pin(async move {
            self.check_size().await?;
            self.read().await.map(drop)
        })
    }

    fn read(&mut self) -> JournalFuture<'_, JournalBatch> {
        Box::pin(async move { self.update().await.map(|()| std::mem::take(&mut self.batch)) })
    }

    /// No transaction protects it. What the application writes meanwhile is in the next `read`.
    fn apply<'a>(&'a mut self, patches: &'a [TablePatch<'a>]) -> JournalFuture<'a, ()> {
        Box::pin(async move {
            for patch in patches {
                // A unique index refuses two documents that swap their values.
                if self.undo(patch, true).await.is_err() {
                    self.undo(patch, false).await.map_err(|error| StoreError::Indefinite(error.into()))?;
                }
            }
            Ok(())
        })
    }

    fn find_row<'a>(&'a mut self, table: u64, key: &'a [String]) -> JournalFuture<'a, Option<Row>> {
        Box::pin(async move { Ok(self.find(table, key).map(|(_, document)| documents::row(document))) })
    }

    /// The number keeps its type, which a driver may insist on.
    fn set_number<'a>(&'a mut self, table: u64, cell: &'a NumberCell<'a>) -> JournalFuture<'a, ()> {
        Box::pin(async move {
            let (collection, document) =
                self.find(table, cell.key).ok_or(StoreError::Definite("the row is gone".into()))?;
            let value = match document.get(cell.column)? {
                Some(RawBsonRef::Int32(_)) => RawBson::Int32(cell.value as i32),
                Some(RawBsonRef::Double(_)) => RawBson::Double(cell.value as f64),
                _ => RawBson::Int64(cell.value),
            };
            let update =
                rawdoc! { "q": { "_id": id_of(document)? }, "u": { "$set": with_fields([(cell.column, value)])? } };
            let command = rawdoc! { "update": collection.name.clone(), "updates": [update] };
            self.client.run(&collection.database.clone(), command).await.map(drop)
        })
    }

    fn change_constraint<'a>(
        &'a mut self,
        table: u64,
        constraint: &'a Constraint,
        change: ConstraintChange,
    ) -> JournalFuture<'a, String> {
        Box::pin(async move {
            let ConstraintRule::Unique { columns, among } = &constraint.rule else {
                return Err(StoreError::Definite(NO_SUCH_CONSTRAINT.into()));
            };
            let Collection { database, name: collection, .. } = &self.collections[table as usize];
            let name = constraint.name(&columns.join("_"), "unique");
            let command = match change {
                ConstraintChange::Add => {
                    rawdoc! { "createIndexes": collection.clone(), "indexes": [unique_index(&name, columns, among)?] }
                }
                ConstraintChange::Remove => rawdoc! { "dropIndexes": collection.clone(), "index": name },
            };
            self.client.run(database, command).await.map(|_| index_in_shell(collection, columns, among))
        })
    }

    fn sequences(&mut self) -> JournalFuture<'_, Sequences> {
        Box::pin(async { Ok(Sequences::new()) })
    }

    fn set_sequences<'a>(&'a mut self, _: &'a Sequences) -> JournalFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }
}

fn unique_index(name: &str, columns: &[String], among: &[(String, Value)]) -> StoreResult<RawDocumentBuf> {
    let key = with_fields(columns.iter().map(|column| (column.as_str(), RawBson::Int32(1))))?;
    let mut index = rawdoc! { "name": name, "key": key, "unique": true };
    let value = |cell: &Value| match cell {
        Value::Bool(truth) => RawBson::Boolean(*truth),
        Value::String(text) => RawBson::String(text.clone()),
        other => other.as_f64().map_or(RawBson::Null, RawBson::Double),
    };
    if !among.is_empty() {
        index.append(
            cstr!("partialFilterExpression"),
            with_fields(among.iter().map(|(it, cell)| (it.as_str(), value(cell))))?,
        );
    }
    Ok(index)
}

/// The same for `mongosh`.
fn index_in_shell(collection: &str, columns: &[String], among: &[(String, Value)]) -> String {
    let key = joined(columns.iter().map(|column| format!("{}: 1", Value::from(column.as_str()))), ", ");
    let filter = Value::from(Row::from_iter(among.iter().cloned()));
    let partial = if among.is_empty() { String::new() } else { format!(", partialFilterExpression: {filter}") };
    format!("db.getCollection({}).createIndex({{{key}}}, {{unique: true{partial}}})", Value::from(collection))
}

fn with_fields<'a>(fields: impl IntoIterator<Item = (&'a str, RawBson)>) -> StoreResult<RawDocumentBuf> {
    let mut document = RawDocumentBuf::new();
    for (name, value) in fields {
        document.append(CString::try_from(name.to_string())?, value);
    }
    Ok(document)
}
