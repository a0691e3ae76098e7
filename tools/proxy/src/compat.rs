//! The released names of the proxy's methods.

use std::net::SocketAddr;

use crate::{Proxy, ServerStats};

#[doc(hidden)]
impl Proxy {
    #[must_use]
    pub fn telling(self, tell: impl Fn(SocketAddr, Option<&str>) + Send + Sync + 'static) -> Proxy {
        self.on_health_change(move |server, error| tell(server, error.map(base::io_error::explain).as_deref()))
    }

    pub fn served(&self) -> Vec<ServerStats> {
        self.server_stats()
    }
}
