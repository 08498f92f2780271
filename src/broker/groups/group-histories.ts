// The coordinator keeps a history of each group and queue for the console's charts: an hour of its lag and throughput, as a series of time
// steps (`GroupSeries`). `GroupHistories` decides which groups have a history, within the memory budget `group_history`. The size of a
// history depends on the group's *extent*: its topics, and the number of its partitions. Nothing here has I/O or timers:
// every 30 seconds, lag-trends.ts calls `choose`, measures the chosen groups, and so ends a step.
import type { Clock } from '../../base/clock.ts'
import type { ShareStateWrite } from '../../core/groups/share-states.ts'
import type { GroupHistory, GroupHistoryStep } from '../../formats/protocol/surveys.ts'
import { type PartitionKey, partitionKey, type TopicName } from '../../model/ids.ts'
import { LAG_SCAN_PARTITIONS_MAX, TRAFFIC_HISTORY_STEPS } from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import type { AttemptCounts } from '../../model/queues/share-state.ts'

/**
 * `choose` scans a limited number of partitions. Each group counts as at least this number of partitions, which bounds the work when
 * thousands of small groups each just miss the memory budget.
 */
const SCAN_COST_MIN = 50

interface HistoryCandidate<Extent extends GroupExtent> {
  readonly groupId: string
  readonly hasMembers: boolean
  /** Costs time in proportion to the group's partitions. */
  readonly extent: () => Extent
}

export class GroupHistories {
  readonly #clock: Clock
  readonly #limitBytes: number
  #series = new Map<string, GroupSeries>()
  #usedBytes = 0
  /** Whether a group has been left out since `choose` last began. Writes then start no history, which the next `choose` would drop. */
  #isFull = false

  constructor(clock: Clock, limitBytes: number) {
    this.#clock = clock
    this.#limitBytes = limitBytes
  }

