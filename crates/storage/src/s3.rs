//! A folder in an S3 bucket.

use crate::credentials::{Credentials, load_credentials};
use crate::error::StorageError;
use crate::profiles::variable;
use crate::settings::first_region;
use crate::transport::{AT_ONCE, Transport, cause};
use common::storage::{BucketSettings, DEFAULT_REGION, Login};
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::multipart::MultipartStore as _;
use object_store::path::Path as Object;
use object_store::{BackoffConfig, MultipartId, ObjectStoreExt as _, PutPayload, RetryConfig};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc::UnboundedSender;

/// Each request is repeated three times within a few seconds. The time limit includes the first attempt, which a slow link makes long.
const RETRIES: RetryConfig = RetryConfig {
    backoff: BackoffConfig { init_backoff: Duration::from_millis(250), max_backoff: Duration::from_secs(2), base: 3.0 },
    max_retries: 3,
    retry_timeout: Duration::from_secs(600),
};
/// The maximum number of parts of an upload.
const MAX_PARTS: u64 = 10_000;

/// A folder in a bucket. If a method fails although it has repeated a request, [`StorageError::is_temporary`] says whether a later
/// call can help.
pub struct Bucket {
    settings: BucketSettings,
    builder: AmazonS3Builder,
    transport: Transport,
    store: RefCell<AmazonS3>,
    /// Whether the settings have the region, or the server has accepted one.
    has_region: Cell<bool>,
}

fn in_region(
    settings: &BucketSettings,
    builder: &AmazonS3Builder,
    mut transport: Transport,
) -> Result<AmazonS3, StorageError> {
    let builder = builder.clone().with_endpoint(settings.bucket_url(&transport.region)?).with_region(&transport.region);
    let build = |builder: AmazonS3Builder| builder.build().map_err(|error| StorageError::Settings(error.to_string()));
    let credentials = build(builder.clone().with_http_connector(transport.clone()))?.credentials().clone();
    transport.credentials = Some(credentials.clone());
    build(builder.with_credentials(credentials).with_http_connector(transport))
}

