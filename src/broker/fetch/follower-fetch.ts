// The leader's side of replication: it serves the fetches of followers. `handle` passes a request to `FetchHandler`, which runs the
// sessions and the waiting, as it does for consumers. The methods after it are the follower's part of the handler's steps, in their order.
//
// A fetch does two things. Its offsets tell the leader how much the follower has stored, which may commit records (`addPartitions`). Its
// response brings the next batches (`read`), up to the log end and not only to the high watermark. A distant follower grants a *window*: a
// number of bytes that the leader may push in further responses before the next fetch.
//
// Responses also carry the log's *arrival marks*: the offsets at which it ended at certain times, which retention uses where timestamps
// are wrong. Two kinds of followers never join the ISR: an *observer* replica, and a *standby* node, which copies every partition.

import { untilNextTickMs } from '../../base/clock.ts'
import { lacksRemoteEpochs } from '../../core/log/remote-part.ts'
import { isStandbyNode } from '../../core/metadata/cluster-image.ts'
import { mustRefill } from '../../core/replication/deletion-limits.ts'
import { UNKNOWN } from '../../core/replication/isr.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import {
  type flushNotification,
  highWatermarkNotification,
  type replicaFetch,
} from '../../formats/protocol/peer/replication.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import { offsetAfter } from '../../io/storage/segment/tail-cache.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, TopicPartition } from '../../model/ids.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { ReassignmentThrottle } from '../following/reassignment-throttle.ts'
import type { FollowerLivenessTracker } from '../partition/follower-checks.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import type { ReadLimit, ReadResult } from '../partition/replica-read.ts'
import {
  dataResult,
  errorResult,
  type FetchResult,
  type PartitionData,
  type PartitionResponse,
  toPartitionResponse,
} from './fetch-data.ts'
import { FetchHandler, type FetchStrategy, type HighWatermarkUpdate } from './fetch-handler.ts'
import type { FetchPartitions, FetchSessions } from './fetch-sessions.ts'
import type { ReadPriority, ResponseMemoryBudget } from './response-memory-budget.ts'

type Request = Omit<RequestOf<typeof replicaFetch>, 'diskFull' | 'diskFault' | 'heldUs'> & {
  readonly connection: Connection
  readonly heldMs: number
  readonly minBytes: number
  readonly receivedAtMs: number
}
type PartitionRequest = Request['partitions'][number]

interface FollowerPosition extends TopicPartition {
  readonly maxBytes: number
  readonly replicaId: NodeId
  readonly brokerEpoch: number
  /** The next offset to send. With a window it can run ahead of the request's offset, so it says nothing about the follower's log. */
  readonly fetchOffset: Offset
  readonly request: PartitionRequest
  readonly hosted: Partition | null
  /** null if this broker is not the leader or has rejected the fetch position. `rejection` is then the response. */
  readonly role: LeaderRole | null
  readonly rejection: PartitionData | null
  /** A follower's first fetch in a leader epoch never waits, because the follower serves no reads until it returns. */
  readonly isFirstFetchInEpoch: boolean
}

/** Serves followers. The replica id comes from the authenticated connection, never from the request (SEC-30). */
export class FollowerFetch implements FetchStrategy<Request, FollowerPosition> {
  readonly fetcher = 'follower'
  readonly sessions: FetchSessions<FollowerPosition>
  readonly #context: HostingContext
  readonly #liveness: FollowerLivenessTracker
  /** Limits the bytes sent to replicas that a reassignment adds. */
  readonly #throttle: ReassignmentThrottle
  readonly #handler: FetchHandler<Request, FollowerPosition>

  constructor(
    context: HostingContext,
    budget: ResponseMemoryBudget,
    liveness: FollowerLivenessTracker,
    throttle: ReassignmentThrottle,
  ) {
    this.#context = context
    this.#liveness = liveness
    this.#throttle = throttle
    // The sessions have no memory limit: followers are few and trusted, and each has one.
    this.#handler = new FetchHandler(context, budget, this, Number.POSITIVE_INFINITY)
    this.sessions = this.#handler.sessions
  }

