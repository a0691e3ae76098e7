//! Holds back the containers of a pod until its network is closed.
//!
//! Some clusters apply a NetworkPolicy to a new pod only seconds after its start. So every template of a
//! pod gets a first init container, the gate, which tries the policy from inside the pod. It connects only
//! to a pod of the run.

use std::net::IpAddr;

use deployments::kubernetes::{GATE_CONTAINER, items, pod_spec, pod_spec_pointer};
use serde_json::{Map, Value, json};

use super::helper_pod::CLIENT_USER;

const SCRIPT: &str = include_str!("gate.sh");
/// The exit code of the script in an image that has no program to connect with.
pub(super) const NO_PROGRAM: i64 = 127;

/// What a gate tries. The host listens on both ports.
pub(super) struct NetworkGate {
    pub image: String,
    pub host: IpAddr,
    pub allowed_port: u16,
    pub forbidden_port: u16,
}

impl NetworkGate {
    /// Adds the gate to the pods of an object, if it makes any.
    pub fn add_to(&self, object: &mut Value) {
        let Some(spec) = pod_spec(object) else { return };
        let gate = self.container(&spec["containers"][0]);
        let init_containers = [&[gate], items(&spec["initContainers"])].concat();
        if let Some(spec) = object.pointer_mut(pod_spec_pointer(object)) {
            spec["initContainers"] = init_containers.into();
        }
    }

    /// It has the CPU and memory of the pod's first container, so that the pod keeps its quality of service,
    /// and fits the same machines and quotas. The strictest level of Pod Security admits it.
    fn container(&self, first: &Value) -> Value {
        let cpu_and_memory = |amounts: &Value| {
            let amount = |name: &str| Some((name.to_string(), amounts.get(name)?.clone()));
            Map::from_iter(["cpu", "memory"].into_iter().filter_map(amount))
        };
        json!({
            "name": GATE_CONTAINER,
            "image": self.image,
            "command": self.command(),
            "resources": {
                "requests": cpu_and_memory(&first["resources"]["requests"]),
                "limits": cpu_and_memory(&first["resources"]["limits"]),
            },
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "capabilities": { "drop": ["ALL"] },
                "runAsNonRoot": true,
                "runAsUser": CLIENT_USER,
                "seccompProfile": { "type": "RuntimeDefault" },
            },
        })
    }

    fn command(&self) -> Vec<String> {
        let arguments = [self.host.to_string(), self.allowed_port.to_string(), self.forbidden_port.to_string()];
        ["sh", "-c", SCRIPT, "sh"].map(String::from).into_iter().chain(arguments).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};
    use std::process::{Command, Stdio};
    use std::time::Duration;

    use rustix::fd::OwnedFd;
    use rustix::net::{self, AddressFamily, SocketType};

    use super::*;

    fn gate(allowed_port: u16, forbidden_port: u16) -> NetworkGate {
        NetworkGate { image: "debian".into(), host: Ipv4Addr::LOCALHOST.into(), allowed_port, forbidden_port }
    }

    #[test]
    fn the_gate_comes_before_every_container() {
        let resources = json!({ "limits": { "cpu": "1", "example.test/gpu": 1 } });
        let pod = json!({ "initContainers": [{ "name": "migrate" }], "containers": [{ "resources": resources }] });
        let template = json!({ "template": { "spec": pod } });
        let objects = [
            json!({ "kind": "Pod", "spec": pod }),
            json!({ "kind": "DaemonSet", "spec": template }),
            json!({ "kind": "CronJob", "spec": { "jobTemplate": { "spec": template } } }),
        ];
        for mut object in objects {
            gate(1, 2).add_to(&mut object);
            let [first, second] = items(&pod_spec(&object).unwrap()["initContainers"]) else { panic!("{object}") };
            assert_eq!([&first["name"], &second["name"]], [GATE_CONTAINER, "migrate"]);
            assert_eq!(first["resources"]["limits"], json!({ "cpu": "1" }));
        }
    }

    /// A port of loopback that refuses connections until its socket listens.
    fn reserve_port() -> (OwnedFd, u16) {
        let socket = net::socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
        net::bind(&socket, &SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).unwrap();
        let address = SocketAddr::try_from(net::getsockname(&socket).unwrap()).unwrap();
        (socket, address.port())
    }

    #[test]
    fn the_gate_opens_only_when_just_the_allowed_port_answers() {
        const BACKLOG: i32 = 128;
        let (allowed, allowed_port) = reserve_port();
        let (forbidden, forbidden_port) = reserve_port();
        let command = gate(allowed_port, forbidden_port).command();
        let mut script = Command::new(&command[0]);
        let mut script = script.args(&command[1..]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let mut keeps_waiting = || {
            std::thread::sleep(Duration::from_millis(500));
            script.try_wait().unwrap().is_none()
        };
        let waits_without_network = keeps_waiting();
        net::listen(&forbidden, BACKLOG).unwrap();
        net::listen(&allowed, BACKLOG).unwrap();
        let waits_without_policy = keeps_waiting();
        net::shutdown(&forbidden, net::Shutdown::Both).unwrap();
        assert!(script.wait().unwrap().success());
        assert!(waits_without_network && waits_without_policy);
    }
}
