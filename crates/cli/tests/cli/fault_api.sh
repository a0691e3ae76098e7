# The test commands of fault_api.rs: `sh fault_api.sh FUNCTION [ARGUMENT]...`. The nodes are Redis servers.
set -eu

# call METHOD PATH BODY TEXT...: the response, followed by its status, must contain each text.
call() {
    response=$(curl -sS --noproxy '*' -w 'status %{http_code}' -X "$1" -d "$3" "$ASSIZE_API$2")
    echo "$1 $2: $response"
    shift 3
    for text; do
        case $response in *"$text"*) ;; *) echo "expected $text" && exit 1 ;; esac
    done
}

answers() { redis-cli -u "redis://$1" ping; }

is_broken() { if answers "$1"; then echo "$1 answers" && exit 1; fi; }

# breaks_and_heals NODE ADDRESS
breaks_and_heals() {
    call GET /nodes '' "\"address\":\"$2\""
    call POST /faults "{\"kind\": \"kill\", \"target\": \"$1\"}" 'status 201' '"state":"active"'
    is_broken "$2"
    call DELETE /faults/1 '' '"state":"healed"' '"proven":true' '"not_ready":[]'
    answers "$2"
    call POST /faults "{\"kind\": \"lost-reply\", \"target\": \"$1\", \"share\": \"100%\"}" 'status 201'
    is_broken "$2"
    call DELETE /faults '' '"proven":true' 'replies lost'
    answers "$2"
    call GET /logs '' 'Ready to accept'
    call GET '/logs?since=9999' '' '"lines":[]'
}

is_refused() {
    call POST /faults '{"kind": "kil", "target": "n1"}' 'status 400' '`kill`'
    call POST /faults '{"kind": "kill", "target": "n1", "inject": "true"}' 'status 400' inject
    call POST /faults '{"kind": "rolling-restart", "target": "n1", "bin": "true"}' 'status 400' 'another program'
    call POST /faults '{"kind": "bandwidth", "target": "n1"}' 'status 501'
    call POST /faults 'kill' 'status 400'
    call GET /faults '' '[]'
    call GET x/faults '' 'status 403'
}

# is_impossible OPTIONAL SKIPS
is_impossible() {
    call POST /faults "{\"kind\": \"bandwidth\", \"target\": \"n1\", \"optional\": $1}" 'status 501'
    echo "1 passed, $2 skipped in 0.01s"
}

# skips_after_refusals ID...: of two tests that are refused, these skip.
skips_after_refusals() {
    call POST /faults '{"kind": "bandwidth", "target": "n1"}' 'status 501' '"refusal":1'
    call POST /faults '{"kind": "kil", "target": "n1"}' 'status 400' '"refusal":2'
    call DELETE /refusals/3 '' 'status 404'
    for id; do call DELETE "/refusals/$id" '' 'status 200'; done
}

restarts() {
    call POST /faults '{"kind": "kill", "target": "n1"}' 'status 201'
    call DELETE "/faults/$1" '' '"not_ready":[]'
    sleep 0.3
}

waits_beside_probes() {
    call POST /faults '{"kind": "delay", "from": "clients", "target": "n1", "optional": true}' 'status 201'
    sleep 0.3
    restarts 2
    call DELETE /faults/1 '' '"proven":false'
    call POST /faults '{"kind": "lost-reply", "target": "n1", "share": "100%", "limit": 1}' 'status 201'
    restarts 4
    is_broken "$1"
    restarts 5
    answers "$1"
    call DELETE /faults/3 '' '"proven":true'
}

dies() {
    echo "$ASSIZE_API" >address
    call POST /faults '{"kind": "power-cut", "target": "n1"}' 'status 201'
    kill -9 $$
}

follows() {
    answers "$1"
    read -r ASSIZE_API <address
    call GET /nodes '' 'status 403'
}

# The plan kills the node at 1, 3 and 6 seconds.
pauses() {
    sleep 1.1
    is_broken "$1"
    call DELETE /faults/1 '' 'status 403'
    "$ANTITHESIS_STOP_FAULTS" 4
    answers "$1"
    sleep 2.2
    answers "$1"
    sleep 3
    is_broken "$1"
    call POST /pause '' '"not_ready":[]'
    answers "$1"
}

meets_nothing() {
    call POST /faults "{\"kind\": \"lost-reply\", \"target\": \"n1\", \"lasts\": \"1s\", \"optional\": $1}" 'status 201'
    call GET /faults/1/end '' '"proven":false'
}

uses_commands() {
    call POST /faults '{"kind": "mark", "target": "n1"}' 'status 201'
    test -e marked
    call DELETE /faults/1 '' '"proven":true'
    test ! -e marked
}

"$@"
