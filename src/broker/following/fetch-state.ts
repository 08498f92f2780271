// Translates between a FollowerRole and the wire: it builds the role's entry in a fetch request, and turns the entry of a response into
// the event that the role's state machine takes.
import type { FetchRequest, FetchResponse } from '../../core/replication/partition-follower.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { replicaFetch } from '../../formats/protocol/replica-fetch.ts'
import { errorNameForCode } from '../../model/error-codes.ts'
import type { FollowerRole, LeaderBatches } from '../partition/follower-role.ts'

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

/** The kind `outdated` tells the follower to empty its log, and to copy it again from the leader's log start offset. */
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
