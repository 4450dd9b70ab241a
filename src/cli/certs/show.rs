//! `etcd-ha certs show`: lists the certificates in the PKI folder, and who has access.

use crate::cli::certs::access;
use crate::cli::context::Context;
use crate::cli::flags::common::OutputFormat;
use crate::cli::query::{Patience, Query};
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::Inventory;
use model::users::access::list_access;
use pki::{self, CertificateInfo, Details, Kind};
use report::{Style, table, width};
use std::time::Duration;
use time::OffsetDateTime;

#[derive(Debug, Args)]
pub(super) struct Show {
    #[command(flatten)]
    query: Query,
}

impl Show {
    pub(super) fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let now = OffsetDateTime::now_utc();
        let certificates = pki::show(&inventory.pki, now)?;
        let text = match context.global.output {
            OutputFormat::Json => as_json(&certificates),
            _ if certificates.is_empty() => {
                format!(
                    "this machine has no certificates in {}; the first `etcd-ha deploy` makes them\n",
                    inventory.pki.dir.display()
                )
            }
            _ => {
                let format = TableFormat {
                    style: context.around.stdout_style(),
                    columns: context.around.columns.filter(|_| context.around.stdout_tty).map(usize::from),
                    renew_before: inventory.pki.renew_before,
                    now,
                };
                as_table(&certificates, format)
            }
        };
        context.print(&text)?;
        print_access(self.query, context, &inventory)?;
        let all_good = certificates.iter().all(|certificate| certificate.problems.is_empty());
        Ok(if all_good { ExitStatus::Done } else { ExitStatus::Failed })
    }
}

/// Prints who has access. What cannot be read is a warning, since the command also has to work far from the hosts.
fn print_access(query: Query, context: &Context, inventory: &Inventory) -> Result<(), Error> {
    const CONNECT: Duration = Duration::from_secs(2);
    let survey = query.ask(context, inventory.clone(), Patience::allowing_slow_logins(CONNECT), async |hosts, _| {
        hosts.ask_about_new_keys().await;
        query::access::survey_access(&hosts).await
    })?;
    let Some(facts) = survey.facts else {
        context.output.warn("who has access is not known, since no host could be asked; `etcd-ha status` says why");
        return Ok(());
    };
    let clients = list_access(inventory, &facts);
    if context.is_json() {
        let mut text: String = clients.iter().map(|client| report::json(&access::as_json(client))).collect();
        for source in &survey.unread {
            text += &report::json(&serde_json::json!({ "v": 1, "kind": "unread", "text": source }));
        }
        return Ok(context.output.out(&text)?);
    }
    if !clients.is_empty() {
        context
            .output
            .out(&format!("\n{}", access::as_table(&clients, OffsetDateTime::now_utc(), context.stdout_columns())))?;
    }
    if facts.table.is_some_and(|table| !table.is_auth_enabled) {
        context
            .output
            .show("\nauthentication is off: each client that the members admit may read and write all keys\n")?;
    }
    survey.unread.iter().for_each(|source| context.output.warn(&format!("not read: {source}")));
    Ok(())
}

fn as_json(certificates: &[CertificateInfo]) -> String {
    certificates.iter().map(report::json).collect()
}

/// How to format the table.
#[derive(Debug, Clone, Copy)]
struct TableFormat {
    style: Style,
    /// The width of the terminal, if the output goes there.
    columns: Option<usize>,
    renew_before: Duration,
    now: OffsetDateTime,
}

const HEADER: [&str; 5] = ["FILE", "SUBJECT", "NAMES", "ISSUER", "DAYS LEFT"];

/// The indexes of the columns that are shortened for a narrow terminal.
const SUBJECT: usize = 1;
const NAMES: usize = 2;
const ISSUER: usize = 3;

fn as_table(certificates: &[CertificateInfo], format: TableFormat) -> String {
    let mut rows = vec![HEADER.map(str::to_owned).to_vec()];
    for certificate in certificates {
        let name = certificate.file.file_name().unwrap_or_default().to_string_lossy();
        let file = match &certificate.kind {
            Some(Kind::Client { .. }) => format!("clients/{name}"),
            Some(Kind::Authority | Kind::Server { .. } | Kind::Peer { .. } | Kind::Admin) | None => name.into_owned(),
        };
        rows.push(match &certificate.details {
            Some(details) => {
                let names = if details.names.is_empty() { "-".to_owned() } else { details.names.join(" ") };
                vec![file, details.subject.clone(), names, details.issuer.clone(), days(details, format)]
            }
            None => vec![file, "?".to_owned(), "-".to_owned(), "-".to_owned(), "-".to_owned()],
        });
    }
    if let Some(columns) = format.columns {
        narrow(&mut rows, columns);
    }
    let mut text = table(&rows);
    for certificate in certificates {
        for problem in &certificate.problems {
            text += &format!("{}: {problem}\n", certificate.file.display());
        }
    }
    text
}

fn days(details: &Details, format: TableFormat) -> String {
    let days = details.days_left;
    if format.now >= details.not_after {
        format.style.bad(format!("{days} expired"))
    } else if details.expires_soon(format.renew_before, format.now) {
        format.style.warn(format!("{days} soon"))
    } else {
        days.to_string()
    }
}

/// Returns the `CN=…` of a subject or an issuer, or all of it if it has none.
fn keep_common_name(distinguished_name: &str) -> String {
    let common_name = distinguished_name.split(',').map(str::trim).find(|part| part.starts_with("CN="));
    common_name.unwrap_or(distinguished_name).to_owned()
}

