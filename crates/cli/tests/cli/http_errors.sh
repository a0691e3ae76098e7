# A test command: http_errors.sh FUNCTION ADDRESS. The node is the provider of examples/payments.
# The nodes are never behind a proxy.
export no_proxy="*"
set -eu
address=$2

expect() {
    [ "$1" = "$2" ] || { echo "got '$1' instead of '$2'"; exit 1; }
}

fault() {
    curl -fsS "$ASSIZE_API/faults" -d "{\"kind\": \"http-error\", \"target\": \"n1\", \"lasts\": \"3s\", $1}"
}

pay() {
    order=$1
    shift
    curl -sS --max-time 2 -X POST -w '%{http_code}' "$@" "http://$address/ann/$order"
}

answers() {
    fault '"path": "/ann/1", "status": 429, "limit": 2'
    fault '"path": "/ann/2", "when": "after"'
    expect "$(pay 10 -d body -H 'Expect: 100-continue')" 429
    expect "$(pay 11 -d body -H 'Transfer-Encoding: chunked')" 429
    expect "$(pay 12) $(pay 20) $(pay 30)" '200 503 200'
    expect "$(curl -sS "http://$address/ann")" '[12, 20, 30]'
    sleep 4
    expect "$(pay 21)" 200
}

meets_tls() {
    fault '"status": 503'
    curl -s --max-time 1 "https://$address/" || sleep 4
}

"$1"
