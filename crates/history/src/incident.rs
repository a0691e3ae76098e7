//! What happens to clients and their connections, and would not show in the outcomes of operations.

base::named_enum! {
    /// Something that a client has done or met, which reports count.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Incident {
        /// A request was sent a second time.
        Repeat => "repeated requests",
        /// A connection that the server had closed or broken was opened again.
        Reconnect => "reconnects",
        /// A redirect was taken for the answer, although the plan did not ask for that.
        UnfollowedRedirect => "redirects not followed",
        /// A step without a check was led to another page for now, such as a login form, and always to the same one.
        Diversion => "redirects to one other page",
        /// A stream or a WebSocket ended while a step still needed it.
        DroppedStream => "dropped streams",
        /// The server closed a WebSocket between two steps.
        ClosedSocket => "WebSockets closed by the server",
        /// A stream of events was read like a response that ends, until the timeout.
        EndlessResponse => "endless responses",
    }
}
