//! A TCP stream that acknowledges small packets at once.
//!
//! Until its first command starts, sshd holds a small packet back as long as an earlier one is not acknowledged (Nagle's algorithm).
//! Linux delays that acknowledgement by 40 ms if the client has nothing to send. A connection that only has tunnels stays so.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;

struct Reader(OwnedReadHalf);

pub(super) fn with_quick_ack(stream: TcpStream) -> impl AsyncRead + AsyncWrite + Unpin + Send {
    let (half, writer) = stream.into_split();
    tokio::io::join(Reader(half), writer)
}

impl AsyncRead for Reader {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = ready!(Pin::new(&mut self.0).poll_read(cx, buf));
        // The option does not last (tcp(7)). Without it, the connection is only slower.
        #[cfg(target_os = "linux")]
        let _ = self.0.as_ref().set_quickack(true);
        Poll::Ready(read)
    }
}