  get memory(): MemoryUse {
    return { usedBytes: this.#usedBytes, limitBytes: this.#limitBytes }
  }

  get nowMs(): number {
    return Math.floor(this.#clock.monotonicMs())
  }

  /** Keeps the histories that fit, and drops all others. Groups with members come first, and then those that have a history. */
  choose<Extent extends GroupExtent>(
    candidates: Iterable<HistoryCandidate<Extent>>,
  ): readonly { readonly series: GroupSeries; readonly extent: Extent }[] {
    const before = this.#series
    // The ranks are: members and a history, only members, only a history, and neither.
    const ranked: HistoryCandidate<Extent>[][] = [[], [], [], []]
    for (const one of candidates)
      ranked[(one.hasMembers ? 0 : 2) + (before.has(one.groupId) ? 0 : 1)]!.push(one)
    this.#series = new Map()
    this.#usedBytes = 0
    this.#isFull = false
    const chosen = []
    let scannedCount = 0
    for (const candidate of ranked.flat()) {
      if (!this.#hasRoomFor(seriesBytes(1)) || scannedCount >= LAG_SCAN_PARTITIONS_MAX) break
      const extent = candidate.extent()
      scannedCount += Math.max(SCAN_COST_MIN, extent.partitionCount)
      const series = this.#admit(candidate.groupId, extent, before.get(candidate.groupId))
      if (series !== null) chosen.push({ series, extent })
    }
    return chosen
  }

  /** The history of a group that exists. It begins now if the group has none yet; null if it does not fit. */
  open(groupId: string, extent: GroupExtent): GroupSeries | null {
    return this.#series.get(groupId) ?? this.#admit(groupId, extent)
  }

  /** Counts a write of a queue's state. The first one begins the queue's history, so that its first attempts are counted too. */
  onWrite(groupId: string, write: CountedWrite, topic: TopicName): void {
    const series =
      this.#series.get(groupId) ??
      (this.#isFull ? null : this.#admit(groupId, { topics: [], partitionCount: 1 }))
    if (series === null) return
    const { sizeBytes } = series
    series.onWrite(write, topic)
    this.#usedBytes += series.sizeBytes - sizeBytes
    if (!this.#hasRoomFor(0)) this.forget(groupId)
  }

  onReset(groupId: string): void {
    this.#series.get(groupId)?.onReset(this.nowMs)
  }

  /** Call when a group is deleted, or this broker stops coordinating it. */
  forget(groupId: string): void {
    this.#usedBytes -= this.#series.get(groupId)?.sizeBytes ?? 0
    this.#series.delete(groupId)
  }

  /** Adds up the memory of the histories again. Call after time steps have ended, because a series then drops its outdated topics. */
  recount(): void {
    this.#usedBytes = 0
    for (const { sizeBytes } of this.#series.values()) this.#usedBytes += sizeBytes
  }

  #admit(groupId: string, extent: GroupExtent, known?: GroupSeries): GroupSeries | null {
    if (!this.#hasRoomFor(seriesBytes(extent.partitionCount))) return null
    const series = known ?? new GroupSeries(this.nowMs)
    series.cover(extent)
    if (!this.#hasRoomFor(series.sizeBytes)) return null
    this.#series.set(groupId, series)
    this.#usedBytes += series.sizeBytes
    return series
  }

  /** Also sets `#isFull` if the bytes do not fit. */
  #hasRoomFor(bytes: number): boolean {
    const hasRoom = this.#usedBytes + bytes <= this.#limitBytes
    if (!hasRoom) this.#isFull = true
    return hasRoom
  }
}

/**
 * The figures of a step. `lag` is a group's lag or a queue's unfinished records, `lagMs` a group's highest time lag, and `backoff` a
 * queue's records that wait for a retry, all at the end of the step. `added` and `finished` count a queue's offsets during the step, and
 * `succeeded` and `failed` its attempts.
 */
const FIELDS = ['durationMs', 'lag', 'lagMs', 'backoff', 'added', 'finished', 'succeeded', 'failed'] as const

/** One measurement of a group. null stands for unknown. */
export interface GroupReading extends Pick<GroupHistoryStep, 'lag' | 'lagMs' | 'backoff'> {
  /**
   * For a queue, sums of offsets over its partitions. Their growth between two readings is the number of jobs that were added and finished.
   * `basis` identifies the partitions that were summed, and two readings can be compared only if it is equal.
   */
  readonly offsets: { readonly basis: string; readonly added: number; readonly finished: number } | null
  /**
   * For each of the group's retry topics, the sum of its high watermarks if it is drained, and otherwise null. A retry topic brings
   * replayed dead letters back to the group.
   */
  readonly retryEnds: ReadonlyMap<TopicName, number | null>
}

/** A write with which a partition's leader stores the state of a queue at the coordinator. */
export interface CountedWrite
  extends Pick<ShareStateWrite, 'topicId' | 'partition' | 'stateEpoch' | 'state'> {
  /**
   * The attempts since the leader loaded the partition in this state epoch, a number that each load or reset raises. Every leader sends
   * them, although the wire format lets it leave them out.
   */
  readonly attempts?: AttemptCounts | undefined
}

/** What a step covers. */
export interface GroupExtent {
  /** The group's topics, without its retry topics. A monitor often has no ACL for those, so they count only when they affect a figure. */
  readonly topics: readonly TopicName[]
  readonly partitionCount: number
}

/** Totals since the series began. `uncountedWrites` counts the writes whose attempts are unknown. */
type Counters = Pick<GroupHistory, 'succeeded' | 'failed' | 'uncountedWrites'>

/**
 * The last hour of one consumer group or queue, as a ring of steps. Each step ends with a reading (a measurement of the lag), and also has
 * the attempts of jobs that a queue's state writes reported during it. The series remembers which topics its figures cover, because a
 * caller must be allowed to describe them all. All times are whole milliseconds of a monotonic clock.
 */
export class GroupSeries {
  /** A ring of steps, with NaN for unknown. 32-bit floats are exact enough for a chart. */
  readonly #ring = new Float32Array(TRAFFIC_HISTORY_STEPS * FIELDS.length)
  /** For each topic that the ring may have figures of, the latest step that may have them. */
  readonly #lastStepByTopic = new Map<TopicName, number>()
  /** The leader's totals in each partition's last write. The next write counts what they have grown by. */
  readonly #lastWrites = new Map<PartitionKey, AttemptCounts & { stateEpoch: number; step: number }>()
  readonly #counters = { succeeded: 0, failed: 0, uncountedWrites: 0 }
  #countersAtStepStart: Counters = { ...this.#counters }
  #offsetsAtStepStart: GroupReading['offsets'] = null
  #retryEndsAtStepStart: GroupReading['retryEnds'] | null = null
  /** The number of the step in progress. */
  #step = 0
  #stepStartMs: number
  #continuousSinceMs: number
  #resetCount = 0
  #partitionCount = 0

  constructor(nowMs: number) {
    this.#stepStartMs = nowMs
    this.#continuousSinceMs = nowMs
  }

  get sizeBytes(): number {
    return seriesBytes(Math.max(this.#partitionCount, this.#lastWrites.size, this.#lastStepByTopic.size))
  }

  get topics(): Iterable<TopicName> {
    return this.#lastStepByTopic.keys()
  }

  /** Notes the topics and the number of partitions that the step in progress covers. */
  cover({ topics, partitionCount }: GroupExtent): void {
    for (const topic of topics)
      this.#lastStepByTopic.set(topic, Math.max(this.#step, this.#lastStepByTopic.get(topic) ?? 0))
    this.#partitionCount = partitionCount
  }

  /** Call when the group's offsets are reset. A reset moves offsets without any work, so no rate may span it. */
  onReset(nowMs: number): void {
    this.#continuousSinceMs = nowMs
    this.#resetCount++
    this.#offsetsAtStepStart = null
  }

  /** Call for each write that the coordinator has stored. The leader's counts are totals, so a repeated write adds nothing. */
  onWrite({ topicId, partition, stateEpoch, state, attempts }: CountedWrite, topic: TopicName): void {
    if (attempts === undefined) return
    const key = partitionKey(topicId, partition)
    const last = this.#lastWrites.get(key)
    if (last === undefined) {
      // The totals of a partition's first write here may be from before this series. The step then reports no attempts at all. A write
      // without a state does not spoil the step: each attempt changes the state, so that write has none that an earlier one did not have.
      if (state !== null && attempts.succeeded + attempts.failed > 0) this.#counters.uncountedWrites++
      this.#lastWrites.set(key, { ...attempts, stateEpoch, step: this.#step })
      return
    }
    if (last.stateEpoch !== stateEpoch) Object.assign(last, { stateEpoch, succeeded: 0, failed: 0 })
    const succeeded = Math.max(0, attempts.succeeded - last.succeeded)
    const failed = Math.max(0, attempts.failed - last.failed)
    for (const counts of [this.#counters, last]) {
      counts.succeeded += succeeded
      counts.failed += failed
    }
    // If a measurement is in progress, these attempts belong to the step after it.
    if (succeeded + failed > 0) this.#lastStepByTopic.set(topic, this.#step + 1)
    last.step = this.#step
  }

  /** Call when a measurement begins. The returned function takes its result, and ends the step in progress as of `nowMs`. */
  beginReading(nowMs: number): (reading: GroupReading) => void {
    const counters = { ...this.#counters }
    const resetCount = this.#resetCount
    return ({ offsets, retryEnds, ...levels }) => {
      this.#coverRetryTopics(retryEnds)
      const before = this.#offsetsAtStepStart
      const isComparable =
        offsets !== null &&
        offsets.basis === before?.basis &&
        offsets.added >= before.added &&
        offsets.finished >= before.finished
      const growth = isComparable && {
        added: offsets.added - before.added,
        finished: offsets.finished - before.finished,
      }
      this.#append({ ...this.#stepUntil(nowMs, counters), ...levels, ...growth })
      this.#offsetsAtStepStart = this.#resetCount === resetCount ? offsets : null
      this.#countersAtStepStart = counters
      this.#stepStartMs = nowMs
    }
  }

  read(nowMs: number): GroupHistory {
    const steps: GroupHistoryStep[] = []
    for (let step = Math.max(0, this.#step - TRAFFIC_HISTORY_STEPS); step < this.#step; step++) {
      const entries = FIELDS.map((field, i) => {
        const value = this.#ring[slotOf(step) + i]!
        return [field, Number.isNaN(value) ? null : Math.min(value, Number.MAX_SAFE_INTEGER)]
      })
      steps.push(Object.fromEntries(entries))
    }
    steps.push(this.#stepUntil(nowMs, this.#counters))
    return { clockMs: nowMs, continuousSinceMs: this.#continuousSinceMs, ...this.#counters, steps }
  }

  /** Counts a retry topic as covered if it has unfinished records, or has got new ones since the previous reading. */
  #coverRetryTopics(ends: GroupReading['retryEnds']): void {
    for (const [topic, end] of ends) {
      const before = this.#retryEndsAtStepStart?.get(topic)
      if (end === null || (before !== undefined && before !== end))
        this.#lastStepByTopic.set(topic, this.#step + 1)
    }
    this.#retryEndsAtStepStart = ends.size > 0 ? ends : null
  }

  #append(step: GroupHistoryStep): void {
    for (const [i, field] of FIELDS.entries()) this.#ring[slotOf(this.#step) + i] = step[field] ?? Number.NaN
    const oldestStep = ++this.#step - TRAFFIC_HISTORY_STEPS
    for (const [topic, last] of this.#lastStepByTopic)
      if (last < oldestStep) this.#lastStepByTopic.delete(topic)
    for (const [key, last] of this.#lastWrites) if (last.step < oldestStep) this.#lastWrites.delete(key)
  }

  #stepUntil(nowMs: number, now: Counters): GroupHistoryStep {
    const before = this.#countersAtStepStart
    const isCounted = now.uncountedWrites === before.uncountedWrites
    return {
      durationMs: nowMs - this.#stepStartMs,
      lag: null,
      lagMs: null,
      backoff: null,
      added: null,
      finished: null,
      succeeded: isCounted ? now.succeeded - before.succeeded : null,
      failed: isCounted ? now.failed - before.failed : null,
    }
  }
}

export function seriesBytes(partitionCount: number): number {
  return MEMORY_BYTES_PER_ITEM.groupHistory + partitionCount * MEMORY_BYTES_PER_ITEM.groupHistoryPartition
}

function slotOf(step: number): number {
  return (step % TRAFFIC_HISTORY_STEPS) * FIELDS.length
}
