// Sends the leaders' changes of their remote logs to the controller, in batches.
import type { ResponseOf } from '../../../formats/protocol/api.ts'
import { commitRemoteLog } from '../../../formats/protocol/object-storage/commit-remote-log.ts'
import type { RemoteLogCommit } from '../../../model/object-storage/remote-log-commit.ts'
import { REMOTE_LOG_COMMITS_MAX } from '../../../model/object-storage/upload-limits.ts'
import { PeerRequestBatcher } from '../../cluster/peers.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'

type CommitResult = ResponseOf<typeof commitRemoteLog>['partitions'][number]

const TIMEOUT_MS = 5_000

/** Resolves to the controller's decision, which this broker has then usually applied. Rejects if the outcome is unknown. */
export type RemoteLogCommitter = (commit: RemoteLogCommit) => Promise<CommitResult>

/** At most two commits of each partition wait: one of its uploads or retention, and one of DeleteRecords. */
export function createRemoteLogCommitter(context: FeatureContext): RemoteLogCommitter {
  const { controllerChannel, whenApplied } = context
  const timeout = { timeoutMs: TIMEOUT_MS, isAdaptive: true }
  const batcher = new PeerRequestBatcher<RemoteLogCommit, CommitResult, 'controller'>({
    inFlightMax: 1,
    itemsMax: REMOTE_LOG_COMMITS_MAX,
    async send(_, partitions) {
      const response = await controllerChannel.request(commitRemoteLog, { partitions }, timeout)
      await whenApplied(response.metadataOffset, TIMEOUT_MS)
      return response.partitions
    },
  })
  return (commit) => batcher.send('controller', commit)
}
