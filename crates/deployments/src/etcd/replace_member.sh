# Starts a member that has lost its disk, as an operator would: removes the old member, adds a new
# one, and joins. Other faults may interrupt any step, so all are repeated until the member has a log.
replace() {
    members=$(call list '{}') || return
    id=$(echo "$members" | tr '{' '\n' | grep -F "\"$peer_url\"" | sed 's/.*"ID": *"\([0-9]*\)".*/\1/')
    if [ -n "$id" ]; then
        call remove "{\"ID\":\"$id\"}" >/dev/null || return
    fi
    call add "{\"peerURLs\":[\"$peer_url\"]}" >/dev/null
}

set -- "$@" --initial-cluster-state=existing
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
