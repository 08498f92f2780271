// Measures consumer lag, in records and in time. The lag in offsets needs no I/O. Two further steps read the log, within a time budget:
// they subtract the hidden offsets (transaction markers, aborted and erased records), and find the age of the oldest unread record. With
// `relay`, partitions that this broker does not lead are measured by their leaders.
import { settledWithin } from '../../base/async/settled-within.ts'
import { groupBy } from '../../base/group-by.ts'
import { startOfLaterEpochs } from '../../core/log/epoch-history.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { measureLag } from '../../formats/protocol/groups/measure-lag.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import type { Peers } from '../cluster/peers.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { mayHaveErasedFrom, mayHideOffsetsFrom } from '../partition/hidden-offsets.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { blockingTransaction, isOnlyRemote } from '../partition/replica-read.ts'
import { HiddenLagCache, type HiddenLagLookup } from './hidden-lag.ts'
import { RecordTimestampCache } from './record-times.ts'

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

/** What a component needs to query a partition's leader, whether that is this broker or another. */
export interface LeaderQueryOptions {
  readonly environment: BrokerEnvironment
  readonly registry: Pick<PartitionRegistry, 'find' | 'appliedImage'>
  readonly peers: Peers
}

interface LagMeasurement extends HiddenLagLookup {
  /** Moves on to the first record once the hidden offsets are known. */
  offset: Offset
  readonly result: { -readonly [Field in keyof Lag]: Lag[Field] }
}

export class LagMeter {
  readonly #options: LeaderQueryOptions
  readonly #timestampCache: RecordTimestampCache
  readonly #hiddenLagCache = new HiddenLagCache()
  /** Serializes the reads of all requests, so that only one batch of each tier is in memory at a time. */
  readonly #readQueues: Record<Tier, Promise<unknown>> = {
    local: Promise.resolve(),
    remote: Promise.resolve(),
  }

  constructor(options: LeaderQueryOptions) {
    this.#options = options
    this.#timestampCache = new RecordTimestampCache(options.environment.cpu)
  }

  /** Returns the consumer lag at each requested offset; null where unknown. Never rejects. */
  async measure({ positions, relay, skipsAges }: Request): Promise<readonly (Lag | null)[]> {
    const { environment, registry, peers } = this.#options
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
    const { clock } = this.#options.environment
    return [local, settledWithin(clock, [this.#queueReads('remote', remote)], READ_BUDGET_MS)]
  }

  #queueReads(tier: Tier, waiting: readonly LagMeasurement[]): Promise<unknown> {
    const { clock, log } = this.#options.environment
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
    const hosted = this.#options.registry.find(key)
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
    const { clock } = this.#options.environment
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
    const { clock } = this.#options.environment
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
    const { clock } = this.#options.environment
    let sliceEndMs = clock.monotonicMs() + TIME_SLICE_MS
    for (const entry of entries) {
      await measure(entry)
      if (clock.monotonicMs() < sliceEndMs) continue
      await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
      sliceEndMs = clock.monotonicMs() + TIME_SLICE_MS
    }
  }
}
