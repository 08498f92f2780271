// Keeps a table's rows equal to the latest value of each key in its topic. A *pass* is one consumer that reads the topic from the
// beginning, and then follows it. Once a pass has loaded, its rows are *published*: the application sees them.
//
// A pass can no longer be trusted if the log was truncated, partitions were added, or it may have missed a tombstone that compaction has
// removed. A regular *check* compares the pass with the leaders' offsets to find that out. Another pass then loads beside the published
// rows, and replaces them in one step (ADR 90).

import { ChangeNotifier, InterruptibleSleep } from '../../base/async/waiting.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { type EpochPosition, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { warnIfStateExpires } from '../cluster/topic-warnings.ts'
import { closedError } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { toBytes, toMs } from '../common/unit-options.ts'
import { chosenPartitions, encodeFilterKeys } from '../reads/key-filter.ts'
import { findBlockedPartitions, requireComplete } from '../reads/transaction-wait.ts'
import type { SortedMap } from './sorted-map.ts'
import type { ResolvedTableOptions } from './table-options.ts'
import { type AnyChange, decodeRows, type Row, TableRows } from './table-rows.ts'
import type { TableBatch, TableConsumer, TableSource, TopicBounds } from './table-source.ts'

/** The longest time between two checks, and so how long a key can outlive a record that retention has deleted. */
const CHECK_INTERVAL_MAX_MS = 30_000
/** There are several checks within `delete.retention.ms`, so that one failed check causes no reload. */
const CHECKS_PER_TOMBSTONE_LIFETIME = 4
const TOMBSTONE_LIFETIME_MIN_MS = 1_000
/**
 * The table fails once this many loads in a row have taken longer than the topic keeps tombstones. A single one may be due to an outage.
 */
const SLOW_LOADS_MAX = 3
/** With `keys`, a fetch reports the offsets of other keys only when it expires, and `refresh` waits for that. */
const FETCH_WAIT_MS = 500
const RETRY_DELAY_MS = 1_000

const DELETE_RETENTION_DEFAULT_MS = 86_400_000
/**
 * How many leader epochs are remembered for each partition. If more leader changes than that have followed the loss of a record,
 * `hasApplied` no longer notices the loss, and reports the record as applied.
 */
const EPOCHS_MAX = 64

/**
 * A time on both clocks. The monotonic clock stops while a laptop sleeps and the wall clock can be set back, so the longer interval counts.
 */
interface Instant {
  readonly monotonicMs: number
  readonly wallMs: number
}

/** The topic's metadata and the bounds of its partitions, with the time at which they were requested. */
interface Lookup extends TopicBounds {
  readonly requestedAt: Instant
}

export interface PartitionPosition extends EpochPosition {
  readonly partition: PartitionIndex
}

interface Pass {
  readonly progress: TableProgress
  readonly rows: TableRows
  readonly partitionsCount: number
  /** Where each partition's log starts, as last seen. Retention has deleted the records below, so their rows are removed too. */
  readonly logStartOffsets: Map<PartitionIndex, Offset>
  isPublished: boolean
}

export class TableFeed {
  readonly source: TableSource
  readonly notifier: ChangeNotifier
  /** The published rows; undefined before the first load. null is the empty map, which a failed feed has too. */
  rows: SortedMap<Row> | undefined
  /** The topic's metadata and the offsets of its partitions, as the leaders last reported them. */
  lastLookup: Lookup | null = null
  /** The error that ended the last pass, until another has loaded. */
  lastError: VltavaError | null = null
  /** Why the feed has stopped; CLOSED unless it failed. */
  stopReason: VltavaError | null = null
  /** Set by table.ts. Also called for a failure, without changes. */
  onChange: (changes: readonly AnyChange[]) => void = () => {}
  /** The option `keys`, encoded. */
  keys: readonly Uint8Array[] | undefined
  readonly #options: ResolvedTableOptions
  readonly #sleeper: InterruptibleSleep
  readonly #removeAbortListener: (() => void) | null
  #consumer: TableConsumer | null = null
  #pass: Pass | null = null
  #slowLoadsCount = 0
  /** Whether a key may have records in several partitions, so that a load must remember the tombstones. */
  #hasMisplacedKeys = false

