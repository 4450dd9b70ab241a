//! The few fields of an object that a put-back needs. Built-in kinds are protobuf, custom resources are JSON.

use prost::Message;
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// The kind of the definitions of custom resources.
pub const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions";
pub const KEDA_AUTOSCALERS: &str = "keda.sh/scaledobjects";
pub const AUTOSCALERS: &str = "horizontalpodautoscalers";

/// The beginning of a value in protobuf, before the envelope.
const MAGIC: &[u8] = b"k8s\0";

/// A digest of an object's ID. IDs are only compared, and their text needs six times the memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Uid([u8; 12]);

impl Uid {
    #[must_use]
    pub fn of(text: &str) -> Self {
        Self(Sha256::digest(text).first_chunk().copied().unwrap_or_default())
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Object {
    pub uid: Uid,
    /// The IDs of the objects with which it is deleted.
    pub owners: Vec<Uid>,
    /// The ID of the owner that has made it, and makes it again.
    pub controller: Option<Uid>,
    pub details: Details,
}

/// The fields that are the same in most objects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Details {
    /// Whether its deletion has begun.
    pub is_deleted: bool,
    /// The ports of a service on all nodes.
    pub node_ports: Vec<i32>,
    /// The address of a service within the cluster.
    pub address: Option<String>,
    /// The volume of a claim.
    pub volume: Option<String>,
    /// Whether it is a job that has not ended.
    pub is_running_job: bool,
    /// The claim to which a volume is bound.
    pub claim: Option<Claim>,
    /// Whether it is a volume that loses its data together with its claim.
    pub is_reclaimed: bool,
    /// The number of claims that a StatefulSet keeps, if it deletes those of further replicas.
    pub keeps_claims: Option<i32>,
    /// The number in the name of a StatefulSet's first replica.
    pub first_replica: i32,
    /// The name of the StatefulSet that an autoscaler scales, and the fewest replicas that it leaves.
    pub scales: Option<(String, i32)>,
    /// Whether it is a node with a taint that evicts pods.
    pub evicts_pods: bool,
    /// Whether a secret or a config map is among its owners. Those are often the only encrypted objects.
    pub is_owned_by_configuration: bool,
    /// The version in which a custom resource is stored.
    pub version: Option<String>,
    /// The versions that a definition of custom resources has.
    pub versions: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Hash, Message, Deserialize)]
pub struct Claim {
    #[prost(string, tag = "2")]
    pub namespace: String,
    #[prost(string, tag = "3")]
    pub name: String,
    #[prost(string, tag = "4")]
    pub uid: String,
}

#[derive(Message)]
struct StatefulSetSpec {
    #[prost(int32, tag = "1")]
    replicas: i32,
    #[prost(message, optional, tag = "10")]
    retention: Option<Retention>,
    #[prost(message, optional, tag = "11")]
    ordinals: Option<Ordinals>,
}

#[derive(Message)]
struct Ordinals {
    #[prost(int32, tag = "1")]
    start: i32,
}

/// That of a HorizontalPodAutoscaler, or of KEDA's ScaledObject.
#[derive(Message, Deserialize)]
#[serde(rename_all = "camelCase")]
struct AutoscalerSpec {
    #[prost(message, optional, tag = "1")]
    scale_target_ref: Option<ScaleTarget>,
    #[prost(int32, optional, tag = "2")]
    #[serde(alias = "minReplicaCount")]
    min_replicas: Option<i32>,
}

impl AutoscalerSpec {
    fn scaled_set(self) -> Option<(String, i32)> {
        let target = self.scale_target_ref.filter(|target| target.kind == "StatefulSet")?;
        Some((target.name, self.min_replicas.unwrap_or_default()))
    }
}

#[derive(Message, Deserialize)]
struct ScaleTarget {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "2")]
    name: String,
}

#[derive(Message, Deserialize)]
struct NodeSpec {
    #[prost(message, repeated, tag = "5")]
    taints: Vec<Taint>,
}

impl NodeSpec {
    fn evicts_pods(self) -> bool {
        self.taints.iter().any(|taint| taint.effect == "NoExecute")
    }
}

#[derive(Message, Deserialize)]
struct Taint {
    #[prost(string, tag = "3")]
    effect: String,
}

#[derive(Message)]
struct Retention {
    #[prost(string, tag = "2")]
    when_scaled: String,
}

