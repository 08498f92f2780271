// A queue's stored state has the error texts of failed jobs, which may quote their records. When all records of a key are *erased* on
// request, this file removes the texts of their jobs too, whether or not a worker runs (ADR 117).
//
// The rule needs no memory of what was erased: an error goes if the log no longer shows a record that failed with it. So a new leader
// finishes the work of any earlier one.
//
// A *pass* checks all queues of one partition that this broker leads. A *letter* is a dead letter, or a copy of one that is replayed.

import type { TaskLoop, TaskRun } from '../../base/async/task-scope.ts'
import { offsetsWithErrors } from '../../core/queues/job-history.ts'
import type { OffsetRange } from '../../core/queues/record-ranges.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { Offset } from '../../model/ids.ts'
import { hasWorkerTopicPrefix } from '../../model/topic-name.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import { mayHaveLostLetters } from '../upkeep/stored-letters.ts'
import type { JobInspector } from './job-inspector.ts'
import { pollQueues } from './queue-progress-poll.ts'
import { type JobsContext, viewIfExists, withLoadedHost } from './share-partition-access.ts'

const IDLE_MS = 60_000
/** Erasures that follow each other this closely share a pass. It is also the pause after a failure. */
const PAUSE_MS = 5_000
const LOAD_TIMEOUT_MS = 10_000
/** `check` reports when errors were removed. To save memory, the removals of one such period are remembered as a single one at its end. */
const REMOVAL_PERIOD_MS = 60_000
/** Forgetting an older period only makes `check` report a later time. */
const REMOVAL_PERIODS_MAX = 1_024

export class JobErrorEraser {
  readonly #context: JobsContext
  readonly #inspector: JobInspector
  readonly #loop: TaskLoop
  /** The `versionOf` each log at the start of its last complete pass. */
  readonly #checked = new WeakMap<LeaderRole, string>()
  /** The ascending ends of the periods in which errors were removed, as wall times. */
  readonly #removals = new WeakMap<LeaderRole, number[]>()
  #isIdle = true
  #hasFailed = false