  constructor(source: TableSource, options: ResolvedTableOptions) {
    this.source = source
    this.#options = options
    this.notifier = new ChangeNotifier(source.environment.clock)
    this.#sleeper = new InterruptibleSleep(source.environment.clock)
    this.#removeAbortListener = options.signal && source.abortListeners.add(options.signal, () => this.stop())
    this.#run().catch((thrown: unknown) => this.stop(toVltavaError(thrown)))
  }

  stop(reason: VltavaError = closedError('table')): void {
    if (this.stopReason !== null) return
    this.stopReason = reason
    this.#removeAbortListener?.()
    this.#sleeper.stop()
    this.#endPass()
    this.notifier.notify()
    if (reason.code === 'CLOSED' || this.rows === undefined) return
    this.source.environment.log.warn('table-failed', { topic: this.source.topic, error: reason.message })
    this.rows = null
    this.onChange([])
  }

  throwIfStopped(): void {
    if (this.stopReason !== null) throw this.stopReason
  }

  /** @throws VltavaError TOKEN_TRUNCATED */
  hasApplied(positions: readonly PartitionPosition[]): boolean {
    const pass = this.#pass
    return pass?.isPublished === true && positions.every((position) => pass.progress.hasApplied(position))
  }

  /** Looks for what no fetch reports: added partitions, a truncated log, and records that retention has deleted. */
  async check(): Promise<Lookup> {
    const pass = this.#pass
    const knownEnds = pass?.progress.knownEnds()
    const lookup = await this.#lookUp()
    if (pass === null || pass !== this.#pass) return lookup
    const bounds = [...lookup.partitions]
    if (lookup.topic.partitions.length > pass.partitionsCount) this.#reload('partitions were added')
    else if (
      bounds.some(([partition, { highWatermark }]) => highWatermark < (knownEnds?.get(partition) ?? 0))
    )
      this.#reload('the log was truncated')
    else if (!this.#reloadIfTombstoneMissed(pass)) {
      pass.progress.noteLookup(lookup)
      const moved = bounds.filter(
        ([partition, { logStartOffset }]) => logStartOffset > (pass.logStartOffsets.get(partition) ?? 0),
      )
      for (const [partition, { logStartOffset }] of moved) pass.logStartOffsets.set(partition, logStartOffset)
      if (moved.length > 0) this.#publish(pass, pass.rows.expire(pass.logStartOffsets))
    }
    return lookup
  }

  async #run(): Promise<void> {
    const { source } = this
    const given = this.#options.keys
    const keys = given && (await Promise.all(given.map(async (key) => await source.encodeKey(key))))
    this.keys = encodeFilterKeys({ keys, from: 'beginning' }, source.environment.cpu)
    await this.#waitForTransactions()
    // Warn if the topic's retention deletes records, because a key that is rarely written then disappears from the table.
    warnIfStateExpires(source.warnings, this.lastLookup!.topic, true)
    await Promise.all([this.#runPasses(), this.#checkRegularly()])
  }

  /**
   * A load ends at the last stable offset, so an open transaction would hide the acknowledged records after it. This waits for the
   * transactions that are open now, and throws TRANSACTION_STILL_OPEN if the load would still miss records after `transactionWait`.
   */
  async #waitForTransactions(): Promise<void> {
    const { topic, environment } = this.source
    const blocked = await findBlockedPartitions({
      topic,
      timeoutMs: toMs(this.#options.transactionWait),
      clock: environment.clock,
      // This ends the wait early if the table is opened inside the callback of a transaction that blocks it.
      own: this.source.ownTransactions,
      lookUp: async () => (await this.#lookUp()).partitions,
      sleep: (delayMs) => this.#sleeper.sleep(delayMs),
    })
    requireComplete(blocked)
  }

  async #runPasses(): Promise<void> {
    for (let lookup = this.lastLookup; this.stopReason === null; lookup = null) {
      try {
        await this.#runPass(lookup ?? (await this.#lookUp()))
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (this.stopReason !== null || !isCuredByReload(error)) throw error
        const isRepeated = this.lastError !== null
        this.lastError = error
        this.#reload(error.message)
        if (isRepeated) await this.#sleeper.sleep(RETRY_DELAY_MS)
      }
    }
  }

  async #runPass(lookup: Lookup): Promise<void> {
    this.throwIfStopped()
    const { source, keys } = this
    const { topic } = source
    const { onProblem, maxBytes } = this.#options
    const consumer = source.createConsumer({
      topic,
      from: 'beginning',
      onProblem,
      keys,
      maxWaitMs: Math.min(FETCH_WAIT_MS, checkIntervalMs(lookup) >> 1),
    })
    this.#consumer = consumer
    const starts = await consumer.positions()
    this.throwIfStopped()
    const pass: Pass = {
      progress: new TableProgress(starts, lookup),
      rows: new TableRows(topic, toBytes(maxBytes)),
      partitionsCount: lookup.topic.partitions.length,
      logStartOffsets: new Map(starts),
      isPublished: false,
    }
    this.#pass = pass
    this.#publish(pass, [])
    for await (const batch of consumer.batches()) await this.#apply(pass, batch)
    // Only closing the client ends the consumer of the current pass.
    if (pass === this.#pass) this.stop()
  }

  /** Decodes first, so that the batch takes effect in one step. */
  async #apply(pass: Pass, batch: TableBatch): Promise<void> {
    const receivedAt = this.#now()
    const records: ConsumerRecord[] = []
    for (const cursor = batch.cursor(); cursor.next(); ) records.push(cursor.record())
    const decoded = await decodeRows(records, this.source, this.#options)
    if (pass !== this.#pass) return
    pass.progress.advance(batch, records, receivedAt)
    if (this.#reloadIfTombstoneMissed(pass)) return
    try {
      this.#addRows(pass, decoded, records)
    } catch (thrown) {
      // Stop at once, because the progress already counts the batch as applied.
      this.stop(toVltavaError(thrown))
    }
  }

  /**
   * Applies rows to a published pass, or loads them into a new one. The first key that a load finds outside the partition of its hash
   * restarts the load, this time remembering the tombstones.
   */
  #addRows(pass: Pass, decoded: readonly Row[], records: readonly ConsumerRecord[]): void {
    const rows = decoded.filter(
      ({ partition, offset }) => offset >= (pass.logStartOffsets.get(partition) ?? 0),
    )
    const isMisplaced = ({ key, partition }: ConsumerRecord): boolean =>
      key !== null && partitionForKey(key, pass.partitionsCount) !== partition
    if (pass.isPublished)
      this.#publish(
        pass,
        rows.flatMap((row) => pass.rows.apply(row) ?? []),
      )
    else if (!this.#hasMisplacedKeys && records.some(isMisplaced)) {
      this.#hasMisplacedKeys = true
      this.#endPass()
    } else {
      for (const row of rows) pass.rows.load(row, this.#hasMisplacedKeys)
      this.#publish(pass, [])
    }
  }

  /**
   * Does nothing while the pass loads. The first call after that swaps its rows in, and reports how they differ from those of the previous
   * pass. Later calls report the `applied` changes.
   */
  #publish(pass: Pass, applied: readonly AnyChange[]): void {
    if (!pass.progress.isLoaded) return
    let changes = applied
    if (!pass.isPublished) {
      pass.rows.finishLoad()
      changes = this.rows === undefined ? [] : pass.rows.changesSince(this.rows)
      pass.isPublished = true
      this.#slowLoadsCount = 0
      this.lastError = null
    }
    this.rows = pass.rows.map
    if (changes.length > 0) this.onChange(changes)
    this.notifier.notify()
  }

  #reloadIfTombstoneMissed({ progress, isPublished }: Pass): boolean {
    if (!progress.mayHaveMissedTombstone(this.lastLookup!.topic)) return false
    if (!isPublished && ++this.#slowLoadsCount >= SLOW_LOADS_MAX)
      this.stop(shortRetentionError(this.lastLookup!))
    else this.#reload('it was behind for longer than delete.retention.ms')
    return true
  }

  #reload(reason: string): void {
    this.source.environment.log.warn('table-reloading', { topic: this.source.topic, reason })
    this.#endPass()
  }

  /** Closing the consumer ends `#runPass`. `#runPasses` then starts the next pass, unless the feed has stopped. */
  #endPass(): void {
    this.#pass = null
    this.#consumer?.close().catch((thrown: unknown) => this.stop(toVltavaError(thrown)))
  }