/// Shortens the subjects, the issuers and then the lists of names, until the table fits into `columns`.
fn narrow(rows: &mut [Vec<String>], columns: usize) {
    if table(rows).lines().all(|line| width(line) <= columns) {
        return;
    }
    for row in rows.iter_mut() {
        row[SUBJECT] = keep_common_name(&row[SUBJECT]);
        row[ISSUER] = keep_common_name(&row[ISSUER]);
    }
    let widest = |column: usize| rows.iter().map(|row| width(&row[column])).max().unwrap_or_default();
    let others: usize = (0..HEADER.len()).filter(|column| *column != NAMES).map(|column| widest(column) + 2).sum();
    let room = columns.saturating_sub(others);
    for row in rows.iter_mut().skip(1) {
        row[NAMES] = some_of(&row[NAMES], room);
    }
}

/// The first names that fit into `room`, at least one, and the number of the others.
fn some_of(names: &str, room: usize) -> String {
    let all: Vec<&str> = names.split(' ').collect();
    let candidates = (1..=all.len()).rev().map(|count| {
        let more = all.len() - count;
        let names = all[..count].join(" ");
        if more == 0 { names } else { format!("{names} +{more}") }
    });
    let mut shortest = String::new();
    for text in candidates {
        if width(&text) <= room {
            return text;
        }
        shortest = text;
    }
    shortest
}

#[cfg(test)]
mod tests {
    use super::*;
    use time::macros::datetime;

    const NOW: OffsetDateTime = datetime!(2026-11-10 12:00 UTC);

    fn info(file: &str, kind: Kind, names: &[&str], days_left: i64) -> CertificateInfo {
        let details = Details {
            subject: "CN=node01".to_owned(),
            names: names.iter().map(ToString::to_string).collect(),
            issuer: "CN=prod etcd CA".to_owned(),
            serial: "51".to_owned(),
            not_before: NOW - time::Duration::days(365),
            not_after: NOW + time::Duration::days(days_left),
            days_left,
        };
        CertificateInfo { file: file.into(), kind: Some(kind), details: Some(details), problems: vec![] }
    }

    fn certificates() -> Vec<CertificateInfo> {
        let member = || "node01".to_owned();
        let names = ["10.19.0.55", "node01", "localhost", "127.0.0.1", "::1"];
        let mut expired = info("/p/clients/old.pem", Kind::Client { client: "old".to_owned() }, &[], -3);
        expired.problems.push("it expired on 2026-11-07 12:00 UTC".to_owned());
        vec![
            info("/p/ca.pem", Kind::Authority, &[], 3650),
            info("/p/node01-server.pem", Kind::Server { member: member() }, &names, 365),
            info("/p/clients/app1.pem", Kind::Client { client: "app1".to_owned() }, &[], 12),
            expired,
        ]
    }

    fn format(columns: Option<usize>, color: bool) -> TableFormat {
        TableFormat { style: Style::new(color), columns, renew_before: Duration::from_secs(30 * 86_400), now: NOW }
    }

    #[test]
    fn a_table_for_a_pipe_and_for_a_terminal() {
        let wide = "\
FILE              SUBJECT    NAMES                                      ISSUER           DAYS LEFT
ca.pem            CN=node01  -                                          CN=prod etcd CA  3650
node01-server.pem  CN=node01  10.19.0.55 node01 localhost 127.0.0.1 ::1  CN=prod etcd CA  365
clients/app1.pem  CN=node01  -                                          CN=prod etcd CA  12 soon
clients/old.pem   CN=node01  -                                          CN=prod etcd CA  -3 expired
/p/clients/old.pem: it expired on 2026-11-07 12:00 UTC
";
        let squeezed = |text: &str| -> Vec<String> {
            text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
        };
        for columns in [None, Some(200)] {
            assert_eq!(squeezed(&as_table(&certificates(), format(columns, false))), squeezed(wide), "{columns:?}");
        }
        let narrow = as_table(&certificates(), format(Some(80), false));
        assert!(narrow.lines().all(|line| width(line) <= 80), "{narrow}");
        assert!(narrow.contains("10.19.0.55 node01 +3  CN=prod"), "{narrow}");
        let coloured = as_table(&certificates(), format(Some(80), true));
        assert_eq!(console_free(&coloured), narrow);
        assert!(coloured.contains("\x1b[33m12 soon\x1b[0m") && coloured.contains("\x1b[31m-3 expired\x1b[0m"));
    }

    #[test]
    fn a_narrow_table_has_only_the_common_names() {
        let mut certificates = certificates();
        for details in certificates.iter_mut().filter_map(|certificate| certificate.details.as_mut()) {
            details.subject = format!("C=DE, L=Berlin, O=Example Company, OU=Databases, {}", details.subject);
            details.issuer = format!("C=DE, L=Berlin, O=Example Company, OU=Databases, {}", details.issuer);
        }
        let narrow = as_table(&certificates, format(Some(110), false));
        assert!(narrow.lines().all(|line| width(line) <= 110) && narrow.contains("::1  CN=prod etcd CA"), "{narrow}");
        assert!(as_table(&certificates, format(None, false)).contains("OU=Databases, CN=node01"));
    }

    fn console_free(text: &str) -> String {
        ["\x1b[31m", "\x1b[33m", "\x1b[0m"].iter().fold(text.to_owned(), |text, code| text.replace(code, ""))
    }

    #[test]
    fn one_name_is_always_shown() {
        for (room, want) in [
            (100, "10.19.0.55 node01 ::1"),
            (21, "10.19.0.55 node01 ::1"),
            (20, "10.19.0.55 node01 +1"),
            (19, "10.19.0.55 +2"),
            (0, "10.19.0.55 +2"),
        ] {
            assert_eq!(some_of("10.19.0.55 node01 ::1", room), want, "{room}");
        }
        assert_eq!(some_of("-", 0), "-");
    }
}
