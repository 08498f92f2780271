"""Encodes each line of JSON with kafka-python and prints the bytes, or "-" where it lacks the message."""
import base64
import json
import sys
import uuid

from kafka.protocol import admin, consumer, metadata, producer, sasl

CLASSES = {name: value for module in (admin, consumer, metadata, producer, sasl) for name, value in vars(module).items()}


def build(cls, message, **options):
    fields = {name.replace("_", ""): field for name, field in cls.fields.items()}
    # Its TxnOffsetCommit has the name from before Kafka 4.4.
    fields.setdefault("generationidormemberepoch", fields.get("generationid"))
    # It has one name for the authorized operations of topics, groups and the cluster.
    pairs = [(fields.get(name.lower()) or fields[name.lower()[-len("authorizedoperations"):]], value) for name, value in message.items()]
    return cls(**{field.name: convert(field, value) for field, value in pairs}, **options)


def convert(field, value):
    if value is None:
        return None
    if field.is_struct_array():
        return [build(field.data_class, item) for item in value]
    if field.is_struct():
        return build(field.data_class, value)
    if field.type_str == "bitfield":
        return {bit for bit in range(32) if value >> bit & 1}
    if field.type_str == "uuid":
        return uuid.UUID(bytes=base64.urlsafe_b64decode(value + "=="))
    return base64.b64decode(value) if field.type_str in ("bytes", "records") else value


for line in sys.stdin.buffer:
    sample = json.loads(line)
    cls = CLASSES.get(sample["name"])
    if cls is None or sample["version"] > cls.max_version:
        print("-")
    else:
        print(build(cls, sample["message"], version=sample["version"]).encode().hex())