#[derive(Message)]
struct VolumeSpec {
    #[prost(message, optional, tag = "4")]
    claim_ref: Option<Claim>,
    #[prost(string, tag = "5")]
    reclaim_policy: String,
}

#[derive(Message)]
struct Envelope {
    #[prost(bytes = "vec", tag = "2")]
    raw: Vec<u8>,
}

/// What all built-in kinds begin with. Other fields mean something else for each kind.
#[derive(Message, Deserialize)]
struct Head {
    #[prost(message, optional, tag = "1")]
    metadata: Option<Metadata>,
}

#[derive(Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    #[prost(string, tag = "5")]
    uid: String,
    #[prost(message, optional, tag = "9")]
    #[serde(deserialize_with = "present")]
    deletion_timestamp: Option<()>,
    #[prost(message, repeated, tag = "13")]
    owner_references: Vec<Owner>,
}

fn present<'de, D: serde::Deserializer<'de>>(value: D) -> Result<Option<()>, D::Error> {
    Ok(Option::<String>::deserialize(value)?.map(drop))
}

#[derive(Message, Deserialize)]
#[serde(default)]
struct Owner {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "4")]
    uid: String,
    #[prost(bool, tag = "6")]
    controller: bool,
}

/// The parts of a service, a claim and a job.
#[derive(Message)]
struct Body {
    #[prost(bytes = "vec", tag = "2")]
    spec: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    status: Vec<u8>,
}

#[derive(Message)]
struct ServiceSpec {
    #[prost(message, repeated, tag = "1")]
    ports: Vec<ServicePort>,
    #[prost(string, tag = "3")]
    cluster_ip: String,
}

#[derive(Message)]
struct ServicePort {
    #[prost(int32, tag = "5")]
    node_port: i32,
}

#[derive(Message)]
struct ClaimSpec {
    #[prost(string, tag = "3")]
    volume_name: String,
}

#[derive(Message)]
struct JobStatus {
    #[prost(message, repeated, tag = "1")]
    conditions: Vec<Condition>,
}

#[derive(Message)]
struct Condition {
    #[prost(string, tag = "1")]
    kind: String,
}

/// The provider and the key of an encrypted value, as in `aesgcm:v1:key1`.
#[must_use]
pub fn encryption(value: &[u8]) -> Option<String> {
    let parts = value.strip_prefix(b"k8s:enc:")?.split(|byte| *byte == b':').take(3);
    Some(parts.map(|part| String::from_utf8_lossy(&part[..part.len().min(100)])).collect::<Vec<_>>().join(":"))
}

impl Object {
    /// Reads a value of the kind in its key. `None` if it is encrypted, or no object.
    #[must_use]
    pub fn read(kind: &str, value: &[u8]) -> Option<Self> {
        let Some(envelope) = value.strip_prefix(MAGIC) else {
            return Self::of_json(kind, &serde_json::from_slice(value).ok()?);
        };
        let raw = Envelope::decode(envelope).ok()?.raw;
        let mut object = Self::of(Head::decode(&*raw).ok()?.metadata?);
        let details = &mut object.details;
        let body = || Body::decode(&*raw).unwrap_or_default();
        match kind {
            "services/specs" => {
                let ServiceSpec { ports, cluster_ip } = ServiceSpec::decode(&*body().spec).unwrap_or_default();
                details.address = Some(cluster_ip).filter(|address| !address.is_empty());
                details.node_ports = ports.iter().map(|port| port.node_port).filter(|port| *port != 0).collect();
            }
            "persistentvolumeclaims" => {
                let volume = ClaimSpec::decode(&*body().spec).unwrap_or_default().volume_name;
                details.volume = Some(volume).filter(|volume| !volume.is_empty());
            }
            "persistentvolumes" => {
                let spec = VolumeSpec::decode(&*body().spec).unwrap_or_default();
                details.claim = spec.claim_ref.filter(|claim| !claim.uid.is_empty());
                details.is_reclaimed = spec.reclaim_policy != "Retain";
            }
            "statefulsets" => {
                let StatefulSetSpec { replicas, retention, ordinals } =
                    StatefulSetSpec::decode(&*body().spec).unwrap_or_default();
                details.keeps_claims =
                    retention.is_some_and(|policy| policy.when_scaled == "Delete").then_some(replicas);
                details.first_replica = ordinals.unwrap_or_default().start;
            }
            AUTOSCALERS => details.scales = AutoscalerSpec::decode(&*body().spec).unwrap_or_default().scaled_set(),
            "minions" => details.evicts_pods = NodeSpec::decode(&*body().spec).is_ok_and(NodeSpec::evicts_pods),
            "jobs" => {
                let conditions = JobStatus::decode(&*body().status).unwrap_or_default().conditions;
                details.is_running_job = !conditions.iter().any(|one| ["Complete", "Failed"].contains(&&*one.kind));
            }
            _ => {}
        }
        Some(object)
    }

