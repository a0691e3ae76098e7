#!/bin/bash
# Starts a real Kubernetes for the tests, prints `ready`, and ends it when the standard input ends.
#
#   cluster.sh TOOLS NEW_FOLDER [NODES]      as root; TOOLS is the folder with kubelet and the others
#
# Everything runs in new user, mount, network and pid namespaces without a route out. Their root is an
# unprivileged user outside, because a kubelet would otherwise change the machine's kernel settings.
# Each node has its own network namespace, containerd, kubelet and kube-proxy. Pods get no control
# groups, so their limits have no effect, and network policies are ignored.
#
# NEW_FOLDER/bin/kubectl reaches the cluster from outside, with the context `test`. Nothing else does.
# NEW_FOLDER/bin/on-node NUMBER COMMAND... runs a command on a node. The logs are in NEW_FOLDER/log.
set -euo pipefail
FIRST_ID=1900000
API_IP=10.200.0.1
VOLUMES=30

# Runs a program in the background, and notes if it ends.
start() { { "$@" || echo "$LOG/$1.log" >> "$FOLDER/failed"; } > "$LOG/$1.log" 2>&1 < /dev/null & }

await() {
    until "$@" > "$LOG/await.log" 2>&1; do
        [ ! -e "$FOLDER/failed" ] || { xargs tail -v -n 5 < "$FOLDER/failed" >&2; exit 1; }
        [ $SECONDS -lt 300 ] || { echo "gave up on: $*" >&2; cat "$LOG/await.log" >&2; exit 1; }
        sleep 0.5
    done
}

