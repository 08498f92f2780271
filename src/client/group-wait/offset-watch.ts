// Follows the committed offsets of one group in one topic, for all of a client's calls of `waitForGroup`. Each call is a *waiter*, with a
// *target* offset in some partitions. One long poll at the coordinator carries the lowest target of each partition. If a new waiter needs a
// lower target or an earlier response, the poll does not *cover* it. The watch then sends a second poll, which ends the first.

import { WakeTimer } from '../../base/async/deadlines.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import type { Clock } from '../../base/clock.ts'
import { measureLag } from '../../formats/protocol/group-admin.ts'
import { awaitOffsets } from '../../formats/protocol/groups.ts'
import { backoffMs } from '../../io/net/backoff.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { ANY_BROKER, Call, fetchTopic } from '../cluster/call.ts'
import { type ClientContext, CommitTimes } from '../cluster/client-context.ts'
import { Coordinator } from '../cluster/coordinator.ts'
import type { PartitionPosition } from './wait-arguments.ts'

/** How long the coordinator holds a poll. It must be well below COORDINATOR_TIMEOUT_MS, which includes this wait. */
const POLL_WAIT_MS = 2_000
/** The poll that waits, and the one that it replaces. */
const POLLS_IN_FLIGHT_MAX = 2
/** The time between polls that fail, or that the coordinator does not hold. */
const POLL_BACKOFF = { baseMs: 25, maxMs: 500 } as const
/** The time between the lag checks of a wait for the end. It doubles from the first value to the second. */
const LAG_CHECK_MIN_MS = 50
const LAG_CHECK_MAX_MS = 1_000

export interface Waiter {
  /** The offsets that the group has yet to commit. */
  targets: readonly PartitionPosition[]
  /** Whether the caller named no records, and so waits until the group has reached the end of the topic. */
  readonly isForEnd: boolean
  /** Must remove the waiter from the watch. */
  readonly settle: (error: VltavaError | null) => void
}

export interface WatchedGroup {
  readonly group: string
  readonly topic: string
  readonly topicId: TopicId
}

interface Poll {
  readonly offsets: ReadonlyMap<PartitionIndex, Offset>
  /** When the coordinator stops waiting, on the monotonic clock. */
  readonly endMs: number
}

type Committed = ReadonlyMap<PartitionIndex, PartitionPosition>

export class OffsetWatch {
  readonly coordinator: Coordinator
  readonly #context: ClientContext
  readonly #clock: Clock
  readonly #watched: WatchedGroup
  /** `dueMs`: when the waiter needs a response even if no awaited offset is committed. */
  readonly #waiters = new Map<Waiter, { readonly addedAtMs: number; dueMs: number }>()
  readonly #backoffTimer: WakeTimer
  /** The poll in flight, if it covers all waiters. */
  #coveringPoll: Poll | null = null
  #pollsInFlight = 0
  #lastPollAtMs = 0
  /** Consecutive polls that failed, or came back early without progress. At 0, the next poll starts at once. */
  #backoffSteps = 0
  #isCheckingLag = false
  /** The error of the latest poll. */
  lastError: VltavaError | null = null

  constructor(context: ClientContext, watched: WatchedGroup) {
    const { clock } = context.environment
    this.#context = context
    this.#clock = clock
    this.#watched = watched
    this.#backoffTimer = new WakeTimer(clock, () => this.#startPoll())
    // A long poll must not count as a slow response, which would extend the timeouts of the client's other calls.
    const ownContext = { ...context, commitTimes: new CommitTimes(clock) }
    this.coordinator = new Coordinator(ownContext, watched.group, { create: true })
  }

  get isIdle(): boolean {
    return this.#waiters.size === 0 && this.#pollsInFlight === 0
  }

