//! Why a host's firewall would not keep out the clients that `client_networks` lacks.

use super::steps::Joint::{Also, Or};
use super::steps::Refusal;
use crate::cause::Cause;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "firewall.")]
pub enum FirewallObstacle {
    #[error("`client_networks` limits no client on `{host}`, where neither firewalld nor ufw is on")]
    NoFirewall { host: String },
    #[error("`client_networks` limits no client on `{host}` after a reboot, since {program} does not start then")]
    OffAfterBoot { host: String, program: &'static str },
    #[error(
        "`client_networks` limits no client on `{host}`, where a setting of yours opens port {port} for all ({setting})"
    )]
    OpenForAll { host: String, port: u16, setting: String },
}

impl From<FirewallObstacle> for Refusal {
    fn from(obstacle: FirewallObstacle) -> Self {
        FirewallObstacle::refuse_all(vec![obstacle])
    }
}

impl FirewallObstacle {
    /// The refusal for the obstacles of several hosts, with a step for each kind.
    #[must_use]
    pub fn refuse_all(obstacles: Vec<Self>) -> Refusal {
        let mut refusal = Refusal::of_all(Vec::new());
        let mut steps = Vec::new();
        for obstacle in obstacles {
            let step = obstacle.describe_fix();
            if !steps.contains(&step) {
                refusal = refusal.text(Also, step.clone());
                steps.push(step);
            }
            refusal.causes.push(Cause::FirewallObstacle(obstacle.into()));
        }
        refusal.text(Or, "write `client_networks: all`, which admits everyone")
    }

    /// What the user has to do on the host.
    #[must_use]
    pub fn describe_fix(&self) -> String {
        match self {
            Self::NoFirewall { .. } => "allow SSH and turn a firewall on, for one host at a time, while its member is \
                stopped (see \"Open the firewall\" in the manual)"
                .to_owned(),
            Self::OffAfterBoot { program, .. } => format!("run `systemctl enable {program}` there"),
            Self::OpenForAll { .. } => {
                "limit that setting to the clients' networks, or delete it, which keeps them out until the deploy"
                    .to_owned()
            }
        }
    }
}
