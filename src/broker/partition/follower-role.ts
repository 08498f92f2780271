// Keeps a follower's log a copy of its leader's, for one leader epoch. ReplicaFetcher asks what to fetch (`buildFetchState`), and gives the
// role each response (`LogOperations`). The role lets its state machine (PartitionFollower) decide what the response means. Usually it then
// appends the batches, and the next fetch reports the new log end to the leader. After a failure it backs off. Every change that removes
// records is left to FollowerLogChanges.
//
// A *standby* is a node that copies every partition for disaster recovery, and its *point* is the last consistent state on its disk. A
// *forced recovery* rebuilds a cluster that has lost its controller quorum, and may give up committed records.

import { AssertionError } from '../../base/assert.ts'
import type { ArrivalMark } from '../../core/log/retention.ts'
import { discardableBelowEpoch } from '../../core/metadata/accepted-loss.ts'
import { isBeingAdded } from '../../core/metadata/reassignment.ts'
import { recoveryToFollow } from '../../core/replication/deletion-limits.ts'
import {
  type BatchComparison,
  type FetchRequest,
  type FetchResponse,
  type FollowerAction,
  PartitionFollower,
} from '../../core/replication/partition-follower.ts'
import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import { type replicaFetch, replicaRead } from '../../formats/protocol/peer/replication.ts'
import { baseOffsetOf, crcOf, HEADER_BYTES, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { validateBatches } from '../../formats/record/batch-validation.ts'
import { clipLeadingEmptyBatch } from '../../formats/record/special-batches.ts'
import type { LeaderCompaction } from '../../io/storage/partition-log/log-compaction.ts'
import type { LocalStart } from '../../io/storage/partition-log/log-truncation.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { errorNameForCode, toVltavaError } from '../../model/errors.ts'
import type {
  LeaderEpoch,
  NodeId,
  Offset,
  PartitionIndex,
  PartitionKey,
  TopicId,
  TopicPartition,
} from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { Peers } from '../cluster/peers.ts'
import { type WriteListener, WriteWatcher } from './delayed-requests.ts'
import { FollowerLogChanges } from './follower-log-changes.ts'
import { ReadableFollower } from './replica-read.ts'
import type { PartitionTargetState, RoleContext, RoleHost } from './role-context.ts'

/**
 * The backoff after a failed fetch or append. The usual cause is metadata that arrives a few milliseconds later. It doubles with
 * each consecutive failure, because a leader that is creating thousands of logs rejects fetches for seconds.
 */
const INITIAL_BACKOFF_MS = 5
const BACKOFF_MAX_MS = 400
/** The fetch backoff while the disk is full. It is long because the follower would have to discard whatever it fetches. */
const DISK_FULL_RETRY_MS = 1_000

export interface LeaderBatches extends LeaderCompaction {
  readonly bytes: Uint8Array
}

export class FollowerRole implements TopicPartition, WriteListener {
  readonly kind = 'follower'
  readonly stateMachine: PartitionFollower
  readonly log: PartitionLog
  /** Serves the consumers that read from this follower. */
  readonly replica: ReadableFollower
  readonly logChanges: FollowerLogChanges
  readonly #context: RoleContext
  readonly #host: RoleHost
  /** The latest log operation, such as an append. Appends to many logs may share it. */
  #logOperation: Promise<void> | null = null
  /** The log end offset after the append in flight; null without one. */
  #pendingAppendEndOffset: Offset | null = null
  #backoffUntilMs: number | null = null
  #failureCount = 0

  /** The target's image must name a leader. */
  constructor(context: RoleContext, host: RoleHost, highWatermark: Offset, target: PartitionTargetState) {
    this.#context = context
    this.#host = host
    this.log = host.log
    this.stateMachine = createStateMachine(context, host.log, highWatermark, target)
    this.replica = new ReadableFollower(context, host, this.stateMachine, target)
    this.logChanges = new FollowerLogChanges(context, host, this.replica, target.limits)
  }

  get topicId(): TopicId {
    return this.log.topicId
  }

  get partition(): PartitionIndex {
    return this.log.partition
  }

  get leaderId(): NodeId {
    return this.stateMachine.leaderId
  }

  get leaderEpoch(): LeaderEpoch {
    return this.stateMachine.leaderEpoch
  }

  get highWatermark(): Offset {
    return this.logChanges.frozenHighWatermark ?? this.stateMachine.highWatermark
  }

  get remainingBackoffMs(): number {
    if (this.#backoffUntilMs === null) return 0
    const remainingMs = this.#backoffUntilMs - this.#context.environment.clock.monotonicMs()
    if (remainingMs <= 0) this.#backoffUntilMs = null
    return Math.max(0, remainingMs)
  }

  /** Ends the role. Resolves when the log operation in flight has finished, so that the next role starts after it. */
  async end(): Promise<void> {
    this.replica.end()
    await this.#logOperation
  }

  nextFetch(): FetchRequest | null {
    return this.replica.hasEnded || this.remainingBackoffMs > 0 ? null : this.stateMachine.nextFetch()
  }

  /**
   * Applies a fetch response to the log. A returned promise resolves when the partition can fetch again.
   * @param writes pass the same for all partitions of a response: those that share a write then return the same promise
   */
  handleResponse(
    request: FetchRequest,
    response: FetchResponse<LeaderBatches>,
    writes = new WriteWatcher(),
  ): Promise<void> | null {
    const { stateMachine, logChanges, replica } = this
    if (replica.hasEnded) return null
    const highWatermarkBefore = stateMachine.highWatermark
    if (response.kind === 'records' && !stateMachine.matchesLeader)
      logChanges.onCompared(response.logStartOffset) // By sending records, the leader confirms that this log matches its own.
    // Set if the leader has the fetch offset only in the object store, so that this log must start again where an object ends.
    const localStart = logChanges.localStartFor(response)
    // `checkRemovals` turns the response into `outdated` if the leader has compacted away tombstones or markers that this log still needs.
    const action = stateMachine.onFetchResponse(
      request,
      localStart === null
        ? logChanges.checkRemovals(response)
        : { kind: 'tiered', borderOffset: localStart.offset },
    )
    if (action.kind === 'idle') {
      this.#failureCount = 0
      replica.markReplicationProgress()
    }
    // If this log must delete records to follow the leader's log start, this sets `frozenHighWatermark` to the earlier value, because the
    // leader cannot check those records for divergence. `advanceLogStartAfter` deletes them after the action, and then ends the freeze.
    logChanges.checkLogStart(highWatermarkBefore)
    // The usual case: one append, whose end `logEndMoved` or `onWriteFailed` hears of. All other actions take the general path below.
    if (action.kind === 'append' && this.#isPlainAppend(action.batches)) {
      const written = this.#appendToLog(action.batches)
      replica.wakeConsumersIfChanged()
      if (written === null) return null
      this.#logOperation = writes.watch(written, this)
      return this.#logOperation
    }
    const done = logChanges.advanceLogStartAfter(this.#applyFollowerAction(action, localStart))
    replica.wakeConsumersIfChanged()
    if (done === null) return null
    this.#logOperation = done.finally(replica.wakeConsumersIfChanged.bind(replica))
    return this.#logOperation
  }

  /** Handles an append that was rejected, or whose write failed. The batches are fetched again after a backoff. */
  onWriteFailed(thrown: unknown): void {
    if (thrown instanceof AssertionError) throw thrown
    const { code, message } = toVltavaError(thrown)
    this.#pendingAppendEndOffset = null
    this.stateMachine.appendRejected()
    this.#backOff(code, message)
  }

  /** Called when the log is written up to `endOffset`. Tells the state machine if that completes the append in flight. */
  logEndMoved(endOffset: Offset): void {
    if (this.#pendingAppendEndOffset === null || endOffset < this.#pendingAppendEndOffset) return
    this.#pendingAppendEndOffset = null
    this.#failureCount = 0
    this.stateMachine.appended(endOffset)
    // The result is not needed, because the next fetch reports the flushed offset.
    this.flushed(this.log.flushedOffset)
    this.replica.markReplicationProgress()
    this.replica.wakeConsumersIfChanged()
  }

  /** Called after an fsync. Returns the offset to report to the leader, or null if it must not be reported yet. */
  flushed(flushedOffset: Offset): Offset | null {
    return this.stateMachine.flushed(Math.min(flushedOffset, this.stateMachine.logEndOffset))
  }

  /** Arrival marks tell retention when the records reached the leader. */
  onLeaderArrivals(marks: readonly ArrivalMark[]): void {
    if (!this.replica.hasEnded) this.log.arrivals.copyFromLeader(marks)
  }

  onLeaderHighWatermark(update: { readonly leaderEpoch: LeaderEpoch; readonly highWatermark: Offset }): void {
    if (this.replica.hasEnded) return
    this.stateMachine.onHighWatermark(update)
    this.replica.wakeConsumersIfChanged()
  }

  /** False while consumer fetches are parked on this follower: `tick` must then reject them if the leader stops responding. */
  get isIdle(): boolean {
    return this.#host.highWatermarkWaiters.isEmpty
  }

  tick(): void {
    if (!this.isIdle) this.replica.onConsumerRead()
    this.replica.wakeConsumersIfChanged()
  }

  /** Whether the batches start at the log end, and the log needs no other change before or after their append. */
  #isPlainAppend(batches: readonly LeaderBatches[]): boolean {
    if (batches.length !== 1 || this.logChanges.frozenHighWatermark !== null) return false
    const { bytes } = batches[0]!
    const { log } = this
    return (
      !log.compaction.mustRecordLeaderCompaction(batches[0]!) &&
      bytes.length >= HEADER_BYTES &&
      baseOffsetOf(bytes, 0) === log.logEndOffset
    )
  }

  #applyFollowerAction(
    action: FollowerAction<LeaderBatches>,
    localStart: LocalStart | null,
  ): Promise<void> | null {
    switch (action.kind) {
      case 'append':
        return this.#append(action.batches)
      case 'truncate':
        return this.logChanges.truncate(action)
      case 'restart-at':
        return localStart === null
          ? this.logChanges.restartAt(action.offset)
          : this.logChanges.restartAfterObjects(localStart)
      case 'compare': // The log is from before a forced recovery, so its last batch must be checked against the leader's.
        return compareLastBatch(this.#context.peers, this.leaderId, this.log).then(async (result) => {
          if (!this.replica.hasEnded)
            await this.#applyFollowerAction(this.stateMachine.compared(result), null)
        })
      case 'conflict': {
        const { leaderId, leaderEpoch, highWatermark } = this.stateMachine
        const refusal = { leaderId, leaderEpoch, offset: action.offset, highWatermark }
        this.#context.conflicts.onTruncationRefused(this.#host.key, refusal)
        this.#backOff('OFFSET_OUT_OF_RANGE', `leader ${leaderId} lacks committed records`)
        return null
      }
      case 'retry-later':
        this.#backOff(action.code, action.reason)
        return null
      case 'idle':
      case 'ignore':
        return null
    }
  }

  #append(received: readonly LeaderBatches[]): Promise<void> | null {
    const batches = this.#alignToLogEnd(received)
    const append = (): Promise<void> | null =>
      this.#recordLeaderCompaction(batches) ?? this.#appendNow(batches)
    const baseOffset = this.#baseOffsetBelowLogStart(batches)
    return baseOffset === null ? append() : this.logChanges.restartAtBatch(baseOffset, append)
  }

  /** Clips a leading empty batch (left by the leader's compaction) that starts before this log's end offset. */
  #alignToLogEnd(batches: readonly LeaderBatches[]): readonly LeaderBatches[] {
    const [first, ...rest] = batches
    if (first === undefined) return batches
    const parts = clipLeadingEmptyBatch(first.bytes, this.log.logEndOffset, this.#context.environment.cpu)
    return parts.length === 1 && parts[0] === first.bytes
      ? batches
      : [...parts.map((bytes) => ({ ...first, bytes })), ...rest]
  }

  /** Stores the leader's compaction state, which permits gaps in the offsets, and then appends. Does nothing if that state is not new. */
  #recordLeaderCompaction(batches: readonly LeaderBatches[]): Promise<void> | null {
    const { compaction } = this.log
    // All batches come from one response, so the first has the compaction state of all.
    if (!compaction.mustRecordLeaderCompaction(batches[0]!)) return null
    return compaction.recordLeaderCompaction(batches[0]!).then(
      async () => {
        if (this.replica.hasEnded) this.stateMachine.appendRejected()
        else await this.#appendNow(batches)
      },
      (error: unknown) => this.onWriteFailed(error),
    )
  }

  /**
   * The leader's log may start inside a batch. A follower that starts there receives the whole batch, whose base offset is below
   * its log start offset. Returns that base offset, or null in any other case.
   */
  #baseOffsetBelowLogStart(batches: readonly LeaderBatches[]): Offset | null {
    const { log } = this
    const first = batches[0]?.bytes
    if (first === undefined || first.length < HEADER_BYTES || log.localLogStartOffset !== log.logEndOffset)
      return null
    const baseOffset = baseOffsetOf(first, 0)
    return baseOffset < log.logEndOffset && nextOffsetOf(first, 0) > log.logEndOffset ? baseOffset : null
  }

  #appendNow(batches: readonly LeaderBatches[]): Promise<void> | null {
    return this.#appendToLog(batches)?.catch((error: unknown) => this.onWriteFailed(error)) ?? null
  }

  /** Returns the promise of the write, whose failure the caller must handle; null if the batches were rejected. */
  #appendToLog(batches: readonly LeaderBatches[]): Promise<void> | null {
    const { log } = this
    try {
      // Validate all batches before appending any: after a partial append, PartitionFollower would have a stale log end offset.
      for (const { bytes } of batches) {
        validateBatches(bytes, {
          cpu: this.#context.environment.cpu,
          maxBytes: BATCH_ABSOLUTE_MAX_BYTES,
          origin: 'log',
          checkRecords: false,
        })
      }
      let last: Promise<void> | null = null
      for (const { bytes } of batches) {
        const appended = log.appendAsFollower(bytes)
        this.#pendingAppendEndOffset = appended.endOffset
        last = appended.written
      }
      return last
    } catch (thrown) {
      this.onWriteFailed(thrown)
      return null
    }
  }

  #backOff(code: string, reason: string): void {
    this.replica.markReplicationFailing()
    const { topicId, partition } = this
    const retryMs = Math.min(BACKOFF_MAX_MS, INITIAL_BACKOFF_MS * 2 ** this.#failureCount++)
    const backoffMs = code === 'DISK_FULL' ? DISK_FULL_RETRY_MS : retryMs
    this.#backoffUntilMs = this.#context.environment.clock.monotonicMs() + backoffMs
    this.#context.environment.log.debug('replica-fetch-refused', { topicId, partition, code, reason })
  }
}

