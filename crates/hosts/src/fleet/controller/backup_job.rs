//! Reads the credentials of the members' backup job.

use crate::fleet::scripts::ReceiveFromMemberScript;
use common::shell::quote;
use common::storage::{DEFAULT_REGION, Keys, Login, SecretSource};
use model::desired::BackupJob;
use model::inventory::{BackupSettings, Place};
use storage::{Credentials, StorageError, load_credentials_for_members, read_secret_of_key};
use zeroize::Zeroizing;

/// Reads the members' credentials on the controller.
///
/// # Errors
/// A file cannot be read, a command fails, or there are no credentials in it.
pub fn load_backup_job(settings: &BackupSettings) -> Result<BackupJob, StorageError> {
    let BackupJob { mut files, mut senders, mut expiring } = BackupJob::default();
    let read = |key: &str, path: &std::path::PathBuf| read_secret_of_key(key, &SecretSource::File(path.clone()));
    if !settings.recipients.is_empty() {
        files.insert("recipients".to_owned(), (settings.recipients.join("\n") + "\n").into());
    }
    if let Some((certificate, key)) = settings.client_of_job() {
        files.insert("client.pem".to_owned(), read("backup.client", certificate)?);
        files.insert("client-key.pem".to_owned(), read("backup.client", key)?);
    }
    for (number, target) in (1..).zip(settings.targets_of_job()) {
        let mut add = |name: &str, text: Zeroizing<String>| files.insert(format!("{number}.{name}"), text);
        let sender = match (&target.place, &target.member_credentials) {
            (Place::S3(bucket), Some(login)) => {
                if let Login::Keys(keys) = login {
                    let Credentials { key, secret, token } = load_credentials_for_members(keys)?;
                    expiring.extend(token.is_some().then(|| target.place.to_string()));
                    add("s3", format!("{}\n{}\n{}\n", *key, *secret, *token.unwrap_or_default()).into());
                }
                // The job must not depend on the environment of the controller that installs it.
                let region = bucket.region.as_deref().unwrap_or(DEFAULT_REGION);
                let yes = |is: bool| if is { "yes" } else { "" };
                let (follow, role) = (yes(bucket.region.is_none()), yes(*login == Login::InstanceRole));
                let (url, part) = (quote(&bucket.url(region)?), bucket.part_size());
                let send = format!(
                    r#"URL={url} REGION={} FOLLOW={follow} ROLE={role} PART={part}; "${{action}}_s3""#,
                    quote(region)
                );
                if let Some(path) = &bucket.ca {
                    add("ca.pem", read("backup.targets.ca", path)?);
                }
                send
            }
            (Place::Ssh { target: ssh, folder }, Some(Login::Keys(Keys { source: Some(source), .. }))) => {
                add(
                    "key",
                    format!("{}\n", read_secret_of_key("backup.targets.member_credentials", source)?.trim_end()).into(),
                );
                add("known_hosts", format!("target {}\n", target.public_key.as_deref().unwrap_or_default()).into());
                add("receive.sh", ReceiveFromMemberScript { folder, replace: &"" }.text().into());
                let destination = format!("{}@{}", ssh.user.as_deref().unwrap_or("root"), ssh.address);
                format!(r#"DESTINATION={} PORT={}; "${{action}}_ssh""#, quote(&destination), ssh.port.unwrap_or(22))
            }
            _ => continue,
        };
        let name = format!("name_{number}() {{ printf %s {}; }}", quote(&target.place.to_string()));
        let reach = format!("target_{number}() (NUMBER={number} action=$1; shift; {sender} \"$@\")");
        senders.insert(number, format!("{name}\n{reach}\n"));
    }
    Ok(BackupJob { files, senders, expiring })
}

/// Loads the job's own files and each target apart, and returns all errors.
pub(super) fn list_problems_of_backup_job(settings: &BackupSettings) -> Vec<StorageError> {
    let mut parts = vec![BackupSettings { targets: Vec::new(), ..settings.clone() }];
    for target in &settings.targets {
        parts.push(BackupSettings { targets: vec![target.clone()], client: None, ..settings.clone() });
    }
    parts.iter().filter_map(|part| load_backup_job(part).err()).collect()
}