impl Bucket {
    /// Reads the credentials. Does not connect yet. `retries` gets the failures after which a request is repeated.
    pub fn new(settings: &BucketSettings, retries: UnboundedSender<String>) -> Result<Self, StorageError> {
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(&settings.name)
            // The endpoint has the bucket's name already.
            .with_virtual_hosted_style_request(true)
            .with_disable_bulk_delete(true)
            .with_retry(RETRIES);
        match &settings.credentials {
            Login::Keys(keys) => {
                let Credentials { key, secret, token } = load_credentials(keys)?;
                builder = builder.with_access_key_id(key.as_str()).with_secret_access_key(secret.as_str());
                builder = token.into_iter().fold(builder, |builder, token| builder.with_token(token.as_str()));
            }
            // Without keys, the library asks the metadata service.
            Login::InstanceRole => {
                if let Some(url) = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
                    builder = builder.with_metadata_endpoint(url.trim_end_matches('/'));
                }
            }
        }
        let transport = Transport::new(settings.ca.as_deref(), first_region(settings), retries)?;
        let store = in_region(settings, &builder, transport.clone())?.into();
        Ok(Self { settings: settings.clone(), builder, transport, store, has_region: settings.region.is_some().into() })
    }

    /// The names of the files that begin with a text, with their sizes in bytes.
    pub async fn list(&self, beginning: &str) -> Result<BTreeMap<String, u64>, StorageError> {
        let (mut files, mut page_token) = (BTreeMap::new(), None);
        let prefix = format!("{}{beginning}", self.settings.prefix);
        loop {
            let options = PaginatedListOptions { page_token, delimiter: Some("/".into()), ..Default::default() };
            let page = self.call(async |store| store.list_paginated(Some(&prefix), options.clone()).await).await?;
            for object in page.result.objects {
                let name = object.location.as_ref().strip_prefix(&self.settings.prefix);
                files.extend(name.filter(|name| !name.contains('/')).map(|name| (name.to_owned(), object.size)));
            }
            page_token = page.page_token.filter(|token| !token.is_empty());
            if page_token.is_none() {
                return Ok(files);
            }
        }
    }

    /// Downloads at most `limit` bytes of a file.
    pub async fn get(&self, name: &str, limit: u64, to: &mut (impl AsyncWrite + Unpin)) -> Result<(), StorageError> {
        let object = self.object(name)?;
        let mut chunks = self.call(async |store| store.get(&object).await).await?.into_stream();
        let mut left = usize::try_from(limit).unwrap_or(usize::MAX);
        while left > 0
            && let Some(mut chunk) = chunks.try_next().await.map_err(cause)?
        {
            chunk.truncate(left);
            left -= chunk.len();
            to.write_all(&chunk).await?;
        }
        Ok(to.flush().await?)
    }

    /// The first bytes of each file, or why the server refuses to send it.
    ///
    /// # Errors
    /// A temporary failure, which says nothing about a file.
    pub async fn heads(
        &self,
        names: &[String],
        limit: u64,
    ) -> Result<Vec<Result<Vec<u8>, StorageError>>, StorageError> {
        let head = async |name: &String| {
            let mut bytes = Vec::new();
            match self.get(name, limit, &mut bytes).await {
                Err(error) if error.is_temporary() => Err(error),
                read => Ok(read.map(|()| bytes)),
            }
        };
        futures::stream::iter(names).map(head).buffered(AT_ONCE).try_collect().await
    }

    /// Uploads a file, in parts if it is large. `progress` receives the number of bytes sent.
    pub async fn put(&self, name: &str, from: &Path, progress: &dyn Fn(u64)) -> Result<(), StorageError> {
        let (object, mut file) = (self.object(name)?, File::open(from).await?);
        let size = file.metadata().await?.len();
        if size <= self.settings.part_size() {
            let whole = next_part(&mut file, size).await?;
            return self.call(async |store| store.put(&object, whole.clone()).await).await.map(drop);
        }
        let upload = self.call(async |store| store.create_multipart(&object).await).await?;
        let part_size = self.settings.part_size().max(size.div_ceil(MAX_PARTS));
        let sent = self.put_parts(&object, &upload, &mut file, part_size, progress).await;
        if sent.is_err() {
            // Parts cost money. If the server is gone, only a lifecycle rule of the bucket deletes them.
            let _ = self.call(async |store| store.abort_multipart(&object, &upload).await).await;
        }
        sent
    }

    async fn put_parts(
        &self,
        object: &Object,
        upload: &MultipartId,
        file: &mut File,
        part_size: u64,
        progress: &dyn Fn(u64),
    ) -> Result<(), StorageError> {
        let mut parts = Vec::new();
        loop {
            let (part, index) = (next_part(file, part_size).await?, parts.len());
            if part.content_length() == 0 {
                let complete = async |store: AmazonS3| store.complete_multipart(object, upload, parts.clone()).await;
                return self.call(complete).await.map(drop);
            }
            parts.push(self.call(async |store| store.put_part(object, upload, index, part.clone()).await).await?);
            progress(index as u64 * part_size + part.content_length() as u64);
        }
    }

    pub async fn delete(&self, name: &str) -> Result<(), StorageError> {
        let object = self.object(name)?;
        match self.call(async |store| store.delete(&object).await).await {
            Err(StorageError::Status { status: 404, .. }) => Ok(()),
            deleted => deleted,
        }
    }

    fn object(&self, name: &str) -> Result<Object, StorageError> {
        Object::parse(format!("{}{name}", self.settings.prefix))
            .map_err(|_| StorageError::Settings("that is no valid name for a file in a bucket".to_owned()))
    }

    /// Sends a request. Unless the settings have a region, it looks for that of the bucket.
    async fn call<T>(&self, request: impl AsyncFn(AmazonS3) -> object_store::Result<T>) -> Result<T, StorageError> {
        let (store, is_settled) = (self.store.borrow().clone(), self.has_region.get());
        let answer = request(store).await.map_err(cause);
        // The region of the environment may be meant for AWS, and not for this server.
        let may_be_foreign = self.settings.endpoint.is_some() && self.transport.region != DEFAULT_REGION;
        let region = match &answer {
            Err(StorageError::WrongRegion(region)) if !is_settled => region.clone(),
            Err(StorageError::Status { status: 400 | 403, .. }) if !is_settled && may_be_foreign => {
                DEFAULT_REGION.to_owned()
            }
            _ => {
                self.has_region.set(self.has_region.get() || answer.is_ok());
                return answer;
            }
        };
        let mut transport = self.transport.clone();
        transport.region = region;
        let store = in_region(&self.settings, &self.builder, transport)?;
        let answer = request(store.clone()).await.map_err(cause)?;
        self.store.replace(store);
        self.has_region.set(true);
        Ok(answer)
    }
}

async fn next_part(file: &mut File, size: u64) -> std::io::Result<PutPayload> {
    let mut part = Vec::with_capacity(usize::try_from(size).unwrap_or_default());
    file.take(size).read_to_end(&mut part).await?;
    Ok(part.into())
}