# pack_image NAME ROOT: makes an image of a folder.
pack_image() {
    local archive=$2.archive architecture
    architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
    mkdir -p "$archive" "$2/tmp" "$2/etc"
    chmod 1777 "$2/tmp"
    tar -C "$2" --owner=0 --group=0 -cf "$archive/layer.tar" .
    cat > "$archive/config.json" <<END
{"architecture": "$architecture", "os": "linux", "config": {"Env": ["PATH=/bin:/usr/bin:/usr/sbin"], "Cmd": ["sleep", "999999"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum < "$archive/layer.tar" | cut -d' ' -f1)"]}}
END
    echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$1\"], \"Layers\": [\"layer.tar\"]}]" > "$archive/manifest.json"
    tar -C "$archive" -cf "$2.tar" manifest.json config.json layer.tar
    rm -r "$archive" "$2"
}

# copy_programs ROOT PROGRAM...: copies programs of this machine, with their libraries.
copy_programs() {
    local root=$1 program
    shift
    mkdir -p "$root/bin"
    for program; do
        cp -L "$(type -P "$program")" "$root/bin"
        { ldd "$root/bin/$program" || true; } | { grep -o '/[^ ]*' || true; } | xargs -r cp -L --parents -t "$root"
    done 2> /dev/null
}

# The images have the names of public ones, and only a part of what those have.
make_images() {
    mkdir -p images/busybox/{bin,usr}
    cp "$(command -v busybox)" images/busybox/bin
    for name in $(busybox --list | grep -vx busybox); do ln -s busybox "images/busybox/bin/$name"; done
    # A pod that mounts this machine's /usr can then run its programs.
    ln -s usr/lib usr/lib64 images/busybox
    cp -a images/busybox images/other
    pack_image busybox:stable images/busybox
    pack_image busybox:other images/other
    copy_programs images/debian sh cat chmod grep head mktemp rm sleep uname
    cp -L --parents "$(cc -print-file-name=libgcc_s.so.1 | xargs realpath)" "$(cc -print-file-name=libm.so.6 | xargs realpath)" images/debian
    pack_image debian:stable-slim images/debian
    copy_programs images/etcd etcd
    pack_image assize-example/etcd:local images/etcd
}

outside() {
    [ $# -ge 2 ] && [ "$(id -u)" = 0 ] || { echo "usage, as root: $0 TOOLS NEW_FOLDER [NODES]" >&2; exit 2; }
    local tools
    tools=$(realpath "$1")
    mkdir -m 711 "$2"
    install -m 755 "$0" "$2/cluster.sh"
    cd "$2"
    mkdir bin tools
    PATH=$tools:$PATH make_images
    cat > bin/kubectl <<END
#!/bin/sh
export KUBECONFIG=$PWD/kubeconfig KUBECACHEDIR=$PWD/cache
exec nsenter --net=/proc/\$(cat $PWD/pid)/ns/net $tools/kubectl "\$@"
END
    cat > bin/on-node <<END
#!/bin/sh
number=\$1; shift
exec nsenter --target "\$(cat $PWD/pid)" --user --pid --mount sh -c \\
    'exec nsenter --target "\$(cat $PWD/node-\$0/pid)" --mount --net "\$@"' "\$number" "\$@"
END
    chmod 755 bin/*
    chown "$FIRST_ID:$FIRST_ID" .
    unshare --user sleep 30 &
    local holder=$!
    while [ "$(readlink /proc/$holder/ns/user)" = "$(readlink /proc/self/ns/user)" ]; do sleep 0.05; done
    echo "0 $FIRST_ID 65536" > /proc/$holder/uid_map
    echo "0 $FIRST_ID 65536" > /proc/$holder/gid_map
    exec 9< /proc/$holder/ns/user
    kill $holder
    # The unprivileged user may be unable to reach the tools by their own path.
    exec unshare --mount sh -c 'mount --bind "$0/.." tools && exec "$@"' "$tools" \
        env -i PATH="$PWD/tools/bin:/usr/bin:/usr/sbin:/bin:/sbin" HOME="$PWD" FOLDER="$PWD" \
        nsenter --user=/proc/self/fd/9 unshare --mount --net --ipc --uts --pid --kill-child ./cluster.sh --control-plane "${3:-1}"
}

control_plane() {
    exec 9<&-
    [ $$ = 1 ] || { echo "this is not for direct use" >&2; exit 2; }
    trap 'exit 143' TERM INT
    # The first field is the id outside, as long as /proc is the machine's.
    read -r own _ < /proc/self/stat
    echo "$own" > pid
    mount -t proc proc /proc
    export LOG=$FOLDER/log TMPDIR=$FOLDER/tmp KUBECONFIG=$FOLDER/kubeconfig
    mkdir -p log tmp volumes
    mount -t tmpfs tmpfs /run
    # The machine's control groups are read-only here, and the caller's own are hidden.
    for root in $(findmnt -rn -t cgroup,cgroup2 -o TARGET); do
        mount -o remount,bind,ro "$root"
        for own in $(cut -d: -f3 /proc/self/cgroup | sort -u | grep -vx /); do
            [ ! -d "$root$own" ] || mount -t tmpfs -o ro tmpfs "$root$own"
        done
    done
    ip link set lo up
    ip link add nodes type bridge
    ip address add $API_IP/24 dev nodes
    ip link set nodes up
    write_credentials
    start etcd --data-dir /run/etcd
    # The watch cache needs a newer etcd than some systems have.
    start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $API_IP \
        --tls-cert-file cert.pem --tls-private-key-file key.pem --token-auth-file tokens.csv --authorization-mode RBAC \
        --service-account-key-file key.pem --service-account-signing-key-file key.pem \
        --service-account-issuer https://kubernetes.default.svc --service-cluster-ip-range 10.96.0.0/16 \
        --kubelet-preferred-address-types InternalIP --watch-cache=false
    for number in $(seq "$1"); do
        mkdir "node-$number"
        unshare --mount --net --uts ./cluster.sh --node "$number" "$1" < /dev/null &
        await test -e "node-$number/pid"
        ip link add "node-$number" master nodes type veth peer name eth0 netns "$(cat "node-$number/pid")"
        ip link set "node-$number" up
        ip route add "10.244.$number.0/24" via "10.200.0.1$number"
    done
    await kubectl get --raw /readyz
    start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
        --service-account-private-key-file key.pem --root-ca-file cert.pem --flex-volume-plugin-dir /run/flex
    start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
    printf '. {\n bind %s\n kubernetes cluster.local in-addr.arpa {\n  kubeconfig %s test\n }\n cache 5\n loadbalance\n}\n' \
        $API_IP "$KUBECONFIG" > Corefile
    start coredns -conf Corefile
    volumes | kubectl create --filename - > /dev/null
    for number in $(seq "$1"); do await kubectl wait --for condition=Ready "node/node-$number"; done
    await kubectl get serviceaccount default
    echo ready
    # This shell is process 1. When it ends, the kernel ends the others.
    cat > /dev/null <&0 &
    wait $!
}

# The context `guest` is a user without any rights.
write_credentials() {
    local admin guest
    admin=$(openssl rand -hex 16)
    guest=$(openssl rand -hex 16)
    (
        umask 077
        openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem \
            -subj /CN=test -addext "subjectAltName=IP:$API_IP,IP:10.96.0.1,DNS:kubernetes.default.svc" 2> /dev/null
        printf '%s\n' "$admin,admin,admin,system:masters" "$guest,guest,guest" > tokens.csv
        cat > kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://$API_IP:6443", certificate-authority: $FOLDER/cert.pem}}]
users: [{name: admin, user: {token: "$admin"}}, {name: guest, user: {token: "$guest"}}]
contexts: [{name: test, context: {cluster: test, user: admin}}, {name: guest, context: {cluster: test, user: guest}}]
current-context: test
END
    )
}

# These play somebody else's volumes, which no claim of a run may get. All nodes see their folders.
volumes() {
    for number in $(seq $VOLUMES); do
        mkdir -m 777 "volumes/$number"
        cat <<END
{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "volume-$number"}, "spec":
 {"capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "$FOLDER/volumes/$number"}}}
END
    done
}

node() {
    local name=node-$1 address=10.200.0.1$1
    cd "$name"
    echo $$ > new-pid && mv new-pid pid
    export LOG=$PWD/log CONTAINERD_NAMESPACE=k8s.io
    mkdir lib log cni
    mount --bind lib /var/lib
    mount --bind log /var/log
    mount -t tmpfs tmpfs /run
    mount --make-rshared /
    hostname "$name"
    await ip link set eth0 up
    ip link set lo up
    ip address add "$address/24" dev eth0
    ip route add default via $API_IP
    for other in $(seq "$2"); do [ "$other" = "$1" ] || ip route add "10.244.$other.0/24" via "10.200.0.1$other"; done
    cat > containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/busybox:stable"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
containerd = { snapshotter = "native" }
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni" }
END
    cat > cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp",
 "ipam": {"type": "host-local", "subnet": "10.244.$1.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
    cat > kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
localStorageCapacityIsolation: false
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
clusterDomain: cluster.local
clusterDNS: [$API_IP]
resolvConf: ""
END
    start containerd --config containerd.toml
    for image in "$FOLDER"/images/*.tar; do await ctr images import --snapshotter native "$image"; done
    await kubectl get --raw /readyz
    start kubelet --kubeconfig "$KUBECONFIG" --config kubelet.yaml --node-ip "$address" --volume-plugin-dir /var/lib/flex
    start kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr 10.244.0.0/16 --conntrack-max-per-core 0 \
        --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 --bind-address "$address"
    wait
}

case ${1:-} in
    --control-plane) control_plane "$2" ;;
    --node) node "$2" "$3" ;;
    *) outside "$@" ;;
esac
