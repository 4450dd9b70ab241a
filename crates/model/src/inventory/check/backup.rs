//! The section `backup`.

use super::checker::Checker;
use super::host::Defaults;
use crate::inventory::backup::{
    BackupSettings, BackupTarget, DEFAULT_SCHEDULE, NO_SCHEDULE, Place, Retention, is_recipient,
};
use crate::inventory::model::Host;
use crate::inventory::{rules, schema};
use crate::yaml::{At, Field, Problem};
use common::storage::{DEFAULT_REGION, Keys, Login, PART_SIZES, SecretSource};
use std::ops::Range;
use std::path::Path;

impl Checker<'_> {
    pub(super) fn backup(&mut self, written: schema::Backup, defaults: &Defaults, hosts: &[Host]) -> BackupSettings {
        let is_turned_off = written.schedule.at.as_ref().is_some_and(|schedule| schedule.value == NO_SCHEDULE);
        // Another tool decides what runs beside kubeadm's pods, and beside members that etcd-ha only reads.
        let is_managed = !hosts.iter().any(|host| host.supervisor().stays_with_other_tool());
        let is_default_job = written.schedule.at.is_none() && is_managed;
        let has_own_schedule = written.schedule.at.is_some() && !is_turned_off;
        if let Some(schedule) = &written.schedule.at
            && !is_turned_off
            && !rules::is_schedule(&schedule.value)
        {
            let help = "write it as for systemd's `OnCalendar=`: `hourly`, `*:0/15` or `Mon..Fri 02:30`; `never` turns backups off";
            self.refuse(&schedule.span, "`backup.schedule` is no calendar expression", help);
        }
        if let Some(folder) = &written.metrics_folder.at
            && !is_default_job
            && !has_own_schedule
        {
            let help = "the members' backup job writes the metrics: add `schedule: hourly`, for example";
            self.refuse(&folder.span, "`backup.metrics_folder` needs `backup.schedule`", help);
        }
        for (key, folder) in [("member_folder", &written.member_folder), ("metrics_folder", &written.metrics_folder)] {
            let Some(folder) = &folder.at else { continue };
            self.check(folder, rules::remote_path);
            let mut own = hosts.iter().flat_map(|host| [&host.paths.data, &host.paths.config, &host.paths.install]);
            if let Some(path) = own.find(|path| Path::new(&folder.value).starts_with(path)) {
                self.refuse(
                    &folder.span,
                    format!("`backup.{key}` is in `{path}`"),
                    "choose a folder outside of `paths`",
                );
            }
        }
        let (mut recipients, mut identity) = (Vec::new(), None);
        if let Some(At { value, span }) = written.encrypt.at {
            recipients = value.recipients.value().unwrap_or_default().0;
            let invalid = recipients.iter().find(|key| !is_recipient(&key.value)).map(|key| &key.span);
            if let Some(span) = invalid.or(recipients.is_empty().then_some(&span)) {
                let help = "`age-keygen -o backup.key` prints one, which begins with `age1`";
                self.refuse(span, "`backup.encrypt.recipients` needs public keys of age", help);
            }
            identity = value.identity.at.and_then(|at| self.secret(&at.value.file, &at.value.command, &at.span));
        }
        let client = written.client.at.map(|At { value, span }| {
            let (cert, key) =
                (value.cert.required("cert", &span, self.problems), value.key.required("key", &span, self.problems));
            (self.local_path(&cert), self.local_path(&key))
        });
        if let Some(At { value: 0, span }) = written.keep.at.as_ref().and_then(|keep| keep.value.last.at.as_ref()) {
            self.refuse(span, "`backup.keep.last` would delete the newest backup", "keep at least 1");
        }
        let keep = written.keep.value().map(|keep| Retention {
            last: keep.last.value().unwrap_or(Retention::default().last),
            hourly: keep.hourly.value().unwrap_or_default(),
            daily: keep.daily.value().unwrap_or_default(),
            weekly: keep.weekly.value().unwrap_or_default(),
            monthly: keep.monthly.value().unwrap_or_default(),
        });
        let schedule = if is_default_job {
            Some(DEFAULT_SCHEDULE.to_owned())
        } else if has_own_schedule {
            written.schedule.value()
        } else {
            None
        };
        let targets = written.targets.value().into_iter().flatten().filter_map(|target| target.at);
        let targets: Vec<_> = targets.filter_map(|target| self.target(target, defaults, has_own_schedule)).collect();
        if has_own_schedule && targets.iter().all(|target| matches!(target.place, Place::Folder(_))) {
            self.advise("scheduled backups stay on the members: add a target with S3 or SSH".to_owned());
        }
        BackupSettings {
            targets,
            compress: written.compress.value().unwrap_or_default(),
            may_lack_v2_keys: written.without_v2_keys.value().unwrap_or_default(),
            rewind: written.rewind.value().unwrap_or_default(),
            schedule,
            is_default_job,
            member_folder: written
                .member_folder
                .value()
                .unwrap_or_else(|| format!("/var/backups/{}", defaults.service)),
            metrics_folder: written.metrics_folder.value(),
            client,
            keep,
            recipients: recipients.into_iter().map(|key| key.value).collect(),
            identity,
        }
    }

    fn target(&mut self, written: At<schema::Target>, defaults: &Defaults, scheduled: bool) -> Option<BackupTarget> {
        let At { value: written, span } = written;
        let to = written.to.required("to", &span, self.problems);
        let place = Place::parse(&to.value);
        let mut place = place.map_err(|finding| self.add(Problem::from_finding(finding, to.span.clone()))).ok()?;
        let mut public_key = None;
        match &mut place {
            Place::Folder(path) => *path = self.local_path(&to),
            Place::Member { .. } => {}
            Place::Ssh { target, .. } => {
                let ssh =
                    self.ssh(&written.ssh.value().unwrap_or_default(), &defaults.ssh, &target.name, &target.address);
                **target = common::ssh_target::Target {
                    user: target.user.take().or(ssh.user),
                    port: target.port.or(ssh.port),
                    ..ssh
                };
                let text = written.public_key.value().unwrap_or_default();
                if let [kind, key, ..] = text.split_whitespace().collect::<Vec<_>>()[..]
                    && key.starts_with("AAAA")
                {
                    public_key = Some(format!("{kind} {key}"));
                    // A server with several keys shows this machine its Ed25519 key.
                    if kind == "ssh-ed25519" && target.host_key.is_empty() {
                        target.host_key.extend(compute_fingerprint(key));
                    }
                } else if scheduled {
                    let help = "copy the line from its /etc/ssh/ssh_host_ed25519_key.pub";
                    self.refuse(&to.span, "with a `schedule`, the members need this host's `public_key`", help);
                }
            }
            Place::S3(bucket) => {
                if let Some(region) = &written.region.at {
                    self.check(region, |text| rules::name("region", text));
                }
                bucket.endpoint = written.endpoint.clone().value();
                bucket.region = written.region.value();
                bucket.path_style = written.path_style.value();
                bucket.ca = self.optional_path(&written.ca);
                bucket.credentials = self.login(&written.credentials, true).unwrap_or_default();
                if let Some(At { value, span }) = &written.part_size.at {
                    bucket.part_size = common::units::bytes(value).filter(|size| PART_SIZES.contains(size));
                    if bucket.part_size.is_none() {
                        self.refuse(span, "`part_size` is no size from 5MiB to 512MiB", "write for example `64MiB`");
                    }
                }
                if let Err(error) = bucket.url(DEFAULT_REGION) {
                    self.add(Problem::new(error.to_string(), written.endpoint.at.map_or(span, |at| at.span)));
                }
            }
        }
        if scheduled && written.member_credentials.at.is_none() && !matches!(place, Place::Folder(_)) {
            let help = "write `member_credentials: { file: … }`; the members get a copy, so it should only allow to add backups";
            self.refuse(&to.span, "with a `schedule`, the members need credentials for this target", help);
        }
        let member_credentials = self.login(&written.member_credentials, matches!(place, Place::S3(_)));
        Some(BackupTarget { place, member_credentials, public_key })
    }

    fn login(&mut self, written: &Field<schema::Credentials>, is_s3: bool) -> Option<Login> {
        let At { value, span } = written.at.as_ref()?;
        let has_source = value.file.at.is_some() || value.command.at.is_some();
        let (profile, has_role) = (value.profile.clone().value(), value.instance_role.clone().value() == Some(true));
        if !is_s3 && (has_role || profile.is_some()) {
            self.refuse(
                span,
                "`profile` and `instance_role` are only for S3",
                "write `{ file: … }` or `{ command: … }`",
            );
        } else if has_role && (has_source || profile.is_some()) {
            self.refuse(span, "`instance_role` needs no other credentials", "leave out the one or the other");
        }
        Some(match (has_role, has_source || profile.is_none()) {
            (true, _) => Login::InstanceRole,
            (false, true) => {
                Login::Keys(Keys { source: Some(self.secret(&value.file, &value.command, span)?), profile })
            }
            (false, false) => Login::Keys(Keys { source: None, profile }),
        })
    }

    pub(super) fn secret(
        &mut self,
        file: &Field<String>,
        command: &Field<String>,
        span: &Range<usize>,
    ) -> Option<SecretSource> {
        match (&file.at, &command.at) {
            (Some(file), None) => Some(SecretSource::File(self.local_path(file))),
            (None, Some(command)) => Some(SecretSource::Command(command.value.clone())),
            _ => {
                self.refuse(span, "a secret has exactly one source", "write `{ file: … }` or `{ command: … }`");
                None
            }
        }
    }
}

/// The fingerprint of an SSH key in Base64, as `ssh-keygen -l` prints it. `None` if the key is no Base64.
fn compute_fingerprint(key: &str) -> Option<String> {
    let bytes = data_encoding::BASE64.decode(key.as_bytes()).ok()?;
    let digest = <sha2::Sha256 as sha2::Digest>::digest(bytes);
    Some(format!("SHA256:{}", data_encoding::BASE64_NOPAD.encode(&digest)))
}
