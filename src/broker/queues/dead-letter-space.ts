// A failed job is finished only once its dead letter is written, so a backlog that has filled the disks could never drain
// without space for letters (JOB-04). Any topic can take dead letters, and a follower cannot tell them from other records. So
// their writer announces them to every replica, which then lets that log use the disk reserve for a while. The results
// of jobs are announced in the same way.
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import { expectDeadLetters } from '../../formats/protocol/queues/queue-retention-apis.ts'
import { partitionKey, type TopicPartition } from '../../model/ids.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'

/** How long the log may use the disk reserve. Every attempt to write renews the grant, so it only has to outlast one slow write. */
const GRANT_MS = 60_000

/** A notification that is lost is repeated with the next attempt. */
export function announceJobOutcomes(
  { peers, newestImage }: Pick<FeatureContext, 'peers' | 'newestImage'>,
  target: TopicPartition,
): void {
  for (const brokerId of partitionOf(newestImage(), target)?.replicas ?? [])
    peers.notifyBroker(brokerId, expectDeadLetters, target)
}

export function onJobOutcomesAnnounced(
  { registry }: Pick<FeatureContext, 'registry'>,
  { topicId, partition }: TopicPartition,
): void {
  registry.find(partitionKey(topicId, partition))?.log.grantDiskReserve('job-outcomes', GRANT_MS)
}