  add(waiter: Waiter): void {
    const { targets, isForEnd } = waiter
    const nowMs = this.#clock.monotonicMs()
    // A wait for given records is never due, and a wait for the end is due at its first lag check. A wait without targets is due at once:
    // one response still shows that the caller has access and that the group is not a queue.
    const dueMs = nowMs + (targets.length === 0 ? 0 : isForEnd ? LAG_CHECK_MIN_MS : Infinity)
    if (this.isIdle) this.lastError = null
    this.#waiters.set(waiter, { addedAtMs: nowMs, dueMs })
    const poll = this.#coveringPoll
    const isCovered = ({ partition, offset }: PartitionPosition): boolean =>
      (poll?.offsets.get(partition) ?? Infinity) <= offset
    if (poll !== null && poll.endMs <= dueMs && targets.every(isCovered)) return
    this.#coveringPoll = null
    if (this.lastError === null) this.#backoffSteps = Math.min(this.#backoffSteps, 1)
    this.#schedulePoll()
  }

  remove(waiter: Waiter): void {
    this.#waiters.delete(waiter)
    if (this.#waiters.size === 0) this.#backoffTimer.cancel()
  }

  get #needsPoll(): boolean {
    return this.#waiters.size > 0 && this.#coveringPoll === null && this.#pollsInFlight < POLLS_IN_FLIGHT_MAX
  }

