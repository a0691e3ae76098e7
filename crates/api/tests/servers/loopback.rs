//! A blocking network, and the servers' own command-line clients as the application.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::pin::pin;
use std::process::{Command, Stdio};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use api::stores::{Mark, ServiceDescription, StoreConnection, StoreFuture, StoreNetwork, Stores};
use serde_json::json;
use testkit::KillOnDrop;

struct Loopback;

impl StoreNetwork for Loopback {
    fn connect<'a>(&'a self, _: &'a str, port: u16) -> StoreFuture<'a, Box<dyn StoreConnection>> {
        Box::pin(async move {
            let stream = TcpStream::connect(("127.0.0.1", port)).map_err(|error| error.to_string())?;
            Ok(Box::new(BlockingConnection(stream)) as Box<dyn StoreConnection>)
        })
    }
}

struct BlockingConnection(TcpStream);

impl StoreConnection for BlockingConnection {
    fn exchange<'a>(&'a mut self, bytes: &'a [u8], timeout: Duration) -> StoreFuture<'a, Vec<u8>> {
        Box::pin(async move {
            self.0.set_read_timeout(Some(timeout)).unwrap();
            let mut buffer = [0; 4096];
            match self.0.write_all(bytes).and_then(|()| self.0.read(&mut buffer)) {
                Ok(0) => Err("closed".into()),
                Ok(length) => Ok(buffer[..length].to_vec()),
                Err(error) => Err(error.to_string()),
            }
        })
    }
}

pub fn wait<T>(future: impl Future<Output = T> + Send) -> T {
    let Poll::Ready(output) = pin!(future).poll(&mut Context::from_waker(Waker::noop())) else { unreachable!() };
    output
}

pub fn service(port: u16, command: &str, env: &[(&str, &str)]) -> ServiceDescription {
    ServiceDescription {
        name: "db".into(),
        ports: vec![port],
        command: command.into(),
        env: env.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        ..ServiceDescription::default()
    }
}

pub fn try_open(services: &[ServiceDescription]) -> Result<Stores, String> {
    wait(Stores::open(Box::new(Loopback), services))
}

pub fn open(services: &[ServiceDescription]) -> Stores {
    let stores = try_open(services).unwrap();
    assert!(stores.problems().is_empty(), "{:?}", stores.problems());
    stores
}

pub fn assert_foreign_folder_is_refused(service: &ServiceDescription) {
    let folder = tempfile::tempdir().unwrap();
    let mut service = service.clone();
    service.own_folder = Some(folder.path().into());
    let error = try_open(&[service]).err().unwrap();
    assert!(error.contains("which this run has not created"), "{error}");
}

pub fn changes(stores: &mut Stores, since: &Mark) -> Vec<String> {
    let changes = wait(stores.changes(since)).unwrap();
    changes
        .iter()
        .map(|change| format!("{} {} -> {}", change.table, json!(change.before), json!(change.after)))
        .collect()
}

/// One connection of a client that reads commands from its input.
pub struct Session {
    process: KillOnDrop,
    output: BufReader<std::io::PipeReader>,
    /// A command that prints `DONE`.
    echo: &'static str,
}

impl Session {
    pub fn start(mut command: Command, echo: &'static str) -> Session {
        let (reader, writer) = std::io::pipe().unwrap();
        command.stdin(Stdio::piped()).stderr(writer.try_clone().unwrap()).stdout(writer);
        Session { process: KillOnDrop(command.spawn().unwrap()), output: BufReader::new(reader), echo }
    }

    #[track_caller]
    pub fn run(&mut self, commands: &str) -> String {
        self.send(commands);
        let output = self.receive();
        assert!(!output.contains("ERR"), "{output}");
        output
    }

    pub fn send(&mut self, commands: &str) {
        writeln!(self.process.0.stdin.as_mut().unwrap(), "{commands}\n{}", self.echo).unwrap();
    }

    pub fn receive(&mut self) -> String {
        let lines = self.output.by_ref().split(b'\n').map(|line| line.unwrap().escape_ascii().to_string());
        lines.take_while(|line| line != "DONE").collect::<Vec<_>>().join("\n")
    }
}
