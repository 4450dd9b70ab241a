//! A folder in an S3 bucket. `rusty-s3` signs the requests, and `ureq` sends them.

use crate::credentials::{Credentials, SecretSource};
use crate::error::StorageError;
use data_encoding::BASE64;
use md5::{Digest as _, Md5};
use rusty_s3::actions::{CreateMultipartUpload, ListObjectsV2};
use rusty_s3::{S3Action, UrlStyle};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Read as _, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;
use ureq::http::{Request, Response};
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};
use ureq::{Agent, Body};

/// The size of each part of an upload, in bytes. S3 allows 10,000 parts of at least 5 MiB.
const PART: u64 = 16 << 20;
/// How long a signature is valid.
const SIGNED_FOR: Duration = Duration::from_secs(900);
/// The time limit for connecting, and for each read and write.
const LIMIT: Option<Duration> = Some(Duration::from_secs(30));

/// Where a bucket is, and how to log in.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BucketSettings {
    pub name: String,
    /// The beginning of all object names: empty, or with a slash at its end.
    pub prefix: String,
    /// The server's URL. `None` is AWS.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    /// Whether the bucket's name is in the path, and not in the host name. The default is true for other servers than AWS.
    pub path_style: Option<bool>,
    /// The CAs to trust instead of the system's.
    pub ca: Option<PathBuf>,
    /// `None` is the environment.
    pub credentials: Option<SecretSource>,
}

impl BucketSettings {
    #[must_use]
    pub fn region(&self) -> &str {
        self.region.as_deref().unwrap_or("us-east-1")
    }

    /// The URL to which the names of files are appended.
    ///
    /// # Errors
    /// The endpoint is no valid URL.
    pub fn url(&self) -> Result<String, StorageError> {
        Ok(self.signer()?.object_url(&self.prefix).into())
    }

    fn signer(&self) -> Result<rusty_s3::Bucket, StorageError> {
        let endpoint = self.endpoint.clone().unwrap_or_else(|| format!("https://s3.{}.amazonaws.com", self.region()));
        let in_path = self.path_style.unwrap_or(self.endpoint.is_some());
        let style = if in_path { UrlStyle::Path } else { UrlStyle::VirtualHost };
        let url = url::Url::parse(&endpoint).ok().filter(|url| url.username().is_empty() && url.password().is_none());
        url.and_then(|url| rusty_s3::Bucket::new(url, style, self.name.clone(), self.region().to_owned()).ok())
            .ok_or_else(|| StorageError::Settings("the endpoint is no URL like `https://s3.example.com`".to_owned()))
    }

    fn roots(&self) -> Result<RootCerts, StorageError> {
        let Some(path) = &self.ca else { return Ok(RootCerts::PlatformVerifier) };
        let text = SecretSource::File(path.clone()).read()?;
        let certificate = |item| if let Ok(PemItem::Certificate(one)) = item { Some(one) } else { None };
        Ok(RootCerts::new_with_certs(&parse_pem(text.as_bytes()).filter_map(certificate).collect::<Vec<_>>()))
    }
}

/// A folder in a bucket. Each method makes one attempt; [`StorageError::is_temporary`] says whether another one can help.
pub struct Bucket {
    signer: rusty_s3::Bucket,
    credentials: rusty_s3::Credentials,
    prefix: String,
    agent: Agent,
}

impl Bucket {
    /// Reads the credentials. Does not connect yet.
    pub fn new(settings: &BucketSettings) -> Result<Self, StorageError> {
        let Credentials { key, secret, token } = Credentials::load(settings.credentials.as_ref())?;
        let credentials = match token {
            Some(token) => rusty_s3::Credentials::new_with_token(key.as_str(), secret.as_str(), token.as_str()),
            None => rusty_s3::Credentials::new(key.as_str(), secret.as_str()),
        };
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .tls_config(TlsConfig::builder().root_certs(settings.roots()?).build())
            .timeout_resolve(LIMIT)
            .timeout_connect(LIMIT)
            .timeout_per_read(LIMIT)
            .timeout_per_write(LIMIT);
        let (signer, prefix) = (settings.signer()?, settings.prefix.clone());
        Ok(Self { signer, credentials, prefix, agent: config.build().into() })
    }

    /// The names of the files, with their sizes in bytes.
    pub fn list(&self) -> Result<BTreeMap<String, u64>, StorageError> {
        let (mut files, mut token) = (BTreeMap::new(), None::<String>);
        loop {
            let mut action = self.signer.list_objects_v2(Some(&self.credentials));
            action.with_prefix(&self.prefix);
            if let Some(token) = token {
                action.with_continuation_token(token);
            }
            let page = ListObjectsV2::parse_response(&text(self.send(action, None)?)?);
            let page = page.map_err(|_| StorageError::NotS3)?;
            for object in page.contents {
                let name = object.key.strip_prefix(&self.prefix).filter(|name| !name.contains('/'));
                files.extend(name.map(str::to_owned).zip(object.size));
            }
            token = page.next_continuation_token;
            if token.is_none() {
                return Ok(files);
            }
        }
    }