  #schedulePoll(): void {
    if (!this.#needsPoll) return
    const { random } = this.#context.environment
    const attempt = this.#backoffSteps
    const dueMs =
      attempt === 0 ? -Infinity : this.#lastPollAtMs + backoffMs({ ...POLL_BACKOFF, attempt, random })
    if (dueMs > this.#clock.monotonicMs()) this.#backoffTimer.arm(dueMs)
    else queueMicrotask(() => this.#startPoll())
  }

  #startPoll(): void {
    if (!this.#needsPoll) return
    this.#backoffTimer.cancel()
    this.#lastPollAtMs = this.#clock.monotonicMs()
    const poll = { offsets: new Map<PartitionIndex, Offset>(), endMs: this.#lastPollAtMs + POLL_WAIT_MS }
    for (const [{ targets }, { dueMs }] of this.#waiters) {
      poll.endMs = Math.min(poll.endMs, dueMs)
      for (const { partition, offset } of targets)
        poll.offsets.set(partition, Math.min(offset, poll.offsets.get(partition) ?? offset))
    }
    this.#coveringPoll = poll
    this.#pollsInFlight++
    this.coordinator
      .sendOnce((connection, timeoutMs) => this.#request(poll, connection, timeoutMs))
      .then(
        (committed) => this.#handleResponse(poll, committed),
        (thrown: unknown) => this.#handleFailure(toVltavaError(thrown)),
      )
      .finally(() => {
        this.#pollsInFlight--
        if (this.#coveringPoll === poll) this.#coveringPoll = null
        this.#schedulePoll()
      })
      .catch((thrown: unknown) => this.#failAll(toVltavaError(thrown)))
  }

  async #request(poll: Poll, connection: Connection, timeoutMs: number): Promise<Committed> {
    const { group: groupId, topicId } = this.#watched
    const offsets = Array.from(poll.offsets, ([partition, offset]) => ({ partition, offset }))
    // After a failure, an immediate response clears the error, so that a timeout is not blamed on it.
    const maxWaitMs =
      this.lastError === null ? Math.max(0, Math.ceil(poll.endMs - this.#clock.monotonicMs())) : 0
    const { body } = await this.#context.connections.longPolls.send(connection, {
      lane: 'group-wait',
      maxWaitMs,
      send: (waitMs) =>
        connection.request(awaitOffsets, { groupId, topicId, offsets, maxWaitMs: waitMs }, { timeoutMs }),
    })
    return new Map(body.positions.map((position) => [position.partition, position]))
  }

  /** Drops the targets that are reached. The next poll backs off if this one returned early without progress. */
  #handleResponse(poll: Poll, committed: Committed): void {
    const hasProgress = this.#dropTargets(this.#waiters.keys(), (target) =>
      hasPassed(committed.get(target.partition), target),
    )
    // A poll that waited until its end, or that a newer one has replaced, did not return early.
    const wasHeld = poll !== this.#coveringPoll || this.#clock.monotonicMs() >= poll.endMs
    if (hasProgress || this.lastError !== null) this.#backoffSteps = 0
    this.#backoffSteps = hasProgress || wasHeld ? 0 : this.#backoffSteps + 1
    this.lastError = null
    this.#checkLagIfDue(poll, committed)
  }

  async #handleFailure(error: VltavaError): Promise<void> {
    this.#backoffSteps = this.lastError === null ? 1 : this.#backoffSteps + 1
    this.lastError = error
    if (error.code === 'INCONSISTENT_GROUP_PROTOCOL') this.#failAll(queueError(this.#watched.group))
    else if (!error.retriable) this.#failAll(error)
    else if (error.code === 'UNKNOWN_TOPIC_ID' && (await this.#isTopicDeleted()))
      this.#failAll(deletedTopicError(this.#watched.topic))
  }

  /** A coordinator also lacks a topic that has only just been created. */
  #isTopicDeleted(): Promise<boolean> {
    return fetchTopic(new Call(this.#context), this.#watched.topic).then(
      ({ topic }) => topic.topicId !== this.#watched.topicId,
      (thrown: unknown) => toVltavaError(thrown).code === 'UNKNOWN_TOPIC_OR_PARTITION',
    )
  }

  /**
   * A log can end with transaction markers and aborted records, which some of Kafka's consumers never commit past, and neither does
   * a stopped group. So a wait for the end is also over in a partition whose leader finds no record after the committed offset.
   */
  #checkLagIfDue(poll: Poll, committed: Committed): void {
    const nowMs = this.#clock.monotonicMs()
    const forEnd = [...this.#waiters].filter(([{ isForEnd }]) => isForEnd)
    if (!forEnd.some(([, { dueMs }]) => dueMs <= nowMs)) return
    for (const [, times] of forEnd)
      times.dueMs = nowMs + Math.min(Math.max(nowMs - times.addedAtMs, LAG_CHECK_MIN_MS), LAG_CHECK_MAX_MS)
    if (this.#isCheckingLag) return
    this.#isCheckingLag = true
    const { topicId } = this.#watched
    const positions = Array.from(poll.offsets.keys(), (partition) => ({
      topicId,
      partition,
      offset: committed.get(partition)?.offset ?? 0,
      leaderEpoch: committed.get(partition)?.leaderEpoch,
    }))
    new Call(this.#context)
      .send(measureLag, { relay: true, positions, skipsAges: false }, ANY_BROKER)
      .then(({ lags }) => {
        const byPartition = new Map(positions.map(({ partition }, i) => [partition, lags[i]]))
        this.#dropTargets(
          forEnd.map(([waiter]) => waiter),
          ({ partition, offset }) => {
            const measured = byPartition.get(partition)
            return measured?.lag === 0 && measured.highWatermark >= offset
          },
        )
      })
      .finally(() => {
        this.#isCheckingLag = false
      })
      // The check is repeated, and the polls report an error that lasts.
      .catch(() => {})
  }

  /** Returns whether any waiter has made progress. */
  #dropTargets(waiters: Iterable<Waiter>, isReached: (target: PartitionPosition) => boolean): boolean {
    let hasProgress = false
    for (const waiter of waiters) {
      if (waiter.targets.length > 0 && !waiter.targets.some(isReached)) continue
      hasProgress = true
      waiter.targets = waiter.targets.filter((target) => !isReached(target))
      if (waiter.targets.length === 0) waiter.settle(null)
    }
    return hasProgress
  }

  #failAll(error: VltavaError): void {
    for (const waiter of this.#waiters.keys()) waiter.settle(error)
  }
}

/**
 * Whether the group has committed past the target. An offset that is high enough, but from an earlier leader epoch than the target's, lies
 * among records that the log has lost. It says nothing about the awaited record, and does not count.
 */
function hasPassed(committed: PartitionPosition | undefined, target: PartitionPosition): boolean {
  if (committed === undefined || committed.offset < target.offset) return false
  return committed.leaderEpoch < 0 || committed.leaderEpoch >= target.leaderEpoch
}

function queueError(group: string): VltavaError {
  const detail = `waitForGroup: "${group}" is a queue, which finishes records in any order and commits no offsets. Name a group of consume(), or see the queue's progress with admin.queues.describe().`
  return new VltavaError('INCONSISTENT_GROUP_PROTOCOL', detail)
}

export function deletedTopicError(name: string): VltavaError {
  const detail = `waitForGroup: the records belong to a topic "${name}" that has been deleted, or is in another cluster, so the group will never read them.`
  return new VltavaError('UNKNOWN_TOPIC_ID', detail, { retriable: false })
}
