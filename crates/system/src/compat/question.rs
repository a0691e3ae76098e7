//! `Question` and `Readiness`, over `sut::Probe` and `sut::ReadinessProbe`.

use std::net::SocketAddr;
use std::time::Duration;

use http_driver::http::Response;
use sut::{Probe, ReadinessProbe};

pub struct Question<T> {
    pub address: SocketAddr,
    pub request: Vec<u8>,
    pub limit: Duration,
    probe: Probe<T>,
}

impl Question<()> {
    pub fn open_port(address: SocketAddr, limit: Duration) -> Question<()> {
        Probe::open_port(address, limit).into()
    }
}

impl<T> Question<T> {
    pub fn new(
        address: SocketAddr,
        request: Vec<u8>,
        limit: Duration,
        read: impl Fn(&[u8], bool) -> Option<Result<T, String>> + Send + 'static,
    ) -> Question<T> {
        Probe::new(address, request, limit, read).into()
    }

    pub fn http(
        address: SocketAddr,
        method: &str,
        path: &str,
        body: &[u8],
        limit: Duration,
        read: impl Fn(Response) -> Result<T, String> + Send + 'static,
    ) -> Question<T> {
        http_driver::probe::request(address, method, path, body, limit, read).into()
    }

    pub fn and_then<U>(self, understand: impl Fn(T) -> Result<U, String> + Send + 'static) -> Question<U>
    where
        T: 'static,
    {
        self.into_probe().and_then(understand).into()
    }

    pub fn read(&self, bytes: &[u8], ended: bool) -> Option<Result<T, String>> {
        self.probe.read(bytes, ended)
    }

    /// Sends the request in the public fields, and passes the response's bytes to the parser.
    pub fn ask(&self) -> Result<T, String> {
        self.probe.send_to(self.address, &self.request, self.limit).map_err(|error| error.to_string())
    }

    pub(super) fn into_probe(mut self) -> Probe<T> {
        (self.probe.address, self.probe.request, self.probe.limit) = (self.address, self.request, self.limit);
        self.probe
    }
}

impl<T> From<Probe<T>> for Question<T> {
    fn from(probe: Probe<T>) -> Self {
        Question { address: probe.address, request: probe.request.clone(), limit: probe.limit, probe }
    }
}

pub enum Readiness {
    Ask(Question<()>),
    Command(String),
    Unknown,
}

impl Readiness {
    pub fn ask(&self) -> Result<(), String> {
        match self {
            Readiness::Ask(question) => question.ask(),
            Readiness::Command(line) => ReadinessProbe::Command(line.clone()).run().map_err(|error| error.to_string()),
            Readiness::Unknown => Err(ReadinessProbe::NONE.into()),
        }
    }
}
