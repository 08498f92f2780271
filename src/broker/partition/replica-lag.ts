// Computes how far each replica of a partition is behind its leader, in records, time and bytes.
import type { ReplicaDescription } from '../../core/replication/partition-leader.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { describeReplicas } from '../../formats/protocol/describe-replicas.ts'
import { SegmentRemovedError } from '../../io/storage/files/file-pool.ts'
import type { Offset } from '../../model/ids.ts'
import type { LeaderRole } from './leader-role.ts'

export type ReplicaLag = ResponseOf<typeof describeReplicas>['partitions'][number]['replicas'][number]

/** How many times to try computing the lag in bytes. An attempt fails if a segment is deleted meanwhile. */
const LAG_BYTES_ATTEMPTS_MAX = 3

/** The lag of all replicas, leader first, without `lagBytes`, which needs file access. */
export function replicaLagsWithoutBytes(role: LeaderRole): readonly Omit<ReplicaLag, 'lagBytes'>[] {
  return role.stateMachine.describeReplicas().map((replica) => offsetLag(role, replica))
}

/** The lag of all replicas, leader first. Can reject with STORAGE_ERROR. */
export async function replicaLags(role: LeaderRole): Promise<readonly ReplicaLag[]> {
  return Promise.all(
    replicaLagsWithoutBytes(role).map(async (lag) => ({ ...lag, lagBytes: await lagBytes(role, lag) })),
  )
}

function offsetLag({ stateMachine }: LeaderRole, replica: ReplicaDescription): Omit<ReplicaLag, 'lagBytes'> {
  const { replicaId: brokerId, inIsr: isInSync, logEndOffset, caughtUpAtMs, replicatedOffset } = replica
  if (logEndOffset < 0) {
    const unknown = { logEndOffset: null, flushedOffset: null, lagRecords: null, lagMs: null }
    return { brokerId, isInSync, ...unknown }
  }
  const isCaughtUp = replicatedOffset >= stateMachine.logEndOffset
  const sinceMs = caughtUpAtMs === null ? null : Math.max(0, Math.floor(stateMachine.nowMs - caughtUpAtMs))
  return {
    brokerId,
    isInSync,
    logEndOffset,
    flushedOffset: replica.flushedOffset < 0 ? null : replica.flushedOffset,
    lagRecords: Math.max(0, stateMachine.logEndOffset - logEndOffset),
    lagMs: isCaughtUp ? 0 : sinceMs,
  }
}

async function lagBytes(
  role: LeaderRole,
  { logEndOffset, lagRecords }: Omit<ReplicaLag, 'lagBytes'>,
): Promise<number | null> {
  if (logEndOffset === null) return null
  return lagRecords === 0 ? 0 : logBytesFromOffset(role, logEndOffset)
}

async function logBytesFromOffset(role: LeaderRole, offset: Offset): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await role.log.retentionStats.bytesFrom(offset)
    } catch (error) {
      if (!(error instanceof SegmentRemovedError) || attempt === LAG_BYTES_ATTEMPTS_MAX) throw error
    }
  }
}
