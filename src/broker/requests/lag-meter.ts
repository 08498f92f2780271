// Measures consumer lag, in records and in time. The lag in offsets needs no I/O. Two further steps read the log, within a time budget:
// they subtract the hidden offsets (transaction markers, aborted and erased records), and find the age of the oldest unread record. With
// `relay`, partitions that this broker does not lead are measured by their leaders.
import { settledWithin } from '../../base/async/waiting.ts'
import { groupBy } from '../../base/collections.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { startOfLaterEpochs } from '../../core/log/epoch-history.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { measureLag } from '../../formats/protocol/group-admin.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { batchSizeOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, type PartitionKey, partitionKey } from '../../model/ids.ts'
import { CACHED_RECORD_TIMESTAMPS_MAX } from '../../model/limits.ts'
import {
  HIDDEN_SCAN_MAX_BYTES,
  mayHaveErasedFrom,
  mayHideOffsetsFrom,
  scanHiddenOffsets,
} from '../partition/hidden-offsets.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import { blockingTransaction, isOnlyRemote, type ReplicaBounds } from '../partition/replica-read.ts'

/** Batch reads may start only within this time after the lag request arrived. */
const READ_BUDGET_MS = 1_000
/** The time limit of a lag measurement; well below Prometheus's default scrape timeout of 10 s. */
const MEASUREMENT_TIMEOUT_MS = 3_000
/** Cached reads never block, so the measuring loop yields to the event loop after this time. */
const TIME_SLICE_MS = 5
/** A record timestamp more than this far in the future gives an unknown lag: 0 would hide a stalled consumer. */
const CLOCK_SKEW_MAX_MS = 10_000

type Request = RequestOf<typeof measureLag>
type ConsumerPosition = Request['positions'][number]
type Tier = 'local' | 'remote'
export type Lag = NonNullable<ResponseOf<typeof measureLag>['lags'][number]>

interface LagMeasurement {
  readonly key: PartitionKey
  readonly role: LeaderRole
  readonly bounds: ReplicaBounds
  /** Whether the consumer's offset is only in the object store. */
  readonly waitsForStore: boolean
  /** Moves on to the first record once the hidden offsets are known. */
  offset: Offset
  readonly result: { -readonly [Field in keyof Lag]: Lag[Field] }
}

