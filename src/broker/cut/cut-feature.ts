// Serves the broker that takes a cut: holds the markers of this broker's coordinator, and notes where its partitions end.
import {
  cutPartitions,
  holdMarkers,
  releaseMarkers,
} from '../../formats/protocol/object-storage/backup-peer-apis.ts'
import { partitionKey } from '../../model/ids.ts'
import type { BrokerContext, BrokerFeature } from '../feature/broker-feature.ts'
import { requireApplied } from '../feature/require-applied.ts'
import type { TransactionCoordinator } from '../transactions/transaction-coordinator.ts'
import { cutPartition, findUnavailable } from './partition-cut.ts'

export function cutFeature(
  context: BrokerContext,
  transactions: Pick<TransactionCoordinator, 'holdMarkers' | 'releaseMarkers'>,
): BrokerFeature {
  return {
    addHandlers(router) {
      router.handle(holdMarkers, async ({ body }) => {
        await transactions.holdMarkers(
          body.holdId,
          Math.max(body.leaseMs, body.longLeaseMs),
          body.partitions,
          new Set(body.omitted.map(({ topicId, partition }) => partitionKey(topicId, partition))),
        )
        return { body: {} }
      })
      router.handle(releaseMarkers, ({ body }) => ({
        body: { wasHeld: transactions.releaseMarkers(body.holdId) },
      }))
      router.handle(cutPartitions, async ({ body }) => {
        await requireApplied(context, body.metadataOffset)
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
