// The reports of a broker on its replicas. A leader tells clients how far its followers lag (`describe-replicas`). Every broker tells the
// controller where its logs end (`describe-log-ends`) and how large they are (`measure-logs`).

import { leaderPreparation } from '../../core/log/remote-part.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { isTiered } from '../../core/metadata/settings/topic-configs.ts'
import type { ReplicaDescription } from '../../core/replication/partition-leader.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { describeReplicas } from '../../formats/protocol/log-admin.ts'
import type { describeLogEnds, measureLogs } from '../../formats/protocol/peer/replica-checks.ts'
import { SegmentRemovedError } from '../../io/storage/files/file-pool.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import { subtract, unionOf } from '../../model/object-storage/offset-ranges.ts'
import { type LogReport, REPORTED_EPOCHS_MAX } from '../../model/unclean-election.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext, PartitionRegistry } from '../partition/partition-registry.ts'

type Request = RequestOf<typeof describeReplicas>
type Response = ResponseOf<typeof describeReplicas>
type Tiers = NonNullable<Response['partitions'][number]['tiers']>

/** Reports the lag of each partition's replicas, and how much of a tiered log is local and how much is remote. */
export async function handleDescribeReplicas(
  registry: PartitionRegistry,
  { partitions }: Request,
): Promise<Response> {
  return {
    partitions: await Promise.all(partitions.map((partition) => describePartition(registry, partition))),
  }
}

async function describePartition(
  registry: PartitionRegistry,
  request: Request['partitions'][number],
): Promise<Response['partitions'][number]> {
  try {
    const partition = registry.require(partitionKey(request.topicId, request.partition))
    const role = partition.requireLeader()
    role.checkEpoch(request.currentLeaderEpoch)
    const replicas = await replicaLags(role)
    const topic = registry.appliedImage.topics.get(partition.topicId)
    const hasTiers = role.log.remoteRange !== null || (topic !== undefined && isTiered(topic.configs))
    const tiers = hasTiers ? { tiers: await measureTiers(partition, topic) } : {}
    if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    return { error: null, leaderEpoch: role.leaderEpoch, replicas, ...tiers }
  } catch (thrown) {
    return { error: toPartitionError(thrown), leaderEpoch: 0, replicas: [] }
  }
}

/** Undefined if retention deleted a segment meanwhile, which must not hide the replicas' progress. */
async function measureTiers(
  { log, remote, partition }: Partition,
  topic: TopicImage | undefined,
): Promise<Tiers | undefined> {
  const damage = remote?.remoteLog.damage
  // A topic that is not tiered can still have records in the object store, because a restore reads them from there ("in place"). This says
  // what happens to them: they were merely `left` there, they are `kept` there on request, or the replicas are `downloading` them.
  const inPlace: Pick<Tiers, 'inPlace'> =
    topic === undefined || isTiered(topic.configs)
      ? {}
      : { inPlace: topic.partitions[partition]?.remoteLog?.inPlace ?? 'left' }
  const { localLogStartOffset, remoteRange, retentionStats } = log
  try {
    return {
      localLogStartOffset,
      localBytes: await retentionStats.bytesFrom(localLogStartOffset),
      remoteEndOffset: remoteRange?.endOffset ?? null,
      remoteBytes: remoteRange?.sizeBytes ?? 0,
      notUploadedBytes: await retentionStats.bytesFrom(remoteRange?.endOffset ?? localLogStartOffset),
      ...(damage && { damaged: unionOf(subtract(damage.damaged, damage.lost)), lost: damage.lost }),
      ...inPlace,
    }
  } catch (error) {
    if (error instanceof SegmentRemovedError) return undefined
    throw error
  }
}

type ReplicaLag = Response['partitions'][number]['replicas'][number]

/** How many times to try computing the lag in bytes. An attempt fails if a segment is deleted meanwhile. */
const LAG_BYTES_ATTEMPTS_MAX = 3

