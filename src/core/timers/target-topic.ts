// Checks whether a target topic would accept the record that a timer publishes: its partition, its key and its size. The check runs when
// the timer is written, and again when it is due, since the topic's configs may have changed.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { type RecordInput, recordSizeBytes } from '../../formats/record/batch-builder.ts'
import { HEADER_BYTES } from '../../formats/record/batch-format.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { varintBytes } from '../../formats/record/varint.ts'
import type { TopicId } from '../../model/ids.ts'
import { TIMER_HEADERS } from '../../model/timers/timer-headers.ts'
import { type Timer, toPublishedRecord } from './stored-timer.ts'

export interface TargetTopic {
  readonly topicId: TopicId
  readonly name: string
  readonly partitionsCount: number
  /** Whether the topic is compacted. */
  readonly needsKeys: boolean
  readonly hasKeyIndex: boolean
  /** The largest batch that the topic is certain to take. */
  readonly batchMaxBytes: number
}

export interface Refusal {
  readonly code: 'INVALID_RECORD' | 'MESSAGE_TOO_LARGE' | 'TOPIC_AUTHORIZATION_FAILED' | 'POLICY_VIOLATION'
  /** Worded to follow "Record 0 of the batch" or "The timer". */
  readonly problem: string
}

/** An upper bound of what publishing adds to a record: the batch header, and two headers of which one has the id. */
const PUBLISHING_MAX_BYTES = HEADER_BYTES + 512

export function refusalBy(target: TargetTopic, timer: Timer, cpu: ChecksumsAndCodecs): Refusal | null {
  const { name, partitionsCount, batchMaxBytes } = target
  const { partition, key, value, headers } = timer
  if (partition !== null && partition >= partitionsCount)
    return invalid(`names partition ${partition}, but ${name} has ${partitionsCount} partitions`)
  if (target.hasKeyIndex && key !== null && partition !== null) {
    const expected = partitionForKey(key, partitionsCount)
    if (partition !== expected)
      return invalid(
        `names partition ${partition}, but ${name} has a key index, and the key belongs in partition ${expected}. Leave the partition out`,
      )
  }
  if (target.needsKeys && key === null)
    return invalid(
      `has no key, but ${name} is compacted and needs a key; a Kafka producer gives it in the header ${TIMER_HEADERS.key}`,
    )
  if (recordSizeBytes({ key, value, headers, timestampMs: 0 }) + PUBLISHING_MAX_BYTES <= batchMaxBytes)
    return null
  const sizeBytes = batchBytesOf(toPublishedRecord(timer, 0, cpu), cpu)
  if (sizeBytes <= batchMaxBytes) return null
  const problem = `makes a batch of ${sizeBytes} bytes, but ${name} takes at most ${batchMaxBytes}. Make it smaller, or raise max.message.bytes`
  return { code: 'MESSAGE_TOO_LARGE', problem }
}

export function invalid(problem: string): Refusal {
  return { code: 'INVALID_RECORD', problem }
}

/** The exact size of a batch with only this record. */
function batchBytesOf({ key, value, headers = [] }: RecordInput, cpu: ChecksumsAndCodecs): number {
  const fieldBytes = (field: Uint8Array | null): number =>
    field === null ? 1 : varintBytes(field.length) + field.length
  // The attributes, the timestamp delta and the offset delta take a byte each.
  let bodyBytes = 3 + fieldBytes(key) + fieldBytes(value) + varintBytes(headers.length)
  for (const header of headers) bodyBytes += fieldBytes(cpu.encodeUtf8(header.key)) + fieldBytes(header.value)
  return HEADER_BYTES + varintBytes(bodyBytes) + bodyBytes
}
