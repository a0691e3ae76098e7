//! What an operator may do to an etcd member, and how to read one member's copy of the keys. All
//! requests go to the JSON gateway.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use base::NodeId;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use sut::{Administration, CLIENT_PORT, MemberStep, NodeCall, Site};

use crate::etcd::Etcd;

/// A zero byte, in Base64. From it to itself is the range of all keys.
const ZERO: &str = "AA==";
/// Only the first keys are compared, because they come in one response.
const MAX_KEYS: u32 = 10_000;

/// The client address of each member, by name.
type Addresses = BTreeMap<String, SocketAddr>;

type Action = fn(SocketAddr, &Addresses) -> NodeCall;

const ACTIONS: [(&str, Action); 3] =
    [("compact", compact), ("defragment", defragment), ("transfer-leader", transfer_leader)];

impl Administration for Etcd {
    fn actions(&self) -> Vec<String> {
        let count = if self.info.nodes > 1 { ACTIONS.len() } else { 2 };
        ACTIONS[..count].iter().map(|(name, _)| name.to_string()).collect()
    }

    fn action(&self, name: &str, node: NodeId, site: &Site) -> Option<NodeCall> {
        let (_, action) = ACTIONS.iter().find(|(known, _)| *known == name)?;
        let cluster = NodeId::all(self.info.nodes).map(|it| (it.to_string(), site.address(it, CLIENT_PORT))).collect();
        Some(action(site.address(node, CLIENT_PORT), &cluster))
    }

    fn change_member(&self, step: MemberStep, site: &Site) -> Option<NodeCall> {
        let contact = site.address(step.contact, CLIENT_PORT);
        let urls = json!([self.peer_url(step.node, site)]);
        // The contact may be behind, so it answers a linearizable read first.
        Some(post(contact, "/v3/kv/range", &json!({ "key": ZERO }), move |_| {
            let urls = urls.clone();
            post(contact, "/v3/cluster/member/list", &json!({}), move |list| {
                let listed = list["members"].as_array().into_iter().flatten().find(|it| it["peerURLs"] == urls);
                match (listed, step.joins) {
                    (None, true) => post(contact, "/v3/cluster/member/add", &json!({ "peerURLs": urls }), done),
                    (Some(member), false) => {
                        post(contact, "/v3/cluster/member/remove", &json!({ "ID": member["ID"] }), done)
                    }
                    _ => done(list),
                }
            })
        }))
    }

    fn read_replica(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        let range = json!({ "key": ZERO, "range_end": ZERO, "serializable": true, "limit": MAX_KEYS });
        Some(post(site.address(node, CLIENT_PORT), "/v3/kv/range", &range, |response| {
            let text = |value: &Value| {
                BASE64.decode(value.as_str().unwrap_or_default()).unwrap_or_default().escape_ascii().to_string()
            };
            let line = |it: &Value| {
                let revision = it["mod_revision"].as_str().unwrap_or_default();
                format!("{}\trevision {revision}: {}\n", text(&it["key"]), text(&it["value"]))
            };
            let keys: String = response["kvs"].as_array().into_iter().flatten().map(line).collect();
            NodeCall::Done(format!("{keys}(revision)\t{}", response["header"]["revision"].as_str().unwrap_or_default()))
        }))
    }
}

/// Compacts the history up to the member's current revision.
fn compact(member: SocketAddr, _: &Addresses) -> NodeCall {
    post(member, "/v3/maintenance/status", &json!({}), move |status| {
        post(member, "/v3/kv/compaction", &json!({ "revision": status["header"]["revision"], "physical": true }), done)
    })
}

fn defragment(member: SocketAddr, _: &Addresses) -> NodeCall {
    post(member, "/v3/maintenance/defragment", &json!({}), done)
}

/// A follower takes the leadership over, and a leader hands it to another member.
fn transfer_leader(member: SocketAddr, cluster: &Addresses) -> NodeCall {
    let cluster = cluster.clone();
    post(member, "/v3/maintenance/status", &json!({}), move |status| {
        let cluster = cluster.clone();
        post(member, "/v3/cluster/member/list", &json!({}), move |list| {
            let members = || list["members"].as_array().into_iter().flatten();
            let own_id = &status["header"]["member_id"];
            let mut candidates = std::iter::once(own_id).chain(members().map(|it| &it["ID"]));
            let successor = candidates.find(|id| **id != status["leader"]);
            // Only the leader takes the request. If there is none, this member refuses it.
            let leader = members().find(|it| it["ID"] == status["leader"]);
            let address = leader.and_then(|it| cluster.get(it["name"].as_str()?)).copied().unwrap_or(member);
            post(address, "/v3/maintenance/transfer-leadership", &json!({ "targetID": successor }), done)
        })
    })
}

fn done(_response: Value) -> NodeCall {
    NodeCall::Done(String::new())
}

fn post(member: SocketAddr, path: &str, body: &Value, next: impl Fn(Value) -> NodeCall + Send + 'static) -> NodeCall {
    let body = body.to_string();
    NodeCall::Request(drivers::http::probe::request(
        member,
        "POST",
        path,
        body.as_bytes(),
        NodeCall::TIMEOUT,
        move |it| match serde_json::from_slice::<Value>(&it.body) {
            Ok(response) if it.status == 200 => Ok(next(response)),
            _ => Err(format!("{member} answers {}: {}", it.status, String::from_utf8_lossy(&it.body).trim())),
        },
    ))
}