/** How far each replica is behind the leader, leader first, without `lagBytes`, which needs file access. */
export function replicaLagsWithoutBytes(role: LeaderRole): readonly Omit<ReplicaLag, 'lagBytes'>[] {
  return role.stateMachine.describeReplicas().map((replica) => offsetLag(role, replica))
}

/** The lag of all replicas, leader first. Can reject with STORAGE_ERROR. */
export async function replicaLags(role: LeaderRole): Promise<ReplicaLag[]> {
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

/** The controller must ask again: this broker has yet to apply the metadata, to open the log, or to stop writing to it. */
const PENDING = { isPending: true, log: null } as const

/**
 * Reports this broker's logs to the controller. When no replica of a partition is known to have all committed records, the controller
 * compares their logs to choose a leader.
 */
export function handleDescribeLogEnds(
  registry: PartitionRegistry,
  { metadataOffset, partitions }: RequestOf<typeof describeLogEnds>,
): ResponseOf<typeof describeLogEnds> {
  const { offlineLogs } = registry
  if (offlineLogs === null || registry.appliedOffset < metadataOffset)
    return { partitions: partitions.map(() => PENDING) }
  const offline = new Set(offlineLogs.map(({ topicId, partition }) => partitionKey(topicId, partition)))
  return {
    partitions: partitions.map(({ topicId, partition, leaderEpoch }) => {
      const key = partitionKey(topicId, partition)
      const hosted = registry.find(key)
      if (hosted !== null) {
        if (!hosted.isWithoutRoleIn(leaderEpoch)) return PENDING
        const refusal = registry.conflicts.refusals.get(key)
        // `refusal` is set if this replica has refused to truncate committed records that its leader lacked. Tell the controller who that
        // leader was, but only if it led the epoch just before this leaderless one. An earlier leader may have caught up since.
        const refusedLeader = refusal?.leaderEpoch === leaderEpoch - 1 ? refusal.leaderId : undefined
        return { isPending: false, log: { ...reportOf(hosted), refusedLeader } }
      }
      // The log is not open. Either it is still to be opened, or it is offline because it has failed, and then there is nothing to report.
      registry.prioritizeLogCreation(key, 'write')
      return { isPending: !offline.has(key), log: null }
    }),
  }
}

function reportOf({ log, highWatermark, remote }: Partition): LogReport {
  const remoteLog = remote?.remoteLog ?? null
  const { logStartOffset, localLogStartOffset, logEndOffset, remoteRange } = log
  // In a tiered log, the offsets that are missing between the objects in the store and the first local record count as damaged.
  const gap = log.hasGap ? localLogStartOffset - (remoteRange?.endOffset ?? 0) : 0
  return {
    logStartOffset,
    logEndOffset,
    highWatermark,
    // Epochs without records are left out: a leader that wrote nothing has begun an epoch too.
    epochs: log.epochs.entries
      .filter(({ startOffset }) => startOffset < logEndOffset)
      .slice(-REPORTED_EPOCHS_MAX),
    damagedRecords: log.health.corruptRanges.reduce(
      (sum, { offset, endOffset }) => sum + Math.max(0, endOffset - offset),
      gap,
    ),
    // Whether the replica could not lead at once: it must download a restored log, or its log does not continue the objects.
    isBehindObjects: remoteLog !== null && leaderPreparation(remoteLog, log) !== null,
  }
}

/** Tells the controller how large this broker's logs are, and how much room its disk has for more. */
export async function handleMeasureLogs(
  { registry, directory }: HostingContext,
  { partitions }: RequestOf<typeof measureLogs>,
): Promise<ResponseOf<typeof measureLogs>> {
  const sizes: (number | null)[] = []
  for (const { topicId, partition } of partitions) {
    const log = registry.find(registry.keyOf(topicId, partition))?.log
    // Retention may delete a segment meanwhile. The controller then goes by the other replicas.
    sizes.push((await log?.retentionStats.bytesFrom(log.localLogStartOffset).catch(() => null)) ?? null)
  }
  return { sizes, disk: directory.diskReport }
}
