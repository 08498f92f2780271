// Serves DeleteRecords at a partition's leader. It checks that the records are committed and in no open transaction, and for a tiered
// partition commits the new log start offset to the metadata. It then deletes the records from its own log, and waits for the followers in
// the ISR to do the same. A marker is the batch that ends a transaction in a partition.
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { deleteRecords } from '../../formats/protocol/log-admin.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { ParkedFetches, PendingDeletion } from '../partition/delayed-requests.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext, PartitionRegistry } from '../partition/partition-registry.ts'
import { describeBounds } from '../partition/replica-read.ts'

type Request = RequestOf<typeof deleteRecords>
type PartitionRequest = Request['partitions'][number]
type Response = ResponseOf<typeof deleteRecords>
type PartitionResponse = Response['partitions'][number]

/**
 * How long a deletion waits for open transactions to end. Kafka's EndTxn responds before the markers are written, so a deletion right after
 * a commit still finds the transaction open.
 */
const MARKER_WAIT_MAX_MS = 2_000

/** What the broker's features add to a deletion. */
interface DeletionFeatures {
  /** Commits the log start offset of a tiered partition to the metadata. Returns null for a log that is only local. */
  readonly commitLogStart?: (partition: Partition, offset: Offset) => Promise<void> | null
  /**
   * For a partition with a key index: waits until the keys that were erased below the offset no longer need the tombstones that record
   * this, or throws.
   */
  readonly beforeDeletion?: (partition: Partition, offset: Offset, timeoutMs: number) => Promise<void>
}

/** Deletes the records below an offset, and responds once all ISR members have durably deleted them. */
export class DeleteRecordsHandler {
  readonly #clock: Clock
  readonly #registry: PartitionRegistry
  readonly #features: DeletionFeatures

  constructor({ environment, registry }: HostingContext, features: DeletionFeatures = {}) {
    this.#clock = environment.clock
    this.#registry = registry
    this.#features = features
  }

  async handle(request: Request): Promise<Response> {
    const deadlineMs = this.#clock.monotonicMs() + request.timeoutMs
    const deletions = request.partitions.map((partition) => this.#delete(partition, deadlineMs))
    return { partitions: await Promise.all(deletions) }
  }

  async #delete(request: PartitionRequest, deadlineMs: number): Promise<PartitionResponse> {
    try {
      const partition = this.#registry.require(partitionKey(request.topicId, request.partition))
      const commitWithoutRole = this.#giveUpObjects(partition, request.beforeOffset)
      if (commitWithoutRole !== null) {
        await this.#whenCommitted(commitWithoutRole, deadlineMs)
        return {
          error: null,
          logStartOffset: Math.max(request.beforeOffset!, partition.remote!.remoteLog.range.startOffset),
        }
      }
      const role = partition.requireLeader()
      role.checkEpoch(request.currentLeaderEpoch)
      const { log } = role
      if (log.settings.cleanupCompacts && !log.settings.cleanupDeletes)
        throw new VltavaError(
          'POLICY_VIOLATION',
          'The topic is compacted only (cleanup.policy=compact), so its records cannot be deleted by offset; write ' +
            'tombstones instead, or create the topic with cleanup.policy=compact,delete.',
        )
      await this.#waitForMarkers(role, partition.highWatermarkWaiters, request.beforeOffset, deadlineMs)
      if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER', undefined, { definite: true })
      const offset = deletionOffset(role, request.beforeOffset)
      if (partition.keyIndex !== null) {
        await this.#features.beforeDeletion?.(partition, offset, deadlineMs - this.#clock.monotonicMs())
        if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER', undefined, { definite: true })
      }
      const commit = this.#features.commitLogStart?.(partition, offset) ?? null
      if (commit !== null) await this.#whenCommitted(commit, deadlineMs)
      // There must be no await between the leader check and this call.
      if (!role.hasEnded) await log.deleteRecordsBefore(offset)
      if (role.hasEnded)
        throw new VltavaError(
          'NOT_LEADER_OR_FOLLOWER',
          'The leadership ended during the deletion; try again.',
        )
      await this.#whenDeleted(role, offset, deadlineMs)
      return { error: null, logStartOffset: log.logStartOffset }
    } catch (thrown) {
      return { error: toPartitionError(thrown), logStartOffset: 0 }
    }
  }

