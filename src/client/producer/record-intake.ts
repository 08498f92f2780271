// Accepts records: encodes them, chooses their partitions and appends them to the accumulator. Records of a topic without
// metadata wait in its TopicQueue, until the sender calls `advance` after new metadata or a deadline.
import type { Clock } from '../../base/clock.ts'
import type { Cpu } from '../../base/cpu.ts'
import type { Log } from '../../base/log.ts'
import { isUint8Array } from '../../base/type-checks.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { type RecordHeader, type RecordInput, recordSizeBytes } from '../../record/batch-builder.ts'
import { type TopicView, UNKNOWN_TOPIC_WAIT_MS, unknownTopicError } from '../cluster/cluster-view.ts'
import type { MetadataCache } from '../cluster/metadata-cache.ts'
import { noSuchPartition } from '../cluster/start-position.ts'
import { objectGiven, showValue } from '../common/options.ts'
import type { OnSettled, ProducerHeader, ProducerRecord } from '../common/records.ts'
import { DEPENDS_ON_HEADER, formatToken, type Mark, parseToken, requireCluster } from '../common/token.ts'
import type { Accumulator } from './accumulator.ts'
import { partitionForKey } from './partitioner.ts'
import { callSettled } from './producer-batch.ts'
import type { ResolvedProducerOptions } from './producer-options.ts'
import { type TakenRecord, TopicQueue } from './topic-queue.ts'
import { UnknownFields } from './unknown-fields.ts'

export interface RecordIntakeOptions {
  readonly clock: Clock
  readonly cpu: Cpu
  readonly log: Log
  readonly metadata: MetadataCache
  readonly accumulator: Accumulator
  readonly options: ResolvedProducerOptions
}

export class RecordIntake {
  readonly #options: RecordIntakeOptions
  readonly #topics = new Map<string, TopicQueue>()
  /** Topics with records that wait for metadata. */
  readonly #unresolved = new Set<TopicQueue>()
  readonly #unknownFields: UnknownFields
  /** The longest a record waits for metadata. */
  readonly #waitMs: number
  /** The clocks at the last record; NaN before the first record of a turn. */
  #wallMs = Number.NaN
  #monotonicMs = 0
  #refusedBytes = 0

  constructor(options: RecordIntakeOptions) {
    this.#options = options
    this.#unknownFields = new UnknownFields(options.log)
    this.#waitMs = Math.min(options.options.maxBlockMs, options.options.deliveryTimeoutMs)
  }

  /**
   * Takes the record, unless the buffer is full.
   * @returns false when the buffer is full; the record was not taken then.
   * @throws VltavaError INVALID_TOPIC, INVALID_ARGUMENT, RECORD_TOO_LARGE, UNKNOWN_TOPIC_OR_PARTITION for a partition
   *   that the topic does not have; the record was not taken then.
   */
  take(given: ProducerRecord, onSettled: OnSettled): boolean {
    const { accumulator, metadata, options } = this.#options
    this.#readClocks()
    const { dependsOn = null } = objectGiven(given, 'a record')
    this.#unknownFields.check(given)
    const marks = dependsOn === null ? undefined : parseToken(dependsOn)
    const record = marks === undefined ? this.#encode(given) : this.#dependingOn(marks, this.#encode(given))
    const recordBytes = recordSizeBytes(record)
    if (!accumulator.hasRoom(recordBytes)) {
      const { bufferBytes } = options
      if (recordBytes > bufferBytes) throw largerThanBuffer(given.topic, { recordBytes, bufferBytes })
      this.#refusedBytes = recordBytes
      return false
    }
    this.#refusedBytes = 0
    const topic = this.#topics.get(given.topic) ?? this.#newTopic(given.topic)
    const taken = {
      record,
      recordBytes,
      partition: given.partition ?? null,
      dependsOn: marks,
      takenAtMs: this.#monotonicMs,
      onSettled,
    }
    if (topic.view !== null && topic.waiting.length === 0) {
      this.#place(topic, topic.view, taken)
      return true
    }
    taken.record = ownBytes(record, given)
    topic.wait(taken)
    this.#unresolved.add(topic)
    accumulator.reserve(recordBytes)
    metadata.requestRefresh()
    return true
  }

  /** The bytes of the last record, if the buffer had no room for it; else 0. */
  get refusedBytes(): number {
    return this.#refusedBytes
  }

  /** The next record reads the monotonic clock, also where a test has frozen the wall clock. */
  endTurn(): void {
    this.#wallMs = Number.NaN
  }

