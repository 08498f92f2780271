// The records of __transaction_state, in the format of Kafka 4.4 (TransactionLogKey 0, TransactionLogValue 1). Vltava's own
// fields have tags from 10,000, which Kafka's tools skip.
//
// Those fields are the topic id, the producer's epoch before its last bump and the cause of that bump, how long the transaction had been
// open (`elapsedMs`), and whether a client generated the transactional id (`automatic`).
import { Decoder } from '../../formats/kafka-wire/codec/decode.ts'
import { Encoder, ON_HEAP_BUFFER_MAX_BYTES } from '../../formats/kafka-wire/codec/encode.ts'
import {
  array,
  bool,
  int8,
  int16,
  int32,
  int64,
  list,
  nullable,
  string,
  struct,
  uuid,
} from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex, TopicId, TopicName } from '../../model/ids.ts'
import { TRANSACTION_STATES } from '../../model/transactions.ts'
import { EPOCH_BUMP_CAUSES, type TransactionMetadata, type TransactionPartition } from './transactional-id.ts'

const KEY_TYPE = 0
const VALUE_VERSION = 1
const SUBJECT = 'The record of a transactional id'

const INT16 = int16()
const STRING = string()
const VALUE = struct({
  producerId: int64(),
  producerEpoch: int16(),
  timeoutMs: int32(),
  status: int8(),
  topics: nullable(list({ topic: string(), partitions: array(int32()), topicId: uuid({ tag: 10_000 }) })),
  updatedAtMs: int64(),
  startedAtMs: int64(),
  previousProducerId: int64({ tag: 0, default: -1 }),
  nextProducerId: int64({ tag: 1, default: -1 }),
  version: int16({ tag: 2 }),
  previousEpoch: int16({ tag: 10_000, default: -1 }),
  epochBumpCause: int8({ tag: 10_001, default: -1 }),
  elapsedMs: int64({ tag: 10_002 }),
  automatic: bool({ tag: 10_003 }),
})

export interface TransactionRecord {
  readonly transactionalId: string
  /** null deletes the id. */
  readonly value: TransactionMetadata | null
}

interface RecordBytes {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
}

interface PartitionsOfTopic {
  readonly topic: TopicName
  readonly topicId: TopicId
  readonly partitions: PartitionIndex[]
}

// `write` and `Decoder` take a version, and whether that version is flexible (KIP-482). Only the struct of the value is flexible.
export function encodeTransactionRecord({ transactionalId, value }: TransactionRecord): RecordBytes {
  const key = new Encoder(ON_HEAP_BUFFER_MAX_BYTES)
    .write(INT16, KEY_TYPE, 0, false)
    .write(STRING, transactionalId, 0, false)
  return { key: key.toBytes(), value: value && encodeValue(value) }
}

/** Returns null for an unknown record type, which Kafka skips too (KIP-915). Throws if the record is malformed. */
export function decodeTransactionRecord({ key, value }: RecordBytes): TransactionRecord | null {
  const decoder = new Decoder(key, 0, SUBJECT, 0, false)
  if (decoder.read(INT16) !== KEY_TYPE) return null
  const transactionalId = decoder.read(STRING)
  return { transactionalId, value: value && decodeValue(transactionalId, value) }
}

function groupByTopic(partitions: readonly TransactionPartition[]): PartitionsOfTopic[] {
  const topics = new Map<TopicId, PartitionsOfTopic>()
  for (const { topic, topicId, partition } of partitions) {
    if (!topics.has(topicId)) topics.set(topicId, { topic, topicId, partitions: [] })
    topics.get(topicId)!.partitions.push(partition)
  }
  return [...topics.values()]
}

function encodeValue(metadata: TransactionMetadata): Uint8Array {
  const {
    producerId,
    producerEpoch,
    timeoutMs,
    state,
    updatedAtMs,
    startedAtMs,
    previous,
    version,
    elapsedMs,
    automatic,
  } = metadata
  const fields = {
    producerId,
    producerEpoch,
    timeoutMs,
    status: TRANSACTION_STATES.indexOf(state),
    topics: state === 'empty' ? null : groupByTopic(metadata.partitions),
    updatedAtMs,
    startedAtMs,
    previousProducerId: previous?.producerId,
    nextProducerId: metadata.nextProducerId ?? -1,
    version,
    previousEpoch: previous?.producerEpoch,
    epochBumpCause: previous === null ? -1 : EPOCH_BUMP_CAUSES.indexOf(previous.cause),
    elapsedMs,
    automatic,
  }
  return new Encoder(ON_HEAP_BUFFER_MAX_BYTES)
    .write(INT16, VALUE_VERSION, 0, false)
    .write(VALUE, fields, VALUE_VERSION, true)
    .toBytes()
}

function decodeValue(transactionalId: string, bytes: Uint8Array): TransactionMetadata {
  const decoder = new Decoder(bytes, 0, SUBJECT, VALUE_VERSION, true, Number.POSITIVE_INFINITY)
  const valueVersion = decoder.read(INT16)
  if (valueVersion !== VALUE_VERSION) throw unreadableError(`version ${valueVersion}`)
  const value = decoder.read(VALUE)
  const state = TRANSACTION_STATES[value.status]
  if (state === undefined) throw unreadableError(`state ${value.status}`)
  const cause = EPOCH_BUMP_CAUSES[value.epochBumpCause]
  return {
    transactionalId,
    producerId: value.producerId,
    producerEpoch: value.producerEpoch,
    state,
    timeoutMs: value.timeoutMs,
    startedAtMs: value.startedAtMs,
    updatedAtMs: value.updatedAtMs,
    partitions: (value.topics ?? []).flatMap(({ topic, topicId, partitions }) =>
      partitions.map((partition) => ({ topic, topicId, partition })),
    ),
    previous:
      cause === undefined
        ? null
        : { producerId: value.previousProducerId, producerEpoch: value.previousEpoch, cause },
    nextProducerId: value.nextProducerId < 0 ? null : value.nextProducerId,
    version: value.version === 2 ? 2 : 1,
    elapsedMs: value.elapsedMs,
    automatic: value.automatic,
  }
}

function unreadableError(found: string): VltavaError {
  return new VltavaError(
    'INVALID_RECORD',
    `${SUBJECT} has ${found}, which this release cannot read. Upgrade the broker.`,
  )
}
