//! The usage of a database as text with bars, and as JSON. `file` is the inventory's path, for the commands in the advice.

use crate::cli::backup::escapes::escape;
use diagnosis::usage::{Advice, Space};
use etcd::snapshot::{Amount, Prefix};
use model::kubernetes::Group;
use report::{Style, Symbols, cut, human_bytes, one_line, table, wrap};
use serde_json::{Value, json};
use std::cmp::Reverse;

/// The width of a bar in columns.
const BAR: u64 = 20;
/// The maximum width of a prefix in columns. A key can be as long as a request.
const NAME: usize = 60;
/// How many namespaces of Kubernetes are listed, and how many kinds in each.
const NAMESPACES: usize = 6;
const KINDS: usize = 3;

pub(super) fn text(space: &Space, file: &str, style: Style, symbols: Symbols, columns: usize) -> String {
    let usage = &space.usage;
    let bar = |bytes: u64| match share(bytes, usage.size, BAR) {
        0 => String::new(),
        length => style.busy((0..length).filter_map(|_| symbols.bar.chars().next()).collect::<String>()),
    };
    let mut head = format!(
        "{}, revision {}: {}, {} % of the quota of {}",
        one_line(&space.source),
        space.revision,
        human_bytes(usage.size),
        share(usage.size, space.quota, 100),
        human_bytes(space.quota)
    );
    if space.largest > usage.size + usage.size / 10 {
        head += &format!("\nthe largest database of a member has {}", human_bytes(space.largest));
    }
    if space.alarm {
        head += "\nthe alarm NOSPACE is raised: the cluster refuses writes";
    }
    let parts = [
        ("live data", usage.live),
        ("history", usage.history),
        ("free pages", usage.free),
        ("overhead", usage.overhead()),
    ];
    let parts = parts.map(|(name, bytes)| {
        vec![name.to_owned(), human_bytes(bytes), format!("{:>3} %", share(bytes, usage.size, 100)), bar(bytes)]
    });
    let row = |name: String, amount: Amount| {
        vec![name, amount.keys.to_string(), human_bytes(amount.live), human_bytes(amount.history), bar(amount.bytes())]
    };
    let mut rows = vec![["PREFIX", "KEYS", "LIVE", "HISTORY"].map(|title| style.dim(title)).to_vec()];
    for prefix in &usage.prefixes {
        rows.push(row(name(&prefix.name), prefix.amount));
        rows.extend(prefix.mostly.as_ref().map(|part| row(format!("  {}", name(&part.name)), part.amount)));
    }
    rows.extend(Some(usage.rest()).filter(|rest| rest.bytes() > 0).map(|rest| row("(all others)".to_owned(), rest)));
    let mut advice: Vec<String> = space.advice().iter().map(|advice| words(advice, file).1).collect();
    if advice.is_empty() {
        advice.push("nothing to do: the database has room".to_owned());
    }
    let paragraph = |text: &str| wrap(text, columns).join("\n") + "\n";
    let prefixes = (rows.len() > 1).then(|| table(&rows));
    let mut by_namespace = vec![["NAMESPACE, KIND", "KEYS", "LIVE", "HISTORY"].map(|title| style.dim(title)).to_vec()];
    for (namespace, amount, kinds) in namespaces(space).into_iter().take(NAMESPACES) {
        by_namespace
            .push(row(namespace.map_or_else(|| "(whole cluster)".to_owned(), |text| name(text.as_bytes())), amount));
        let kinds = kinds.into_iter().take(KINDS);
        by_namespace.extend(kinds.map(|(kind, amount)| row(format!("  {}", name(kind.as_bytes())), amount)));
    }
    let objects = (by_namespace.len() > 1).then(|| table(&by_namespace));
    let blocks = [Some(paragraph(&head)), Some(table(&parts)), prefixes, objects, Some(paragraph(&advice.join("\n")))];
    blocks.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

/// A namespace, its size, and that of each kind in it.
type Namespace<'a> = (Option<&'a str>, Amount, Vec<(&'a str, Amount)>);

/// The largest namespaces and kinds first.
fn namespaces(space: &Space) -> Vec<Namespace<'_>> {
    let groups: Vec<_> = space.objects.iter().collect();
    let mut namespaces = Vec::new();
    for same in groups.chunk_by(|(one, _), (other, _)| one.namespace == other.namespace) {
        let mut kinds: Vec<_> = same.iter().map(|(group, amount)| (group.kind.as_str(), **amount)).collect();
        kinds.sort_by_key(|(_, amount)| Reverse(amount.bytes()));
        namespaces.push((
            same[0].0.namespace.as_deref(),
            kinds.iter().map(|(_, amount)| *amount).sum::<Amount>(),
            kinds,
        ));
    }
    namespaces.sort_by_key(|(_, amount, _)| Reverse(amount.bytes()));
    namespaces
}

pub(super) fn data(space: &Space, file: &str) -> Value {
    let usage = &space.usage;
    let advice = |advice: &Advice| {
        let (kind, message) = words(advice, file);
        json!({ "kind": kind, "message": message })
    };
    json!({
        "v": 1,
        "source": space.source,
        "revision": space.revision,
        "size": usage.size,
        "quota": space.quota,
        "alarm": space.alarm,
        "keys": usage.keys,
        "live": usage.live,
        "history": usage.history,
        "free": usage.free,
        "overhead": usage.overhead(),
        "prefixes": usage.prefixes.iter().map(prefix_data).collect::<Vec<_>>(),
        "kubernetes": space.objects.iter().map(group_data).collect::<Vec<_>>(),
        "advice": space.advice().iter().map(advice).collect::<Vec<_>>(),
    })
}

fn group_data((group, Amount { keys, live, history }): (&Group, &Amount)) -> Value {
    json!({ "namespace": group.namespace, "kind": group.kind, "keys": keys, "live": live, "history": history })
}

fn prefix_data(prefix: &Prefix) -> Value {
    let Amount { keys, live, history } = prefix.amount;
    let mostly = prefix.mostly.as_deref().map(prefix_data);
    json!({ "prefix": escape(&prefix.name), "keys": keys, "live": live, "history": history, "mostly": mostly })
}

/// `part` of `whole` on a scale from 0 to `scale`, rounded.
fn share(part: u64, whole: u64, scale: u64) -> u64 {
    part.saturating_mul(scale).saturating_add(whole / 2).checked_div(whole).unwrap_or_default()
}

fn name(prefix: &[u8]) -> String {
    cut(&escape(prefix), NAME, "...")
}

/// The name of a piece of advice for scripts, and its text.
fn words(advice: &Advice, file: &str) -> (&'static str, String) {
    let (maintain, deploy) = (format!("`etcd-ha maintain -i {file}`"), format!("`etcd-ha deploy -i {file}`"));
    let into_inventory = format!("into the inventory's `etcd.settings` and run {deploy}");
    match advice {
        Advice::Maintain { frees } => {
            ("maintain", format!("history and free pages take {}: run {maintain}", human_bytes(*frees)))
        }
        Advice::Compact { revision } => (
            "compact",
            format!(
                "`maintain` keeps this history until the database is full. To drop it now, run \
                 `etcd-ha etcdctl -i {file} compact --physical {revision}`; watches that lag have to start over"
            ),
        ),
        Advice::Disarm => ("disarm", format!("there is room again: {maintain} disarms the alarm")),
        Advice::EnableAutoCompaction => (
            "enable_auto_compaction",
            format!(
                "the history stays for a day or longer: unless a client compacts, as Kubernetes does, write \
                 `auto-compaction-retention: 1h` {into_inventory}"
            ),
        ),
        Advice::ShortenRetention => (
            "shorten_retention",
            format!("auto-compaction keeps much history: write a lower `auto-compaction-retention` {into_inventory}"),
        ),
        Advice::DeleteOrRaiseQuota { prefix, setting } => {
            let below = prefix.as_ref().map(|prefix| format!(" below `{}`", name(prefix))).unwrap_or_default();
            let text = format!(
                "live data fills the database: delete keys{below} that you do not need and run {maintain}, \
                 or write `{setting}` {into_inventory}"
            );
            ("delete_or_raise_quota", text)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd::snapshot::Usage;

    fn prefix(name: &[u8], keys: u64, live: u64, history: u64) -> Prefix {
        Prefix { name: name.to_vec(), amount: Amount { keys, live: live << 20, history: history << 20 }, mostly: None }
    }

    fn full() -> Space {
        let mostly = Some(Box::new(prefix(b"/registry/events/noisy/", 110, 32, 0)));
        let prefixes =
            vec![Prefix { mostly, ..prefix(b"/registry/events/", 120, 34, 1) }, prefix(b"\x1b[2J\n\xff", 3, 4, 3)];
        let usage = Usage { size: 48 << 20, keys: 200, live: 40 << 20, history: 4 << 20, free: 3 << 20, prefixes };
        let source = "snapshot of node02".to_owned();
        Space { source, revision: 900, usage, quota: 48 << 20, alarm: true, ..Space::default() }
    }

    fn plain(space: &Space) -> String {
        text(space, "prod.yaml", Style::new(false), Symbols::ASCII, 80)
    }

    #[test]
    fn a_full_database() {
        let want = r"snapshot of node02, revision 900: 48.00 MiB, 100 % of the quota of 48.00 MiB
the alarm NOSPACE is raised: the cluster refuses writes

live data   40.00 MiB   83 %  #################
history     4.00 MiB     8 %  ##
free pages  3.00 MiB     6 %  #
overhead    1.00 MiB     2 %

PREFIX                     KEYS  LIVE       HISTORY
/registry/events/          120   34.00 MiB  1.00 MiB  ###############
  /registry/events/noisy/  110   32.00 MiB  0 B       #############
\x1b[2J\x0a\xff            3     4.00 MiB   3.00 MiB  ###
(all others)               77    2.00 MiB   0 B       #

live data fills the database: delete keys below `/registry/events/noisy/` that
you do not need and run `etcd-ha maintain -i prod.yaml`, or write
`quota-backend-bytes: 1GiB` into the inventory's `etcd.settings` and run
`etcd-ha deploy -i prod.yaml`
";
        assert_eq!(plain(&full()), want);
    }

    #[test]
    fn an_empty_database_has_no_prefixes() {
        let text = plain(&Space { quota: 1 << 30, ..Space::default() });
        assert!(text.ends_with("overhead    0 B    0 %\n\nnothing to do: the database has room\n"), "{text}");
    }

    #[test]
    fn a_larger_member_is_mentioned() {
        assert!(
            plain(&Space { largest: 60 << 20, ..full() }).contains("the largest database of a member has 60.00 MiB")
        );
    }

    #[test]
    fn only_json_has_the_whole_of_a_long_prefix() {
        let mut space = full();
        space.usage.prefixes[1].name = vec![0; 1000];
        assert!(plain(&space).lines().all(|line| line.len() < 120));
        let data = data(&space, "prod.yaml");
        assert_eq!(data["prefixes"][1]["prefix"], r"\x00".repeat(1000));
        assert_eq!(data["prefixes"][0]["mostly"]["live"], 32 << 20);
        assert_eq!(data["advice"][0]["kind"], "delete_or_raise_quota");
    }
}