    /// Downloads at most `limit` bytes of a file.
    pub fn get(&self, name: &str, limit: u64, to: &mut impl Write) -> Result<(), StorageError> {
        let response = self.send(self.signer.get_object(Some(&self.credentials), &self.object(name)), None)?;
        let (mut body, mut buffer) = (response.into_body().into_reader().take(limit), vec![0; 256 << 10]);
        loop {
            match body.read(&mut buffer).map_err(|error| network(error.into()))? {
                0 => return Ok(()),
                length => to.write_all(&buffer[..length])?,
            }
        }
    }

    /// Uploads a file, in parts if it is large.
    pub fn put(&self, name: &str, from: &Path) -> Result<(), StorageError> {
        let (object, credentials, file) = (self.object(name), Some(&self.credentials), File::open(from)?);
        if file.metadata()?.len() <= PART {
            return self.send(self.signer.put_object(credentials, &object), Some(&next_part(&file)?)).map(drop);
        }
        let upload = text(self.send(self.signer.create_multipart_upload(credentials, &object), Some(&[]))?)?;
        let upload = CreateMultipartUpload::parse_response(&upload).map_err(|_| StorageError::NotS3)?;
        self.put_parts(&object, upload.upload_id(), &file).inspect_err(|_| {
            // Parts cost money. If the server is gone, only a lifecycle rule of the bucket deletes them.
            let _ = self.send(self.signer.abort_multipart_upload(credentials, &object, upload.upload_id()), None);
        })
    }

    fn put_parts(&self, object: &str, upload: &str, file: &File) -> Result<(), StorageError> {
        let (credentials, mut tags) = (Some(&self.credentials), Vec::new());
        for number in 1..=u16::MAX {
            let part = next_part(file)?;
            if part.is_empty() {
                break;
            }
            let response = self.send(self.signer.upload_part(credentials, object, number, upload), Some(&part))?;
            let tag = response.headers().get("etag").and_then(|tag| tag.to_str().ok());
            tags.push(tag.ok_or(StorageError::NotS3)?.to_owned());
        }
        let action =
            self.signer.complete_multipart_upload(credentials, object, upload, tags.iter().map(String::as_str));
        let body = action.clone().body();
        // This request can fail after the server has sent status 200.
        match error_code(&text(self.send(action, Some(body.as_bytes()))?)?) {
            Some(code) => Err(StorageError::Status { status: 500, code }),
            None => Ok(()),
        }
    }

    pub fn delete(&self, name: &str) -> Result<(), StorageError> {
        match self.send(self.signer.delete_object(Some(&self.credentials), &self.object(name)), None) {
            Ok(_) | Err(StorageError::Status { status: 404, .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn object(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn send<'a, A: S3Action<'a>>(&self, mut action: A, body: Option<&[u8]>) -> Result<Response<Body>, StorageError> {
        let mut request = Request::builder().method(A::METHOD.to_str());
        if let Some(body) = body {
            // This is the one checksum that nearly all servers verify.
            let md5 = BASE64.encode(&Md5::digest(body));
            request = request.header("content-md5", &md5);
            action.headers_mut().insert("content-md5", md5);
        }
        let request = request.uri(action.sign(SIGNED_FOR).as_str());
        let sent = match body {
            Some(body) => request.body(body).map(|request| self.agent.run(request)),
            None => request.body(()).map(|request| self.agent.run(request)),
        };
        let response = sent.map_err(|error| network(error.into()))?.map_err(network)?;
        if response.status().is_success() {
            return Ok(response);
        }
        let status = response.status().as_u16();
        Err(StorageError::Status { status, code: error_code(&text(response)?).unwrap_or_default() })
    }
}

fn next_part(file: &File) -> std::io::Result<Vec<u8>> {
    let mut part = Vec::new();
    file.take(PART).read_to_end(&mut part)?;
    Ok(part)
}

fn text(response: Response<Body>) -> Result<String, StorageError> {
    response.into_body().read_to_string().map_err(network)
}

/// The name of the error in an answer. The rest may quote the credentials.
fn error_code(xml: &str) -> Option<String> {
    Some(xml.split_once("<Code>")?.1.chars().take_while(char::is_ascii_alphanumeric).take(60).collect())
}

fn network(error: ureq::Error) -> StorageError {
    let (why, temporary) = match error {
        // rustls reports a bad certificate as invalid data.
        ureq::Error::Io(error) => (error.to_string(), error.kind() != ErrorKind::InvalidData),
        ureq::Error::Timeout(_) | ureq::Error::ConnectionFailed => (error.to_string(), true),
        ureq::Error::BadUri(_) => ("the URL is invalid".to_owned(), false),
        error => (error.to_string(), false),
    };
    StorageError::Network { why, temporary }
}
