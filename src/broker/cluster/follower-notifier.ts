// Notifies a follower that a commit is waiting for its first fetch of a partition. The follower may have thousands of logs to
// create, and cannot otherwise know which one a producer needs. The message is a high watermark notification with offset 0, which
// a follower ignores if it already has the log.
import type { Clock } from '../../base/clock.ts'
import { highWatermarkNotification } from '../../formats/protocol/replica-fetch.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { LeaderEpoch, NodeId, PartitionKey, TopicPartition } from '../../model/ids.ts'
import { partitionKey } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'

export interface PartitionAwaitingFollower extends TopicPartition {
  readonly leaderEpoch: LeaderEpoch
}

export interface FollowerNotifierOptions {
  readonly clock: Pick<Clock, 'afterPendingIo'>
  readonly connect: (nodeId: NodeId) => Promise<Connection>
}

export class FollowerNotifier {
  readonly #options: FollowerNotifierOptions
  /** Notifications are batched until the connection to the follower has opened or failed. */
  readonly #pendingByFollower = new Map<NodeId, Map<PartitionKey, PartitionAwaitingFollower>>()

  constructor(options: FollowerNotifierOptions) {
    this.#options = options
  }

  /** The notification may be lost; the leader repeats it while a commit waits for the follower. */
  notify(followerId: NodeId, awaited: PartitionAwaitingFollower): void {
    const unsent = this.#pendingByFollower.get(followerId) ?? this.#startBatch(followerId)
    if (unsent.size < PARTITIONS_PER_REQUEST_MAX)
      unsent.set(partitionKey(awaited.topicId, awaited.partition), awaited)
  }

  #startBatch(followerId: NodeId): Map<PartitionKey, PartitionAwaitingFollower> {
    const { clock, connect } = this.#options
    const unsent = new Map<PartitionKey, PartitionAwaitingFollower>()
    this.#pendingByFollower.set(followerId, unsent)
    clock.afterPendingIo(() => {
      connect(followerId)
        .finally(() => this.#pendingByFollower.delete(followerId))
        .then((connection) => {
          const partitions = [...unsent.values()].map((awaited) => ({ ...awaited, highWatermark: 0 }))
          connection.notify(highWatermarkNotification, { partitions })
        })
        .catch(() => {})
    })
    return unsent
  }
}
