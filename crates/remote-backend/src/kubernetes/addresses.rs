//! Gives each node an address that stays the same for the whole run, inside the cluster and on this machine.
//!
//! A replica gets a Service of the run's own, whose one endpoint follows its pod. A port on this machine's
//! loopback leads to that Service, through the clients' pod.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};

use base::NodeId;
use base::thread::lock;
use deployments::kubernetes::{KubernetesSystem, items, name_of, text};
use serde_json::{Value, json};
use sut::{Layout, NodeAddress};

use super::api::{self, ApiClient};
use super::clients::ClientPods;
use super::objects::RunNamespaces;
use super::protocol::StreamTarget;

/// The addresses of a run's nodes.
pub(super) struct NodeAddresses {
    /// In the cluster.
    pub inner: Layout,
    /// On this machine.
    pub outer: Layout,
    api: ApiClient,
    namespace: String,
    /// The address to which each of the run's own Services leads.
    endpoints: Mutex<BTreeMap<NodeId, Option<IpAddr>>>,
    listeners: Vec<Arc<TcpListener>>,
}

fn service_name(node: NodeId) -> String {
    format!("assize-node-{}", node.index() + 1)
}

impl NodeAddresses {
    /// The Services of the replicas lead nowhere until [`point`](Self::point) is called.
    pub fn create(
        api: &ApiClient,
        system: &KubernetesSystem,
        namespaces: &RunNamespaces,
        clients: &Arc<ClientPods>,
    ) -> Result<NodeAddresses, String> {
        let services = api.get(&api::collection("v1", &namespaces.of_nodes, "services"))?;
        let mut addresses = NodeAddresses {
            inner: Layout::default(),
            outer: Layout::default(),
            api: api.clone(),
            namespace: namespaces.own.clone(),
            endpoints: Mutex::default(),
            listeners: Vec::new(),
        };
        for node in NodeId::all(system.selection.nodes.len()) {
            let ports = system.ports_of(node);
            let ip = match system.service_of(node) {
                Some(name) => cluster_ip(items(&services["items"]).iter().find(|it| name_of(it) == name), node)?,
                None if ports.is_empty() => Ipv4Addr::LOCALHOST.into(),
                None => addresses.create_service(node, ports.values().copied().collect())?,
            };
            let mut outer_ports = BTreeMap::new();
            for (name, port) in &ports {
                let outer = addresses.forward(clients, SocketAddr::new(ip, *port));
                outer_ports.insert(name.clone(), outer.map_err(|error| format!("cannot listen on loopback: {error}"))?);
            }
            addresses.inner.nodes.push(NodeAddress { node, ip, ports });
            addresses.outer.nodes.push(NodeAddress { node, ip: Ipv4Addr::LOCALHOST.into(), ports: outer_ports });
        }
        Ok(addresses)
    }

    fn create_service(&self, node: NodeId, ports: BTreeSet<u16>) -> Result<IpAddr, String> {
        let name = service_name(node);
        let ports = Vec::from_iter(ports.iter().map(|port| json!({ "name": format!("port-{port}"), "port": port })));
        let service = json!({ "metadata": { "name": name }, "spec": { "ports": ports } });
        let ip =
            cluster_ip(Some(&self.api.create(&api::collection("v1", &self.namespace, "services"), &service)?), node)?;
        let labels = json!({ "kubernetes.io/service-name": name, "endpointslice.kubernetes.io/managed-by": "assize" });
        let family = if ip.is_ipv4() { "IPv4" } else { "IPv6" };
        let slice = json!({ "metadata": { "name": name, "labels": labels }, "addressType": family, "ports": ports, "endpoints": [] });
        self.api.create(&self.slices(), &slice)?;
        lock(&self.endpoints).insert(node, None);
        Ok(ip)
    }

    fn slices(&self) -> String {
        api::collection("discovery.k8s.io/v1", &self.namespace, "endpointslices")
    }

    /// Leads a replica's Service to the pod with these addresses. Without any, it refuses connections.
    pub fn point(&self, node: NodeId, addresses: &[IpAddr]) -> Result<(), String> {
        let is_ipv4 = self.inner.nodes[node.index()].ip.is_ipv4();
        let wanted = addresses.iter().copied().find(|address| address.is_ipv4() == is_ipv4);
        let mut endpoints = lock(&self.endpoints);
        if endpoints.get(&node).is_some_and(|current| *current != wanted) {
            let entries =
                Vec::from_iter(wanted.map(|ip| json!({ "addresses": [ip], "conditions": { "ready": true } })));
            self.api.patch(&format!("{}/{}", self.slices(), service_name(node)), &json!({ "endpoints": entries }))?;
            endpoints.insert(node, wanted);
        }
        Ok(())
    }

    /// Returns a port of loopback that leads to the target. A connection that the target refuses is closed.
    fn forward(&mut self, clients: &Arc<ClientPods>, target: SocketAddr) -> std::io::Result<u16> {
        let listener = Arc::new(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?);
        let port = listener.local_addr()?.port();
        self.listeners.push(Arc::clone(&listener));
        let clients = Arc::downgrade(clients);
        base::thread::spawn(move || {
            for (stream, clients) in listener.incoming().map_while(|stream| stream.ok().zip(clients.upgrade())) {
                let _ = stream.set_nodelay(true);
                base::thread::spawn(move || clients.first().forward(stream, StreamTarget::Address(target)));
            }
        });
        Ok(port)
    }
}

fn cluster_ip(service: Option<&Value>, node: NodeId) -> Result<IpAddr, String> {
    let ip = service.and_then(|service| text(&service["spec"]["clusterIP"]).parse().ok());
    ip.ok_or_else(|| format!("the Service of `{node}` has no address"))
}

impl Drop for NodeAddresses {
    /// Ends the threads that wait for connections.
    fn drop(&mut self) {
        for listener in &self.listeners {
            let _ = rustix::net::shutdown(&**listener, rustix::net::Shutdown::Both);
        }
    }
}
