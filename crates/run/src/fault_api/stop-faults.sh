#!/bin/sh
# Pauses the faults of the run for a number of seconds, with whatever HTTP client the image has.
case $1 in
'' | *[!0-9.]*)
    echo "usage: $0 SECONDS" >&2
    exit 2
    ;;
esac
body="{\"lasts\": \"$1s\"}"
unset http_proxy HTTP_PROXY all_proxy ALL_PROXY

if command -v bash >/dev/null; then
    exec bash -c '
        port_and_token=${ASSIZE_API##*:}
        exec 3<>"/dev/tcp/127.0.0.1/${port_and_token%/*}" || exit
        printf "POST /%s/pause HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s" "${port_and_token#*/}" "${#1}" "$1" >&3
        read -r _ status _ <&3
        [ "$status" = 200 ]' bash "$body"
elif command -v wget >/dev/null; then
    exec wget -q -O /dev/null --post-data "$body" "$ASSIZE_API/pause"
elif command -v curl >/dev/null; then
    exec curl -fsS -o /dev/null -d "$body" "$ASSIZE_API/pause"
fi
echo "$0 needs bash, wget or curl" >&2
exit 127