  /**
   * Deletes tiered records although this broker has no leader role. Lost objects can keep an elected leader from taking its role, and
   * deleting their records is the way out. That is safe because those records are committed and stable, and every leader starts at the log
   * start offset in the metadata. Returns null in any other case.
   */
  #giveUpObjects(partition: Partition, beforeOffset: Offset | null): Promise<void> | null {
    const { remoteRange, settings } = partition.log
    if (
      partition.leader !== null ||
      remoteRange === null ||
      (settings.cleanupCompacts && !settings.cleanupDeletes)
    )
      return null
    if (beforeOffset === null || beforeOffset > remoteRange.endOffset) return null
    return this.#features.commitLogStart?.(partition, beforeOffset) ?? null
  }

  /** Waits briefly for the transactions below the offset to end. It never fails; `deletionOffset` checks the result. */
  async #waitForMarkers(
    role: LeaderRole,
    waiters: ParkedFetches,
    beforeOffset: Offset | null,
    deadlineMs: number,
  ): Promise<void> {
    if (beforeOffset === null || beforeOffset > role.highWatermark) return
    const clock = this.#clock
    const untilMs = Math.min(deadlineMs, clock.monotonicMs() + MARKER_WAIT_MAX_MS)
    const sleeper = new InterruptibleSleep(clock)
    while (!role.hasEnded && role.deletableBelow < beforeOffset && clock.monotonicMs() < untilMs) {
      waiters.add(sleeper)
      await sleeper.sleep(Math.ceil(untilMs - clock.monotonicMs()))
      waiters.remove(sleeper)
    }
  }

  #whenCommitted(commit: Promise<void>, deadlineMs: number): Promise<void> {
    const clock = this.#clock
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(Math.max(0, deadlineMs - clock.monotonicMs()), () => {
        const detail =
          'The deletion is waiting for the object store or the controller, and may still take effect.'
        reject(new VltavaError('REQUEST_TIMED_OUT', detail))
      })
      commit.finally(() => timer.cancel()).then(resolve, (error: unknown) => reject(toDeletionError(error)))
    })
  }

  /** Resolves once the in-sync followers have deleted the records too. */
  #whenDeleted(role: LeaderRole, offset: Offset, deadlineMs: number): Promise<void> {
    const clock = this.#clock
    return new Promise((resolve, reject) => {
      const deletion: PendingDeletion = {
        offset,
        settle(error) {
          timer.cancel()
          if (error === null) resolve()
          else reject(error)
        },
      }
      const timer = clock.setTimer(Math.max(0, deadlineMs - clock.monotonicMs()), () => {
        role.pendingDeletions.remove(deletion)
        const missing = role.pendingDeletions.replicasStartingBelow(offset, role.inSyncFollowers).join(', ')
        const detail = role.stateMachine.isBelowMinIsr
          ? `Deleted by the leader, but too few replicas are in sync to be sure that the records do not come back (${role.describeIsr()}).`
          : `Deleted by the leader, but not yet by the in-sync replicas ${missing}; they will follow.`
        reject(new VltavaError('REQUEST_TIMED_OUT', detail))
      })
      role.pendingDeletions.add(deletion)
      role.pendingDeletions.release(() => role.inSyncFollowers)
    })
  }
}

/** Clients expect neither the errors of the object store nor those of the controller from a partition. */
function toDeletionError(error: unknown): unknown {
  if (!(error instanceof VltavaError)) return error
  switch (error.code) {
    case 'REMOTE_STORAGE_UNAVAILABLE':
    case 'REMOTE_OBJECT_DAMAGED':
      return new VltavaError('STORAGE_ERROR', error.message)
    case 'FENCED_LEADER_EPOCH':
      return new VltavaError('NOT_LEADER_OR_FOLLOWER', error.message)
    case 'NOT_CONTROLLER':
    case 'CONNECTION_FAILED':
    case 'CONNECTION_LOST':
      return new VltavaError(
        'REQUEST_TIMED_OUT',
        `The controller did not confirm the deletion: ${error.message}`,
      )
    default:
      return error
  }
}

/**
 * Returns the offset below which to delete records. A null `beforeOffset` asks for as many as possible. Throws unless those records are
 * known to be committed and stable.
 */
function deletionOffset(role: LeaderRole, beforeOffset: Offset | null): Offset {
  const { bounds, stateMachine } = role
  const { lastStableOffset, highWatermark, logEndOffset } = bounds
  const isCommitted =
    beforeOffset === null ? stateMachine.isHighWatermarkCurrent : beforeOffset <= highWatermark
  if (isCommitted) {
    const { deletableBelow } = role
    if (beforeOffset === null || beforeOffset <= deletableBelow) return beforeOffset ?? deletableBelow
    throw new VltavaError(
      'OFFSET_NOT_AVAILABLE',
      `Records below offset ${beforeOffset} cannot be deleted yet: a transaction may be open from offset ${lastStableOffset} on. ` +
        `Name an offset up to ${deletableBelow}, or try again when it has ended (see "vltava transaction list").`,
    )
  }
  const range = describeBounds(bounds)
  if (beforeOffset === null || (!stateMachine.isHighWatermarkCurrent && beforeOffset <= logEndOffset)) {
    const detail = `The new leader does not know yet what is committed (${range}); try again.`
    throw new VltavaError('OFFSET_NOT_AVAILABLE', detail)
  }
  throw new VltavaError(
    'OFFSET_OUT_OF_RANGE',
    `Records below offset ${beforeOffset} cannot be deleted: ${range}. Name an offset up to ${highWatermark}.`,
  )
}
