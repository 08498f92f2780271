// Reads a log for one share partition, and caches the last reads. Members take a few records each, so without the cache a large batch would
// be read and decompressed again for every fetch. A member acquires records synchronously; a read from a file only fills the cache.
//
// Reads leave out *erased* records: those of a key that was removed on request, which can stay on the disk for a while.

import { countWhile } from '../../base/collections.ts'
import { type ReadBatch, toReadBatches } from '../../core/queues/response-batches.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import { retainedBytes } from '../fetch/response-memory-budget.ts'
import { UnerasedLog, type UnerasedRead } from '../key-filter/unerased-log.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { consumerBound } from '../partition/replica-read.ts'

const READ_MAX_BYTES = 256 * 1024
/** The cached reads of one partition: one for new records, and the others for redeliveries and dead letters. */
const READS_PER_PARTITION_MAX = 3
/** An older read is repeated, because compaction may have removed its records. */
const READ_MAX_AGE_MS = 2_000
/** Each file read may return a batch of the largest size, which no budget covers until it has arrived. */
const FILE_READS_IN_FLIGHT_MAX = 8
const HEAP_BYTES_PER_BATCH = 256
/** The pause after a read that must wait, for example for the key index or for the commit of an erasure. */
const READ_RETRY_MS = 20

interface CachedRead extends Pick<UnerasedRead, 'checkedBelow'> {
  readonly batches: readonly ReadBatch[]
  readonly isolation: IsolationLevel
  readonly readAtMs: number
  /** The cache of the partition that made this read. An eviction by the broker's budget removes the read from it. */
  readonly owner: Set<CachedRead>
  sizeBytes: number
}

export class ShareLogReader {
  readonly #context: FeatureContext
  readonly #role: LeaderRole
  readonly #budget: ShareReadBudget
  readonly #onRead: () => void
  /** The log without its erased records. A cached read is outdated if an erasure may have been acknowledged since. */
  readonly #log: UnerasedLog
  /** The least recently used first. */
  readonly #reads = new Set<CachedRead>()
  #isReading = false
  #isClosed = false
  #failure: { readonly offset: Offset; readonly error: VltavaError } | null = null

  /** @param onRead called when `batchAt` may have a new result */
  constructor(context: FeatureContext, role: LeaderRole, budget: ShareReadBudget, onRead: () => void) {
    this.#context = context
    this.#role = role
    this.#budget = budget
    this.#onRead = onRead
    this.#log = queueLog(context, role)
  }

  /**
   * The batch that holds the offset. null if the offset is not readable yet, or if it has to be read first; `onRead` follows then.
   * @throws VltavaError once after the read of this offset has failed
   */
  batchAt(offset: Offset, isolation: IsolationLevel): ReadBatch | null {
    const cached = this.#find(offset, isolation)
    if (cached !== null || this.#isReading || this.#isClosed) return cached
    const failure = this.#failure
    this.#failure = null
    if (failure?.offset === offset) throw failure.error
    const bound = consumerBound(isolation)
    if (offset >= this.#role.bounds[bound] || !this.#budget.mayRead(this.#onRead)) return null
    try {
      const read = this.#log.read({
        offset,
        isolation: bound,
        maxBytes: READ_MAX_BYTES,
        atLeastOneBatch: true,
      })
      if (read instanceof Promise) this.#awaitFileRead(read, offset, isolation)
      else this.#keep(read, isolation)
    } catch (error) {
      if (!isReadableLater(error)) throw error
    }
    return this.#find(offset, isolation)
  }