  async #checkRegularly(): Promise<void> {
    while (this.stopReason === null) {
      await this.#sleeper.sleep(checkIntervalMs(this.lastLookup!))
      // Ignore a failed check. The consumer meets the same outage or denial, and reports it.
      await this.check().catch((thrown: unknown) => {
        if (!(thrown instanceof VltavaError)) throw thrown
      })
    }
  }

  async #lookUp(): Promise<Lookup> {
    this.throwIfStopped()
    const requestedAt = this.#now()
    // `chosenPartitions` gives the partitions to which `keys` confines the table, or null if it needs all.
    const bounds = await this.source.lookUp(
      (topic) =>
        chosenPartitions({ from: 'beginning', partitions: null }, this.keys, topic) ?? [
          ...topic.partitions.keys(),
        ],
    )
    const lookup = { ...bounds, requestedAt }
    const { topicId, name } = bounds.topic
    if (topicId !== (this.lastLookup ?? lookup).topic.topicId)
      this.stop(
        new VltavaError(
          'UNKNOWN_TOPIC_OR_PARTITION',
          `Topic "${name}" was deleted and created again. Open a new table.`,
        ),
      )
    if (tombstoneLifetimeMs(bounds.topic) < TOMBSTONE_LIFETIME_MIN_MS) this.stop(shortRetentionError(lookup))
    this.throwIfStopped()
    this.lastLookup = lookup
    return lookup
  }

  #now(): Instant {
    const { clock } = this.source.environment
    return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() }
  }
}

