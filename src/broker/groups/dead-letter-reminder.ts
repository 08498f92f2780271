// A new leader loads a share partition at its first fetch. In a queue without workers, pending dead letters would then wait until
// retention has deleted their records. Only the coordinator knows of them, so it asks the leaders to load those partitions.
import type { ShareGroupView } from '../../core/groups/group-views.ts'
import { resumeDeadLetters } from '../../formats/protocol/queues/share-peer-apis.ts'
import type { Peers } from '../cluster/peers.ts'

export const DEAD_LETTER_REMINDER_INTERVAL_MS = 10_000

export function remindOfDeadLetters(peers: Peers, groups: Iterable<ShareGroupView>): void {
  for (const { groupId, topics } of groups)
    for (const { topicId, partitions } of topics)
      for (const { partition, summary } of partitions) {
        if (summary === null || summary.archivingCount === 0) continue
        // A reminder that is lost is repeated with the next ones.
        peers.notifyLeader({ topicId, partition }, resumeDeadLetters, { groupId, topicId, partition })
      }
}
