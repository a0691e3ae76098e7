//! Hands the connections of a listener to an [`OutsideProxy`].

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

use sut::outside::OutsideProxy;

use crate::connections::accept_all;

/// It accepts connections until it is dropped. The proxy has the network of the thread that has started it.
pub struct ProxyListener {
    listener: TcpListener,
}

impl ProxyListener {
    /// For connections that the filter has diverted to the listener. Any other is closed.
    ///
    /// # Errors
    /// If no descriptor is left.
    pub fn for_diverted(listener: TcpListener, proxy: Arc<dyn OutsideProxy>) -> io::Result<ProxyListener> {
        let accepting = listener.try_clone()?;
        let serve = move |node: TcpStream| {
            if let Some(original) = original_destination(&node) {
                proxy.serve(node, original.port(), Some(original.ip()));
            }
        };
        base::thread::spawn(move || accept_all(&accepting, serve));
        Ok(ProxyListener { listener })
    }
}

/// The address that a connection was meant for, if it was diverted.
fn original_destination(node: &TcpStream) -> Option<SocketAddr> {
    let original = rustix::net::sockopt::ip_original_dst(node).ok()?.into();
    (node.local_addr().ok()? != original).then_some(original)
}

impl Drop for ProxyListener {
    fn drop(&mut self) {
        // This makes `accept` fail, which ends its thread.
        let _ = rustix::net::shutdown(&self.listener, rustix::net::Shutdown::Both);
    }
}