  constructor(context: JobsContext, inspector: JobInspector) {
    this.#context = context
    this.#inspector = inspector
    const task = { name: 'job-error-erasure', onError: 'fatal', isCleanup: true } as const
    this.#loop = context.tasks.whenWoken(task, (run) => this.#checkAll(run))
    // Only for test clusters that skip time: `flush` starts a pass that would otherwise wait for its interval.
    context.tasks.listenToSkips({
      flush: () => {
        if (!this.#hasFailed && this.#findUnchecked().length > 0) this.#loop.wake()
      },
    })
  }

  /** Call after an erasure, and when this broker may have become a leader. */
  wake(): void {
    if (this.#isIdle) this.#loop.wake()
  }

  /**
   * Checks the queues of the partition now.
   * @returns the time by which errors were first removed after `sinceMs`; 0 if this leader has removed none since, and null if the
   *   topic has no queue
   * @throws VltavaError
   */
  async check(role: LeaderRole, sinceMs: number): Promise<number | null> {
    const groupIds = await pollQueues(this.#context, role.limits.topicName!)
    if (groupIds.length === 0) return null
    await this.#eraseErrors(role, groupIds)
    return this.#removals.get(role)?.find((endMs) => endMs >= sinceMs) ?? 0
  }

  /** Runs a pass for each partition that needs one, and returns the delay until the next call. */
  async #checkAll(run: TaskRun): Promise<number> {
    const unchecked = this.#findUnchecked()
    const queuesByTopic = new Map<string, Promise<readonly string[]>>()
    this.#isIdle = unchecked.length === 0
    this.#hasFailed = false
    for (const partition of unchecked) {
      const role = partition.leader
      if (role === null || this.#context.tasks.isStopped) continue
      const version = versionOf(partition)!
      const topic = role.limits.topicName!
      try {
        if (await hasErasures(partition)) {
          if (!queuesByTopic.has(topic)) queuesByTopic.set(topic, pollQueues(this.#context, topic))
          await this.#eraseErrors(role, await queuesByTopic.get(topic)!)
        }
        this.#checked.set(role, version)
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        // An index that is loading, or a coordinator that is down, is reported by its owner.
        this.#hasFailed = true
        run.skip()
      }
    }
    return this.#isIdle ? IDLE_MS : PAUSE_MS
  }

  #findUnchecked(): Partition[] {
    const { registry } = this.#context
    if (!registry.appliedImage.topicIds.has(OFFSETS_TOPIC)) return []
    return [...registry.hostedPartitions].filter(
      (partition) =>
        partition.leader !== null && versionOf(partition) !== this.#checked.get(partition.leader),
    )
  }

  async #eraseErrors(role: LeaderRole, groupIds: readonly string[]): Promise<void> {
    for (const groupId of groupIds) {
      const id = { groupId, topicId: role.topicId, partition: role.partition }
      const view = await viewIfExists(this.#context, id)
      if (view === null) continue
      // `current` is the queue's state in this leader's memory, and `stored()` the one at its coordinator, which may lag behind.
      const gone = await this.#findErasedRanges(
        role,
        [view.current, view.stored()].flatMap(offsetsWithErrors),
      )
      if (gone.length === 0) continue
      await withLoadedHost(this.#context, { ...id, timeoutMs: LOAD_TIMEOUT_MS }, async (host, loaded) => {
        for (const { firstOffset, lastOffset } of gone) loaded.core.forgetErrors(firstOffset, lastOffset)
        host.onChange()
        const error = await loaded.stateWriter.whenStored()
        this.#recordRemoval(role)
        if (error !== null) throw error
      })
    }
  }

  /**
   * Takes ranges of jobs that share an error text, and returns those that have no record left. In any other range, the text is also the
   * error of a job that is not erased.
   */
  async #findErasedRanges(role: LeaderRole, ranges: readonly OffsetRange[]): Promise<OffsetRange[]> {
    const firstOffsets = [...new Set(ranges.map(({ firstOffset }) => firstOffset))].sort((a, b) => a - b)
    const singles = firstOffsets.map((offset) => ({ firstOffset: offset, lastOffset: offset }))
    const present = await this.#findRecords(role, singles, singles.length)
    const gone: OffsetRange[] = []
    for (const range of ranges) {
      if (present.has(range.firstOffset)) continue
      if (range.firstOffset === range.lastOffset || (await this.#findRecords(role, [range], 1)).size === 0)
        gone.push(range)
    }
    return gone
  }

  /** The offsets of the first records in the ascending ranges. */
  async #findRecords(role: LeaderRole, all: readonly OffsetRange[], limit: number): Promise<Set<Offset>> {
    const found = new Set<Offset>()
    for (let ranges = all; ranges.length > 0 && found.size < limit; ) {
      const scan = { ranges, limit, isolation: 'highWatermark', showsContent: false } as const
      const { records, nextOffset } = await this.#inspector.scan(role, scan)
      for (const offset of records.keys()) found.add(offset)
      ranges = ranges
        .filter(({ lastOffset }) => lastOffset >= nextOffset)
        .map((range) => ({ ...range, firstOffset: Math.max(range.firstOffset, nextOffset) }))
    }
    return found
  }

  #recordRemoval(role: LeaderRole): void {
    const nowMs = Math.ceil(this.#context.environment.clock.wallMs())
    const endsMs = this.#removals.get(role) ?? []
    if (nowMs > (endsMs.at(-1) ?? 0))
      this.#removals.set(role, [...endsMs, nowMs + REMOVAL_PERIOD_MS].slice(-REMOVAL_PERIODS_MAX))
  }
}

/**
 * A text that changes whenever more records of the log may have been erased, so that it needs another pass. Undefined for a log that can
 * have no erased records. `markersBelow` grows when a further erasure marker may have been committed, because the key index knows that no
 * record from `unerasedFrom` on is erased. Letters are removed without a marker, by a rewrite of their segment or by retention, so for them
 * the text also has the number of such rewrites and the log start.
 */
function versionOf(partition: Partition): string | undefined {
  const { keyIndex, log, highWatermark } = partition
  const hasLost = hasLostLetters(partition)
  if (keyIndex === null && !hasLost) return undefined
  const markersBelow = keyIndex === null ? 0 : Math.min(keyIndex.unerasedFrom + 1, highWatermark)
  return hasLost ? `${markersBelow} ${log.compaction.erasureCount} ${log.logStartOffset}` : `${markersBelow}`
}

/**
 * Whether dead letters have been removed from this log. An erased letter is removed without a marker. The error of an expired letter must
 * go with it too, because no erasure finds it later.
 */
function hasLostLetters({ leader, log }: Partition): boolean {
  const topic = leader?.limits.topicName ?? ''
  return mayHaveLostLetters(topic, log) || (hasWorkerTopicPrefix(topic) && log.logStartOffset > 0)
}

/** Whether the log may have erased records, so that its queues must be checked. */
async function hasErasures(partition: Partition): Promise<boolean> {
  const { keyIndex, log } = partition
  if (keyIndex === null || log.compaction.erasedBelow > 0 || hasLostLetters(partition)) return true
  const range = { startOffset: log.logStartOffset, endOffset: log.logEndOffset }
  return (await keyIndex.latestErasure(null, range)) !== null
}