  /** A follower reports an fsync in a notification if its fetch is already waiting here. */
  handleFlushNotification(message: RequestOf<typeof flushNotification>, replicaId: NodeId): void {
    const { environment, registry } = this.#context
    const { brokerEpoch } = message
    const nowMs = environment.clock.monotonicMs()
    this.#liveness.recordHeardFrom(replicaId, message)
    for (const { topicId, partition, leaderEpoch, flushedOffset, logEndOffset } of message.partitions) {
      const role = registry.find(registry.keyOf(topicId, partition))?.leader ?? null
      role?.followerFlushed({ replicaId, brokerEpoch, leaderEpoch, flushedOffset, logEndOffset, nowMs })
    }
  }

  handle(
    request: RequestOf<typeof replicaFetch>,
    connection: Connection,
    response?: PendingResponse,
  ): FetchResult | Promise<FetchResult> {
    this.#liveness.recordHeardFrom(connection.identity!.nodeId, request)
    const receivedAtMs = this.#context.environment.clock.monotonicMs()
    const received: Request = {
      connection,
      brokerEpoch: request.brokerEpoch,
      maxWaitMs: waitMsFor(request, receivedAtMs),
      minBytes: 1,
      maxBytes: request.maxBytes,
      partitions: request.partitions,
      session: request.session,
      forgotten: request.forgotten,
      allowsLateHighWatermarks: request.allowsLateHighWatermarks,
      windowBytes: request.windowBytes,
      fetchesInFlight: request.fetchesInFlight,
      heldMs: (request.heldUs ?? 0) / 1_000,
      receivedAtMs,
    }
    return this.#handler.handle(received, connection, response)
  }

  addPartitions(request: Request, partitions: FetchPartitions<FollowerPosition>): void {
    for (const listed of request.partitions) {
      const position = this.#reportOffsets(listed, request)
      const { role, hosted } = position
      // This stores the position for `read`. The two lists wake a waiting fetch when the log end or the high watermark moves.
      partitions.add(
        listed,
        position,
        role,
        hosted === null ? [] : [hosted.logEndWaiters, hosted.highWatermarkWaiters],
      )
    }
    // By leaving a partition out, a follower confirms its last position there, so the loop reports the same flushed offset again.
    // An incremental fetch that omits a changed partition shows that the follower is alive, so it may rejoin the ISR (REP-39).
    const nowMs = request.receivedAtMs
    for (const { position } of partitions.takeChangedNotInRequest()) {
      const { role, replicaId, brokerEpoch } = position
      const { flushedOffset } = position.request
      role?.followerFlushed({ replicaId, brokerEpoch, leaderEpoch: role.leaderEpoch, flushedOffset, nowMs })
    }
  }

