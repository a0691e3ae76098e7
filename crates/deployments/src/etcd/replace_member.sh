# Starts a member that has lost its disk, as an operator would: removes the old member, adds a new
# one, and joins. Other faults may interrupt any step, so all are repeated until the member has a log.
data=$1 peer_url=$2 others=$3
shift 3

call() {
    curl -q --silent --show-error --fail --noproxy '*' --max-time 2 --data "$2" "http://$other/v3/cluster/member/$1"
}

replace() {
    members=$(call list '{}') || return
    id=$(echo "$members" | tr '{' '\n' | grep -F "\"$peer_url\"" | sed 's/.*"ID": *"\([0-9]*\)".*/\1/')
    if [ -n "$id" ]; then
        call remove "{\"ID\":\"$id\"}" >/dev/null || return
    fi
    call add "{\"peerURLs\":[\"$peer_url\"]}" >/dev/null
}

# etcd gives up if its peers are out of reach, or do not know the new member yet. That is no crash.
without_failed_joins() {
    trap '' TERM
    reasons='cannot fetch cluster info|error validating peerURLs|incompatible with current running cluster'
    exec grep --text --line-buffered -vE "\"level\":\"fatal\".*($reasons)"
}

[ -d "$data/member/wal" ] && exec "$@"
# A graceful stop waits for etcd.
trap exit TERM
while true; do
    for other in $others; do
        if replace; then
            echo "assize has replaced this member through $other"
            "$@" 2>&1 | without_failed_joins
            status=${PIPESTATUS[0]}
            [ -d "$data/member/wal" ] && exit $status
        fi
        sleep 1
    done
done
