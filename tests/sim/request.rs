//! The request and the user of a scenario.

use crate::host_files::name;
use crate::scenario::{Order, PlaybookKind};
use common::error::Error;
use model::desired::upgrade::Choice;
use model::inventory::Inventory;
use operations::playbook::Playbook;
use operations::{Intent, NamedHost, NotStarted, Outcome, Pass, Remark, Request, TakeOver, User};
use std::sync::Arc;

impl Order {
    pub fn request(
        self,
        inventory: Arc<Inventory>,
        playbooks: fn(PlaybookKind) -> &'static Playbook,
        nonce: u64,
    ) -> Request {
        let playbook = || playbooks(self.playbook).clone();
        // A user who takes back a bad patch release allows that.
        let upgrade = Choice { downgrade: true, ..Choice::default() };
        let deploy = |prune| Intent::Deploy { playbook: playbook(), upgrade, prune };
        let intent = match self.playbook {
            PlaybookKind::Deploy | PlaybookKind::DeployWithout(_) => deploy(false),
            PlaybookKind::Prune => deploy(true),
            PlaybookKind::Restart | PlaybookKind::AllAtOnce => Intent::Playbook(playbook()),
            PlaybookKind::Replace(place) => Intent::Replace { host: name(place), with: None },
            PlaybookKind::Remove(place) => {
                Intent::Remove { host: NamedHost { name: name(place), address: None }, forget: false }
            }
        };
        let limit = match self.playbook {
            PlaybookKind::DeployWithout(place) => (0..self.hosts).filter(|other| *other != place).map(name).collect(),
            _ => Vec::new(),
        };
        Request {
            inventory,
            limit,
            intent,
            take_over: TakeOver::No,
            cuts_off_clients: false,
            may_disable_auth: false,
            new_cluster: false,
            discards_writes: false,
            as_inventory: false,
            keeps_backup_users: false,
            discards_v2_keys: false,
            dry_run: false,
            nonce,
        }
    }
}

/// A user who has passed `--yes`.
pub struct Agrees;

impl User for Agrees {
    fn reviews(&self) -> bool {
        false
    }

    async fn confirm(&self, _: &Outcome) -> Result<bool, NotStarted> {
        Ok(true)
    }

    async fn accept(&self, _: &str) -> Result<(), NotStarted> {
        Ok(())
    }

    fn tell(&self, _: &Remark) {}

    fn record(&self, _: &Pass) -> Result<(), Error> {
        Ok(())
    }
}
