//! An S3 server for a lab: `s3s-fs` or `rclone serve s3`, with TLS by `socat`.

use crate::fixture::programs;
use crate::site::{Site, shell};
use crate::waiting::eventually;
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

pub const SECRET: &str = "wJalrXUtnFEMI-of-the-lab";

#[derive(Clone, Copy)]
pub enum Kind {
    S3sFs,
    Rclone,
}

/// The server. Its bucket `backups` is the site's folder `s3/backups`, `s3.pem` is its CA, and `s3.env` has the credentials.
pub struct S3<'a> {
    site: &'a Site,
    kind: Kind,
    address: String,
    /// Without TLS, and with it.
    ports: [u16; 2],
    processes: Vec<Child>,
}

impl<'a> S3<'a> {
    pub fn up(site: &'a Site) -> Self {
        Self::of_kind(site, Kind::S3sFs)
    }

    pub fn of_kind(site: &'a Site, kind: Kind) -> Self {
        let address = format!("10.19.{}.1", site.lab.id());
        let new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
        let certificates = format!(
            "mkdir -p s3/backups && {new} -subj /CN=ca -keyout s3.key -out s3.pem && {new} -subj /CN=s3 -CA s3.pem -CAkey s3.key \
             -addext subjectAltName=IP:{address} -addext basicConstraints=CA:FALSE -keyout tls.key -out tls.pem"
        );
        shell(&site.path(""), &certificates);
        site.write_file(
            "s3.env",
            &format!("AWS_ACCESS_KEY_ID=lab\nAWS_SECRET_ACCESS_KEY={SECRET}\nAWS_SESSION_TOKEN=session\n"),
        );
        // Below the ports that the kernel gives to clients, so that they are still free after a restart.
        let mut free = (9000..9100).filter(|port| TcpListener::bind((address.as_str(), *port)).is_ok());
        let ports = [free.next().unwrap(), free.next().unwrap()];
        let mut server = Self { site, kind, address, ports, processes: Vec::new() };
        server.start();
        server
    }

    pub fn endpoint(&self) -> String {
        format!("https://{}:{}", self.address, self.ports[1])
    }

    /// The keys of a target in the inventory, for a folder in the bucket.
    pub fn target(&self, folder: &str) -> String {
        format!(
            "to: 's3://backups/{folder}', endpoint: '{}', ca: s3.pem, part_size: 5MiB, credentials: {{ file: s3.env }}, \
             member_credentials: {{ file: s3.env }}",
            self.endpoint()
        )
    }

    pub fn start(&mut self) {
        let (address, [plain, tls]) = (self.address.as_str(), self.ports);
        let (server, words) = match self.kind {
            Kind::S3sFs => (
                programs("s3s-fs").join("bin/s3s-fs").display().to_string(),
                format!("--host {address} --port {plain} --access-key lab --secret-key {SECRET} s3"),
            ),
            Kind::Rclone => (
                programs("rclone").join("bin/rclone").display().to_string(),
                format!(
                    "serve s3 --config /dev/null --cache-dir rclone --addr {address}:{plain} --auth-key lab,{SECRET} s3"
                ),
            ),
        };
        for (program, port, words) in [
            (&*server, plain, words),
            (
                "socat",
                tls,
                format!(
                    "OPENSSL-LISTEN:{tls},bind={address},reuseaddr,fork,verify=0,cert=tls.pem,key=tls.key TCP:{address}:{plain}"
                ),
            ),
        ] {
            let mut command = Command::new(program);
            command.args(words.split(' ')).current_dir(self.site.path("")).stdout(Stdio::null()).stderr(Stdio::null());
            self.processes.push(command.spawn().unwrap_or_else(|error| panic!("{program}: {error}")));
            eventually("the server listens", Duration::from_secs(20), || TcpStream::connect((address, port)).is_ok());
        }
    }

    pub fn kill(&mut self) {
        for mut process in self.processes.drain(..) {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

impl Drop for S3<'_> {
    fn drop(&mut self) {
        self.kill();
    }
}
