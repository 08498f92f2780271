"""kafka-python behind the commands of ../line-driver.ts."""
import logging
import os
import sys
import threading
from contextlib import closing

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.net.sasl.oauth import AbstractTokenProvider
from kafka.structs import OffsetAndMetadata

BROKERS, TOPIC, PARTITIONS = sys.argv[1].split(","), sys.argv[2], int(sys.argv[3])
common: dict[str, object] = {"bootstrap_servers": BROKERS}
members: list[threading.Thread] = []
leaving = threading.Event()
output = threading.Lock()


def say(text: str) -> None:
    with output:
        print(text, flush=True)


def bytes_of(text: str) -> bytes | None:
    return None if text == "-" else bytes.fromhex(text)


def hex_of(data: bytes | None) -> str:
    return "-" if data is None else data.hex()


def login(mechanism: str, user: str, secret: str, ca: str) -> None:
    class Token(AbstractTokenProvider):
        def token(self) -> str:
            return secret

    common.update(
        security_protocol="SASL_SSL",
        ssl_cafile=ca,
        sasl_mechanism=mechanism,
        sasl_plain_username=user,
        sasl_plain_password=secret,
        sasl_oauth_token_provider=Token(),
    )


def create() -> None:
    with closing(KafkaAdminClient(**common)) as admin:
        admin.create_topics({TOPIC: {"num_partitions": PARTITIONS, "replication_factor": 3}})


def produce(codec: str, path: str) -> None:
    compression = None if codec == "none" else codec
    producer = KafkaProducer(**common, compression_type=compression, linger_ms=100)
    with closing(producer), open(path, encoding="ascii") as lines:
        sent = []
        for line in lines:
            timestamp, key, value, *pairs = line.rstrip("\n").split(" ")
            headers = [(name, bytes_of(text)) for name, text in (pair.split("=") for pair in pairs)]
            sent.append(producer.send(TOPIC, bytes_of(value), bytes_of(key), headers, timestamp_ms=int(timestamp)))
        producer.flush()
        for future in sent:
            future.get()


def transact(group: str, *outcomes: str) -> None:
    with closing(KafkaProducer(**common, transactional_id="writer")) as producer:
        producer.init_transactions()
        for number, outcome in enumerate(outcomes, start=1):
            producer.begin_transaction()
            for partition in range(PARTITIONS):
                producer.send(TOPIC, str(number).encode(), partition=partition)
            producer.flush()
            producer.send_offsets_to_transaction({TopicPartition(TOPIC, 0): OffsetAndMetadata(number, "", -1)}, group)
            if outcome == "commit":
                producer.commit_transaction()
            else:
                producer.abort_transaction()


def consume(group: str, member: str, fetch_bytes: str | None) -> None:
    limits = {"isolation_level": "read_committed", "max_partition_fetch_bytes": int(fetch_bytes)} if fetch_bytes else {}
    consumer = KafkaConsumer(
        TOPIC,
        **common,
        **limits,
        group_id=group,
        auto_offset_reset="earliest",
        auto_commit_interval_ms=500,
        heartbeat_interval_ms=500,
    )
    with closing(consumer):
        while not leaving.is_set():
            for records in consumer.poll(timeout_ms=500).values():
                say("\n".join(
                    f"{member} {r.partition} {r.offset} {r.timestamp} {hex_of(r.key)} {hex_of(r.value)}"
                    + "".join(f" {name}={hex_of(data)}" for name, data in r.headers)
                    for r in records
                ))


def join(group: str, _protocol: str, member: str, fetch_bytes: str | None = None) -> None:
    members.append(threading.Thread(target=consume, args=(group, member, fetch_bytes), daemon=True))
    members[-1].start()


def leave() -> None:
    leaving.set()
    while members:
        members.pop().join()
    leaving.clear()


def reset(group: str, offset: str) -> None:
    position = OffsetAndMetadata(int(offset), "", -1)
    with closing(KafkaAdminClient(**common)) as admin:
        admin.alter_group_offsets(group, {TopicPartition(TOPIC, p): position for p in range(PARTITIONS)})


def delete(*groups: str) -> None:
    with closing(KafkaAdminClient(**common)) as admin:
        admin.delete_groups(list(groups))
        admin.delete_topics([TOPIC])


def fail(failure: threading.ExceptHookArgs) -> None:
    threading.__excepthook__(failure)
    os._exit(1)


threading.excepthook = fail
logging.basicConfig(level=logging.WARNING)
COMMANDS = {command.__name__: command for command in (login, create, produce, transact, join, leave, reset, delete)}
for order in sys.stdin:
    word, *arguments = order.split()
    COMMANDS[word](*arguments)
    say("done")
