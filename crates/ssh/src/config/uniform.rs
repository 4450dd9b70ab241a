//! Detects an ssh_config with the same options for all hosts, so that one `ssh -G` is enough for a thousand hosts.

/// The files in the output of `ssh -v`.
pub(super) fn files_read(debug: &str) -> Vec<&str> {
    debug.lines().filter_map(|line| line.trim().strip_prefix("debug1: Reading configuration data ")).collect()
}

/// Whether a file has the same options for all hosts. Returns `false` in case of doubt.
pub(super) fn is_uniform(text: &str) -> bool {
    text.lines().all(|line| {
        let (keyword, rest) = split(line);
        match keyword.to_ascii_lowercase().as_str() {
            "host" => rest.trim_matches([' ', '\t', '=']) == "*",
            // ProxyJump does not apply to the jump host itself.
            "match" | "hostname" | "canonicalizehostname" | "proxyjump" => false,
            // The included files are checked as well, but tokens can select different files for each host.
            "include" => !rest.contains(['%', '$']),
            keyword => !keyword.starts_with('"'),
        }
    })
}

/// Whether a file treats this host like one that it does not name. Returns `false` in case of doubt.
pub(super) fn ignores(text: &str, host: &str) -> bool {
    let is_literal = |pattern: &str| !pattern.contains(['*', '?', '"', '\'', '\\']);
    text.lines().filter(|line| !line.trim().starts_with('#')).all(|line| {
        let (keyword, rest) = split(line);
        if rest.contains('%') || rest.to_ascii_lowercase().contains(&host.to_ascii_lowercase()) {
            return false;
        }
        match keyword.to_ascii_lowercase().as_str() {
            "host" => rest.split_whitespace().all(|pattern| pattern == "*" || is_literal(pattern)),
            "proxyjump" => true,
            _ => is_uniform(line),
        }
    })
}

/// A line's keyword, and the rest.
fn split(line: &str) -> (&str, &str) {
    let line = line.trim();
    line.split_once([' ', '\t', '=']).unwrap_or((line, ""))
}

#[cfg(test)]
mod tests {
    use super::{files_read, ignores, is_uniform};

    #[test]
    fn a_name_is_ignored_only_if_nothing_can_select_it() {
        assert!(ignores("# node01 %h\nHost * !bastion\n ProxyJump bastion\nHost web\n User a\n", "node01"));
        for text in [
            "Host NODE01",
            "Host * !node01",
            "Host node*",
            "Host n?de01",
            "Match exec x",
            "ProxyJump node01",
            "Include %h",
        ] {
            assert!(!ignores(text, "node01"), "{text}");
        }
    }

    #[test]
    fn is_uniform_detects_options_for_some_hosts() {
        for (text, expected) in [
            ("", true),
            ("# Host a\n\nUser ops\n  IdentityFile ~/.ssh/%h\n", true),
            ("Host *\n    SendEnv LANG\n    HashKnownHosts yes\n", true),
            ("Include /etc/ssh/ssh_config.d/*.conf\nHost=*\n", true),
            ("host node01\n", false),
            ("Host * !a\n", false),
            ("\tHOST=a\n", false),
            ("Match all\n", false),
            ("Host *\n ProxyJump bastion\n", false),
            ("HostName %h.example\n", false),
            ("CanonicalizeHostname yes\n", false),
            ("Include ~/.ssh/%h.conf\n", false),
            ("\"Host\" a\n", false),
        ] {
            assert_eq!(is_uniform(text), expected, "{text:?}");
        }
    }

    #[test]
    fn files_read_finds_all_files() {
        let debug = "OpenSSH_9.2p1\ndebug1: Reading configuration data /etc/ssh/ssh_config\r\n\
                     debug1: /etc/ssh/ssh_config line 21: Applying options for *\n\
                     debug1: Reading configuration data /x y\n";
        assert_eq!(files_read(debug), ["/etc/ssh/ssh_config", "/x y"]);
    }
}
