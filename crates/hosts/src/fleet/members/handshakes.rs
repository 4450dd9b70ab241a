//! Opens new connections as the members and their clients do: from a member's host, and with its certificate.

use crate::fleet::Fleet;
use crate::host::Script;
use common::boxed;
use etcd::api::{Admission, CallError, MemberUrl};
use futures::future::join_all;
use model::cluster::handshakes::{Call, Handshakes};
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::desired::served::present_options;
use model::host::{ENTER, with_parameters};
use model::inventory::Host;
use rpc::Access;
use rpc::handshake::probe;
use zeroize::Zeroizing;

/// `None` if a call cannot be tested, or fails for another reason than TLS.
type Tested = Option<Result<(), String>>;

/// A member that ends in the middle of a handshake seems to refuse it, but cannot do so twice.
async fn confirmed(test: impl AsyncFn() -> Tested) -> Tested {
    match test().await? {
        Ok(()) => Some(Ok(())),
        Err(_) => test().await,
    }
}

impl Fleet {
    /// Tests the calls between this member and the others that serve, and that of a client. With `staged`, the member calls
    /// with the certificate of that generation.
    #[boxed(?Send)]
    pub async fn handshakes(&self, host: &Host, staged: Option<&str>) -> Handshakes {
        let Ok(members) = &self.standing_cluster(None).await else { return Handshakes::new() };
        let serves = |any: &&Host| members.member(&any.name).is_some_and(MemberHealth::serves);
        let serving = || self.inventory.hosts.iter().filter(serves);
        let calls_of = async |from: &Host| {
            let is_own = from.name == host.name;
            let access = &self.peer_access(from, staged.filter(|_| is_own)).await?;
            let call = async |to: &Host| {
                let result = confirmed(async || self.call_peer(from, access, to, members).await).await?;
                Some((Call { from: Some(from.name.clone()), to: to.name.clone() }, result))
            };
            Some(join_all(serving().filter(|to| is_own != (to.name == host.name)).map(call)).await)
        };
        let (peers, client) =
            tokio::join!(join_all(serving().map(calls_of)), confirmed(async || self.call_as_client(host).await));
        let client = client.map(|result| (Call { from: None, to: host.name.clone() }, result));
        peers.into_iter().flatten().flatten().flatten().chain(client).collect()
    }

    async fn call_as_client(&self, host: &Host) -> Tested {
        let (connection, access) =
            (self.connection(host).await.ok()?, Access { login: None, ..self.standing_access().await.ok()? });
        let client = self.connect_as_served(Some(&connection), host, &access, self.options.call_limit);
        match async { client.await?.revision().await }.await {
            Ok(_) | Err(CallError::Refused { .. }) => Some(Ok(())),
            Err(CallError::Tls(why) | CallError::Broken { reason: why, .. }) => Some(Err(why)),
            Err(_) => None,
        }
    }

    async fn call_peer(&self, from: &Host, access: &Access, to: &Host, members: &ClusterHealth) -> Tested {
        let (id, limit) = (members.member(&to.name)?.id?, self.options.call_limit);
        let url: MemberUrl = members.listed().find(|listed| listed.id == id)?.peer_urls.first()?.parse().ok()?;
        if !url.has_tls() || !present_options(&*self.facts(to).await.ok()?)?.contains_key("peer-cert-file") {
            return None;
        }
        let connection = self.connection(from).await.ok()?;
        let stream =
            tokio::time::timeout(limit, connection.session().reach(url.host(), url.port())).await.ok()?.ok()?;
        let handshake = match probe(stream, url.host(), Some(access), 0, limit).await {
            Err(CallError::Tls(why)) => return Some(Err(why)),
            handshake => handshake.ok()?,
        };
        // The call in the other direction shows whether the issuer is trusted.
        let served = pki::Profile::of_der(handshake.chain.first()?)?;
        match handshake.admission {
            Admission::Granted if served.server_auth && served.covers(url.host()) => Some(Ok(())),
            Admission::Granted => Some(Err(format!("its certificate is not valid for a server at {}", url.host()))),
            Admission::Refused(why) => Some(Err(why)),
            Admission::Unknown(_) => None,
        }
    }

    /// The certificate and the key with which a member calls its peers. Only a key that the PKI folder lacks is read from the host.
    async fn peer_access(&self, host: &Host, staged: Option<&str>) -> Option<Access> {
        let (facts, pki) = (self.facts(host).await.ok()?, self.controller.pki().await.ok()?);
        let options = present_options(&facts)?;
        let path = |what: &str, name: &str| {
            let present =
                options.get(&format!("peer-client-{what}-file")).or(options.get(&format!("peer-{what}-file")))?;
            Some(
                staged
                    .map_or(present.clone(), |staged| format!("{}/generations/{staged}/ssl/{name}", host.paths.config)),
            )
        };
        let (certificate, key) = (path("cert", "peer.pem")?, path("key", "peer-key.pem")?);
        let access = |certificate: &str, key: &str| Access {
            ca: String::new(),
            certificate: pki::only_certificates(certificate),
            key: Zeroizing::new(key.to_owned()),
            login: None,
        };
        let generation = staged.or(facts.config.active.as_deref()).and_then(|name| facts.config.generations.get(name));
        if let Some(own) = pki.member(&host.name).map(|own| own.peer)
            && generation.and_then(|files| files.sha256("ssl/peer.pem"))
                == Some(&model::desired::sha256(&own.certificate))
        {
            return Some(access(&own.certificate, own.key.expose()));
        }
        let text = format!("{ENTER}read_file \"$CERTIFICATE\"; printf '\\0'; read_file \"$KEY\"\n");
        let text = with_parameters(&[("CERTIFICATE", &certificate), ("KEY", &key)], &text);
        let script = Script::new("read the peer certificate", &text).printing_secrets();
        let answer = Zeroizing::new(self.connection(host).await.ok()?.run(script).await.ok()?);
        let (certificate, key) = str::from_utf8(&answer).ok()?.split_once('\0')?;
        Some(access(certificate, key))
    }
}