  /**
   * Passes the follower's offsets to the leader role, which checks them and may move the high watermark. `request.damaged` says that the
   * follower's log is corrupt, has a gap, or is not verified yet, which keeps it out of the ISR.
   */
  #reportOffsets(
    request: PartitionRequest,
    { connection, brokerEpoch, receivedAtMs }: Request,
  ): FollowerPosition {
    const { topicId, partition, maxBytes } = request
    const replicaId = connection.identity!.nodeId
    let hosted: Partition | null = null
    let role: LeaderRole | null = null
    let rejection: PartitionData | null = null
    let isFirstFetchInEpoch = false
    try {
      const { registry } = this.#context
      hosted = registry.require(registry.keyOf(topicId, partition), 'background')
      // A leader whose lease has expired still serves followers, because leader epochs protect them from a stale leader.
      const leader = hosted.leader ?? hosted.requireLeader()
      const { fetchOffset, flushedOffset, lastFetchedEpoch, currentLeaderEpoch, logStartOffset } = request
      requireComparableEpoch(leader, lastFetchedEpoch)
      isFirstFetchInEpoch = leader.stateMachine.followerLogStartOffset(replicaId) === UNKNOWN
      const result = leader.followerFetched({
        replicaId,
        brokerEpoch,
        fetchOffset,
        flushedOffset,
        lastFetchedEpoch,
        currentLeaderEpoch,
        logStartOffset,
        isDamaged: request.damaged,
        nowMs: receivedAtMs,
      })
      // A follower whose log diverges is normally told where to truncate. But if this leader's disk may be an old copy, the follower's
      // longer log may be the right one. `holdsBack` then makes the follower retry until the controller has compared the logs.
      if (result.kind === 'accepted') role = leader
      else if (result.kind === 'error') rejection = readErrorResult(leader, new VltavaError(result.code))
      else if (
        registry.conflicts.holdsBack(hosted.key, leader.stateMachine, {
          replicaId,
          fetchOffset,
          diverging: result,
        })
      )
        rejection = readErrorResult(leader, new VltavaError('OFFSET_NOT_AVAILABLE'))
      else {
        const diverging = { epoch: result.epoch, endOffset: result.endOffset }
        rejection = errorResult({ diverging }, leader.bounds, leader.log.compaction.compactedBelow)
      }
    } catch (thrown) {
      rejection = errorResult({ error: toPartitionError(thrown) })
    }
    return {
      topicId,
      partition,
      fetchOffset: request.fetchOffset,
      maxBytes,
      replicaId,
      brokerEpoch,
      request,
      hosted,
      role,
      rejection,
      isFirstFetchInEpoch,
    }
  }

  isCaughtUp({ role, request, replicaId, fetchOffset, isFirstFetchInEpoch }: FollowerPosition): boolean {
    if (role === null || role.hasEnded || isFirstFetchInEpoch || request.damaged) return false
    if (hasUnsentArrivals(role, replicaId)) return false
    return fetchOffset === role.log.logEndOffset && request.logStartOffset >= role.log.logStartOffset
  }

  read(position: FollowerPosition, limit: ReadLimit): PartitionData | Promise<PartitionData> {
    const { role, rejection, request, fetchOffset: offset } = position
    if (role === null) return rejection!
    if (role.hasEnded)
      return errorResult({ error: toPartitionError(new VltavaError('NOT_LEADER_OR_FOLLOWER')) })
    if (isOnlyInStore(role, offset)) return movedResult(role)
    if (request.damaged && isRefillDue(position, role))
      return movedResult(role, role.log.remoteRange!.endOffset)
    const maxBytes = this.#maxBytesUnderThrottle(position, role, limit.maxBytes)
    const { atLeastOneBatch } = limit
    try {
      const result = role.read({ offset, isolation: 'logEndOffset', maxBytes, atLeastOneBatch })
      return result instanceof Promise ? whenRead(position, role, result) : readResult(position, role, result)
    } catch (thrown) {
      return readErrorResult(role, thrown)
    }
  }

  /** Caps `maxBytes` for a replica that a reassignment adds. If the result is 0, the throttle wakes the fetch later. */
  #maxBytesUnderThrottle(position: FollowerPosition, role: LeaderRole, maxBytes: number): number {
    if (!this.#mayThrottle(position, role)) return maxBytes
    const waitMs = this.#throttle.waitMs(position)
    if (waitMs === 0) return this.#throttle.limitBytes(position, maxBytes)
    this.#throttle.wakeLater(position.hosted!.logEndWaiters, waitMs)
    return 0
  }

  /** A replica that is joining the ISR is not throttled: produce requests already wait for it. */
  #mayThrottle(position: FollowerPosition, { stateMachine }: LeaderRole): boolean {
    return !stateMachine.awaitsFollower(position.replicaId) && this.#throttle.appliesTo(position)
  }

  /** Only a read without batches counts. Batches complete a follower's fetch in any case, and its priority for memory is fixed. */
  hasMore({ role, fetchOffset }: FollowerPosition, { batchesBytes }: PartitionData): boolean {
    return batchesBytes === 0 && role !== null && fetchOffset < role.log.logEndOffset
  }

  toResponse(position: FollowerPosition, data: PartitionData): PartitionResponse {
    const { topicId, hosted, role, replicaId } = position
    const { batchesBytes } = data
    if (batchesBytes > 0) this.#throttle.charge(position, batchesBytes)
    // Requests for partitions that are not hosted here must not create counters.
    if (hosted !== null && !hosted.isClosed)
      this.#context.counters.topic(topicId).replicationBytesOut += batchesBytes
    let response = toPartitionResponse(data)
    if (role === null) return response
    const isOutsideIsr = !role.stateMachine.isr.isr.includes(replicaId)
    const { marks } = role.log.arrivals
    if (marks.length > 0 && (isOutsideIsr || data.needsArrivals)) {
      response = { ...response, arrivals: marks }
      role.sentArrivals.set(replicaId, marks)
    }
    // A follower also throttles itself, and cannot know that commits have begun to wait for it.
    return isOutsideIsr && role.stateMachine.awaitsFollower(replicaId)
      ? { ...response, isAwaited: true }
      : response
  }

  /**
   * Returns the position from which the leader may push next, or null if the follower must send a new fetch first. That is so if the
   * response did not reach the log end, or if the follower has to report a repair or a new log start offset, which only a fetch can.
   * A throttled follower gets no pushes either, because it applies its own throttle by not fetching.
   */
  positionAfter(position: FollowerPosition, { batches, bounds }: PartitionData): FollowerPosition | null {
    const { request, role } = position
    if (
      request.damaged ||
      request.logStartOffset < bounds.logStartOffset ||
      this.#mayThrottle(position, role!)
    )
      return null
    const fetchOffset = offsetAfter(batches)
    return fetchOffset < bounds.logEndOffset ? null : { ...position, fetchOffset, isFirstFetchInEpoch: false }
  }

  /** A standby gets the priority of a backlog. On a stalled link it must not hold memory that replicas, and so producers, wait for. */
  memoryPriorityOf({ connection }: Request): ReadPriority | null {
    return isStandbyNode(this.#context.registry.appliedImage, connection.identity!.nodeId) ? 'backlog' : null
  }

  /**
   * Whether a new high watermark may wait for the next response. If this leader fails meanwhile, the follower is left with the old value,
   * which does harm in two cases:
   * - The rest of the ISR is too small to commit. The next leader could then not raise the old high watermark, and would hide acknowledged
   *   records from consumers.
   * - The follower is outside the ISR. A forced recovery elects an observer only for the records that the observer knows to be committed.
   */
  canDelayHighWatermark({ role, replicaId }: FollowerPosition): boolean {
    return role?.stateMachine.canCommitAfterFailover === true && role.stateMachine.isr.isr.includes(replicaId)
  }

  sendHighWatermarks(
    { connection }: Request,
    updates: readonly HighWatermarkUpdate<FollowerPosition>[],
  ): void {
    if (!connection.isOpen) return
    const partitions = updates.map(({ position: { topicId, partition, request }, highWatermark }) => ({
      topicId,
      partition,
      leaderEpoch: request.currentLeaderEpoch,
      highWatermark,
    }))
    connection.notify(highWatermarkNotification, { partitions })
  }
}

