//! The files of one place: a folder of the controller, of another host, or in a bucket.

mod shell;

pub(crate) use shell::receive;

use super::Catalog;
use crate::workspace::during;
use common::boxed;
use common::error::line;
use etcd::snapshot::{SnapshotStore, manifest};
use hosts::fleet::{TaskError, blocking};
use hosts::host::{Connection, Script};
use model::inventory::{Become, Host, Place};
use report::count;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use storage::{Bucket, StorageError};
use tokio::sync::{Mutex, mpsc};

/// The pauses before further attempts of a transfer, in seconds. A server has a minute to restart.
const RETRIES: [u64; 7] = [1, 2, 4, 8, 15, 15, 15];

pub(crate) struct Store<'a> {
    pub(super) catalog: Catalog<'a>,
    pub place: Place,
    /// Whether [`Store::put`] may keep the file itself instead of a copy.
    pub may_link: bool,
    access: RefCell<Option<Access>>,
    /// The most bytes of one file that were sent.
    sent: Arc<AtomicU64>,
    /// The failures after which a bucket repeats a request by itself.
    retries: (mpsc::UnboundedSender<String>, Mutex<mpsc::UnboundedReceiver<String>>),
}

#[derive(Clone)]
enum Access {
    Folder(SnapshotStore),
    Shell(Connection, String),
    S3(Rc<Bucket>),
}

