//! Whether a host is far from this machine.

use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::net::{TcpSocket, TcpStream};

/// The shortest round trip of a host that is far. Within a data centre, it takes less than a millisecond.
const FAR: Duration = Duration::from_millis(20);

/// A host is far if the handshake of TCP was slow, and no round trip has been fast since.
#[derive(Debug, Default)]
pub(super) struct Distance(AtomicBool);

impl Distance {
    pub(super) fn new(is_far: bool) -> Self {
        Self(is_far.into())
    }

    /// Connects, and judges by the handshake. The kernel is asked whether that has ended, since a busy process notices it late.
    pub(super) async fn connect(address: SocketAddr) -> std::io::Result<(TcpStream, Self)> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        let same = std::net::TcpStream::from(socket.as_fd().try_clone_to_owned()?);
        let connecting = socket.connect(address);
        tokio::pin!(connecting);
        tokio::select! {
            biased;
            stream = &mut connecting => Ok((stream?, Self::default())),
            is_far = async { tokio::time::sleep(FAR).await; same.peer_addr().is_err() } => {
                Ok((connecting.await?, Self::new(is_far)))
            }
        }
    }

    /// Waits for a request that takes at least one round trip. A fast answer shows that the handshake had only lost a packet.
    pub(super) async fn measure<T>(&self, request: impl Future<Output = T>) -> T {
        let begun = Instant::now();
        let answer = request.await;
        self.0.fetch_and(begun.elapsed() >= FAR, Ordering::Relaxed);
        answer
    }

    pub(super) fn is_far(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_busy_process_does_not_take_a_near_host_for_a_far_one() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let busy = async { std::thread::sleep(3 * FAR) };
        let (connected, ()) = tokio::join!(Distance::connect(listener.local_addr().unwrap()), busy);
        assert!(!connected.unwrap().1.is_far());
    }

    #[tokio::test]
    async fn a_slow_answer_changes_nothing() {
        for is_far in [false, true] {
            let distance = Distance::new(is_far);
            distance.measure(tokio::time::sleep(2 * FAR)).await;
            assert_eq!(distance.is_far(), is_far);
        }
    }
}