/** How long the topic keeps a tombstone: its `delete.retention.ms`, or forever if it is not compacted. */
function tombstoneLifetimeMs({ isCompacted, allConfigs }: TopicView): number {
  if (!isCompacted) return Number.POSITIVE_INFINITY
  return Number(allConfigs.get('delete.retention.ms') ?? DELETE_RETENTION_DEFAULT_MS)
}

function checkIntervalMs({ topic }: Lookup): number {
  return Math.min(
    Math.ceil(tombstoneLifetimeMs(topic) / CHECKS_PER_TOMBSTONE_LIFETIME),
    CHECK_INTERVAL_MAX_MS,
  )
}

function isCuredByReload({ code, retriable }: VltavaError): boolean {
  if (code === 'LOG_TRUNCATED' || code === 'OFFSET_OUT_OF_RANGE') return true
  return retriable && code !== 'UNKNOWN_TOPIC_OR_PARTITION' && code !== 'CORRUPT_MESSAGE'
}

function shortRetentionError({ topic }: Lookup): VltavaError {
  return new VltavaError(
    'INVALID_CONFIG',
    `Topic "${topic.name}" keeps tombstones for only ${tombstoneLifetimeMs(topic)} ms, so a table could miss deletions. ` +
      `Raise delete.retention.ms above the time that reading the topic takes, and to at least ${TOMBSTONE_LIFETIME_MIN_MS}.`,
  )
}

/**
 * How far a pass has read. From its batches and from the *lookups*, which ask the leaders for the current end offsets, it answers three
 * questions without I/O:
 *
 * 1. Has the first load finished? It has once the pass has reached the end offsets of its first lookup.
 * 2. Has the pass applied a given record? `table.set()` and `table.refresh()` wait for that.
 * 3. Can the pass have missed a deletion? Compaction keeps a tombstone only for `delete.retention.ms`. A pass that is behind for longer may
 *    find just a gap in the offsets, and would keep the deleted key forever. The table must then load again.
 */
class TableProgress {
  /** Whether the pass has reached the last stable offsets of its first lookup. */
  isLoaded = false
  /** The next offset that the pass reads in each partition. */
  readonly #offsets: Map<PartitionIndex, Offset>
  /** For each partition, the leader epochs that the pass has read, in order, each with the lowest offset that was seen in it. */
  readonly #epochs = new Map<PartitionIndex, EpochPosition[]>()
  /**
   * The offsets that the pass must reach to have caught up: the last stable offsets of the lookup that was requested at `#targetsAt`. A
   * partition is removed once the pass reaches its target.
   */
  readonly #targets = new Map<PartitionIndex, Offset>()
  #targetsAt: Instant
  /**
   * When the latest lookup that the pass has caught up with was requested; until then, when the first lookup was. No unread tombstone of a
   * key in the table was compacted before this time, so each one stays for at least `delete.retention.ms` after it.
   */
  #caughtUpAt: Instant
  /**
   * How long after `#caughtUpAt` the pass last met a gap in the offsets, which may once have held a tombstone. It is the longest such time
   * since the last lookup, or -1 if there was no gap.
   */
  #gapAgeMs = -1