export class LagMeter {
  readonly #context: HostingContext
  readonly #timestampCache: RecordTimestampCache
  readonly #hiddenLagCache = new HiddenLagCache()
  /** Serializes the reads of all requests, so that only one batch of each tier is in memory at a time. */
  readonly #readQueues: Record<Tier, Promise<unknown>> = {
    local: Promise.resolve(),
    remote: Promise.resolve(),
  }

  constructor(context: HostingContext) {
    this.#context = context
    this.#timestampCache = new RecordTimestampCache(context.environment.cpu)
  }

  /** Returns the consumer lag at each requested offset; null where unknown. Never rejects. */
  async measure({ positions, relay, skipsAges }: Request): Promise<readonly (Lag | null)[]> {
    const { environment, registry, peers } = this.#context
    const local = positions.map((position) => this.#measureLocally(position))
    const lags: (Lag | null)[] = local.map((entry) => entry?.result ?? null)
    const relayed = relay ? [...positions.keys()].filter((i) => local[i] === null) : []
    const byLeader = groupBy(
      relayed,
      (i) => partitionOf(registry.appliedImage, positions[i]!)?.leader ?? null,
    )
    const relays = [...byLeader].map(async ([leaderId, indexes]) => {
      if (leaderId === null) return
      const request = { relay: false, positions: indexes.map((i) => positions[i]!), skipsAges }
      const { body } = await peers.toBroker(leaderId, measureLag, request, {
        timeoutMs: MEASUREMENT_TIMEOUT_MS,
      })
      for (const [at, i] of indexes.entries()) lags[i] = body.lags[at] ?? null
    })
    await settledWithin(
      environment.clock,
      skipsAges ? relays : [...relays, ...this.#queueTimeLagMeasurements(local)],
      MEASUREMENT_TIMEOUT_MS,
    )
    return lags
  }

  /**
   * Starts the reads for the positions that lag. Positions in the object store have a queue of their own, so that a slow store does not use
   * up the time of those on the disk.
   */
  #queueTimeLagMeasurements(entries: readonly (LagMeasurement | null)[]): Promise<unknown>[] {
    const waiting = entries.filter((entry): entry is LagMeasurement => entry !== null && entry.result.lag > 0)
    const remote = waiting.filter(({ waitsForStore }) => waitsForStore)
    const local = this.#queueReads(
      'local',
      waiting.filter(({ waitsForStore }) => !waitsForStore),
    )
    if (remote.length === 0) return [local]
    // Wait only briefly for the store. A relaying broker gives up after MEASUREMENT_TIMEOUT_MS, and would lose the lags in offsets too.
    const { clock } = this.#context.environment
    return [local, settledWithin(clock, [this.#queueReads('remote', remote)], READ_BUDGET_MS)]
  }

  #queueReads(tier: Tier, waiting: readonly LagMeasurement[]): Promise<unknown> {
    const { clock, log } = this.#context.environment
    const deadlineMs = clock.monotonicMs() + READ_BUDGET_MS
    this.#readQueues[tier] = this.#readQueues[tier]
      .then(() => this.#subtractHiddenOffsets(waiting, deadlineMs))
      .then(() => this.#measureTimeLags(waiting, deadlineMs))
      .catch((error: unknown) => log.error('lag-not-measured', { error }))
    return this.#readQueues[tier]
  }

  /**
   * Computes the lag in offsets; null unless this broker leads the partition. If the log has lost the records before the position, as its
   * leader epoch shows, the lag counts from where the logs diverge.
   */
  #measureLocally(position: ConsumerPosition): LagMeasurement | null {
    const key = partitionKey(position.topicId, position.partition)
    const hosted = this.#context.registry.find(key)
    const role = hosted?.isCutOff ? null : (hosted?.leader ?? null)
    // Report no lag until a new leader's high watermark reaches the start of its epoch: it may be too low before that (REP-32).
    if (role === null || role.highWatermark < role.stateMachine.leaderEpochStartOffset) return null
    const { bounds } = role
    const { logStartOffset, highWatermark } = bounds
    const laterEpochsOffset = startOfLaterEpochs(role.log.epochs.entries, position.leaderEpoch ?? -1)
    const validOffset = Math.min(position.offset, laterEpochsOffset ?? position.offset)
    const divergence = validOffset < position.offset && { divergenceOffset: validOffset }
    const offset = Math.max(validOffset, logStartOffset)
    const lag = Math.max(0, highWatermark - offset)
    return {
      key,
      role,
      offset,
      bounds,
      waitsForStore: isOnlyRemote(role.log, offset),
      result: { logStartOffset, highWatermark, lag, lagMs: lag === 0 ? 0 : null, ...divergence },
    }
  }

  /** Corrects `lag` and fills in `openTransaction`. The smallest lags go first, because they may be no lag at all. */
  #subtractHiddenOffsets(waiting: readonly LagMeasurement[], deadlineMs: number): Promise<void> {
    const { clock } = this.#context.environment
    const affected = waiting
      .filter(
        ({ role, offset, bounds }) =>
          offset >= bounds.lastStableOffset ||
          mayHideOffsetsFrom(role, offset) ||
          mayHaveErasedFrom(role, offset),
      )
      .toSorted((a, b) => a.result.lag - b.result.lag)
    return this.#forEachInTimeSlices(affected, async (entry) => {
      const { role, bounds, result } = entry
      const hidden =
        this.#hiddenLagCache.getCached(entry) ??
        (clock.monotonicMs() < deadlineMs ? await this.#hiddenLagCache.read(entry) : null)
      result.lag -= hidden?.count ?? 0
      entry.offset = hidden?.firstRecordOffset ?? entry.offset
      if (result.lag === 0) result.lagMs = 0
      else if (entry.offset >= bounds.lastStableOffset)
        result.openTransaction = blockingTransaction(role.log, bounds, clock.wallMs())
    })
  }

  /** Fills in `lagMs`, the largest lags first in case the time runs out. */
  #measureTimeLags(waiting: readonly LagMeasurement[], deadlineMs: number): Promise<void> {
    const { clock } = this.#context.environment
    const lagging = waiting
      .filter(({ result }) => result.lag > 0)
      .toSorted((a, b) => b.result.lag - a.result.lag)
    return this.#forEachInTimeSlices(lagging, async (entry) => {
      const timestampMs =
        this.#timestampCache.getCached(entry) ??
        (clock.monotonicMs() < deadlineMs ? await this.#timestampCache.read(entry) : null)
      const nowMs = clock.wallMs()
      if (timestampMs !== null && timestampMs >= 0 && timestampMs <= nowMs + CLOCK_SKEW_MAX_MS)
        entry.result.lagMs = Math.max(0, Math.round(nowMs - timestampMs))
    })
  }

  async #forEachInTimeSlices(
    entries: readonly LagMeasurement[],
    measure: (entry: LagMeasurement) => Promise<void>,
  ): Promise<void> {
    const { clock } = this.#context.environment
    let sliceEndMs = clock.monotonicMs() + TIME_SLICE_MS
    for (const entry of entries) {
      await measure(entry)
      if (clock.monotonicMs() < sliceEndMs) continue
      await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
      sliceEndMs = clock.monotonicMs() + TIME_SLICE_MS
    }
  }
}

