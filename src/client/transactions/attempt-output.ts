// The `tx` that a worker with `exactlyOnce` passes to one attempt of its handler. It only checks and buffers the handler's records. The
// worker writes them in a real transaction after the attempt has succeeded, so a failed attempt leaves nothing to abort.

import { type RecordInput, recordSizeBytes } from '../../formats/record/batch-builder.ts'
import { type CompressionType, HEADER_BYTES } from '../../formats/record/batch-format.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, TOPICS_PER_TRANSACTION_MAX } from '../../model/limits.ts'
import { PUBLISHED_TIMER_HEADERS, TIMER_HEADERS } from '../../model/timers.ts'
import { checkTopicName, TIMERS_TOPIC } from '../../model/topic-name.ts'
import { Call, fetchTopic } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { noSuchPartitionError } from '../cluster/start-position.ts'
import { isNonNegativeInteger, refuseOptions, requireTopicName } from '../common/options.ts'
import type { ProducerRecord } from '../common/records.ts'
import { parseToken, requireSameCluster } from '../common/token.ts'
import { fittingCodec } from '../producer/fitting-codec.ts'
import { missingKeyError } from '../producer/record-appender.ts'
import {
  checkRecordFields,
  copyCallerBytes,
  invalidFieldError,
  toRecordInput,
  withDependsOnHeader,
} from '../producer/record-input.ts'
import {
  type Delayed,
  SCHEDULING_HEADERS,
  type TimerAddress,
  toCancellationRecord,
} from '../producer/timer-record.ts'
import { PendingWrites, sendIn, type TransactionWriter } from './pending-writes.ts'
import type { WorkerTransaction } from './transaction.ts'

/** The memory of a buffered record's objects. */
const RECORD_OVERHEAD_BYTES = 256

export interface AttemptOutputOptions {
  readonly context: ClientContext
  readonly checker: OutputChecker
  readonly codecs: readonly CompressionType[]
  readonly maxBytes: number
}

export class AttemptOutput implements WorkerTransaction, TransactionWriter {
  /**
   * Tracks the handler's calls on this `tx`, and keeps their first failure even if the handler has caught it. `send` reaches `write`
   * through `sendIn`, which registers the call here, and turns a delayed record into a record of the timer topic.
   */
  readonly writes = new PendingWrites()
  readonly #options: AttemptOutputOptions
  readonly #records: ProducerRecord[] = []
  #bytes = 0

  constructor(options: AttemptOutputOptions) {
    this.#options = options
  }