  close(): void {
    this.#isClosed = true
    for (const read of this.#reads) this.#budget.evict(read)
  }

  #find(offset: Offset, isolation: IsolationLevel): ReadBatch | null {
    const { environment } = this.#context
    const oldestMs = environment.clock.monotonicMs() - READ_MAX_AGE_MS
    for (const read of this.#reads) {
      const batch = read.isolation === isolation ? findBatch(read.batches, offset) : null
      if (read.readAtMs < oldestMs || this.#log.isOutdated(read)) this.#budget.evict(read)
      else if (batch !== null) {
        this.#reads.delete(read)
        this.#reads.add(read)
        return batch
      }
    }
    return null
  }

  /**
   * Ends in one of three ways, and calls `onRead` after each: the batches are cached, the error is kept for the next `batchAt`, or the
   * records are only readable later, so that `onRead` follows after a pause.
   */
  #awaitFileRead(read: Promise<UnerasedRead>, offset: Offset, isolation: IsolationLevel): void {
    const { tasks } = this.#context
    const budget = this.#budget
    tasks.spawn({ name: 'queue-read', onError: 'fatal' }, async (run) => {
      this.#isReading = true
      budget.onFileReadStarted()
      let isPostponed = false
      try {
        const result = await read
        if (result.batches.length === 0)
          throw new VltavaError('STORAGE_ERROR', `The log has no batch at offset ${offset}.`)
        this.#keep(result, isolation)
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        isPostponed = isReadableLater(error)
        if (isPostponed) run.skip()
        else {
          this.#failure = { offset, error }
          run.recordFailure(error)
        }
      }
      if (isPostponed) {
        budget.onFileReadEnded()
        await tasks.sleep(READ_RETRY_MS)
      }
      this.#isReading = false
      this.#onRead()
      if (!isPostponed) budget.onFileReadEnded()
    })
  }

  #keep(result: UnerasedRead, isolation: IsolationLevel): void {
    const { environment } = this.#context
    const budget = this.#budget
    if (this.#isClosed) return
    const read: CachedRead = {
      batches: toReadBatches(result, { cpu: environment.cpu, onOpened: (bytes) => budget.grow(read, bytes) }),
      isolation,
      checkedBelow: result.checkedBelow,
      readAtMs: environment.clock.monotonicMs(),
      owner: this.#reads,
      sizeBytes: 0,
    }
    for (const oldest of this.#reads) if (this.#reads.size >= READS_PER_PARTITION_MAX) budget.evict(oldest)
    this.#reads.add(read)
    // Even views of the tail cache count with their whole buffers, since they may outlive their entries there.
    budget.grow(read, retainedBytes(result.batches, 'file') + HEAP_BYTES_PER_BATCH * read.batches.length)
  }
}

/** The memory and the file reads of all share partitions of a broker. */
export class ShareReadBudget {
  readonly limitBytes: number
  usedBytes = 0
  /** Oldest first. */
  readonly #reads = new Set<CachedRead>()
  readonly #waitingReaders = new Set<() => void>()
  #fileReadCount = 0

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
  }

  /**
   * Adds bytes to the size of `read`, and evicts other reads to make room. `read` itself stays even if it is too large, so that its reader
   * makes progress.
   */
  grow(read: CachedRead, sizeBytes: number): void {
    if (!read.owner.has(read)) return
    this.#reads.add(read)
    read.sizeBytes += sizeBytes
    this.usedBytes += sizeBytes
    for (const other of this.#reads) {
      if (this.usedBytes <= this.limitBytes) return
      if (other !== read) this.evict(other)
    }
  }

  evict(read: CachedRead): void {
    read.owner.delete(read)
    if (this.#reads.delete(read)) this.usedBytes -= read.sizeBytes
  }

  /** If it returns false, `retry` is called once another read has ended. */
  mayRead(retry: () => void): boolean {
    if (this.#fileReadCount < FILE_READS_IN_FLIGHT_MAX) return true
    this.#waitingReaders.add(retry)
    return false
  }

  onFileReadStarted(): void {
    this.#fileReadCount++
  }

  onFileReadEnded(): void {
    this.#fileReadCount--
    const waiting = [...this.#waitingReaders]
    this.#waitingReaders.clear()
    for (const retry of waiting) retry()
  }
}

/**
 * Records become unreadable before the log start has moved past them. Once it has, the next read begins after them.
 * Records in the object store are unavailable until they are loaded. Both events wake the share partition.
 */
function isReadableLater(error: unknown): boolean {
  return error instanceof VltavaError && ['OFFSET_OUT_OF_RANGE', 'OFFSET_NOT_AVAILABLE'].includes(error.code)
}

function findBatch(batches: readonly ReadBatch[], offset: Offset): ReadBatch | null {
  const index = countWhile(batches.length, (i) => batches[i]!.lastOffset < offset)
  const batch = batches[index]
  return batch !== undefined && batch.baseOffset <= offset ? batch : null
}

/** A leader's log as its queues see it. */
export function queueLog({ registry }: FeatureContext, role: LeaderRole): UnerasedLog {
  return new UnerasedLog(role, registry.find(partitionKey(role.topicId, role.partition)))
}
