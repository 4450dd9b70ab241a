//! The variables of playbooks, such as `{{ host.name }}`.

use model::cluster::HostNode;

/// The variables that a playbook may use.
pub const VARIABLES: [&str; 8] =
    ["cluster", "version", "host.name", "host.address", "paths.install", "paths.config", "paths.data", "paths.bin"];

/// A string of a playbook with valid variables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Template(String);

impl Template {
    /// Checks the variables of `text`.
    ///
    /// # Errors
    /// An unknown variable or an unclosed brace, as a sentence.
    pub(crate) fn new(text: String) -> Result<Self, String> {
        replace(&text, |name| {
            if VARIABLES.contains(&name) {
                return Ok(String::new());
            }
            Err(format!("there is no variable `{name}`; there are: {}", VARIABLES.join(", ")))
        })?;
        Ok(Self(text))
    }

    /// The string with the values for a host.
    pub(crate) fn expand(&self, node: &HostNode<'_>) -> String {
        let (inventory, host) = (node.cluster.inventory, node.host);
        let value = |name: &str| match name {
            "cluster" => inventory.cluster.clone(),
            "version" => inventory.version.to_string(),
            "host.name" => host.name.clone(),
            "host.address" => host.address.clone(),
            "paths.install" => host.paths.install.clone(),
            "paths.config" => host.paths.config.clone(),
            "paths.data" => host.paths.data.clone(),
            "paths.bin" => host.paths.bin.clone(),
            _ => String::new(),
        };
        self.replace(value)
    }

    /// The string with the variables replaced by the results of `value`.
    pub(crate) fn replace(&self, mut value: impl FnMut(&str) -> String) -> String {
        // The braces were checked before.
        replace(&self.0, |name| Ok(value(name))).unwrap_or_default()
    }

    /// The string as written.
    pub(crate) fn written(&self) -> &str {
        &self.0
    }
}

fn replace(text: &str, mut value: impl FnMut(&str) -> Result<String, String>) -> Result<String, String> {
    let (mut replaced, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once("{{") {
        let (name, tail) = after.split_once("}}").ok_or_else(|| format!("`{{{{` without `}}}}` in `{text}`"))?;
        replaced += before;
        replaced += &value(name.trim())?;
        rest = tail;
    }
    Ok(replaced + rest)
}

impl<'de> serde::Deserialize<'de> for Template {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::new(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}