/**
 * A fetch that lists no changed partition waits only until the next tick of the periodic checks, so that an idle broker wakes up once
 * for both. Other fetches keep their full wait, because a shorter one would add empty responses.
 */
function waitMsFor({ partitions, maxWaitMs }: RequestOf<typeof replicaFetch>, nowMs: number): number {
  return partitions.length > 0 || maxWaitMs === 0
    ? maxWaitMs
    : Math.min(maxWaitMs, untilNextTickMs(nowMs, maxWaitMs))
}

function readResult(position: FollowerPosition, role: LeaderRole, read: ReadResult): PartitionData {
  // Respond at once if the follower must advance its log start offset, because DeleteRecords waits for that.
  const mustDelete = position.request.logStartOffset < read.bounds.logStartOffset
  const { compactedBelow, removedBelow } = role.log.compaction
  let data = dataResult(read, compactedBelow, mustDelete || position.isFirstFetchInEpoch)
  // A follower that is in sync got the arrival marks below its fetch offset with their records.
  const lastMark = role.log.arrivals.marks.at(-1)
  if (lastMark !== undefined && (position.isFirstFetchInEpoch || lastMark.offset >= position.fetchOffset))
    data = { ...data, needsArrivals: true }
  // Retention also adds marks to an idle log. They are sent at once, or each new leader would count the age of its records anew.
  if (hasUnsentArrivals(role, position.replicaId)) data = { ...data, needsArrivals: true, hasNews: true }
  // Compaction may have removed tombstones and transaction markers below `removedBelow`. A follower that fetches from there is told so,
  // because it must copy the log again if it still has records that needed them.
  return position.fetchOffset < removedBelow ? { ...data, removedBelow } : data
}

