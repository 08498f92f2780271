// The steps of a produce request that decompress or compress its batches, and so can take long. `DecompressionScheduler` gives them their
// turns, and `BatchRecompressor` converts batches to the codec of their topic.
import { concatBytes } from '../../base/bytes.ts'
import type { Clock } from '../../base/clock.ts'
import type { BackgroundCompress } from '../../base/cpu.ts'
import { RateLimitedLog } from '../../base/log.ts'
import { hasBatchNotIn, recordBytes, withRecords } from '../../formats/record/batch-compression.ts'
import { type CompressionType, compressionOf } from '../../formats/record/batch-format.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  COMPRESSED_BATCHES_MAX,
  COMPRESSION_THREADS_MAX,
  DECOMPRESSION_QUEUE_MAX,
  DECOMPRESSION_QUEUE_MAX_BYTES,
  RECOMPRESSION_GROWTH_MAX_BYTES,
} from '../../model/limits.ts'
import type { TopicCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { TopicLimits } from '../partition/role-context.ts'

/** The time budget for appending compressed batches in one event loop iteration. */
const TIME_SLICE_MS = 10
/** A partition with nothing queued may exceed the queue's limits by this factor, so that another's backlog cannot lock it out. */
const FIRST_APPEND_LIMIT_FACTOR = 1.25

type SchedulerClock = Pick<Clock, 'monotonicMs' | 'afterPendingIo'>

interface ScheduledAppend {
  readonly batches: Uint8Array
  /** Whether `run` may return a promise if it is called now. The topic's configs can change while the append is queued. */
  mayUseThread(): boolean
  /** Must not throw or reject. It returns a promise if it goes on in a thread; the partition's next append waits for that. */
  run(): Promise<void> | undefined
}

/**
 * Spreads appends that decompress or compress batches over event loop iterations (SEC-14). A few hundred bytes can decompress to 8 MiB, so
 * one socket read could otherwise block heartbeats and all other clients for seconds.
 *
 * It keeps the order of appends within a partition, and serves partitions round-robin.
 */
export class DecompressionScheduler {
  readonly #clock: SchedulerClock
  /** The deferred appends by partition. Each partition here is in one of the two sets below, or has an append in a thread. */
  readonly #queuedAppends = new Map<string, ScheduledAppend[]>()
  /** The partitions that wait for a time slice, in the order of their turns. */
  readonly #awaitingTime = new Set<string>()
  /** The partitions whose turn came while all threads were busy. They get the next free ones. */
  readonly #awaitingThread = new Set<string>()
  #busyThreadCount = 0
  #queuedAppendCount = 0
  #queuedAppendBytes = 0
  /** While this is above 0, the next time slice is scheduled. */
  #timeSliceSpentMs = 0

  constructor(clock: SchedulerClock) {
    this.#clock = clock
  }

  /** Whether the batches may be appended as they are without `run`. Uncompressed ones wait only for their partition's queue. */
  isExempt(partition: string, batches: Uint8Array): boolean {
    return !this.#queuedAppends.has(partition) && !hasBatchNotIn(batches, 'none')
  }

  /** Runs the append now or in a later event loop iteration. Throws SERVER_BUSY if too many wait. */
  run(partition: string, append: ScheduledAppend): void {
    const queue = this.#queuedAppends.get(partition)
    if (queue === undefined && this.#timeSliceSpentMs < TIME_SLICE_MS && !this.#lacksThread(append)) {
      this.#start(partition, append)
      return
    }
    const factor = queue?.length ? 1 : FIRST_APPEND_LIMIT_FACTOR
    if (
      this.#queuedAppendCount >= factor * DECOMPRESSION_QUEUE_MAX ||
      this.#queuedAppendBytes >= factor * DECOMPRESSION_QUEUE_MAX_BYTES
    ) {
      throw new VltavaError(
        'SERVER_BUSY',
        'Batches arrive faster than this broker decompresses or compresses them. Send them again later.',
      )
    }
    this.#queuedAppendCount++
    this.#queuedAppendBytes += append.batches.length
    if (queue !== undefined) {
      queue.push(append)
      return
    }
    this.#queuedAppends.set(partition, [append])
    if (this.#lacksThread(append)) this.#awaitingThread.add(partition)
    else this.#awaitingTime.add(partition)
  }

  #lacksThread(append: ScheduledAppend): boolean {
    return this.#busyThreadCount >= COMPRESSION_THREADS_MAX && append.mayUseThread()
  }

  #start(partition: string, append: ScheduledAppend): void {
    const startMs = this.#clock.monotonicMs()
    const inThread = append.run()
    const tookMs = this.#clock.monotonicMs() - startMs
    if (this.#timeSliceSpentMs === 0 && tookMs > 0) this.#clock.afterPendingIo(() => this.#runNextTimeSlice())
    this.#timeSliceSpentMs += tookMs
    if (inThread === undefined) {
      this.#endTurn(partition)
      return
    }
    this.#busyThreadCount++
    if (!this.#queuedAppends.has(partition)) this.#queuedAppends.set(partition, [])
    const resume = (): void => {
      this.#busyThreadCount--
      this.#endTurn(partition)
      this.#runQueued()
    }
    inThread.then(resume, resume)
  }

  #endTurn(partition: string): void {
    if (this.#queuedAppends.get(partition)?.length) this.#awaitingTime.add(partition)
    else this.#queuedAppends.delete(partition)
  }

  #runNextTimeSlice(): void {
    this.#timeSliceSpentMs = 0
    this.#runQueued()
  }

  #runQueued(): void {
    while (this.#timeSliceSpentMs < TIME_SLICE_MS) {
      const hasFreeThread = this.#busyThreadCount < COMPRESSION_THREADS_MAX
      const waiting =
        hasFreeThread && this.#awaitingThread.size > 0 ? this.#awaitingThread : this.#awaitingTime
      const [partition] = waiting
      if (partition === undefined) return
      waiting.delete(partition)
      const queue = this.#queuedAppends.get(partition)!
      if (this.#lacksThread(queue[0]!)) {
        this.#awaitingThread.add(partition)
        continue
      }
      const append = queue.shift()!
      this.#queuedAppendCount--
      this.#queuedAppendBytes -= append.batches.length
      this.#start(partition, append)
    }
  }
}

