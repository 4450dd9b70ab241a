//! What the first deploy says about the cluster that it creates.

use super::{decide, deploy};
use model::cluster::scene::Scene;
use model::cluster::testing::inventory;

#[test]
fn a_first_deploy_says_if_anyone_can_write() {
    const ONE_HOST: &str = "cluster: prod\netcd: { version: 3.5.16 }\nhosts: [{ name: node01, address: 10.19.0.55 }]";
    for (sections, is_open) in [
        ("", false),
        ("tls: { clients: http }", true),
        ("tls: { client_certificates: ignore }", true),
        ("tls: { clients: http }\nauth: { enabled: true, password: { command: echo s3cret } }", false),
    ] {
        let mut scene = Scene::fresh();
        scene.inventory = inventory(&format!("{ONE_HOST}\n{sections}\n"));
        scene.facts.retain(|name, _| name == "node01");
        let passes = decide(&scene, deploy(false), None).0.unwrap();
        let warnings: Vec<&String> = passes.iter().flat_map(|pass| &pass.warnings).collect();
        let warns = warnings.iter().any(|warning| warning.contains("anyone who reaches the client port"));
        assert_eq!(warns, is_open, "{sections}: {warnings:?}");
    }
}