impl<'a> Store<'a> {
    pub(super) fn new(catalog: Catalog<'a>, place: &Place) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self {
            catalog,
            place: place.clone(),
            may_link: false,
            access: RefCell::default(),
            sent: Arc::default(),
            retries: (sender, receiver.into()),
        }
    }

    async fn access(&self) -> Result<Access, TaskError> {
        if let Some(access) = &*self.access.borrow() {
            return Ok(access.clone());
        }
        let Catalog { inventory, facts_cache, connector, .. } = self.catalog;
        let access = match self.place.clone() {
            Place::Folder(path) => Access::Folder(SnapshotStore::new(path)),
            Place::Member { host, folder } => {
                let found = inventory.hosts.iter().find(|other| other.name == host);
                Access::Shell(facts_cache.at(found.ok_or(TaskError::Unobserved { host })?).connection().await?, folder)
            }
            Place::Ssh { target, folder } => {
                // A connection uses nothing else of a host.
                let (name, r#become) = (target.name.clone(), Some(Become::No));
                let host = Host { name, ssh: *target, r#become, ..inventory.hosts[0].clone() };
                Access::Shell(Connection::open(connector, &host, None).await?, folder)
            }
            Place::S3(settings) => {
                let retries = self.retries.0.clone();
                Access::S3(Rc::new(run_on_blocking_thread(move || Bucket::new(&settings, retries)).await?))
            }
        };
        Ok(self.access.borrow_mut().insert(access).clone())
    }

    /// Does something at the place, and again after each of the pauses if the place is out of reach.
    async fn attempt<T>(
        &self,
        what: &str,
        pauses: &[u64],
        work: impl AsyncFn(Access) -> Result<T, TaskError>,
    ) -> Result<T, TaskError> {
        let mut pauses = pauses.iter();
        loop {
            let result = tokio::select! {
                biased;
                never = self.tell_of_retry(what) => match never {},
                result = async { work(self.access().await?).await } => result,
            };
            let error = match result {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            let pause = pauses.next().filter(|_| error.is_out_of_reach());
            let error = during(format_args!("cannot {what} `{}`", self.place), &error);
            let Some(pause) = pause else { return Err(error) };
            self.catalog.workspace.notifier.warn(format!("{}; trying again in {pause} s", line(&error)));
            self.access.take();
            tokio::time::sleep(Duration::from_secs(*pause)).await;
        }
    }

    /// Warns of the first request that is repeated from now on, and never ends.
    async fn tell_of_retry(&self, what: &str) -> Infallible {
        let mut retries = self.retries.1.lock().await;
        while retries.try_recv().is_ok() {}
        if let Some(why) = retries.recv().await {
            self.catalog.workspace.notifier.warn(format!("cannot {what} `{}`: {why}; trying again", self.place));
        }
        std::future::pending().await
    }

    /// The names of the files, with their sizes in bytes. A bucket lists only those with this beginning.
    #[boxed(?Send)]
    pub async fn list(&self, beginning: &str) -> Result<BTreeMap<String, u64>, TaskError> {
        self.attempt("list", &[], async |access| list(access, beginning).await).await
    }

    /// Lists the files with this beginning, and reads a byte of the last. A bucket tests the right to read also without a file.
    #[boxed(?Send)]
    pub async fn try_reading(&self, beginning: &str) -> Result<(), TaskError> {
        let last = self.list(beginning).await?.into_keys().rfind(|name| name.starts_with(beginning));
        self.attempt("read from", &[], async |access| match (access, &last) {
            (Access::S3(bucket), _) => match bucket.get(last.as_deref().unwrap_or(beginning), 1, &mut Vec::new()).await
            {
                Err(StorageError::Status { status: 404, .. }) => Ok(()),
                read => Ok(read?),
            },
            (Access::Shell(connection, folder), Some(name)) => {
                let text = format!("head -c 1 {} >/dev/null\n", common::shell::quote(&format!("{folder}/{name}")));
                Ok(connection.run(Script::read_only("read a backup", &text)).await.map(drop)?)
            }
            _ => Ok(()),
        })
        .await
    }

    /// The contents of manifests, in the same order. One that cannot be read is empty, and does not hide the others.
    /// `sizes` is the listing that has the names.
    #[boxed(?Send)]
    pub async fn read<'n>(
        &self,
        names: &'n [String],
        sizes: &'n BTreeMap<String, u64>,
    ) -> Result<Vec<Vec<u8>>, TaskError> {
        let read = self.attempt("read from", &RETRIES, async |access| {
            let names = names.to_vec();
            match access {
                Access::Folder(folder) => {
                    let head = move |name: &String| Ok(folder.head(name, manifest::MAX_SIZE)?);
                    run_on_blocking_thread(move || Ok(names.iter().map(head).collect())).await
                }
                Access::Shell(connection, folder) => shell::read_manifests(&connection, &folder, &names, sizes).await,
                Access::S3(bucket) => Ok(bucket.heads(&names, manifest::MAX_SIZE).await?),
            }
        });
        let heads: Vec<Result<Vec<u8>, StorageError>> = read.await?;
        let mut failures = names.iter().zip(&heads).filter_map(|(name, head)| Some((name, head.as_ref().err()?)));
        if let Some((name, error)) = failures.next() {
            let more = match failures.count() {
                0 => String::new(),
                more => format!(" and {}", count(more, "other manifest")),
            };
            self.catalog.workspace.notifier.warn(format!("cannot read `{}/{name}`{more}: {}", self.place, line(error)));
        }
        Ok(heads.into_iter().map(Result::unwrap_or_default).collect())
    }

    /// Copies a file of this size to the controller.
    #[boxed(?Send)]
    pub async fn get(&self, name: &str, size: u64, to: &Path) -> Result<(), TaskError> {
        self.attempt("download from", &RETRIES, async |access| {
            let (name, to) = (name.to_owned(), to.to_owned());
            match access {
                Access::Folder(folder) => {
                    run_on_blocking_thread(move || Ok(std::fs::copy(folder.path(&name), to).map(drop)?)).await
                }
                Access::Shell(connection, folder) => shell::get(&connection, &folder, &name, size, &to).await,
                Access::S3(bucket) => {
                    let mut file = tokio::fs::File::create(to).await.map_err(StorageError::Io)?;
                    Ok(bucket.get(&name, size, &mut file).await?)
                }
            }
        })
        .await
    }

    /// Stores a file with this size and SHA-256. It appears completely or not at all.
    #[boxed(?Send)]
    pub async fn put(&self, name: &str, from: &Path, (size, sha256): &(u64, String)) -> Result<(), TaskError> {
        self.attempt("write to", &RETRIES, async |access| {
            let (file, from, sent) = (name.to_owned(), from.to_owned(), self.sent.clone());
            let progress = move |bytes| _ = sent.fetch_max(bytes, Ordering::Relaxed);
            match access.clone() {
                Access::Folder(folder) => {
                    let (may_link, size) = (self.may_link, *size);
                    let store = move || {
                        if may_link && folder.link(&file, &from)? {
                            progress(size);
                        } else {
                            folder.copy(&file, &from, progress)?;
                        }
                        Ok(())
                    };
                    run_on_blocking_thread(store).await?
                }
                Access::Shell(connection, folder) => {
                    shell::put(&connection, &folder, name, sha256, &from, Arc::new(progress)).await?
                }
                Access::S3(bucket) => bucket.put(&file, &from, &progress).await?,
            }
            let stored = list(access, name).await?.remove(name).unwrap_or_default();
            let reason = format!("only {stored} of {size} bytes arrived");
            if stored == *size { Ok(()) } else { Err(TaskError::BadBackup { name: name.to_owned(), reason }) }
        })
        .await
    }

    /// How far [`Store::put`] has come with its largest file.
    pub fn bytes_sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    #[boxed(?Send)]
    pub async fn delete(&self, name: &str) -> Result<(), TaskError> {
        self.attempt(&format!("delete `{name}` from"), &[], async |access| {
            let name = name.to_owned();
            match access {
                Access::Folder(folder) => run_on_blocking_thread(move || Ok(folder.delete(&name)?)).await,
                Access::Shell(connection, folder) => shell::delete(&connection, &folder, &name).await,
                Access::S3(bucket) => Ok(bucket.delete(&name).await?),
            }
        })
        .await
    }
}

async fn list(access: Access, beginning: &str) -> Result<BTreeMap<String, u64>, TaskError> {
    match access {
        Access::Folder(folder) => run_on_blocking_thread(move || Ok(folder.files()?)).await,
        Access::Shell(connection, folder) => shell::list(&connection, &folder).await,
        Access::S3(bucket) => Ok(bucket.list(beginning).await?),
    }
}

pub(crate) async fn run_on_blocking_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> Result<T, TaskError> {
    Ok(blocking(work).await??)
}
