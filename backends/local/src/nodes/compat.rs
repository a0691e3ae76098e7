//! The released methods of [`LocalNodes`](super::LocalNodes) that capabilities have replaced. Each asks
//! its capability, and says what holds without it. The run loop calls these, so an implementation that
//! overrides them works as before.

macro_rules! released_node_methods {
    () => {
        #[doc(hidden)]
        fn clients(&self) -> ClientNamespace {
            match self.as_client_placement() {
                Some(nodes) => nodes.clients(),
                None => ClientNamespace::default(),
            }
        }

        #[doc(hidden)]
        fn load_namespace(&self) -> ClientNamespace {
            match self.as_client_placement() {
                Some(nodes) => nodes.load_namespace(),
                None => self.clients(),
            }
        }

        #[doc(hidden)]
        fn traffic(&self) -> Traffic {
            match self.as_link_traffic() {
                Some(nodes) => nodes.traffic(),
                None => Traffic::new(),
            }
        }

        #[doc(hidden)]
        fn packet_traffic(&self) -> PacketTraffic {
            match self.as_link_traffic() {
                Some(nodes) => nodes.packet_traffic(),
                None => PacketTraffic::new(),
            }
        }

        #[doc(hidden)]
        fn messages(&self) -> u64 {
            match self.as_link_traffic() {
                Some(nodes) => nodes.messages(),
                None => 0,
            }
        }

        #[doc(hidden)]
        fn port(&self, node: NodeId, name: &str) -> Option<u16> {
            match self.as_flow_control() {
                Some(nodes) => nodes.port(node, name),
                None => Some(self.site().layout.address(node, name)?.port()),
            }
        }

        #[doc(hidden)]
        fn begin_flow(&self, fault: u32, flow: &Flow) -> Result<(), String> {
            match self.as_flow_control() {
                Some(nodes) => nodes.begin_flow(fault, flow),
                None => Err("a fault on one link is not possible here".into()),
            }
        }

        #[doc(hidden)]
        fn end_flow(&self, fault: u32, flow: &Flow) -> Result<u64, String> {
            match self.as_flow_control() {
                Some(nodes) => nodes.end_flow(fault, flow),
                None => Ok(0),
            }
        }

        #[doc(hidden)]
        fn log_delay(&self) -> Option<Duration> {
            match self.as_delayed_logs() {
                Some(nodes) => nodes.log_delay(),
                None => Some(Duration::ZERO),
            }
        }

        #[doc(hidden)]
        fn timed_logs(&self, epoch: Instant, record: &mut dyn FnMut(runner::OutputLine)) {
            if let Some(nodes) = self.as_delayed_logs() {
                nodes.timed_logs(epoch, record);
            }
        }

        #[doc(hidden)]
        fn process_ids(&self, node: NodeId) -> Vec<u32> {
            match self.as_host_processes() {
                Some(nodes) => nodes.process_ids(node),
                None => Vec::new(),
            }
        }

        #[doc(hidden)]
        fn network(&self, node: NodeId) -> Option<ClientNamespace> {
            match self.as_host_processes() {
                Some(nodes) => nodes.network(node),
                None => None,
            }
        }

        #[doc(hidden)]
        fn cpu(&self, node: NodeId) -> Option<Duration> {
            match self.as_resource_meter() {
                Some(nodes) => nodes.cpu(node),
                None => None,
            }
        }

        #[doc(hidden)]
        fn footprints(&self) -> Vec<Footprint> {
            match self.as_resource_meter() {
                Some(nodes) => nodes.footprints(),
                None => Vec::new(),
            }
        }

        #[doc(hidden)]
        fn disk_bytes(&self, node: NodeId) -> Option<u64> {
            match self.as_resource_meter() {
                Some(nodes) => nodes.disk_bytes(node),
                None => crate::folder_size(&self.site().node_folder(node).join("data")),
            }
        }

        #[doc(hidden)]
        fn health(&self, node: NodeId) -> Result<(), NotReady> {
            match self.as_health_checks() {
                Some(nodes) => nodes.health(node),
                None => Ok(()),
            }
        }
    };
}

pub(super) use released_node_methods;