/**
 * These leader epochs govern the truncation of a follower's log:
 * - `lossEpoch` is the epoch that an unclean election or a forced recovery began. The follower may discard committed records of lower
 *   epochs. It is -1 without such a decision, and once the replica has rejoined the ISR.
 * - `recoveryEpoch` is the first epoch after the last forced recovery. The state machine gets it only while the log may still have records
 *   that the recovery gave up: until the replica has rejoined the ISR, or until a standby has a point.
 * - `suspectElectionEpoch` is the last epoch whose leader may have had an old copy of its disk. If the leader lacks records from before
 *   that epoch, they may have been committed, so the follower saves them to a file before it truncates them.
 * - `savesCommittedFromEpoch` is set for a standby, and for a replica that is being added. Such a follower saves committed records of this
 *   or a later epoch to a file before it discards them.
 */
function createStateMachine(
  { nodeId, pointGuard }: RoleContext,
  log: PartitionLog,
  highWatermark: Offset,
  { image, brokers, recoveryEpoch = 0 }: PartitionTargetState,
): PartitionFollower {
  const lossEpoch = discardableBelowEpoch(image, nodeId)
  const hasPoint = pointGuard.pointAtMs !== null
  return new PartitionFollower({
    leaderId: image.leader!,
    leaderEpoch: image.leaderEpoch,
    discardableBelowEpoch: lossEpoch,
    recoveryEpoch: recoveryToFollow(recoveryEpoch, { discardableBelowEpoch: lossEpoch, hasPoint }),
    suspectElectionEpoch: image.suspectElectionEpoch,
    // A standby that is promoted to a replica counts as being added until it joins the ISR.
    savesCommittedFromEpoch:
      brokers.get(nodeId)?.isStandby || isBeingAdded(image, nodeId) ? recoveryEpoch : undefined,
    logStartOffset: log.localLogStartOffset,
    logEndOffset: log.logEndOffset,
    flushedOffset: log.flushedOffset,
    highWatermark,
    epochs: log.epochs,
  })
}

