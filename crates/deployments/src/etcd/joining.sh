# The start of each script that lets a node join a running cluster. The command of etcd follows its arguments.
data=$1 peer_url=$2 others=$3
shift 3

# Sends a request about the members to the node $other.
call() {
    curl -q --silent --show-error --fail --noproxy '*' --max-time 2 --data "$2" "http://$other/v3/cluster/member/$1"
}

# etcd gives up if its peers are out of reach, or do not know the new member yet. That is no crash.
without_failed_joins() {
    trap '' TERM
    reasons='cannot fetch cluster info|error validating peerURLs|incompatible with current running cluster'
    exec grep --text --line-buffered -vE "\"level\":\"fatal\".*($reasons)"
}

