# Runs a node whose membership may change. A spare node waits until the cluster lists it as a member that has not
# started, and then joins. A member that is removed ends with status 0; it then drops its data and is spare again.
has_log() {
    [ -d "$data/member/wal" ]
}

# Sets $cluster to the value of `--initial-cluster`, if the node $other expects this one.
read_cluster() {
    local members member url member_name is_expected=false
    members=$(call list '{}' 2>/dev/null) || return
    cluster=
    while read -r member; do
        [[ $member =~ \"peerURLs\":\ *\[\ *\"([^\"]*) ]] || continue
        url=${BASH_REMATCH[1]}
        if [[ $member =~ \"name\":\ *\"([^\"]+) ]]; then
            member_name=${BASH_REMATCH[1]}
        elif [ "$url" = "$peer_url" ]; then
            member_name=$name is_expected=true
        else
            member_name=unstarted
        fi
        cluster+=${cluster:+,}$member_name=$url
    done <<<"${members//\{/$'\n'}"
    $is_expected
}

# Asks one other node after another, since any of them may be cut off from the cluster.
wait_until_expected() {
    local other
    while true; do
        for other in $others; do
            read_cluster && return
            sleep 1
        done
    done
}

# A graceful stop waits for etcd.
trap exit TERM
while true; do
    if [ -e "$data/leaving" ]; then
        rm -rf "$data/member" && sync "$data" && mv "$data/leaving" "$data/removed" && sync "$data"
    fi
    if has_log || { ! $is_spare && [ ! -e "$data/removed" ]; }; then
        "$@"
        status=$?
    else
        wait_until_expected
        "$@" --initial-cluster="$cluster" --initial-cluster-state=existing 2>&1 | without_failed_joins
        status=${PIPESTATUS[0]}
        has_log || { sleep 1; continue; }
    fi
    [ "$status" = 0 ] || exit "$status"
    echo "assize: this member was removed, and is a spare node now"
    touch "$data/leaving" && sync "$data"
done