export type PartitionResponse = ResponseOf<typeof replicaFetch>['partitions'][number]

/** A follower's fetch position in one partition. The fetch session remembers it, so requests list only the changed ones. */
export interface FetchState {
  readonly role: FollowerRole
  readonly request: FetchRequest
  readonly body: RequestOf<typeof replicaFetch>['partitions'][number]
}

/**
 * Returns null while the partition cannot fetch: it is truncating, appending or backing off. `damaged` in the result keeps the follower out
 * of the ISR. It is set if the log is partly corrupt, lacks records between the object store and its first segment, or must still be
 * compared with the leader's after a forced recovery.
 */
export function buildFetchState(role: FollowerRole, maxBytes: number): FetchState | null {
  const request = role.nextFetch()
  if (request === null) return null
  const { topicId, partition, log } = role
  // This is the start of the local log, because DeleteRecords waits for the deletion on this disk. The start of the objects in the
  // store needs no report, because it is committed in the metadata.
  const logStartOffset = role.logChanges.reportedLogStartOffset
  const damaged =
    log.health.corruptRanges.length > 0 || role.logChanges.hasGap || role.stateMachine.awaitsComparison
  const { fetchOffset, flushedOffset, lastFetchedEpoch, currentLeaderEpoch } = request
  const body = {
    topicId,
    partition,
    currentLeaderEpoch,
    fetchOffset,
    flushedOffset,
    lastFetchedEpoch,
    maxBytes,
    logStartOffset,
    damaged,
  }
  return { role, request, body }
}