function hasUnsentArrivals({ log, sentArrivals }: LeaderRole, replicaId: NodeId): boolean {
  const { marks } = log.arrivals
  return marks.length > 0 && sentArrivals.get(replicaId) !== marks
}

function whenRead(
  position: FollowerPosition,
  role: LeaderRole,
  read: Promise<ReadResult>,
): Promise<PartitionData> {
  return read.then(
    // Take the log's offsets after the read, because retention or compaction may have removed records during it.
    ({ batches }) => readResult(position, role, { batches, bounds: role.bounds }),
    (thrown: unknown) =>
      !role.hasEnded && isOnlyInStore(role, position.fetchOffset)
        ? movedResult(role)
        : readErrorResult(role, thrown),
  )
}

/** A leader may have to load its oldest leader epochs from the object store. Until then it cannot check a log that ends in one. */
function requireComparableEpoch({ log }: LeaderRole, lastFetchedEpoch: LeaderEpoch): void {
  if (lacksRemoteEpochs(log) && lastFetchedEpoch >= 0 && lastFetchedEpoch < log.epochs.entries[0]!.epoch)
    throw new VltavaError(
      'OFFSET_NOT_AVAILABLE',
      'The leader has yet to load its epochs from the object store.',
    )
}

function isOnlyInStore({ log }: LeaderRole, offset: Offset): boolean {
  return log.remoteRange !== null && offset >= log.logStartOffset && offset < log.firstReadableOffset
}

/**
 * Whether a follower of a tiered partition must now empty its log and copy it again. That closes a gap: the follower's log starts after the
 * end of the objects in the store, so it lacks the records in between. It waits while the follower is in the ISR, or the ISR is below its
 * minimum, because an election might then need the follower's log.
 */
function isRefillDue({ request, replicaId }: FollowerPosition, { log, stateMachine }: LeaderRole): boolean {
  const { isr, isBelowMinIsr } = stateMachine
  return mustRefill(
    { logStartOffset: request.logStartOffset, isInMaximalIsr: isr.maximalIsr.includes(replicaId) },
    { objectsEndOffset: log.remoteRange?.endOffset ?? null, hasGap: log.hasGap, isBelowMinIsr },
  )
}

/** Tells the follower to empty its log and start again where an object ends, at or after `fromOffset`. It does not copy the objects. */
function movedResult(
  { bounds, log }: LeaderRole,
  fromOffset: Offset = log.firstReadableOffset,
): PartitionData {
  const error = toPartitionError(new VltavaError('OFFSET_MOVED_TO_TIERED_STORAGE'))
  return errorResult({ error }, { ...bounds, logStartOffset: fromOffset })
}

/** An error result that includes the leader's log start offset, which the follower needs after OFFSET_OUT_OF_RANGE. */
function readErrorResult({ bounds, log }: LeaderRole, thrown: unknown): PartitionData {
  return errorResult({ error: toPartitionError(thrown) }, bounds, log.compaction.compactedBelow)
}
