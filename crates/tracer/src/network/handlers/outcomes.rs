//! The ways in which calls on TCP sockets end.

use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::io::Errno;

use crate::network::sockets::SocketId;
use crate::network::stream::FollowUp;
use crate::network::{Network, NetworkEnv};
use crate::scheduler::WakeOn;
use crate::syscall::{CallResult, Outcome, Syscall, Wait, failure, socket_deadline};
use crate::time::Clock;

pub(crate) fn wait_until_writable(call: &mut Syscall, clock: &Clock, file: OwnedFd, on_timeout: i64) -> Outcome {
    let deadline = socket_deadline(call, clock, &file, true);
    let wake_on = WakeOn::Descriptors(vec![(file, PollFlags::OUT)]);
    call.wait(clock, Wait { wake_on, deadline, restartable: true }).or_return(on_timeout)
}

/// Lets the kernel do a call on a socket, through `handle`. The tracer waits for the result only if
/// the network needs a [`FollowUp`].
pub(crate) fn pass_to_kernel(
    call: &mut Syscall,
    network: &mut Network,
    env: &mut NetworkEnv,
    socket: SocketId,
    handle: impl FnOnce(&mut Syscall, &mut NetworkEnv) -> CallResult,
) -> CallResult {
    let outcome = handle(call, env)?;
    let Some(follow_up) = network.follow_up(socket) else { return Ok(outcome) };
    let mut outcome = finish(call, outcome);
    match follow_up {
        FollowUp::OpenWindow(endpoint) => network.update_window(env, endpoint),
        FollowUp::UnblockSender(sender) => network.update_loopback(env, sender),
        FollowUp::ReportTimeout => {
            if let Outcome::Return(result) = &mut outcome {
                *result = report_timeout(network, socket, *result);
            }
        }
    }
    Ok(outcome)
}

/// Executes a call that was going to run, to learn its result.
pub(crate) fn finish(call: &mut Syscall, outcome: Outcome) -> Outcome {
    match outcome {
        Outcome::Run => call.execute().into(),
        other => other,
    }
}

/// Substitutes `ETIMEDOUT` after a virtual timeout, which the kernel does not know about.
pub(crate) fn report_timeout(network: &mut Network, socket: SocketId, result: i64) -> i64 {
    let is_placeholder = [Errno::CONNRESET, Errno::CONNREFUSED, Errno::PIPE].map(failure).contains(&result);
    if is_placeholder && network.sockets.take_timed_out(socket) { failure(Errno::TIMEDOUT) } else { result }
}
