//! The reference of the settings, from which the manual is generated.

use plan::reference::{Section, field};

pub(super) const KUBERNETES: Section = Section {
    path: "system",
    when: Some(("kind", "kubernetes")),
    about: "Pods on [Kubernetes](../guides/kubernetes.md): those of your manifests in a new namespace, or those that run already.",
    fields: &[
        field(
            "manifests",
            "a file or folder",
            "none",
            "what is deployed: a file, a folder, a Kustomize folder, or the saved output of `helm template`",
        ),
        field("namespace", "text", "none", "in place of `manifests`: the namespace of the pods to attach to"),
        field("selector", "text", "none", "with `namespace`: their labels, as for `kubectl --selector`"),
        field("pods", "list of names", "all", "the workloads or replicas that faults hit; others run undisturbed"),
        field(
            "endpoints",
            "list of `\"service:port\"`",
            "none",
            "where clients connect: `web.svc:80` is a Service, and `etcd:2379` is each pod of that workload",
        ),
        field("replicas", "a table of numbers", "as in the manifests", "the number of pods by workload: `{ web = 3 }`"),
        field("ports", "a table of numbers", "none", "further ports of the pods, for probes: `{ metrics = 9090 }`"),
        field(
            "offline",
            "`true` or `false`",
            "`true`",
            "deployed pods reach only their namespace, DNS and the API server; a cluster that ignores network policies needs `false`",
        ),
        field(
            "allow_outside_objects",
            "list of kinds, `true` or `false`",
            "`false`",
            "the kinds of objects that may [reach outside the run](../guides/kubernetes.md#allow-other-objects), like `[\"ClusterRole\", \"Certificate.cert-manager.io\"]`; `true` allows all kinds except custom resources",
        ),
        field(
            "ready",
            "text, table or list",
            "an open port",
            "as for `command`; each pod must be ready for Kubernetes too",
        ),
        field(
            "leader",
            "text or table",
            "none",
            "as for `command`; commands run on this machine, and have `{context}`, `{namespace}` and `{pod}`",
        ),
        field("leader_when", "a table", "any 2xx response", "as for `command`"),
        field(
            "leader_label",
            "text",
            "none",
            "in place of `leader`: the label of the leader's pod, like `role=primary`",
        ),
        field("replica", "text or table", "none", "as for `command`, with `{pod}`"),
        field("actions", "a table of texts or tables", "none", "as for `command`, with `{pod}`"),
        field("init", "text", "none", "a command of this machine that forms the cluster once all pods are ready"),
        field(
            "start_limit",
            "duration",
            "`\"10m\"`",
            "how long Kubernetes may take to start the pods, images included, and to finish a rollout",
        ),
        // The cluster's DNS may serve a pod's old address for 30 s, but most clients find their peers sooner.
        field("settle", "duration", "`\"5s\"`", "how long it may need after a heal until every node serves"),
    ],
};
