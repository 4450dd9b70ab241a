//! A host whose firewall was turned off, in a cluster with `client_networks`.

use crate::command::Command;
use crate::runner::Runner;
use common::error::ExitStatus;

#[test]
fn a_deploy_is_refused_and_a_rescue_is_not() {
    const DEPLOY: Command = Command::Deploy { prune: false };
    let (violation, trace) = Runner::new().on_cluster(3, 1, true, async |sequence| {
        {
            let mut site = sequence.site.borrow_mut();
            site.inventory =
                site.inventory.replace("hosts:", "firewall: manage\nclient_networks: [10.20.0.0/16]\nhosts:");
            for place in [0, 2] {
                site.machines[place].has_firewall = true;
                site.clear_facts(place);
            }
        }
        assert_eq!(sequence.run(&DEPLOY, true).await, Some(ExitStatus::Refused));
        assert!(sequence.site.borrow().machines.iter().all(|machine| machine.disk.open_ports.is_empty()));
        sequence.succeed(&Command::Replace { host: 1, with: Some(3) }).await;
        sequence.pause(10_000).await;
        assert_eq!(sequence.run(&DEPLOY, true).await, Some(ExitStatus::Refused));
    });
    assert_eq!(violation, None, "{trace}");
}
