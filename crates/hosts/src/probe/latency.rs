//! Measures the round trip times between hosts.

use crate::fleet::Fleet;
use diagnosis::probes::Latency;
use futures::future::join_all;
use model::inventory::Host;
use std::time::{Duration, Instant};

/// The number of connections for each measurement.
const SAMPLES: usize = 5;
/// The time limit of one connection.
const LIMIT: Duration = Duration::from_secs(3);

/// Measures `paths`, each from a host to a peer port on which something listens.
pub(super) async fn measure(fleet: &Fleet, hosts: &[&Host], paths: &[(usize, usize)]) -> Vec<Latency> {
    let from_each = (0..hosts.len()).map(|from| {
        let others = paths.iter().filter(|path| path.0 == from).map(|(_, to)| *to);
        measure_from(fleet, hosts, from, others.collect())
    });
    join_all(from_each).await.concat()
}

/// A connection through the host's SSH server to another host takes one round trip longer than one to the host itself. The
/// connections are made one after the other, or they would wait for each other.
async fn measure_from(fleet: &Fleet, hosts: &[&Host], from: usize, others: Vec<usize>) -> Vec<Latency> {
    // The probes of the ports come first, and report what cannot be reached. Here, a failure only leaves out a measurement.
    let Ok(connection) = fleet.connection(hosts[from]).await else { return Vec::new() };
    if others.is_empty() {
        return Vec::new();
    }
    let mut samples = vec![Vec::new(); hosts.len()];
    for _ in 0..SAMPLES {
        for to in std::iter::once(from).chain(others.iter().copied()) {
            if let Ok(Some(time)) = tokio::time::timeout(LIMIT, time_to_connect(connection.session(), hosts[to])).await
            {
                samples[to].push(time);
            }
        }
    }
    samples.iter_mut().for_each(|samples| samples.sort_unstable());
    let median = |to: usize| samples[to].get(samples[to].len() / 2).copied();
    let latency = |to| Some(Latency { from, to, seconds: median(to)?.saturating_sub(median(from)?).as_secs_f64() });
    others.into_iter().filter_map(latency).collect()
}

/// Without the start of a relay, which takes far longer than a round trip.
async fn time_to_connect(session: &ssh::Session, to: &Host) -> Option<Duration> {
    let mut started = Instant::now();
    let opened = match session.tunnel(to.peer_address(), to.peer_port).await {
        Err(error) if error.is_tunnel_prohibited() => {
            let relay = session.relay(to.peer_address(), to.peer_port, error).await.ok()?;
            started = Instant::now();
            relay.connect().await
        }
        opened => opened,
    };
    opened.is_ok().then(|| started.elapsed())
}