export function isSameFetchState(a: FetchState, b: FetchState): boolean {
  return (
    a.role === b.role &&
    a.body.fetchOffset === b.body.fetchOffset &&
    a.body.flushedOffset === b.body.flushedOffset &&
    a.body.lastFetchedEpoch === b.body.lastFetchedEpoch &&
    a.body.currentLeaderEpoch === b.body.currentLeaderEpoch &&
    a.body.logStartOffset === b.body.logStartOffset &&
    a.body.damaged === b.body.damaged
  )
}

/**
 * Turns a partition's entry of a response into the event that the state machine takes. The kind `outdated` tells the follower to empty its
 * log, and to copy it again from the leader's log start offset.
 */
export function toFetchResponse(
  response: PartitionResponse,
  batches: Uint8Array,
): FetchResponse<LeaderBatches> {
  const { error, diverging, highWatermark, logStartOffset, compactedBelow, removedBelow } = response
  if (error !== null) {
    const code = errorNameForCode(error.code)
    if (code === 'REPLICA_INCOMPLETE') return { kind: 'outdated', logStartOffset }
    const hasStart = code === 'OFFSET_OUT_OF_RANGE' || code === 'OFFSET_MOVED_TO_TIERED_STORAGE'
    return { kind: 'error', code, logStartOffset: hasStart ? logStartOffset : null }
  }
  if (diverging !== null) return { kind: 'diverging', ...diverging, logStartOffset }
  const received = batches.length === 0 ? [] : [{ bytes: batches, compactedBelow, removedBelow }]
  return { kind: 'records', batches: received, highWatermark, logStartOffset }
}