/**
 * Batches up to this size are compressed on the main thread. That takes a few milliseconds at any level of gzip and zstd, and usually less
 * than a hand-over to another thread.
 */
const INLINE_MAX_BYTES = 32 * 1024

/** What a topic converts batches to. */
export interface Recompression {
  readonly compression: CompressionType
  /** undefined for a codec without levels. */
  readonly level: number | undefined
  readonly maxBytes: number
}

interface ValidatedBatch {
  readonly batch: Uint8Array
  /** The uncompressed records; null if the batch already has the topic's codec. */
  readonly records: Uint8Array | null
}

/** @returns null if the topic stores these batches, which need not be valid, as they are. */
export function recompressionFor(limits: TopicLimits, batches: Uint8Array): Recompression | null {
  const { compressionType = 'producer', gzipLevel, zstdLevel, maxMessageBytes: maxBytes } = limits
  if (compressionType === 'producer' || limits.isInternal === true) return null
  const compression = compressionType === 'uncompressed' ? 'none' : compressionType
  if (!hasBatchNotIn(batches, compression)) return null
  const level = compression === 'gzip' ? gzipLevel : compression === 'zstd' ? zstdLevel : undefined
  return { compression, level, maxBytes }
}

/**
 * Converts produced batches to the compression.type of their topic. The records keep their bytes, and the header keeps everything but
 * codec, size and CRC, so deduplication is unaffected (ADR 52).
 */
export class BatchRecompressor {
  readonly #environment: BrokerEnvironment
  readonly #warnings: RateLimitedLog
  /** The bytes by which conversions have enlarged the batches that are not yet written. */
  #unwrittenGrowthBytes = 0

  constructor(environment: BrokerEnvironment) {
    this.#environment = environment
    this.#warnings = new RateLimitedLog(environment)
  }

  /** Whether `recompress` may return a promise. */
  mayUseThread(target: Recompression | null): boolean {
    return target !== null && this.#backgroundCompressor(target) !== undefined
  }

