// Reads the part of a partition that is in the object store, for consumers and repairs.
//
// A fetch spans many partitions and holds response memory, so it never waits for the store. `readCached` starts a *load*, which is a read
// of one offset in the background, and throws. The fetch then parks as if the partition had no records, and the end of the load wakes it
// (OBJ-14). The number of loads in flight is limited, and each takes one *slot*.

import type { TaskRun } from '../../../base/async/task-scope.ts'
import { settledWithin } from '../../../base/async/waiting.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import { RateLimitedLog } from '../../../base/log.ts'
import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import type { WireError } from '../../../formats/protocol/api.ts'
import { batchSizeOf, nextOffsetOf } from '../../../formats/record/batch-format.ts'
import type { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { isDamage } from '../../../io/object-storage/log/range-check.ts'
import type { TimestampAndOffset } from '../../../io/storage/partition-log/timestamp-lookup.ts'
import type { ReadRange } from '../../../io/storage/segment/tail-cache.ts'
import { ERRORS, type ErrorName, errorNameForCode, VltavaError } from '../../../model/errors.ts'
import { type Offset, type PartitionKey, partitionKey, type TopicPartition } from '../../../model/ids.ts'
import {
  REMOTE_FAILURES_MAX,
  REMOTE_LOADED_MAX_BYTES,
  REMOTE_LOADING_POSITIONS_MAX,
  REMOTE_WAIT_MAX_MS,
  REMOTE_WAITING_MAX_BYTES,
  REMOTE_WAITS_MAX,
} from '../../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { partitionObjectsOf, type RemoteReadContext } from './object-stores.ts'

/** How long the batches of a load are kept. That is long enough for a consumer that is between two fetches. */
const LOADED_KEEP_MS = 1_000
const RETRY_BACKOFF_MS = 500
/** How long the error of a load is kept. A client that retries then sees one lasting error, and not an empty response now and then. */
const FAILURE_KEEP_MS = 10_000
const OUTCOME_OVERHEAD_BYTES = 1_024

/** Call the methods of `RemoteReads` only while `remoteRange` holds the offsets. */
interface TieredLog extends TopicPartition {
  readonly remoteRange: RemoteRange | null
}

export interface RemoteBatches {
  /** The caller owns them, as it does those of a segment read. */
  readonly batches: readonly Uint8Array[]
  /** At least the aborted transactions that overlap the batches. */
  readonly aborted: readonly AbortedTransaction[]
}

export interface RemoteSearch {
  readonly startOffset?: Offset
  readonly endOffset: Offset
  readonly timeoutMs?: number | undefined
}

export class RemoteReads {
  /** Thrown in place of a wait for the store. Compare it by identity. */
  readonly wouldWait = new VltavaError(
    'OFFSET_NOT_AVAILABLE',
    'The records are being loaded from the object store; try again.',
  )
  readonly #context: RemoteReadContext
  readonly #onLoaded: (key: PartitionKey) => void
  readonly #warnings: RateLimitedLog
  /** The loads in flight, each with the error of the attempt before it, or undefined if there was none. */
  readonly #loads = new Map<string, VltavaError | undefined>()
  /** The partitions whose read found all load slots taken, oldest first. They have no load of their own to wake them. */
  readonly #awaitingSlot = new Set<PartitionKey>()
  /** The results of recent loads. The reader's cache alone could drop a chunk before its fetch reads again, and so starve the fetch. */
  readonly #loaded: LoadOutcomes<RemoteBatches>
  readonly #failures: LoadOutcomes<VltavaError>
  /** The loads that have just failed, and may not be repeated yet. */
  readonly #backoffs: LoadOutcomes<VltavaError>
  #waitCount = 0
  #waitingBytes = 0

  /** @param onLoaded wakes the partition's parked fetches */
  constructor(context: RemoteReadContext, onLoaded: (key: PartitionKey) => void) {
    const { clock } = context.environment
    this.#context = context
    this.#onLoaded = onLoaded
    this.#warnings = new RateLimitedLog(context.environment)
    this.#loaded = new LoadOutcomes(clock, { keepMs: LOADED_KEEP_MS, maxWeight: REMOTE_LOADED_MAX_BYTES })
    this.#failures = new LoadOutcomes(clock, { keepMs: FAILURE_KEEP_MS, maxWeight: REMOTE_FAILURES_MAX })
    this.#backoffs = new LoadOutcomes(clock, { keepMs: RETRY_BACKOFF_MS, maxWeight: REMOTE_FAILURES_MAX })
    for (const outcomes of [this.#loaded, this.#failures, this.#backoffs])
      context.tasks.own({ cancel: () => outcomes.clear() })
  }

  /**
   * Returns the batches at the offset if they are in memory. Otherwise it throws, and starts a load unless one is in flight, the last one
   * has just failed, or all slots are taken.
   * @throws VltavaError `wouldWait`, or the error of the last load of this offset until another has succeeded
   */
  readCached(log: TieredLog, request: ReadRange): RemoteBatches {
    const key = loadKey(log, request.offset)
    const loaded = this.#loaded.get(key)
    // Other fetches of this offset get the same outcome.
    if (loaded !== undefined)
      return withinLimits(loaded, request, (part) => this.#context.reader.buffers.copy(part))
    const failure = this.#loads.get(key) ?? this.#failures.get(key)
    const needsLoad =
      !this.#context.tasks.isStopped && !this.#loads.has(key) && this.#backoffs.get(key) === undefined
    if (needsLoad && this.#loads.size >= REMOTE_LOADING_POSITIONS_MAX)
      this.#awaitingSlot.add(partitionKey(log.topicId, log.partition))
    else if (needsLoad) {
      const read = this.#startRead(log, request)
      if (!(read instanceof Promise)) {
        this.#failures.delete(key)
        return withinLimits(read, request, (part) => part)
      }
      this.#loads.set(key, failure)
      this.#context.tasks.spawn({ name: 'object-load', onError: 'fatal' }, (run) =>
        this.#finishLoad(log, key, read, run),
      )
    }
    throw failure ?? this.wouldWait
  }

  /** Whether `readCached` has neither batches nor an error for the offset until `onLoaded` is called. */
  isLoading(log: TieredLog, offset: Offset): boolean {
    if (this.#loads.size === 0) return false
    const key = loadKey(log, offset)
    return this.#loads.has(key) && this.#loads.get(key) === undefined
  }

  /** Waits for the store. The batches are copies, so they retain no more than their size. */
  async read(log: TieredLog, request: ReadRange): Promise<RemoteBatches> {
    const read = await this.#wait(log, async () => this.#startRead(log, request))
    const result = withinLimits(read, request, (part) => new Uint8Array(part))
    this.#context.reader.buffers.recycle(read.batches)
    return result
  }

  /** Runs a request that holds batches while it waits for the store. The memory for responses stays free for local reads. */
  async withMemory<Result>(sizeBytes: number, task: () => Promise<Result>): Promise<Result> {
    if (this.#waitingBytes + sizeBytes > REMOTE_WAITING_MAX_BYTES) throw busyError()
    this.#waitingBytes += sizeBytes
    try {
      return await task()
    } finally {
      this.#waitingBytes -= sizeBytes
    }
  }

  findTimestamp(
    log: TieredLog,
    { timeoutMs, ...search }: RemoteSearch & { readonly timestampMs: number },
  ): Promise<TimestampAndOffset | null> {
    const { reader } = this.#context
    return this.#wait(
      log,
      () => this.#reporting(log, null, reader.findTimestamp(this.#objectsOf(log), log.remoteRange!, search)),
      timeoutMs,
    )
  }

  /** Resolves to -1 if no record has a timestamp. */
  maxTimestamp(log: TieredLog, { timeoutMs, endOffset }: RemoteSearch): Promise<number> {
    const { reader } = this.#context
    return this.#wait(
      log,
      () =>
        this.#reporting(
          log,
          null,
          reader.maxTimestamp(this.#objectsOf(log), log.remoteRange!, { endOffset }),
        ),
      timeoutMs,
    )
  }

  /**
   * Returns cached batches synchronously, and a promise if it must ask the store. That promise gives at least one batch, so that the result
   * is of use to every fetch of this offset, whatever its limits.
   */
  #startRead(
    log: TieredLog,
    { offset, maxBytes, atLeastOneBatch }: ReadRange,
  ): RemoteBatches | Promise<RemoteBatches> {
    const { reader } = this.#context
    try {
      const read = reader.read(this.#objectsOf(log), log.remoteRange!, {
        offset,
        maxBytes,
        atLeastOneBatch: atLeastOneBatch || 'after-load',
      })
      return read instanceof Promise ? this.#reporting(log, offset, read) : read
    } catch (error) {
      return this.#reporting(log, offset, Promise.reject(error))
    }
  }

  #objectsOf({ topicId, partition }: TieredLog): PartitionObjects {
    const { stores, newestImage } = this.#context
    return partitionObjectsOf(stores, newestImage(), topicId, partition)
  }

  #reporting<Result>(log: TieredLog, offset: Offset | null, read: Promise<Result>): Promise<Result> {
    read.catch((error: unknown) => {
      if (isDamage(error)) this.#context.onDamage(log, offset)
    })
    return read
  }

  async #finishLoad(log: TieredLog, key: string, read: Promise<RemoteBatches>, run: TaskRun): Promise<void> {
    const range = log.remoteRange
    const wake = (): void => this.#onLoaded(partitionKey(log.topicId, log.partition))
    const outcome = await read.catch((thrown: unknown) => this.#explain(thrown, log, range))
    this.#loads.delete(key)
    if (this.#context.tasks.isStopped) return
    if (outcome instanceof VltavaError) {
      run.recordFailure(outcome)
      this.#failures.set(key, outcome)
      this.#backoffs.set(key, outcome, { onExpired: wake })
    } else {
      const weight = outcome.batches.reduce(
        (sum, { buffer }) => sum + buffer.byteLength,
        OUTCOME_OVERHEAD_BYTES,
      )
      this.#failures.delete(key)
      this.#loaded.set(key, outcome, { weight })
    }
    this.#offerFreeSlots()
    wake()
  }

  #offerFreeSlots(): void {
    let offerCount = REMOTE_LOADING_POSITIONS_MAX - this.#loads.size
    for (const key of this.#awaitingSlot) {
      if (offerCount-- <= 0) return
      this.#awaitingSlot.delete(key)
      this.#onLoaded(key)
    }
  }

  /** Waits for a read from the store, within a timeout and a limit on the number of waiting requests. */
  async #wait<Result>(
    log: TieredLog,
    start: () => Promise<Result>,
    timeoutMs = REMOTE_WAIT_MAX_MS,
  ): Promise<Result> {
    if (this.#waitCount >= REMOTE_WAITS_MAX) throw busyError()
    const range = log.remoteRange
    const waitMs = Math.min(timeoutMs, REMOTE_WAIT_MAX_MS)
    let isSettled = false
    const result = start().finally(() => {
      isSettled = true
      this.#waitCount--
    })
    this.#waitCount++
    await settledWithin(this.#context.environment.clock, [result], waitMs)
    try {
      if (isSettled) return await result
      const detail = `The object store has not responded within ${waitMs} ms; try again.`
      throw new VltavaError('REMOTE_STORAGE_UNAVAILABLE', detail)
    } catch (thrown) {
      throw this.#explain(thrown, log, range)
    }
  }

  /**
   * Converts a failed read to the error for the client. If the remote log changed during the read, its old objects may be gone for a good
   * reason, so the client is told to retry (OBJ-12).
   */
  #explain(thrown: unknown, log: TieredLog, range: RemoteRange | null): VltavaError {
    if (!(thrown instanceof VltavaError)) throw thrown
    if (thrown.code === 'REMOTE_OBJECT_DAMAGED' && log.remoteRange?.manifest !== range?.manifest)
      return new VltavaError('OFFSET_NOT_AVAILABLE', 'The objects changed during the read; try again.')
    const { topicId, partition } = log
    const { code, message } = thrown
    if (!this.#context.tasks.isStopped)
      this.#warnings.warn('remote-read-failed', { topicId, partition, code, reason: message }, code)
    // Any other code, such as that of a broker without a store, could make a consumer give up or reset its position.
    return code === 'REMOTE_OBJECT_DAMAGED' ? thrown : new VltavaError('REMOTE_STORAGE_UNAVAILABLE', message)
  }
}

/** Committed objects never change, so an offset has the same batch in every leader epoch and manifest. */
function loadKey({ topicId, partition }: TopicPartition, offset: Offset): string {
  return `${topicId} ${partition} ${offset}`
}

function withinLimits(
  read: RemoteBatches,
  { endOffset, maxBytes, atLeastOneBatch }: ReadRange,
  take: (part: Uint8Array) => Uint8Array,
): RemoteBatches {
  const batches: Uint8Array[] = []
  let takenBytes = 0
  for (const part of read.batches) {
    let end = 0
    while (end < part.length && nextOffsetOf(part, end) <= endOffset) {
      const sizeBytes = batchSizeOf(part, end)
      if (takenBytes + sizeBytes > maxBytes && !(atLeastOneBatch && takenBytes === 0)) break
      takenBytes += sizeBytes
      end += sizeBytes
    }
    if (end > 0) batches.push(take(part.subarray(0, end)))
    if (end < part.length) break
  }
  return { batches, aborted: read.aborted }
}

function busyError(): VltavaError {
  return new VltavaError('SERVER_BUSY', 'Too many requests are waiting for the object store; try again.')
}

interface Outcome<Value> {
  readonly value: Value
  readonly weight: number
  readonly timer: Timer
}

/** Keeps the outcomes of reads from the store for a fixed time. Above the weight limit the oldest go early, but never the newest. */
class LoadOutcomes<Value> {
  readonly #clock: Clock
  readonly #limits: { readonly keepMs: number; readonly maxWeight: number }
  readonly #entries = new Map<string, Outcome<Value>>()
  #weight = 0

  constructor(clock: Clock, limits: { readonly keepMs: number; readonly maxWeight: number }) {
    this.#clock = clock
    this.#limits = limits
  }

  get(key: string): Value | undefined {
    return this.#entries.get(key)?.value
  }

  set(key: string, value: Value, { weight = 1, onExpired = (): void => {} } = {}): void {
    this.delete(key)
    for (const oldest of this.#entries.keys()) {
      if (this.#weight + weight <= this.#limits.maxWeight) break
      this.delete(oldest)
    }
    const timer = this.#clock.setTimer(this.#limits.keepMs, () => {
      this.delete(key)
      onExpired()
    })
    this.#entries.set(key, { value, weight, timer })
    this.#weight += weight
  }

  delete(key: string): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    entry.timer.cancel()
    this.#entries.delete(key)
    this.#weight -= entry.weight
  }

  clear(): void {
    for (const key of this.#entries.keys()) this.delete(key)
  }
}

/**
 * A consumer treats a failure of the object store like the same failure of a disk, so the native protocol reports it under that code. The
 * message still names the store.
 */
const CODES_FOR_CONSUMERS: Readonly<Partial<Record<ErrorName, ErrorName>>> = {
  REMOTE_STORAGE_UNAVAILABLE: 'STORAGE_ERROR',
  REMOTE_OBJECT_DAMAGED: 'CORRUPT_MESSAGE',
}

export function toConsumerWireError(error: WireError): WireError {
  const name = CODES_FOR_CONSUMERS[errorNameForCode(error.code)]
  return name === undefined ? error : { ...error, code: ERRORS[name].code }
}

export function toConsumerError<Thrown>(thrown: Thrown): Thrown | VltavaError {
  if (!(thrown instanceof VltavaError)) return thrown
  const name = CODES_FOR_CONSUMERS[thrown.code]
  return name === undefined ? thrown : new VltavaError(name, thrown.message, { definite: true })
}

export function isStoreUnavailable(thrown: unknown): boolean {
  return thrown instanceof VltavaError && thrown.code === 'REMOTE_STORAGE_UNAVAILABLE'
}
