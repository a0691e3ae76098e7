#!/bin/bash
# Usage: benchmark.sh ASSIZE, with `KAFKA_HOME` and two idle cores. Prints the records a CPU-second of Kafka's
# `ProducerPerformance`, and of assize with its client and its checks. Both send two million records of 100 bytes to
# one broker, which has the other core.
set -eu
records=2000000

if [ "${1:-}" != --measure ]; then
    assize=$(realpath "${1:?the path of assize}")
    script=$(realpath "$0")
    cd "$(mktemp -d)"
    trap 'rm -r "$PWD"' EXIT
    cat >broker.toml <<END
extends = "kafka-load"
testbed = "loopback"
remove = ["client", "workload", "load", "objectives", "system.roles.broker.leader"]
phases = { warmup = "0s", load = "1s" }
system.roles.broker.nodes = 1
system.vars.min_insync = 1
system.vars.more = "default.replication.factor=1\\noffsets.topic.replication.factor=1"
tests.measure.command = "taskset -c 1 bash '$script' --measure '$assize' {n1.addr}"
tests.measure.when = "after"
END
    taskset -c 0 "$assize" run broker.toml --quiet >log 2>&1 || cat log
    cat results
    exit
fi

# All work of this core, in hundredths of a second.
busy() { awk '$1 == "cpu1" { print $2 + $3 + $4 + $7 + $8 }' /proc/stat; }

measure() {
    local name=$1 before
    shift
    before=$(busy)
    "$@"
    echo "$name: $((records * 100 / ($(busy) - before))) records a CPU-second" >>results
}

producer() {
    java -Xms512m -Xmx512m -XX:+UseSerialGC -cp "$KAFKA_HOME/libs/*" org.apache.kafka.tools.ProducerPerformance \
        --topic performance --num-records "$records" --record-size 100 --throughput -1 \
        --producer-props "bootstrap.servers=$1" acks=all linger.ms=5 batch.size=131072 enable.metrics.push=false
}

# The first round warms the broker up.
producer "$3"
measure ProducerPerformance producer "$3"
measure assize "$2" run kafka-load --runs inner --set "system={ endpoints = ['$3'], settle = '0s' }" \
    --set "load={ profile = 'closed', processes = 2, count = $((records / 1000)) }" --set client.processes=2 \
    --set "phases={ warmup = '0s', load = '5m' }" --set client.options.batch_size=131072 \
    --set "workload={ kind = 'kafka', batch = 1000, record_size = '100B', mix.send = '100%' }"