  /** Applies the newest metadata, and places or gives up the records that waited for it. */
  advance(nowMs: number): void {
    const { metadata, options } = this.#options
    for (const topic of this.#topics.values()) {
      topic.setView(metadata.view.topic(topic.name), options.maxRequestBytes)
    }
    // A copy, because the callback of a failed record may send another one to the same topic.
    for (const topic of [...this.#unresolved]) {
      const { view } = topic
      if (view !== null) {
        this.#unresolved.delete(topic)
        topic.placeWaiting((record) => this.#placeOrGiveUp(topic, view, record))
        continue
      }
      const error = this.missingTopicError(topic, nowMs)
      if (error !== null) this.giveUpWaiting(topic, error)
      else this.#expire(topic, nowMs)
    }
    if (this.#unresolved.size > 0) metadata.requestRefresh()
  }

  /** When the first waiting record expires; infinite while none waits. */
  get nextDeadlineMs(): number {
    let earliestMs = Number.POSITIVE_INFINITY
    for (const { waiting } of this.#unresolved) {
      earliestMs = Math.min(earliestMs, waiting[0]!.takenAtMs + this.#waitMs)
    }
    return earliestMs
  }

  /** The error for the records of a topic without metadata; null while the topic may still appear. */
  missingTopicError(topic: TopicQueue, nowMs: number): VltavaError | null {
    const { metadata, options } = this.#options
    const unknown = metadata.view.unknownTopic(topic.name)
    if (unknown === null) return metadata.bootstrapFailure
    const waitMs = Math.min(UNKNOWN_TOPIC_WAIT_MS, options.maxBlockMs)
    return unknownTopicError(topic.name, { unknown, nowMs, waitMs })
  }

  /** Fails the records of the topic that wait for metadata, and forgets the topic if no record is left. */
  giveUpWaiting(topic: TopicQueue, error: VltavaError): void {
    this.#unresolved.delete(topic)
    topic.placeWaiting(({ recordBytes, onSettled }) => {
      this.#options.accumulator.unreserve(recordBytes)
      callSettled(onSettled, error, null)
    })
    if (!topic.isEmpty) return
    this.#topics.delete(topic.name)
    this.#options.metadata.leave(topic.name)
  }

  /** Fails all records that wait for metadata. */
  close(error: VltavaError): void {
    for (const topic of [...this.#unresolved]) this.giveUpWaiting(topic, error)
    for (const name of this.#topics.keys()) this.#options.metadata.leave(name)
    this.#topics.clear()
  }

  /** Topics with records that wait for metadata. */
  unresolved(): readonly TopicQueue[] {
    return [...this.#unresolved]
  }

  /** Reading a clock costs as much as encoding a record, so the records of one millisecond share their monotonic time. */
  #readClocks(): void {
    const { clock } = this.#options
    const wallMs = clock.wallMs()
    if (wallMs === this.#wallMs) return
    this.#wallMs = wallMs
    this.#monotonicMs = clock.monotonicMs()
  }

  #newTopic(name: string): TopicQueue {
    if (typeof name !== 'string') {
      throw new VltavaError('INVALID_ARGUMENT', `The topic of a record must be text, got ${showValue(name)}.`)
    }
    const { metadata, options } = this.#options
    const topic = new TopicQueue(checkTopicName(name))
    this.#topics.set(name, topic)
    topic.setView(metadata.view.topic(name), options.maxRequestBytes)
    metadata.join(name)
    return topic
  }

  #place(topic: TopicQueue, view: TopicView, taken: TakenRecord): void {
    const { accumulator, metadata, options } = this.#options
    const partitionsCount = view.partitions.length
    const { record, dependsOn } = taken
    if (dependsOn !== undefined) requireCluster(dependsOn, metadata.view.clusterId!)
    if (view.isCompacted && record.key === null) {
      // No request goes out that would show whether this setting is outdated, so refresh it for the next record.
      metadata.requestRefresh()
      throw withoutKey(topic.name)
    }
    let { partition } = taken
    if (partition !== null) {
      if (partition >= partitionsCount) {
        metadata.requestRefresh()
        throw noSuchPartition(topic.name, { partition, partitionsCount })
      }
    } else if (record.key !== null) {
      partition = partitionForKey(record.key, partitionsCount)
    }
    try {
      if (partition === null) accumulator.appendInTurn(topic, taken)
      else accumulator.append(topic.queue(partition), taken)
    } catch (thrown) {
      // The topic may allow larger records by now; refresh the limit for the next record.
      if (topic.batchMaxBytes < options.maxRequestBytes) metadata.requestRefresh()
      throw withTopicName(topic.name, thrown)
    }
  }

  #placeOrGiveUp(topic: TopicQueue, view: TopicView, taken: TakenRecord): void {
    this.#options.accumulator.unreserve(taken.recordBytes)
    try {
      this.#place(topic, view, taken)
    } catch (thrown) {
      callSettled(taken.onSettled, toVltavaError(thrown), null)
    }
  }

  /** Fails the records of the topic if the first has waited for too long. */
  #expire(topic: TopicQueue, nowMs: number): void {
    const { metadata, options } = this.#options
    if (topic.waiting[0]!.takenAtMs + this.#waitMs > nowMs) return
    const last = metadata.lastFailure
    const why = last === null ? 'no broker answered' : `the last error was ${last.code}: ${last.message}`
    const setting = options.maxBlockMs <= options.deliveryTimeoutMs ? 'maxBlockMs' : 'deliveryTimeoutMs'
    this.giveUpWaiting(
      topic,
      new VltavaError(
        'DELIVERY_TIMEOUT',
        `Topic "${topic.name}": no metadata of the topic within ${this.#waitMs} ms (${setting}); ${why}; ` +
          'the outcome is definite: never sent.',
        { definite: true, ...(last === null ? {} : { cause: last }) },
      ),
    )
  }

  #encode(given: ProducerRecord): RecordInput {
    const { cpu } = this.#options
    const { key = null, value, headers, partition, timestampMs = this.#wallMs } = given
    if (partition !== undefined && !(Number.isSafeInteger(partition) && partition >= 0)) {
      throw invalid('partition', 'an integer from 0', partition)
    }
    return {
      key: typeof key === 'string' ? cpu.encodeUtf8(key) : bytesOrNull(key, 'key'),
      value: typeof value === 'string' ? cpu.encodeUtf8(value) : bytesOrNull(value, 'value'),
      headers: headers === undefined ? undefined : this.#encodeHeaders(headers),
      timestampMs,
    }
  }

  #dependingOn(marks: readonly Mark[], record: RecordInput): RecordInput {
    const header = { key: DEPENDS_ON_HEADER, value: this.#options.cpu.encodeUtf8(formatToken(marks)) }
    return { ...record, headers: [...(record.headers ?? []), header] }
  }

  #encodeHeaders(headers: readonly ProducerHeader[]): readonly RecordHeader[] {
    if (!Array.isArray(headers)) throw invalid('headers', 'a list of { key, value }', headers)
    return headers.map((header: ProducerHeader) => {
      if (typeof header?.key !== 'string') throw invalid('headers', 'a list of { key: text, value }', header)
      const { key, value } = header
      const { cpu } = this.#options
      return { key, value: typeof value === 'string' ? cpu.encodeUtf8(value) : bytesOrNull(value, 'headers') }
    })
  }
}

function bytesOrNull(value: unknown, name: string): Uint8Array | null {
  if (value === null || isUint8Array(value)) return value
  throw invalid(name, 'text, a Uint8Array or null', value)
}

function invalid(name: string, allowed: string, value: unknown): VltavaError {
  return new VltavaError(
    'INVALID_ARGUMENT',
    `The ${name} of a record must be ${allowed}, got ${showValue(value)}.`,
  )
}

/** Copies the bytes that the caller gave, because it may use them again while the record waits. */
function ownBytes(record: RecordInput, given: ProducerRecord): RecordInput {
  const { key, value, headers, timestampMs } = record
  return {
    key: key === given.key ? copyOf(key) : key,
    value: value === given.value ? copyOf(value) : value,
    headers: headers?.map((header) => ({ key: header.key, value: copyOf(header.value) })),
    timestampMs,
  }
}

/** Not slice(): that of a Buffer is a view. */
function copyOf(bytes: Uint8Array | null): Uint8Array | null {
  return bytes === null ? null : new Uint8Array(bytes)
}

function largerThanBuffer(
  topic: string,
  sizes: { readonly recordBytes: number; readonly bufferBytes: number },
): VltavaError {
  const { recordBytes, bufferBytes } = sizes
  return new VltavaError(
    'RECORD_TOO_LARGE',
    `Topic "${topic}": the record takes ${recordBytes} bytes, and the buffer of the producer (bufferBytes) holds ${bufferBytes}.`,
  )
}

/** Checked here, because the broker would refuse the whole batch. */
function withoutKey(topic: string): VltavaError {
  return new VltavaError(
    'INVALID_RECORD',
    `Topic "${topic}" is compacted (cleanup.policy), which keeps the last record of each key: give the record a key.`,
  )
}

function withTopicName(topic: string, thrown: unknown): unknown {
  if (!(thrown instanceof VltavaError)) return thrown
  return new VltavaError(thrown.code, `Topic "${topic}": ${thrown.message}`, { cause: thrown })
}
