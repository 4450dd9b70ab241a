//! Tells the user about a long observation of the cluster, which belongs to no task and so has no line of progress.

use std::time::Duration;

/// How long an observation may take before the user hears of it.
const QUIET_TIME: Duration = Duration::from_secs(30);

/// Awaits `observation`, and passes one sentence to `warn` if that takes long, so that the command does not seem to hang.
pub(super) async fn warn_if_slow<T>(mut observation: impl Future<Output = T> + Unpin, warn: impl FnOnce(String)) -> T {
    if let Ok(result) = tokio::time::timeout(QUIET_TIME, &mut observation).await {
        return result;
    }
    warn(format!(
        "still examining the hosts and the members' data after {} s; `-vv` shows each call",
        QUIET_TIME.as_secs()
    ));
    observation.await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_slow_observation_is_reported() {
        for (duration, is_reported) in [(QUIET_TIME / 2, false), (QUIET_TIME * 6, true)] {
            let mut warning = None;
            warn_if_slow(Box::pin(tokio::time::sleep(duration)), |message| warning = Some(message)).await;
            assert_eq!(warning.is_some(), is_reported, "{duration:?}");
        }
    }
}
