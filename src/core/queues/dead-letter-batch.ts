// Builds a batch of dead letters for a share partition. A dead letter is a copy of a job that has failed for good, with its error in the
// headers. It has the same headers as the dead letter of a consumer group, and also Kafka's (KIP-1191).
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { BatchBuilder, type RecordInput } from '../../formats/record/batch-builder.ts'
import type { RecordView } from '../../formats/record/batch-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex, TopicName } from '../../model/ids.ts'
import {
  destinationHeader,
  failureHeaders,
  KAFKA_HEADER_PREFIX,
  withoutDeadLetterHeaders,
} from '../../model/queues/dead-letter-format.ts'
import type { RecordRange } from './record-ranges.ts'

/** A batch of several letters stays below this size. */
const BATCH_TARGET_BYTES = 256 * 1024

interface DeadLetterBatchOptions {
  readonly cpu: ChecksumsAndCodecs
  readonly groupId: string
  readonly topic: TopicName
  readonly partition: PartitionIndex
  readonly deadLetterTopic: TopicName
  readonly copiesRecord: boolean
  /** `max.message.bytes` of the dead-letter topic. */
  readonly maxBytes: number
  /** Letters get a new timestamp; with the original one, retention could delete them at once. */
  readonly wallMs: number
}

export class DeadLetterBatch {
  readonly #options: DeadLetterBatchOptions
  readonly #builder: BatchBuilder

  constructor(options: DeadLetterBatchOptions) {
    const { cpu, maxBytes } = options
    this.#options = options
    this.#builder = new BatchBuilder({
      cpu,
      maxBytes: Math.min(maxBytes, BATCH_TARGET_BYTES),
      singleRecordMaxBytes: maxBytes,
    })
  }

  /**
   * Adds the letter of the job at the offset, or returns false if the batch is full. A letter that is too large goes without the record's
   * value and headers, and then also without its key. A letter that lacks its record says why in a header.
   * @param range the failed jobs that include this one, with their delivery count and the reason of their failure
   * @param record null if the log has lost it
   * @throws VltavaError RECORD_TOO_LARGE if not even the headers fit into a batch of the topic
   */
  tryAdd(offset: Offset, range: RecordRange, record: RecordView | null): boolean {
    const { copiesRecord, maxBytes } = this.#options
    const tryAppend = (omitted: string | null, key: Uint8Array | null): boolean =>
      this.#builder.tryAppend({ ...this.#letter(offset, range, record, omitted), key })
    if (record === null) return tryAppend('The record was deleted before its dead letter was written.', null)
    if (!copiesRecord) return tryAppend('errors.deadletterqueue.copy.record.enable is false.', null)
    const tooLarge = `The letter would exceed max.message.bytes of the dead-letter topic, which is ${maxBytes}.`
    return (
      unlessTooLarge(() => tryAppend(null, record.key)) ??
      unlessTooLarge(() => tryAppend(tooLarge, record.key)) ??
      tryAppend(tooLarge, null)
    )
  }

  get isEmpty(): boolean {
    return this.#builder.recordsCount === 0
  }

  build(): Uint8Array {
    return this.#builder.build()
  }

  #letter(
    offset: Offset,
    range: RecordRange,
    record: RecordView | null,
    omitted: string | null,
  ): Omit<RecordInput, 'key'> {
    const { cpu, groupId: group, topic, partition, deadLetterTopic, wallMs } = this.#options
    const { deliveryCount: attempts } = range
    const reason = range.reason!
    const source = {
      topic,
      partition,
      offset,
      timestampMs: record?.timestampMs ?? -1,
      headers: record?.headers ?? [],
    }
    const kafkaFields = { topic, partition, offset, group, 'delivery.count': attempts, message: reason.error }
    const added = [
      ...failureHeaders(source, { ...reason, group, attempts, omitted }),
      destinationHeader(deadLetterTopic),
      ...Object.entries(kafkaFields).map(([name, value]) => ({
        key: KAFKA_HEADER_PREFIX + name,
        value: String(value),
      })),
    ].map(({ key, value }) => ({ key, value: cpu.encodeUtf8(value) }))
    if (omitted !== null) return { value: null, headers: added, timestampMs: wallMs }
    const headers = [...withoutDeadLetterHeaders(source.headers), ...added]
    return { value: record!.value, headers, timestampMs: wallMs }
  }
}

function unlessTooLarge(append: () => boolean): boolean | null {
  try {
    return append()
  } catch (error) {
    if (error instanceof VltavaError && error.code === 'RECORD_TOO_LARGE') return null
    throw error
  }
}