/** The hidden offsets are counted exactly for a lag of up to this size. Beyond it, a few more markers change no decision. */
const EXACT_LAG_MAX_BYTES = 256 * 1024

interface HiddenLag {
  readonly count: number
  /** The first offset from the consumer's that is not known to be hidden. */
  readonly firstRecordOffset: Offset
}

/**
 * Finds how much of a consumer's lag is hidden offsets, which no consumer receives: transaction markers, aborted records and erased ones.
 * That takes a scan of the log, so the results are cached.
 */
class HiddenLagCache {
  /**
   * Each result comes with what can outdate it: the number of segment rewrites for erasures, and the log's bounds at the time of the scan.
   * `bounds` is null if the scan found a visible record and reached its size limit, so that later appends cannot change the result.
   */
  readonly #scans = new TwoGenerationCache<
    HiddenLag & { readonly bounds: ReplicaBounds | null; readonly erasures: number }
  >(CACHED_RECORD_TIMESTAMPS_MAX)

  /** The result of an earlier scan from this offset; null if there is none, or if an erasure or new log bounds have outdated it. */
  getCached(target: LagMeasurement): HiddenLag | null {
    const cached = this.#scans.get(offsetCacheKey(target))
    if (cached === null || cached.erasures !== target.role.log.compaction.erasureCount) return null
    if (cached.bounds === null) return cached
    const { lastStableOffset, highWatermark } = target.bounds
    return cached.bounds.lastStableOffset === lastStableOffset &&
      cached.bounds.highWatermark === highWatermark
      ? cached
      : null
  }