    /// Whether a value is an object whose deletion has begun. This is much faster than [`Object::read`].
    #[must_use]
    pub fn is_deleted(value: &[u8]) -> bool {
        let head = match value.strip_prefix(MAGIC) {
            Some(envelope) => Envelope::decode(envelope).and_then(|envelope| Head::decode(&*envelope.raw)).ok(),
            // The search is much faster than the parser.
            None if !str::from_utf8(value).is_ok_and(|text| text.contains("deletionTimestamp")) => None,
            None => serde_json::from_slice(value).ok(),
        };
        head.and_then(|head| head.metadata?.deletion_timestamp).is_some()
    }

    fn of_json(kind: &str, value: &Value) -> Option<Self> {
        let mut object = Self::of(Head::deserialize(value).ok()?.metadata?);
        let details = &mut object.details;
        let spec = &value["spec"];
        details.version = value["apiVersion"].as_str().and_then(|both| Some(both.split_once('/')?.1.to_owned()));
        let versions = spec["versions"].as_array().into_iter().flatten().filter(|_| kind == DEFINITIONS);
        details.versions = versions.filter_map(|version| Some(version["name"].as_str()?.to_owned())).collect();
        // An API server can be told to store built-in kinds as JSON, too.
        let text = |value: &Value| value.as_str().map(str::to_owned);
        match kind {
            "statefulsets" if spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete" => {
                details.keeps_claims = i32::deserialize(&spec["replicas"]).ok();
                details.first_replica = i32::deserialize(&spec["ordinals"]["start"]).unwrap_or_default();
            }
            AUTOSCALERS | KEDA_AUTOSCALERS => {
                details.scales = AutoscalerSpec::deserialize(spec).unwrap_or_default().scaled_set();
                if spec["idleReplicaCount"] == 0
                    && let Some((_, fewest)) = &mut details.scales
                {
                    *fewest = 0;
                }
            }
            "minions" => details.evicts_pods = NodeSpec::deserialize(spec).is_ok_and(NodeSpec::evicts_pods),
            "services/specs" => details.address = text(&spec["clusterIP"]),
            "persistentvolumeclaims" => details.volume = text(&spec["volumeName"]),
            "persistentvolumes" => {
                details.claim = Claim::deserialize(&spec["claimRef"]).ok();
                details.is_reclaimed = spec["persistentVolumeReclaimPolicy"] != "Retain";
            }
            _ => {}
        }
        Some(object)
    }

    fn of(metadata: Metadata) -> Self {
        let owners = metadata.owner_references;
        Self {
            uid: Uid::of(&metadata.uid),
            controller: owners.iter().find(|owner| owner.controller).map(|owner| Uid::of(&owner.uid)),
            owners: owners.iter().map(|owner| Uid::of(&owner.uid)).collect(),
            details: Details {
                is_deleted: metadata.deletion_timestamp.is_some(),
                is_owned_by_configuration: owners.iter().any(|owner| ["Secret", "ConfigMap"].contains(&&*owner.kind)),
                ..Details::default()
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_custom_resource_is_json_and_an_encrypted_value_is_unknown() {
        let text = br#"{"metadata":{"uid":"a","deletionTimestamp":"2026-01-01T00:00:00Z",
            "ownerReferences":[{"uid":"b"},{"uid":"c","controller":true}]},"spec":1}"#;
        let (owners, details) = (vec![Uid::of("b"), Uid::of("c")], Details { is_deleted: true, ..Details::default() });
        let want = Object { uid: Uid::of("a"), owners, controller: Some(Uid::of("c")), details };
        assert_eq!(Object::read("x.io/things", text), Some(want));
        for value in [&b"k8s:enc:aesgcm:v1:key:\xff"[..], b"k8s\0\xff", b"", b"{}"] {
            assert_eq!(Object::read("secrets", value), None);
        }
    }
}
