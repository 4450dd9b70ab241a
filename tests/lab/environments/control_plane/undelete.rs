//! `undelete`, judged by an API server and its controllers.

use super::{Kubernetes, LIMIT, assert_is_back, create_shop, delete_shop, inventory, require_micromamba};
use crate::members::Members;
use crate::rewind::compact;
use crate::site::Site;
use crate::waiting::eventually;
use serde_json::json;

pub const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
pub const THINGS: &str = "/apis/x.io/v1/things";

/// The definition `things.x.io`, with objects in two namespaces.
pub(super) fn create_things(kubernetes: &Kubernetes<'_>) {
    let version =
        json!({ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": { "type": "object" } } });
    let spec = json!({ "group": "x.io", "scope": "Namespaced", "names": { "plural": "things", "kind": "Thing" }, "versions": [version] });
    kubernetes.create(DEFINITIONS, &json!({ "metadata": { "name": "things.x.io" }, "spec": spec }));
    eventually("the kind is served", LIMIT, || kubernetes.call(THINGS, "")["items"].is_array());
    for namespace in ["default", "kube-public"] {
        let thing = json!({ "apiVersion": "x.io/v1", "kind": "Thing", "metadata": { "name": "t" } });
        kubernetes.create(&format!("/apis/x.io/v1/namespaces/{namespace}/things"), &thing);
    }
}

pub fn a_namespace_and_a_definition_come_back_and_stay() {
    require_micromamba();
    let site = Site::up_from(2, "clients").with_release();
    site.write(&inventory(&site, &[1]));
    site.run("deploy").exits(0);
    let kubernetes = Kubernetes::start(&site, 2);
    kubernetes.script("controllers", &[]);
    create_things(&kubernetes);
    create_shop(&kubernetes);
    for is_compacted in [false, true] {
        let undelete = |keys: &str, event: &str| {
            if is_compacted {
                compact(&Members::of(&site, 1));
            }
            let ran = site.run(&format!("undelete {keys} --yes")).exits(0).says(&[event, "keys are back"]);
            assert_eq!(ran.contains("replaying"), is_compacted, "{}", ran.report());
        };
        kubernetes.call(&format!("{DEFINITIONS}/things.x.io"), "-X DELETE");
        eventually("the definition is gone", LIMIT, || kubernetes.names(DEFINITIONS).is_empty());
        undelete("/registry/", "3 keys of the definition `things.x.io`");
        delete_shop(&kubernetes);
        undelete("--namespace shop", "in the namespace `shop`");
        assert_is_back(&kubernetes);
        assert_eq!(kubernetes.call("/api/v1/namespaces/shop", "")["status"]["phase"], "Active");
        assert_eq!(kubernetes.names(THINGS).len(), 2);
        assert!(kubernetes.call(&format!("{DEFINITIONS}/things.x.io"), "")["metadata"]["deletionTimestamp"].is_null());
    }
}