  /** Runs the attempt and waits for its sends. Throws what it throws, or else the error of its first failed send. */
  async collect(
    attempt: (tx: WorkerTransaction) => unknown,
  ): Promise<{ readonly records: readonly ProducerRecord[]; readonly bytes: number }> {
    try {
      await attempt(this)
    } finally {
      this.writes.close()
    }
    if (!this.writes.isSettled) await this.writes.settled()
    this.writes.throwIfFailed()
    return { records: this.#records, bytes: this.#bytes }
  }

  send(record: ProducerRecord, options: Delayed): Promise<string>
  send(record: ProducerRecord): Promise<void>
  send(record: ProducerRecord, options?: Delayed): Promise<unknown> {
    return sendIn(this, this.#options.context.environment, record, options)
  }

  cancelTimer(timer: TimerAddress, extra?: unknown): Promise<void> {
    return this.writes.track(async () => {
      refuseOptions(extra, 'tx.cancelTimer')
      await this.write(toCancellationRecord(timer, this.#options.context.environment))
    })
  }

  write(input: ProducerRecord): Promise<undefined> {
    const { context, checker, codecs, maxBytes } = this.#options
    const { cpu } = context.environment
    checkRecordFields(input)
    const { topic, partition, timestampMs, dependsOn = null } = input
    // Without a timestamp, the record gets the time of its commit.
    let record = copyCallerBytes(toRecordInput(input, cpu, 0), input)
    if (!isNonNegativeInteger(record.timestampMs))
      throw invalidFieldError('timestampMs', 'an integer from 0', timestampMs)
    if (dependsOn !== null) {
      const positions = parseToken(dependsOn)
      requireSameCluster(positions, context.metadata.view.clusterId!)
      record = withDependsOnHeader(positions, record, cpu)
    }
    const recordBytes = recordSizeBytes(record)
    this.#bytes += recordBytes + RECORD_OVERHEAD_BYTES
    if (this.#bytes > maxBytes) {
      const detail = `The output of one attempt exceeds ${maxBytes} bytes. Send less for each record, or raise the option maxBuffered.`
      throw new VltavaError('BUFFER_FULL', detail, { retriable: false })
    }
    this.#records.push({
      topic,
      partition,
      timestampMs,
      key: record.key,
      value: record.value,
      headers: record.headers,
    })
    const output = { topic, partition, record, recordBytes, codecs }
    return topic === TIMERS_TOPIC ? checker.checkTimer(output) : checker.check(output)
  }

  async writeAll(records: readonly ProducerRecord[]): Promise<undefined> {
    // The async function turns a throw into a rejection, so that the checks of the earlier records stay handled.
    await Promise.all(records.map(async (record) => await this.write(record)))
  }
}

/** The length of a time in milliseconds since 1970, as the broker writes it into a header of a published timer. */
const DUE_TIME_DIGITS = 13

interface OutputRecord extends Pick<ProducerRecord, 'topic' | 'partition'> {
  readonly record: RecordInput
  readonly recordBytes: number
  /** The record must fit with one of these. */
  readonly codecs: readonly CompressionType[]
}

/**
 * Checks a record that an `exactlyOnce` handler sends against its topic, as a producer would. The worker only buffers the record, and
 * commits the output of many handler calls in one transaction. If the record failed only then, it would take all of that output with it,
 * and the call that sent it could not be retried or dead-lettered alone.
 */
export class OutputChecker {
  readonly #context: ClientContext
  /** The topics that this checker has fetched. They are needed until the commit, whose producer makes the client's cache track them. */
  readonly #lookedUp = new Map<string, TopicView>()
  readonly #lookups = new Map<string, Promise<TopicView | null>>()

  constructor(context: ClientContext) {
    this.#context = context
  }

  /** Refuses a record only by fresh metadata. If none can be had, it accepts the record: an outage is not the handler's failure. */
  async check(output: OutputRecord): Promise<undefined> {
    const { metadata } = this.#context
    const name = output.topic
    const cached = metadata.view.topic(name) ?? this.#lookedUp.get(name)
    checkTopicName(requireTopicName(name, 'send'))
    if (cached !== undefined && this.#refusal(output, cached) === null) return
    if (cached !== undefined) metadata.requestRefresh()
    if (!this.#lookups.has(name)) this.#lookups.set(name, this.#lookUp(name))
    const topic = await this.#lookups.get(name)!
    const error = topic && this.#refusal(output, topic)
    if (error !== null) throw error
  }

  /**
   * Checks a record of the timer topic as the broker will. It builds the record that the timer is going to publish, and checks that against
   * the target topic, which the headers name.
   */
  async checkTimer({ record }: OutputRecord): Promise<undefined> {
    const { cpu } = this.#context.environment
    const { key: id, value, headers = [] } = record
    const bytesOf = (name: string): Uint8Array | null =>
      headers.find(({ key }) => key === name)?.value ?? null
    const textOf = (name: string): string => cpu.decodeUtf8(bytesOf(name) ?? new Uint8Array(0))
    // A null value cancels the timer, unless a header says that the timer is to publish a tombstone.
    const isCancellation = value === null && bytesOf(TIMER_HEADERS.tombstone) === null
    const published = {
      ...record,
      key: isCancellation ? id : bytesOf(TIMER_HEADERS.key),
      headers: [
        ...headers.filter(({ key }) => !SCHEDULING_HEADERS.has(key)),
        { key: PUBLISHED_TIMER_HEADERS.id, value: id },
        { key: PUBLISHED_TIMER_HEADERS.due, value: new Uint8Array(DUE_TIME_DIGITS) },
      ],
    }
    await this.check({
      topic: textOf(TIMER_HEADERS.topic),
      partition: Number(textOf(TIMER_HEADERS.partition)),
      record: published,
      recordBytes: recordSizeBytes(published),
      codecs: ['none'],
    })
  }

  forgetTopics(): void {
    this.#lookedUp.clear()
  }

  async #lookUp(name: string): Promise<TopicView | null> {
    try {
      const { topic } = await fetchTopic(new Call(this.#context), name)
      if (this.#lookedUp.size >= TOPICS_PER_TRANSACTION_MAX) this.forgetTopics()
      this.#lookedUp.set(name, topic)
      return topic
    } catch (thrown) {
      if (toVltavaError(thrown).retriable) return null
      throw thrown
    } finally {
      this.#lookups.delete(name)
    }
  }

  #refusal(
    { partition = 0, record, recordBytes, codecs }: OutputRecord,
    topic: TopicView,
  ): VltavaError | null {
    const { cpu } = this.#context.environment
    const partitionsCount = topic.partitions.length
    const maxBytes = Math.min(topic.maxMessageBytes, BATCH_ABSOLUTE_MAX_BYTES)
    if (partition >= partitionsCount) return noSuchPartitionError(topic.name, partition, partitionsCount)
    if (topic.isCompacted && record.key === null) return missingKeyError(topic.name)
    if (HEADER_BYTES + recordBytes <= maxBytes || fittingCodec(record, codecs, { cpu, maxBytes }) !== null)
      return null
    const detail = `Topic "${topic.name}": a record of about ${recordBytes} bytes exceeds its max.message.bytes of ${maxBytes}, with compression ${codecs.join(' or ')}. Make the record smaller, or raise that config.`
    return new VltavaError('RECORD_TOO_LARGE', detail)
  }
}
