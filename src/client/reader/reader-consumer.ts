// The consumer of the `Reader`, the small read-only client for browsers. It delivers the batches that reader-fetcher.ts has buffered to a
// `RecordStream`, in place of the full client's `Consumer`.

import { deferred } from '../../base/async/promises.ts'
import { ChangeNotifier } from '../../base/async/waiting.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { compressionOf, isControl } from '../../formats/record/batch-format.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { type AbortOptions, CallAbort, resolveSignal } from '../common/abort.ts'
import { closedError } from '../common/options.ts'
import { BatchCursor } from '../consumer/consumer-batch.ts'
import { withPartitionContext } from '../consumer/fetch-rules.ts'
import { type BlockedPartition, findBlockedPartitions, type PartitionEnd } from '../reads/transaction-wait.ts'
import type { BatchSource, SourceBatch } from '../typed/common/record-stream.ts'
import type { ReaderContext } from './reader-context.ts'
import { type BufferedBatch, ReaderFetcher, type ReaderPartition } from './reader-fetcher.ts'
import type { ResolvedReaderConsumerOptions } from './reader-options.ts'

/** It sends no request before its first use, and fetches only while its loop waits. A permanent error ends all partitions. */
export class ReaderConsumer implements BatchSource {
  isClosed: boolean
  readonly #context: ReaderContext
  readonly #options: ResolvedReaderConsumerOptions
  readonly #notifier: ChangeNotifier
  readonly #removeAbortListener: (() => void) | undefined
  #fetcher: ReaderFetcher | null = null
  #endLookup: ReaderConsumer | null = null

  constructor(context: ReaderContext, options: ResolvedReaderConsumerOptions) {
    const { signal } = options
    this.#context = context
    this.#options = options
    this.#notifier = new ChangeNotifier(context.environment.clock)
    this.isClosed = signal?.aborted === true
    if (this.isClosed) return
    context.consumers.add(this)
    if (signal !== null) this.#removeAbortListener = context.abortListeners.add(signal, () => this.stop())
  }

  async *batches(): AsyncIterableIterator<SourceBatch> {
    while (!this.isClosed) {
      const fetcher = this.#start()
      const batch = fetcher.batches.shift()
      if (batch === undefined) {
        if (fetcher.failure !== null) throw fetcher.failure
        const progress = this.#notifier.next()
        // `true` asks for records, besides any offset lookups that are due. Only this call does, so nothing is fetched ahead of the loop.
        fetcher.sendRequests(true)
        await progress
      } else if (!batch.state.isPaused) {
        // Empty batches are passed on, because the stream may be waiting for one to reach its end offset.
        const decompressed = isControl(batch.bytes, 0) ? null : await this.#decompress(batch)
        advance(batch)
        if (decompressed !== null) yield decompressed
      }
    }
  }

