// The coordinator keeps a history of each group and queue for the console's charts: an hour of its lag and throughput, as a series of time
// steps (`GroupSeries`). This file decides which groups have a history, within the memory budget `group_history`. It has no I/O and no
// timers. The size of a history depends on the group's *extent*: its topics, and the number of its partitions.
import type { Clock } from '../../base/clock.ts'
import type { TopicName } from '../../model/ids.ts'
import { LAG_SCAN_PARTITIONS_MAX } from '../../model/limits.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import { type CountedWrite, type GroupExtent, GroupSeries, seriesBytes } from './group-series.ts'

/**
 * `choose` scans a limited number of partitions. Each group counts as at least this number of partitions, which bounds the work when
 * thousands of small groups each just miss the memory budget.
 */
const SCAN_COST_MIN = 50

export interface HistoryCandidate<Extent extends GroupExtent> {
  readonly groupId: string
  readonly hasMembers: boolean
  /** Costs time in proportion to the group's partitions. */
  readonly extent: () => Extent
}

export class GroupHistories {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #limitBytes: number
  #series = new Map<string, GroupSeries>()
  #usedBytes = 0
  /** Whether a group has been left out since `choose` last began. Writes then start no history, which the next `choose` would drop. */
  #isFull = false

  constructor(clock: Pick<Clock, 'monotonicMs'>, limitBytes: number) {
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

  #hasRoomFor(bytes: number): boolean {
    const hasRoom = this.#usedBytes + bytes <= this.#limitBytes
    if (!hasRoom) this.#isFull = true
    return hasRoom
  }
}
