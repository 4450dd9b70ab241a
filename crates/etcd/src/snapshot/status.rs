//! The errors of `etcdutl snapshot status`.

/// Whether the tool's errors say that the database is damaged, and not that the tool cannot run or open it.
#[must_use]
pub fn reports_damage(errors: &str) -> bool {
    const MESSAGES: [&str; 4] = ["integrity check failed", "invalid database", "checksum error", "file size too small"];
    // bbolt trusts its pages, and crashes on many kinds of damage.
    let has_crashed = errors.contains("panic: ") || errors.contains("fatal error: fault");
    MESSAGES.iter().any(|message| errors.contains(message)) || (has_crashed && errors.contains("bbolt"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tool_that_fails_is_no_damage() {
        for (errors, is_damage) in [
            ("", false),
            ("Error: invalid database", true),
            ("Error: snapshot file integrity check failed. 1 errors found.", true),
            ("panic: freepages: failed to get all reachable pages\n\ngo.etcd.io/bbolt.(*DB).freepages.func2()", true),
            ("Error: open /var/lib/etcd/member/snap/db: permission denied", false),
            ("Error: mmap: cannot allocate memory", false),
            ("panic: never heard of", false),
        ] {
            assert_eq!(reports_damage(errors), is_damage, "{errors}");
        }
    }
}
