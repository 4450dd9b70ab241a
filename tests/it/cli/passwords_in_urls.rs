//! A password in a URL reaches no message. Each URL is refused before any DNS query.

use super::{Desk, UNREACHABLE};

/// A parser takes `fragment.invalid` for the host.
const LOGIN: &str = "me:start@fragment.invalid/end@";

#[test]
fn a_url_whose_password_could_be_taken_for_the_host_is_refused_without_a_trace() {
    let mirror = format!(
        "release: {{ url: 'https://{LOGIN}127.0.0.1:1/v{{version}}/etcd-v{{version}}-linux-{{arch}}.tar.gz' }}\n"
    );
    let good_mirror = mirror.replace(LOGIN, "");
    let bucket = "backup: { targets: [{ to: 's3://bucket/a', endpoint: 'https://bucket.invalid' }] }\n";
    let proxy = format!("http://{LOGIN}127.0.0.1:1");
    for (sections, command, variables) in [
        (mirror, "status".to_owned(), vec![]),
        (
            bucket.to_owned(),
            "backup list".to_owned(),
            vec![("HTTPS_PROXY", proxy.as_str()), ("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b")],
        ),
        (
            format!("backup: {{ targets: [{{ to: 'ssh://{LOGIN}127.0.0.1:1/srv' }}] }}\n"),
            "backup list".to_owned(),
            vec![],
        ),
        (
            format!("backup: {{ targets: [{{ to: 's3://bucket/a', endpoint: 'https://{LOGIN}127.0.0.1:1' }}] }}\n"),
            "backup list".to_owned(),
            vec![],
        ),
        (good_mirror.clone(), format!("backup --to ssh://{LOGIN}127.0.0.1:1/srv"), vec![]),
        (good_mirror, format!("backup verify ssh://{LOGIN}127.0.0.1:1/srv/a.db"), vec![]),
    ] {
        let desk = Desk::new();
        desk.write("prod.yaml", &format!("{UNREACHABLE}{sections}"));
        let said = desk.run_with(&format!("{command} -i prod.yaml"), &variables);
        let output = format!("{}{}", said.stdout, said.stderr);
        assert_ne!(said.status, 0, "{command} with {sections}: {output}");
        let is_refused = output.contains("password") || output.contains("is no URL");
        assert!(is_refused && !output.contains("fragment"), "{command} with {sections}: {output}");
    }
}