  /**
   * Scans the log from the consumer's offset, and caches the result. It scans the parts below and above the last stable offset separately.
   * A scan's `runEndOffset` is where the hidden offsets at its start end. Returns null if the log cannot be read.
   */
  async read(target: LagMeasurement): Promise<HiddenLag | null> {
    const { role, offset, bounds, waitsForStore } = target
    const stableEndOffset = Math.max(offset, bounds.lastStableOffset)
    const erasures = role.log.compaction.erasureCount
    try {
      const stable = await scanHiddenOffsets(role, {
        isolation: 'lastStableOffset',
        fromOffset: offset,
        endOffset: stableEndOffset,
        maxBytes: HIDDEN_SCAN_MAX_BYTES,
        maxBytesWithRecord: EXACT_LAG_MAX_BYTES,
        countsErased: true,
        waitsForStore,
      })
      const unstable = await scanHiddenOffsets(role, {
        isolation: 'highWatermark',
        fromOffset: stableEndOffset,
        endOffset: bounds.highWatermark,
        maxBytes: EXACT_LAG_MAX_BYTES - stable.readBytes,
      })
      const isFinal = stable.readBytes >= EXACT_LAG_MAX_BYTES && stable.runEndOffset < stableEndOffset
      return this.#scans.set(offsetCacheKey(target), {
        count: stable.count + unstable.count,
        firstRecordOffset:
          stable.runEndOffset < stableEndOffset ? stable.runEndOffset : unstable.runEndOffset,
        bounds: isFinal ? null : bounds,
        erasures,
      })
    } catch (thrown) {
      if (thrown instanceof VltavaError) return null
      throw thrown
    }
  }
}

/** The search for a record gives up after this many empty batches, which compaction leaves. */
const EMPTY_BATCHES_MAX = 8

/** Includes the leader epoch, because an unclean election may put a different record at an offset. */
function offsetCacheKey({ key, role, offset }: LagMeasurement): string {
  return `${key} ${role.leaderEpoch} ${offset}`
}

/**
 * Reads the timestamps of the records at groups' committed offsets, to report consumer lag in seconds. The results are cached, because an
 * idle group's offset points at old data that must be read from disk.
 */
export class RecordTimestampCache {
  readonly #cpu: ChecksumsAndCodecs
  readonly #timestamps = new TwoGenerationCache<number>(CACHED_RECORD_TIMESTAMPS_MAX)

  constructor(cpu: ChecksumsAndCodecs) {
    this.#cpu = cpu
  }

  getCached(target: LagMeasurement): number | null {
    return this.#timestamps.get(offsetCacheKey(target))
  }

  /** The timestamp of the first committed record at or after the offset; null if it cannot be read. */
  async read(target: LagMeasurement): Promise<number | null> {
    const { role, waitsForStore } = target
    let { offset } = target
    try {
      for (let i = 0; i < EMPTY_BATCHES_MAX && !role.hasEnded; i++) {
        const read = await role.read({
          offset,
          isolation: 'highWatermark',
          maxBytes: 1,
          atLeastOneBatch: true,
          waitsForStore,
        })
        const [bytes] = read.batches
        if (bytes === undefined) break
        const batch = bytes.subarray(0, batchSizeOf(bytes, 0))
        const cursor = new RecordCursor(batch, decompressRecords(batch, this.#cpu))
        while (cursor.next())
          if (cursor.offset >= offset) return this.#timestamps.set(offsetCacheKey(target), cursor.timestampMs)
        offset = nextOffsetOf(batch, 0)
      }
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
    }
    return null
  }
}

/**
 * A cheap approximation of an LRU cache. Each use of an entry puts it into the new generation. When that is full, it becomes the old
 * generation, and the former old one is dropped. So an entry is evicted if it was not used while one generation filled up.
 */
class TwoGenerationCache<Value> {
  readonly #generationEntriesMax: number
  #newGeneration = new Map<string, Value>()
  #oldGeneration = new Map<string, Value>()

  constructor(generationEntriesMax: number) {
    this.#generationEntriesMax = generationEntriesMax
  }

  get(key: string): Value | null {
    const value = this.#newGeneration.get(key) ?? this.#oldGeneration.get(key)
    return value === undefined ? null : this.set(key, value)
  }

  set(key: string, value: Value): Value {
    if (this.#newGeneration.size >= this.#generationEntriesMax) {
      this.#oldGeneration = this.#newGeneration
      this.#newGeneration = new Map()
    }
    this.#newGeneration.set(key, value)
    return value
  }
}
