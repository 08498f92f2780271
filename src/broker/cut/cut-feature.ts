// Serves the requests of the broker that takes a cut. That broker first has every transaction coordinator *hold* the markers of new commits
// and aborts. It then asks the leaders where their partitions end, and releases the holds. So no transaction has its marker below the cut
// in one partition and above it in another.
//
// A hold ends by itself when its lease expires. `wasHeld` tells the caller whether the hold lasted until its release.
import {
  cutPartitions,
  holdMarkers,
  releaseMarkers,
} from '../../formats/protocol/object-storage/backup-peer-apis.ts'
import { partitionKey } from '../../model/ids.ts'
import { type BrokerFeature, type FeatureContext, requireApplied } from '../feature/broker-feature.ts'
import type { TransactionCoordinator } from '../transactions/transaction-coordinator.ts'
import { cutPartition, findUnavailable } from './partition-cut.ts'

export function cutFeature(
  context: FeatureContext,
  transactions: Pick<TransactionCoordinator, 'holdMarkers' | 'releaseMarkers'>,
): BrokerFeature {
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
