#!/bin/sh
# engine.sh FOLDER GROUP [PROGRAMS]: runs a Docker engine in FOLDER until standard input ends, and then removes it.
# So the engine also ends if its caller is killed. The group may use the socket. The folder PROGRAMS has a
# `dockerd` to use instead of the machine's.
set -u
folder=$1
PATH=${3:+$3:}$PATH:/usr/sbin:/sbin
# An engine that somebody else has started keeps its bridge and its containers.
name=docker$$
ip link add "$name" type bridge || exit
# A pull ends at a closed port of the loopback device, so not even a name is looked up.
HTTPS_PROXY=http://127.0.0.1:9 HTTP_PROXY=http://127.0.0.1:9 NO_PROXY= no_proxy= dockerd \
    --host "unix://$folder/docker.sock" --group "$2" --config-file "$folder/daemon.json" \
    --data-root "$folder/data" --exec-root "$folder/run" --pidfile "$folder/pid" \
    --bridge "$name" --containerd-namespace "$name" --containerd-plugins-namespace "$name-plugins" \
    --iptables=false --ip6tables=false --ip-forward=false --ip-masq=false </dev/null &
engine=$!
trap '' HUP INT TERM PIPE
read -r _

# The bridge of a network would outlast the engine.
export DOCKER_HOST="unix://$folder/docker.sock"
timeout 60 docker ps --all --quiet | xargs --no-run-if-empty timeout 60 docker rm --force
timeout 60 docker network prune --force
kill $engine
wait $engine
ip link delete "$name"
findmnt --list --noheadings --output TARGET | grep -F "$folder/" | sort --reverse | xargs --no-run-if-empty umount
rm -rf --one-file-system "$folder"
