// Serves the requests of the broker that takes a *cut*: one end offset for each partition, for a backup or a disaster recovery. That broker
// first has every transaction coordinator *hold* the markers of new commits and aborts. It then asks the leaders where their partitions
// end, and releases the holds. So no transaction has its marker below the cut in one partition and above it in another.
//
// A hold ends by itself when its lease expires. `wasHeld` tells the caller whether the hold lasted until its release.

import { partitionOf } from '../../core/metadata/cluster-image.ts'
import { avoidDamage } from '../../core/object-storage/backup-plan.ts'
import {
  cutPartitions,
  holdMarkers,
  MARKER_LEASE_MAX_MS,
  releaseMarkers,
} from '../../formats/protocol/peer/backups.ts'
import type { RequestOptions } from '../../io/net/connection.ts'
import { VltavaError } from '../../model/errors.ts'
import { type LeaderEpoch, partitionKey, type TopicPartition } from '../../model/ids.ts'
import type { PartitionCut } from '../../model/object-storage/backup-partition.ts'
import { problemText } from '../../model/object-storage/backup-state.ts'
import { untrustedRanges } from '../../model/object-storage/remote-log.ts'
import { type BrokerFeature, type FeatureContext, requireApplied } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { TransactionCoordinator } from '../transactions/transaction-coordinator.ts'

export function cutFeature(context: FeatureContext, transactions: TransactionCoordinator): BrokerFeature {
  return {
    addHandlers(router) {
      router.handle(holdMarkers, async ({ body }) => {
        await transactions.holdMarkers(
          body.holdId,
          // Nodes of 0.6.0 limit `leaseMs`, so a longer lease has a field of its own.
          Math.max(body.leaseMs, body.longLeaseMs),
          body.partitions,
          // The backup leaves these partitions out, so the hold does not wait for their markers.
          new Set(body.omitted.map(({ topicId, partition }) => partitionKey(topicId, partition))),
        )
        return { body: {} }
      })
      router.handle(releaseMarkers, ({ body }) => ({
        body: { wasHeld: transactions.releaseMarkers(body.holdId) },
      }))
      router.handle(cutPartitions, async ({ body }) => {
        await requireApplied(context, body.metadataOffset)
        // A trial comes before the hold. It only finds the partitions that could not be cut now.
        if (body.isTrial)
          return { body: { cuts: [], unavailable: findUnavailable(context, body.partitions) } }
        return {
          body: {
            cuts: body.partitions.map((partition) => cutPartition(context, partition)),
            unavailable: [],
          },
        }
      })
    },
    memory: () => ({}),
  }
}

/** The timeout of a cut's requests to other brokers. A request can wait there for as long as an ordinary hold on markers lasts. */
export const PEER_TIMEOUT: RequestOptions = { timeoutMs: MARKER_LEASE_MAX_MS + 1_000 }

interface Leadership extends TopicPartition {
  readonly leaderEpoch: LeaderEpoch
}

/**
 * Reads the start and the end of a partition that this broker leads. `tiered` in the result is the part of the log that is in the object
 * store, which a backup can share instead of uploading it again. `avoidDamage` moves the start past records that cannot be read.
 */
function cutPartition(context: FeatureContext, target: Leadership): PartitionCut {
  try {
    const { log, bounds } = requireCurrentLeader(context, target)
    const { highWatermark } = bounds
    // Take the remote log from the current image, which already shows the backup as running, so that its objects are kept for the backup.
    // An older image may list objects that are about to be deleted as garbage.
    const { range, damage } = partitionOf(context.image(), target)?.remoteLog ?? {}
    const tiered = range?.manifest ? range : null
    const logStartOffset = Math.max(bounds.logStartOffset, range?.startOffset ?? 0)
    // Only stable records are uploaded, so the last stable offset is at least the end of the objects, even if this leader does not know
    // that yet.
    const lastStableOffset = Math.max(bounds.lastStableOffset, logStartOffset, tiered?.endOffset ?? 0)
    if (lastStableOffset > highWatermark)
      throw new VltavaError('OFFSET_NOT_AVAILABLE', 'The leader has yet to catch up with the object store.')
    const lastEpoch = logStartOffset < highWatermark ? log.epochs.epochAt(highWatermark - 1) : -1
    const { compactedBelow } = log.compaction
    const start = avoidDamage({ logStartOffset, tiered }, untrustedRanges(damage), log.firstReadableOffset)
    return { ...start, lastStableOffset, highWatermark, lastEpoch, compactedBelow }
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    const topic = context.image().topics.get(target.topicId)?.name ?? target.topicId
    throw new VltavaError(error.code, `Partition ${target.partition} of ${topic}: ${error.message}`)
  }
}

/** Tries `cutPartition` on each target, and returns those for which it fails, with the reason. */
function findUnavailable(
  context: FeatureContext,
  targets: readonly Leadership[],
): (TopicPartition & { readonly problem: string })[] {
  return targets.flatMap((target) => {
    try {
      cutPartition(context, target)
      return []
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      return [{ topicId: target.topicId, partition: target.partition, problem: problemText(error.message) }]
    }
  })
}

/**
 * Throws unless this broker leads in the given epoch and its high watermark is current. A new leader's high watermark can be below records
 * that its predecessor has acknowledged.
 */
export function requireCurrentLeader(
  { registry }: FeatureContext,
  { topicId, partition, leaderEpoch }: Leadership,
): LeaderRole {
  const role = registry.require(registry.keyOf(topicId, partition)).requireLeader()
  role.checkEpoch(leaderEpoch)
  if (role.stateMachine.isHighWatermarkCurrent) return role
  throw new VltavaError(
    'OFFSET_NOT_AVAILABLE',
    `The new leader has yet to confirm its records: ${role.describeAwaitedReplicas(role.stateMachine.leaderEpochStartOffset)}.`,
  )
}
