//! Calls a member as a client does that connects anew.

use crate::fleet::Fleet;
use common::boxed;
use etcd::api::Admission;
use model::cluster::offer::Endpoint;
use model::inventory::Host;
use rpc::handshake::probe;
use std::time::Duration;

impl Fleet {
    /// Calls the endpoint from a host. `None` if that cannot be tried from there.
    #[boxed(?Send)]
    pub async fn call_endpoint(&self, from: &Host, endpoint: &Endpoint, limit: Duration) -> Option<Result<(), String>> {
        let (connection, address) = (self.connections.existing(from)?, endpoint.address.to_string());
        let stream = match tokio::time::timeout(limit, connection.session().reach(&address, endpoint.port)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) if error.is_tunnel_refused() => return Some(Err("the connection is refused".to_owned())),
            Ok(Err(_)) => return None,
            Err(_) => {
                return Some(Err(format!(
                    "it or the SSH server of `{}` did not answer within {} s",
                    from.name,
                    limit.as_secs()
                )));
            }
        };
        if !endpoint.has_tls {
            return Some(Ok(()));
        }
        let access = if endpoint.has_certificate { Some(self.standing_access().await.ok()?) } else { None };
        let handshake = match probe(stream, &address, access.as_ref(), 0, limit).await {
            Ok(handshake) => handshake,
            Err(error) => return Some(Err(error.to_string())),
        };
        let served = pki::Profile::of_der(handshake.chain.first()?)?;
        match (handshake.admission, endpoint.names.iter().find(|name| !served.covers(name))) {
            (Admission::Granted, None) => Some(Ok(())),
            (Admission::Granted, Some(name)) => Some(Err(format!("its certificate is not valid for {name}"))),
            (Admission::Refused(why), _) => Some(Err(why)),
            (Admission::Unknown(_), _) => None,
        }
    }
}