  /**
   * Validates batches for the leader, and returns what it should append.
   * @throws VltavaError as `LeaderRole.validate`; MESSAGE_TOO_LARGE if a converted batch is or there are too many, and SERVER_BUSY.
   */
  recompress(
    role: LeaderRole,
    append: { readonly batches: Uint8Array; readonly acks: -1 | 0 | 1; readonly counters: TopicCounters },
    target: Recompression,
  ): Uint8Array | Promise<Uint8Array> {
    const { batches, acks, counters } = append
    const { compression, level } = target
    const validated: ValidatedBatch[] = []
    role.validate(batches, acks, (batch, decompressed) => {
      if (validated.length === COMPRESSED_BATCHES_MAX) throw tooManyBatchesError()
      const records = compressionOf(batch, 0) === compression ? null : (decompressed ?? recordBytes(batch))
      validated.push({ batch, records })
    })
    // The log will not store a retry, so it must neither cost a conversion nor fail by one.
    if (role.log.producers.state.isDuplicate(batches)) return batches
    const toConvert = validated.filter(({ records }) => records !== null)
    const compress =
      compression === 'none'
        ? (bytes: Uint8Array) => bytes
        : this.#environment.cpu.codec(compression).compress
    if (compress === null) {
      counters.batchesLackingCodec += toConvert.length
      this.#warnOfMissingCodec(role, compression)
      return batches
    }
    if (this.#unwrittenGrowthBytes >= RECOMPRESSION_GROWTH_MAX_BYTES) throw diskBehindError()
    const finish = (encoded: readonly (Uint8Array | null)[]): Uint8Array => {
      const converted = validated.map(({ batch }, i) => this.#rebuild(batch, encoded[i] ?? null, target))
      counters.recompressedBatches += toConvert.length
      return concatBytes(converted)
    }
    const inBackground = this.#backgroundCompressor(target)
    const sizeBytes = toConvert.reduce((sum, { records }) => sum + records!.length, 0)
    if (inBackground === undefined || sizeBytes <= INLINE_MAX_BYTES)
      return finish(validated.map(({ records }) => records && compress(records, level)))
    return compressInTurn(validated, (records) => inBackground(records, level!)).then(finish)
  }

  /** Charges what a conversion added to the request budget, which has counted only the bytes that arrived. */
  holdGrowth(growthBytes: number, written: Promise<void>): void {
    if (growthBytes <= 0) return
    const pool = this.#environment.listenerCapacity?.memoryPool
    const free = (): void => {
      this.#unwrittenGrowthBytes -= growthBytes
      pool?.free(growthBytes)
    }
    this.#unwrittenGrowthBytes += growthBytes
    pool?.hold(growthBytes)
    written.then(free, free)
  }

  #backgroundCompressor({ compression }: Recompression): BackgroundCompress | undefined {
    return compression === 'none' ? undefined : this.#environment.backgroundCompressors?.[compression]
  }

  #rebuild(
    batch: Uint8Array,
    records: Uint8Array | null,
    { compression, maxBytes }: Recompression,
  ): Uint8Array {
    if (records === null) return batch
    const converted = withRecords(batch, { records, compression, cpu: this.#environment.cpu })
    if (converted.length <= maxBytes) return converted
    throw new VltavaError(
      'MESSAGE_TOO_LARGE',
      `A record batch of ${batch.length} bytes has ${converted.length} with the topic's compression.type=` +
        `${compression === 'none' ? 'uncompressed' : compression}; max.message.bytes allows ${maxBytes}. Send smaller batches, ` +
        'raise max.message.bytes (8 MiB at most take effect), or set compression.type=producer.',
    )
  }

  #warnOfMissingCodec({ limits, partition }: LeaderRole, compression: CompressionType): void {
    this.#warnings.warn('compression-codec-missing', {
      topic: limits.topicName,
      partition,
      compression,
      reason:
        'The topic has this compression.type, which the broker cannot write, so batches are stored as they were sent. ' +
        'Run the broker on Node 22.15 or newer, or install the package zstd-napi.',
    })
  }
}

/** Compresses one batch after the other, because the produce path allows each append only one background thread. */
async function compressInTurn(
  batches: readonly ValidatedBatch[],
  compress: (records: Uint8Array) => Promise<Uint8Array>,
): Promise<(Uint8Array | null)[]> {
  const encoded: (Uint8Array | null)[] = []
  for (const { records } of batches) encoded.push(records && (await compress(records)))
  return encoded
}

function tooManyBatchesError(): VltavaError {
  return new VltavaError(
    'MESSAGE_TOO_LARGE',
    `A request may hold ${COMPRESSED_BATCHES_MAX} batches for a partition whose topic sets compression.type. Send fewer at once.`,
  )
}

function diskBehindError(): VltavaError {
  return new VltavaError(
    'SERVER_BUSY',
    "Batches that grow by their topic's compression.type arrive faster than this broker writes them. Send them again later.",
  )
}