  constructor(starts: ReadonlyMap<PartitionIndex, Offset>, lookup: Lookup) {
    this.#offsets = new Map(starts)
    this.#caughtUpAt = lookup.requestedAt
    this.#targetsAt = lookup.requestedAt
    this.noteLookup(lookup)
  }

  /** Offsets that the log is known to have reached. A lower end in a later lookup means that it was truncated. */
  knownEnds(): ReadonlyMap<PartitionIndex, Offset> {
    return new Map([...this.#offsets, ...this.#targets])
  }

  /** Forgets the gaps so far, so check `mayHaveMissedTombstone` first. If the pass has reached its targets, the lookup sets new ones. */
  noteLookup({ partitions, requestedAt }: Lookup): void {
    this.#gapAgeMs = -1
    if (this.#targets.size > 0) return
    this.#targetsAt = requestedAt
    for (const [partition, { highWatermark, lastStableOffset = highWatermark }] of partitions)
      if (this.#offsetOf(partition) < lastStableOffset) this.#targets.set(partition, lastStableOffset)
    this.#noteIfCaughtUp()
  }

  /** Records that the pass has read a batch. */
  advance(
    { partition, nextOffset, leaderEpoch }: TableBatch,
    records: readonly ConsumerRecord[],
    receivedAt: Instant,
  ): void {
    if (nextOffset - this.#offsetOf(partition) > records.length) {
      const { monotonicMs, wallMs } = this.#caughtUpAt
      this.#gapAgeMs = Math.max(
        this.#gapAgeMs,
        receivedAt.monotonicMs - monotonicMs,
        receivedAt.wallMs - wallMs,
      )
    }
    this.#offsets.set(partition, nextOffset)
    const epochs = this.#epochs.get(partition) ?? []
    if (epochs.at(-1)?.leaderEpoch !== leaderEpoch) {
      const offset = records[0]?.offset ?? nextOffset - 1
      this.#epochs.set(partition, [...epochs, { leaderEpoch, offset }].slice(-EPOCHS_MAX))
    }
    if (nextOffset >= (this.#targets.get(partition) ?? 0)) this.#targets.delete(partition)
    this.#noteIfCaughtUp()
  }

  /** Whether the pass met a gap so late that compaction can have removed a tombstone from it. */
  mayHaveMissedTombstone(topic: TopicView): boolean {
    return this.#gapAgeMs >= tombstoneLifetimeMs(topic)
  }

  /**
   * Whether the pass has read the record before `offset`, in the given leader epoch (-1 for any).
   * @throws VltavaError TOKEN_TRUNCATED if a later leader epoch begins at or before that record, which was therefore lost
   */
  hasApplied({ partition, offset, leaderEpoch }: PartitionPosition): boolean {
    const epochs = this.#epochs.get(partition) ?? []
    if (leaderEpoch >= 0 && epochs.some((start) => start.leaderEpoch > leaderEpoch && start.offset < offset))
      throw new VltavaError(
        'TOKEN_TRUNCATED',
        `The record at offset ${offset - 1} of partition ${partition} was lost when the leader changed.`,
      )
    // If the pass is still in an older epoch, it read another record at that offset, and its consumer has yet to notice the truncation.
    return this.#offsetOf(partition) >= offset && (epochs.at(-1)?.leaderEpoch ?? leaderEpoch) >= leaderEpoch
  }

  #offsetOf(partition: PartitionIndex): Offset {
    return this.#offsets.get(partition) ?? 0
  }

  #noteIfCaughtUp(): void {
    if (this.#targets.size > 0) return
    this.isLoaded = true
    this.#caughtUpAt = this.#targetsAt
  }
}
