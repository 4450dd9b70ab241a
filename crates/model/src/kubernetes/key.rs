//! The keys of objects: `/registry/KIND/NAMESPACE/NAME`, or without the namespace.

/// The API server's `--etcd-prefix`, with a slash at both ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Registry(String);

/// The parts of an object's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Key<'a> {
    /// As in the key: `pods`, `services/specs`, or `GROUP/PLURAL` for a custom resource.
    pub kind: &'a str,
    /// `None` for an object of the whole cluster. The object of a namespace counts as a part of it.
    pub namespace: Option<&'a str>,
    pub name: &'a str,
}

impl Key<'_> {
    /// The name of the definition of a custom resource. A definition counts as a part of itself.
    #[must_use]
    pub fn definition(&self) -> Option<String> {
        if self.kind == super::DEFINITIONS {
            return Some(self.name.to_owned());
        }
        let (group, plural) = self.kind.split_once('/').filter(|(group, _)| group.contains('.'))?;
        Some(format!("{plural}.{group}"))
    }
}

/// The objects of one kind in one namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Group {
    pub namespace: Option<String>,
    pub kind: String,
}

impl Default for Registry {
    fn default() -> Self {
        Self::new("/registry")
    }
}

impl Registry {
    #[must_use]
    pub fn new(prefix: &str) -> Self {
        let parts: String = prefix.split('/').filter(|part| !part.is_empty()).map(|part| format!("/{part}")).collect();
        Self(parts + "/")
    }

    #[must_use]
    pub fn prefix(&self) -> &str {
        &self.0
    }

    /// The parts of a key, if it is that of an object.
    #[must_use]
    pub fn read<'a>(&self, key: &'a [u8]) -> Option<Key<'a>> {
        let path = str::from_utf8(key.strip_prefix(self.0.as_bytes())?).ok()?;
        let (first, after_first) = path.split_once('/')?;
        // The name of every other API group has a dot.
        let has_two_parts = first == "services" || first.contains('.');
        let rest = if has_two_parts { after_first.split_once('/')?.1 } else { after_first };
        let kind = &path[..path.len() - rest.len() - 1];
        let (namespace, name) = match rest.split_once('/') {
            Some((namespace, name)) => (Some(namespace), name),
            None => ((kind == "namespaces").then_some(rest), rest),
        };
        (!name.is_empty() && !name.contains('/')).then_some(Key { kind, namespace, name })
    }

    #[must_use]
    pub fn group(&self, key: &[u8]) -> Option<Group> {
        self.read(key).map(|key| Group { namespace: key.namespace.map(str::to_owned), kind: key.kind.to_owned() })
    }

    /// The key of an object of the whole cluster.
    #[must_use]
    pub fn key_of(&self, kind: &str, name: &str) -> Vec<u8> {
        format!("{}{kind}/{name}", self.0).into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_a_kind_and_perhaps_a_namespace() {
        for (key, want) in [
            ("/registry/pods/shop/web-1", Some(("pods", Some("shop"), "web-1"))),
            ("/registry/services/specs/shop/web", Some(("services/specs", Some("shop"), "web"))),
            ("/registry/x.io/things/shop/a", Some(("x.io/things", Some("shop"), "a"))),
            ("/registry/x.io/shop/a", Some(("x.io/shop", None, "a"))),
            ("/registry/namespaces/shop", Some(("namespaces", Some("shop"), "shop"))),
            ("/registry/clusterroles/shop", Some(("clusterroles", None, "shop"))),
            ("/registry/pods/shop/a/b", None),
            ("/registry/pods/shop/", None),
            ("/registry/health", None),
            ("/registry-2/pods/shop/a", None),
            ("compact_rev_key", None),
        ] {
            let read = Registry::default().read(key.as_bytes());
            assert_eq!(read.map(|key| (key.kind, key.namespace, key.name)), want, "{key}");
        }
        assert_eq!(Registry::new("one//two/"), Registry::new("/one/two"));
    }
}