/** A log operation, such as a write, and the partitions that wait for it. */
export interface LogOperation {
  readonly done: Promise<void>
  readonly partitions: {
    readonly key: PartitionKey
    readonly role: FollowerRole
    /** The role's count of truncated records before the operation. The fetcher adds the increase to the metrics. */
    readonly truncatedBefore: number
  }[]
}

/**
 * Applies the responses of several partitions together, so that their appends can share a write. It collects the writes and truncations
 * that they start, so that ReplicaFetcher knows when each partition can fetch again.
 */
export class LogOperations {
  readonly started: LogOperation[] = []
  readonly #writes = new WriteWatcher()

  /** Returns whether the partition must wait for an operation. */
  apply(key: PartitionKey, { role, request }: FetchState, response: FetchResponse<LeaderBatches>): boolean {
    const truncatedBefore = role.logChanges.truncatedRecords
    const done = role.handleResponse(request, response, this.#writes)
    if (done === null) return false
    if (this.started.at(-1)?.done !== done) this.started.push({ done, partitions: [] })
    this.started.at(-1)!.partitions.push({ key, role, truncatedBefore })
    return true
  }
}

const COMPARISON_TIMEOUT_MS = 5_000

/**
 * Compares a follower's last batch with the leader's batch at that offset. Equal leader epochs usually prove that two logs are equal. But a
 * node whose disk was restored from an old copy can use an epoch twice, for different records. Normally the nodes of two such histories
 * notice that their metadata differs, and do not replicate from each other. A forced recovery gives them the same metadata again. So a log
 * from before a forced recovery is compared before it may join the ISR.
 *
 * The comparison is by checksums, which cover the producer and the timestamps too, so two histories do not match by chance.
 * @returns `incomparable` if this log's batch is corrupt, if either disk lacks the batch, or if compaction may have changed the log;
 * `failed` after any other error
 */
async function compareLastBatch(peers: Peers, leaderId: NodeId, log: PartitionLog): Promise<BatchComparison> {
  const { topicId, partition, logEndOffset: endOffset } = log
  const range = { offset: endOffset - 1, endOffset, maxBytes: 1 }
  if (log.health.corruptRangeAt(range.offset) !== undefined) return 'incomparable'
  // In a compacted log that has had transactions, an equal last batch proves too little. Compaction may have treated a transaction as
  // committed, and a power loss may then have removed its marker. This log would keep records that the forced recovery has aborted.
  if (log.compaction.compactedBelow > 0 && log.producers.transactionsFlag.isSet) return 'incomparable'
  try {
    const request = { topicId, partition, ...range }
    const { body, payload } = await peers.toBroker(leaderId, replicaRead, request, {
      timeoutMs: COMPARISON_TIMEOUT_MS,
    })
    if (body.error !== null) throw fromWireError(body.error)
    const [own] = await log.read({ ...range, atLeastOneBatch: true })
    if (own === undefined || payload.length < HEADER_BYTES) return 'incomparable'
    const baseOffset = baseOffsetOf(own, 0)
    if (baseOffset === baseOffsetOf(payload, 0) && crcOf(own, 0) === crcOf(payload, 0)) return 'same'
    return baseOffset < Math.max(body.compactedBelow, log.compaction.compactedBelow)
      ? 'incomparable'
      : 'different'
  } catch (thrown) {
    if (thrown instanceof AssertionError) throw thrown
    const { code } = toVltavaError(thrown)
    return code === 'OFFSET_OUT_OF_RANGE' || code === 'OFFSET_MOVED_TO_TIERED_STORAGE'
      ? 'incomparable'
      : 'failed'
  }
}
