# Ends when the pod's network policy is in force. The arguments are a host of the run, a port of it that the policy
# allows, and one that it forbids. Without the first port, a network that is not up yet would count as closed.
host=$1 allowed=$2 forbidden=$3
trap 'exit 1' TERM
if command -v bash && command -v timeout; then
    connects() { timeout 1 bash -c ': < "/dev/tcp/$0/$1"' "$host" "$1"; }
elif command -v nc; then
    connects() { nc -w 1 "$host" "$1" < /dev/null; }
else
    exit 127
fi
is_closed() { connects "$allowed" && ! connects "$forbidden"; }
# A single failed connection may be a lost packet.
until is_closed && is_closed && connects "$allowed"; do sleep 0.2; done
