//! An Ethernet link with a delay and a limited rate: `slow_link NEAR FAR ROUND_TRIP_MS MBIT_PER_S`. For `tests/lab/lab far`.
//!
//! It creates the TAP devices NEAR and FAR, and passes frames between them until it is killed. Not every kernel has netem.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::process::{Child, Command};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// More than the largest frame, in bytes.
const FRAME: usize = 2048;
/// A frame that would wait longer for the link is dropped, as by a router.
const QUEUE: Duration = Duration::from_millis(100);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [near, far, round_trip, rate] = &words[..] else {
        return Err("usage: slow_link NEAR FAR ROUND_TRIP_MS MBIT_PER_S".into());
    };
    let delay = Duration::from_millis(round_trip.parse()?) / 2;
    let per_byte = Duration::from_micros(8).checked_div(rate.parse()?).ok_or("the rate is 0")?;
    let ((near, mut one), (far, mut other)) = (device(near)?, device(far)?);
    forward(near.try_clone()?, far.try_clone()?, delay, per_byte);
    forward(far, near, delay, per_byte);
    Err(format!("socat ended: {}, {}", one.wait()?, other.wait()?).into())
}

/// Creates a TAP device. Each datagram of the socket is one of its frames.
fn device(name: &str) -> io::Result<(UnixDatagram, Child)> {
    let (ours, theirs) = UnixDatagram::pair()?;
    let tap = format!("TUN,tun-name={name},tun-type=tap,iff-no-pi,iff-up");
    Ok((ours, Command::new("socat").args(["FD:0", &tap]).stdin(OwnedFd::from(theirs)).spawn()?))
}

/// Passes frames on in one direction, in the background.
fn forward(from: UnixDatagram, to: UnixDatagram, delay: Duration, per_byte: Duration) {
    let (sender, on_the_way) = mpsc::channel::<(Instant, Vec<u8>)>();
    thread::spawn(move || {
        let (mut frame, mut busy_until) = ([0; FRAME], Instant::now());
        while let Ok(length) = from.recv(&mut frame) {
            let now = Instant::now();
            if busy_until <= now + QUEUE {
                busy_until = busy_until.max(now) + per_byte * length as u32;
                let _ = sender.send((busy_until + delay, frame[..length].to_vec()));
            }
        }
    });
    thread::spawn(move || {
        for (arrival, frame) in on_the_way {
            thread::sleep(arrival.saturating_duration_since(Instant::now()));
            let _ = to.send(&frame);
        }
    });
}
