"""Records of 100 bytes to one broker of Kafka. assize also reads each of them back, and checks it."""

import os

from .processes import OUT, Cost, Missing, assize, run, serving
from .row import Baseline, Job, Row, Setup, write

PORT = 9092
BROKER = f"127.0.0.1:{PORT}"
BATCH_RECORDS = 1000
BATCH_BYTES = 131_072

BROKER_PROPERTIES = f"""
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://{BROKER},CONTROLLER://127.0.0.1:9093
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:9093
log.dirs=data
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
group.initial.rebalance.delay.ms=0
"""


def send_records(setup: Setup) -> Job:
    if "KAFKA_HOME" not in os.environ:
        raise Missing("`KAFKA_HOME` is not set")
    java = ["java", "-Xms512m", "-Xmx512m", "-XX:+UseSerialGC", "-cp", f"{os.environ['KAFKA_HOME']}/libs/*"]
    # The broker's time does not count, so it gets the compiler that starts faster.
    broker_java = [*java, "-XX:TieredStopAtLevel=1"]
    properties = write("server.properties", BROKER_PROPERTIES)
    run(*broker_java, "kafka.tools.StorageTool", "format", "-t", "YXNzaXplLXRlc3QtYmVuYw", "-c", properties)
    setup.servers.enter_context(serving(PORT, *broker_java, "kafka.Kafka", properties))

    def send(records: int) -> Cost:
        settings = [
            f"system={{ endpoints = ['{BROKER}'], settle = '0s' }}",
            f"load={{ profile = 'closed', processes = 2, count = {max(1, records // BATCH_RECORDS)} }}",
            "phases={ warmup = '0s', load = '5m' }",
            "client.processes=2",
            f"client.options.batch_size={BATCH_BYTES}",
            f"workload={{ kind = 'kafka', batch = {BATCH_RECORDS}, record_size = '100B', mix.send = '100%' }}",
        ]
        options = [f"--set={setting}" for setting in settings]
        return assize("run", "kafka-load", "--quiet", "--seed", setup.seed, "--runs", OUT, *options)

    def producer_performance() -> Cost:
        options = ["--topic=performance", f"--num-records={setup.size}", "--record-size=100", "--throughput=-1"]
        options += ["--producer-props", f"bootstrap.servers={BROKER}", "acks=all", "linger.ms=5"]
        options += [f"batch.size={BATCH_BYTES}", "enable.metrics.push=false"]
        return run(*java, "org.apache.kafka.tools.ProducerPerformance", *options).expect(f"{setup.size} records sent")

    # The first run compiles the client, which must not count.
    send(BATCH_RECORDS)
    return Job(lambda: send(setup.size), producer_performance)


# The goal of 200 000 records a CPU-second is half of what `ProducerPerformance` sends.
ROWS = [Row("Kafka with its Java client", 2_000_000, "records", Baseline("`ProducerPerformance`", 2), send_records)]