  async ready(options?: AbortOptions): Promise<void> {
    const abort = new CallAbort(this.#context.abortListeners, resolveSignal(options, 'ready'), 'ready')
    await abort.step(() => this.positions())
  }

  /** Waits until each partition's start offset is known. The first `#start` sets off the lookups, and each response wakes this wait. */
  async positions(): Promise<ReadonlyMap<PartitionIndex, Offset>> {
    let states: ReaderPartition[] = []
    let missing: ReaderPartition | undefined
    const isLocated = (): boolean => {
      if (this.isClosed) throw closedError('consumer')
      const fetcher = this.#start()
      states = [...fetcher.partitions.values()]
      // The offset is -1 until the start position of the partition is known.
      missing = states.find(({ position }) => position.offset < 0)
      if (states.length > 0 && missing === undefined) return true
      if (fetcher.failure !== null) throw fetcher.failure
      return false
    }
    if (await this.#notifier.until(isLocated, this.#options.requestTimeoutMs))
      return new Map(states.map(({ partition, position }) => [partition, position.offset]))
    throw (
      missing?.errorStreak?.lastError ??
      this.#fetcher?.metadata.lastFailure ??
      new VltavaError('REQUEST_TIMED_OUT')
    )
  }

  async endOffsets(): Promise<ReadonlyMap<PartitionIndex, Offset>> {
    const partitions = [...(await this.positions()).keys()]
    const ends = await this.#lookUpEnds({ partitions })
    return new Map([...ends].map(([partition, { highWatermark }]) => [partition, highWatermark]))
  }

  /**
   * Waits for the open transactions that hold back this consumer, and resolves to the partitions that are still blocked. It leaves their
   * transactional ids unknown, because the code for that lookup would make the reader's bundle too large.
   */
  async waitForTransactions({ timeoutMs }: { readonly timeoutMs: number }): Promise<BlockedPartition[]> {
    const { topic, isolation } = this.#options
    if (isolation === 'read_uncommitted') return []
    return await findBlockedPartitions({
      topic,
      timeoutMs,
      clock: this.#context.environment.clock,
      lookUp: () => this.#lookUpEnds({ isolation: 'read_uncommitted' }),
      sleep: (delayMs) => this.#notifier.until(() => this.isClosed, delayMs),
    })
  }

  /**
   * Finds the end offsets with a second, short-lived consumer. `isEndLookup` makes its fetcher start each partition at 'end', whatever
   * `from` says. `positions()` then waits for those lookups, whose responses the fetcher keeps in `ends`.
   */
  async #lookUpEnds(
    options: Partial<ResolvedReaderConsumerOptions>,
  ): Promise<ReadonlyMap<PartitionIndex, PartitionEnd>> {
    if (this.isClosed) throw closedError('consumer')
    this.#endLookup = new ReaderConsumer(this.#context, { ...this.#options, ...options, isEndLookup: true })
    try {
      await this.#endLookup.positions()
      return this.#endLookup.#fetcher!.ends
    } finally {
      this.#endLookup.stop()
    }
  }

  /** Stops reading these partitions for good. */
  pause(partitions: readonly PartitionIndex[]): void {
    for (const partition of partitions) this.#fetcher!.partitions.get(partition)!.isPaused = true
  }

  close(): Promise<void> {
    this.stop()
    return Promise.resolve()
  }

  stop(): void {
    this.isClosed = true
    this.#removeAbortListener?.()
    this.#fetcher?.stop()
    this.#endLookup?.stop()
    this.#notifier.notify()
    this.#context.consumers.delete(this)
  }

  /**
   * Creates the fetcher on first use, which at once requests the topic's metadata. It calls back after each metadata update, response or
   * failure. `sendRequests(false)` then sends the offset lookups that are due, including the first ones, but no fetches.
   */
  #start(): ReaderFetcher {
    this.#fetcher ??= new ReaderFetcher(this.#context, this.#options, () => {
      this.#fetcher!.sendRequests(false)
      this.#notifier.notify()
    })
    return this.#fetcher
  }

  /** Returns null if the consumer was closed meanwhile. An error ends the loop, because skipping the batch would leave a gap. */
  async #decompress(batch: BufferedBatch): Promise<SourceBatch | null> {
    const { state, bytes } = batch
    const { partition } = state
    const { topic } = this.#options
    const { cpu } = this.#context.environment
    try {
      await this.#loadCodec(bytes)
      if (this.isClosed) return null
      const slice = { ...batch, topic, partition, decompressed: decompressRecords(bytes, cpu) }
      return { ...slice, cursor: () => new BatchCursor(slice, cpu) }
    } catch (thrown) {
      throw withPartitionContext(topic, state, toVltavaError(thrown))
    }
  }

  async #loadCodec(batch: Uint8Array): Promise<void> {
    const name = compressionOf(batch, 0)
    const loading = name === 'none' ? null : this.#context.loadCodec(name)
    if (loading === null) return
    const { clock } = this.#context.environment
    const { requestTimeoutMs } = this.#options
    const late = deferred<never>()
    const timer = clock.setTimer(requestTimeoutMs, () =>
      late.reject(`no response within ${requestTimeoutMs} ms`),
    )
    try {
      await this.#notifier.awaitUnlessCancelled(() => this.isClosed, Promise.race([loading, late.promise]))
    } catch (cause) {
      const detail = `The code that decompresses ${name} could not be loaded (${toVltavaError(cause).message}). Check that all chunks of the bundle are served, then reload the page.`
      throw new VltavaError('UNSUPPORTED_COMPRESSION_TYPE', detail, { retriable: true, cause })
    } finally {
      timer.cancel()
    }
  }
}

/** Moves the partition's position past the batch. */
function advance({ state: { position }, leaderEpoch, firstOffset, nextOffset }: BufferedBatch): void {
  // `epochStartOffset` is where the delivered records of the position's leader epoch begin. If a new leader lacks that epoch, the fetcher
  // must go back at least that far. `moveTo` treats each move as a seek, and resets the field to the new offset. Here reading merely goes
  // on, so the field keeps its value or, if the batch has another epoch, becomes the batch's first offset.
  const epochStartOffset = position.leaderEpoch === leaderEpoch ? position.epochStartOffset : firstOffset
  position.moveTo({ offset: nextOffset, leaderEpoch })
  position.epochStartOffset = epochStartOffset
}
