// Searches a topic up to the high watermarks at the start of the search, one page of matches at a time.
import type {
  ListOffsetsOptions,
  Offset,
  PartitionIndex,
  PartitionOffsets,
} from '../../../src/client/browser.ts'
import { resolveStartOffset } from '../../../src/client/cluster/start-position.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { type IndexedKey, locateKey } from './key-lookup.ts'
import { BUFFER_MAX_BYTES, PAGE_ROWS, READ_MAX_BYTES, TRANSACTION_WAIT_MS } from './limits.ts'
import type { LogSource } from './partition-cursor.ts'
import type { Phase, ReaderOptions, ReaderState, RecordReader } from './reader.ts'
import { estimateMemoryBytes, RowBuffer } from './row-buffer.ts'
import { TimeMerge } from './time-merge.ts'

/** Longer than a failover. After this timeout the search skips the partitions that have no leader. */
const LEADERS_WAIT_MS = 6_000

/** Where a search starts. From `end` it scans backward. */
export type SearchStart = 'end' | 'beginning' | Offset | { readonly timestampMs: number }

export class Search implements RecordReader {
  readonly #options: ReaderOptions
  readonly #start: SearchStart
  readonly #buffer = new RowBuffer()
  #merge: TimeMerge | null = null
  /** Without an index the page filters, because the merge needs the timestamps of the other records to show the first matches early. */
  #indexedKey: IndexedKey | null = null
  #phase: Phase = 'starting'
  #error: unknown = null
  #unreachable: readonly PartitionIndex[] = []
  #blocked: ReaderState['blocked'] = []
  /** Stays true after `stop()` until the in-flight reads finish. */
  #isBusy = false

  constructor(options: ReaderOptions, start: SearchStart) {
    this.#options = options
    this.#start = start
  }

  state(): ReaderState {
    const { totalOffsets = 0, unreadOffsets: unread = 0 } = this.#merge ?? {}
    const { rows, added: matches } = this.#buffer
    return {
      phase: this.#phase,
      rows,
      matches,
      read: totalOffsets - unread,
      unread,
      unreachable: this.#unreachable,
      blocked: this.#blocked,
      error: this.#error,
    }
  }

  start(): void {
    this.#setPhase('running')
    if (!this.#isBusy) this.#fillPage().catch((error: unknown) => this.#setPhase('failed', error))
  }

  stop(): void {
    this.#setPhase('stopped')
  }

  #setPhase(phase: Phase, error: unknown = null): void {
    this.#phase = phase
    this.#error = error
    this.#options.onPhase()
  }

  async #fillPage(): Promise<void> {
    this.#isBusy = true
    try {
      this.#merge ??= await this.#open()
      const merge = this.#merge
      // End a page of large records early; otherwise its last rows would evict the first before they are seen.
      for (let rows = 0, bytes = 0; this.#phase === 'running'; ) {
        if (merge.isDone) return this.#setPhase('done')
        if (rows === PAGE_ROWS || bytes > BUFFER_MAX_BYTES / 2) return this.#setPhase('paused')
        const record = merge.take()
        if (record === null) {
          await merge.advance()
          continue
        }
        this.#buffer.add(record)
        rows++
        bytes += estimateMemoryBytes(record)
      }
    } finally {
      this.#isBusy = false
    }
  }

  async #open(): Promise<TimeMerge> {
    const { client, topic, filter, keyQuery } = this.#options
    this.#indexedKey = keyQuery ? await locateKey(keyQuery) : null
    const keys = this.#indexedKey?.keys
    const isBackward = this.#start === 'end'
    const ranges = [...(await this.#listSettledOffsets())].map(([partition, log]) => ({
      partition,
      start: Math.max(log.logStartOffset, isBackward ? 0 : resolveStartOffset(this.#start, log)),
      end: log.highWatermark,
    }))
    const source: LogSource = {
      read: (partition, startOffset, limit) =>
        client.read({ topic, partition, keys, from: startOffset, limit, maxBytes: READ_MAX_BYTES }),
      logStart: async (partition) =>
        (await client.admin.listOffsets({ topic, partitions: [partition] })).get(partition)!.logStartOffset,
    }
    return new TimeMerge(ranges, { source, filter, isBackward })
  }

  /** The offsets end at the oldest open transaction, so they are looked up again after a wait for it. */
  async #listSettledOffsets(): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets>> {
    const { client, topic } = this.#options
    const logs = await this.#listOffsets()
    const partitions = [...logs].flatMap(([index, log]) =>
      log.highWatermark < log.logEndOffset ? index : [],
    )
    this.#blocked = []
    if (partitions.length === 0) return logs
    const consumer = client.consumer({ topic, partitions, requestTimeoutMs: LEADERS_WAIT_MS })
    this.#blocked = await consumer
      .waitForTransactions({ timeoutMs: TRANSACTION_WAIT_MS })
      .finally(() => void consumer.close())
    return new Map([...logs, ...(await client.admin.listOffsets({ ...this.#offsetQuery(), partitions }))])
  }

  #offsetQuery(): ListOffsetsOptions {
    const at = typeof this.#start === 'number' ? 'end' : this.#start
    return { topic: this.#options.topic, at, timeoutMs: LEADERS_WAIT_MS }
  }

  async #listOffsets(): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets>> {
    const { client, topic, partition } = this.#options
    const query = this.#offsetQuery()
    const chosen =
      partition === null ? this.#indexedKey && [...new Set(this.#indexedKey.partitions)] : [partition]
    try {
      return await client.admin.listOffsets({ ...query, partitions: chosen })
    } catch (error) {
      if (chosen !== null || !toVltavaError(error).retriable) throw error
      const all = (await client.admin.describeTopic(topic, { timeoutMs: LEADERS_WAIT_MS })).partitions
      const partitions = all.flatMap((one) => (one.highWatermark === null ? [] : one.partition))
      if (partitions.length === 0) throw error
      const logs = await client.admin.listOffsets({ ...query, partitions })
      this.#unreachable = [...all.keys()].filter((index) => !logs.has(index))
      return logs
    }
  }
}
