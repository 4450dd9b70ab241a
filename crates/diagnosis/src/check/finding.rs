//! The results of a check.

use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Ok,
    /// A member can run, but may become slow or fail later.
    Warning,
    /// No member should run like this. A deploy refuses the host, or fails.
    Failed,
}

impl Verdict {
    /// The name that users see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Warning => "warning",
            Self::Failed => "failed",
        }
    }
}

/// The source of a threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Source {
    pub name: &'static str,
    /// The page with the threshold.
    pub url: Option<&'static str>,
}

impl Source {
    /// A requirement of etcd-ha itself.
    pub const ETCD_HA: Self = Self { name: "etcd-ha", url: None };
    pub const HARDWARE: Self = Self::page("etcd hardware guide", "https://etcd.io/docs/latest/op-guide/hardware/");
    pub const FAQ: Self = Self::page("etcd FAQ", "https://etcd.io/docs/latest/faq/");
    pub const TUNING: Self = Self::page("etcd tuning guide", "https://etcd.io/docs/latest/tuning/");
    pub const LIMITS: Self = Self::page("etcd system limits", "https://etcd.io/docs/latest/dev-guide/limit/");
    pub const PLATFORMS: Self =
        Self::page("etcd platforms", "https://etcd.io/docs/latest/op-guide/supported-platform/");
    /// A check that etcd does when it starts.
    pub const ETCD: Self = Self::page("etcd", "https://github.com/etcd-io/etcd/blob/main/server/embed/etcd.go");
    /// The file system requirements of bbolt, which stores etcd's data.
    pub const BBOLT: Self = Self::page("bbolt", "https://github.com/etcd-io/bbolt#caveats--limitations");

    const fn page(name: &'static str, url: &'static str) -> Self {
        Self { name, url: Some(url) }
    }
}

/// The result of checking one property of a host.
#[derive(Debug, Clone, PartialEq)]
pub struct CheckResult {
    pub host: String,
    /// The property.
    pub subject: &'static str,
    pub verdict: Verdict,
    /// The observed value.
    pub measured: String,
    /// The expected value. Empty if there is none.
    pub threshold: String,
    pub source: Source,
    /// The next step.
    pub hint: Option<String>,
    /// The measured numbers. Each name ends with the unit.
    pub numbers: Vec<(&'static str, f64)>,
}

impl CheckResult {
    pub fn new(subject: &'static str, verdict: Verdict, measured: impl Into<String>) -> Self {
        Self {
            host: String::new(),
            subject,
            verdict,
            measured: measured.into(),
            threshold: String::new(),
            source: Source::ETCD_HA,
            hint: None,
            numbers: Vec::new(),
        }
    }

    pub fn expected(self, threshold: impl Into<String>, source: Source) -> Self {
        Self { threshold: threshold.into(), source, ..self }
    }

    /// Adds the next step, unless the verdict is [`Verdict::Ok`].
    pub fn hint(self, hint: impl Into<String>) -> Self {
        let hint = (self.verdict != Verdict::Ok).then(|| hint.into());
        Self { hint, ..self }
    }

    pub fn number(mut self, name: &'static str, number: f64) -> Self {
        self.numbers.push((name, number));
        self
    }

    /// Adds a count or a size. A float rounds large ones, which does not matter here.
    #[allow(clippy::cast_precision_loss)]
    pub fn whole(self, name: &'static str, number: u64) -> Self {
        self.number(name, number as f64)
    }
}

/// The results for all checked hosts, in the inventory's order.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Report {
    pub findings: Vec<CheckResult>,
}

impl Report {
    /// The number of checked hosts, including those that could not be reached.
    #[must_use]
    pub fn hosts(&self) -> usize {
        self.findings.iter().map(|finding| &finding.host).collect::<BTreeSet<_>>().len()
    }

    /// The worst verdict of all findings.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        self.findings.iter().map(|finding| finding.verdict).max().unwrap_or(Verdict::Ok)
    }

    /// The number of findings with a verdict.
    #[must_use]
    pub fn count(&self, verdict: Verdict) -> usize {
        self.findings.iter().filter(|finding| finding.verdict == verdict).count()
    }
}
