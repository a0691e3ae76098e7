//! The admin thread of a run: sends admin operations (membership changes, leader transfers,
//! snapshots) one after another, through a client of its own. Checkers never see them.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use base::Time;
use history::{AdminAction, AdminOperation, Completion, ErrorKind};
use load::{AdminClient, Sockets};
use proto::{Target, Token};
use sut::{Site, System};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a node may leave bytes unacknowledged: longer than any operation may take.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Performs each requested action, giving up at its deadline, until `should_stop` returns true or
/// the channel closes. Times count from `epoch`.
pub(crate) fn serve(
    system: &System,
    site: &Site,
    epoch: Instant,
    requests: &Receiver<(AdminAction, Time)>,
    results: &Sender<AdminOperation>,
    should_stop: &dyn Fn() -> bool,
) -> io::Result<()> {
    let Ok(mut request) = requests.recv() else { return Ok(()) };
    let now = || Time(epoch.elapsed().as_nanos() as u64);
    let sockets = Sockets::new(system.deployment.endpoints(site), None, SEND_TIMEOUT, epoch)?;
    let mut client = AdminClient::new(system.client(u32::MAX, site), system.nodes(), sockets, CONNECT_TIMEOUT);
    for token in (1..).map(Token).take_while(|_| !should_stop()) {
        let (action, deadline) = request;
        let mut operation = AdminOperation::invoked(action, now());
        let completion = perform(&mut client, token, action, &|| now() >= deadline || should_stop())?;
        operation.complete(completion, now());
        let _ = results.send(operation);
        request = loop {
            match requests.recv_timeout(5 * POLL_INTERVAL) {
                Ok(request) => break request,
                // Notices broken connections now, so that they do not fail the next operation.
                Err(RecvTimeoutError::Timeout) => _ = client.poll()?,
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
        };
    }
    Ok(())
}

fn perform(
    client: &mut AdminClient<Sockets>,
    token: Token,
    action: AdminAction,
    past_deadline: &dyn Fn() -> bool,
) -> io::Result<Completion> {
    client.administer(token, action, Target::Leader)?;
    loop {
        match client.poll()? {
            Some((completed, completion)) if completed == token => return Ok(completion),
            _ if past_deadline() => return client.abandon(token).map(|()| Completion::info(ErrorKind::Timeout)),
            _ => std::thread::sleep(POLL_INTERVAL),
        }
    }
}
