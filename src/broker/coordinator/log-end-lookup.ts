// Finds the log end offsets that commits are validated against, from a local replica or else from the leader. This is only a
// sanity check, so an unresponsive leader delays a commit only briefly.

import { settledWithin } from '../../base/async/settled-within.ts'
import type { LogEnd, LogEndsByPartition, OffsetToCommit } from '../../groups/group.ts'
import { partitionOf } from '../../metadata/cluster-image.ts'
import { type NodeId, type PartitionKey, partitionKey, partitionOfKey } from '../../model/ids.ts'
import { listOffsets } from '../../protocol/list-offsets.ts'
import type { LeaderQueryOptions } from '../requests/lag-meter.ts'

/** The timeout of one lookup. An offset commit waits for at most two: the one already in flight, and its own. */
const LOOKUP_TIMEOUT_MS = 400

/** One ListOffsets request, shared by all commits that arrive before it is sent. */
interface BatchedLogEndRequest {
  readonly keys: Set<PartitionKey>
  readonly logEnds: Promise<LogEndsByPartition>
}

export class LogEndLookup {
  readonly #options: LeaderQueryOptions
  readonly #unsentLookups = new Map<NodeId, BatchedLogEndRequest>()
  readonly #latestLookupByLeader = new Map<NodeId, Promise<LogEndsByPartition>>()

  constructor(options: LeaderQueryOptions) {
    this.#options = options
  }

  /** Returns the log end offsets of the partitions whose offset to commit may be beyond the log end. Never rejects. */
  find(offsets: readonly OffsetToCommit[]): LogEndsByPartition | Promise<LogEndsByPartition> {
    const { registry } = this.#options
    const ends = new Map<PartitionKey, LogEnd>()
    const lookups: Promise<void>[] = []
    for (const entry of offsets) {
      const key = partitionKey(entry.topicId, entry.partition)
      const hosted = registry.find(key)
      if (entry.offset <= (hosted?.log.logEndOffset ?? 0)) continue
      const leaderId = partitionOf(registry.appliedImage, entry)?.leader ?? null
      if (hosted?.leader)
        ends.set(key, { logEndOffset: hosted.log.logEndOffset, leaderEpoch: hosted.leader.leaderEpoch })
      else if (leaderId !== null) {
        const { keys, logEnds } = this.#unsentLookups.get(leaderId) ?? this.#newLookup(leaderId)
        keys.add(key)
        lookups.push(logEnds.then((all) => void (all.has(key) && ends.set(key, all.get(key)!))))
      }
    }
    return lookups.length === 0 ? ends : Promise.all(lookups).then(() => ends)
  }

  #newLookup(leaderId: NodeId): BatchedLogEndRequest {
    const keys = new Set<PartitionKey>()
    const logEnds = Promise.resolve(this.#latestLookupByLeader.get(leaderId)).then(async () => {
      this.#unsentLookups.delete(leaderId)
      const ends = new Map<PartitionKey, LogEnd>()
      await settledWithin(
        this.#options.environment.clock,
        [this.#fetchLogEndsFromLeader(leaderId, [...keys], ends)],
        LOOKUP_TIMEOUT_MS,
      )
      return ends
    })
    this.#latestLookupByLeader.set(leaderId, logEnds)
    this.#unsentLookups.set(leaderId, { keys, logEnds })
    return { keys, logEnds }
  }

  async #fetchLogEndsFromLeader(
    leaderId: NodeId,
    keys: readonly PartitionKey[],
    ends: Map<PartitionKey, LogEnd>,
  ): Promise<void> {
    const { connectPeer, registry } = this.#options
    const connection = await connectPeer(leaderId, registry.appliedImage.brokers.get(leaderId)?.url ?? null)
    // Ask for `earliest`: every response includes the log end offset, and a new leader may reject `latest`.
    const partitions = keys.map((key) => ({
      ...partitionOfKey(key),
      currentLeaderEpoch: -1,
      spec: { type: 'earliest' } as const,
    }))
    const { body } = await connection.request(listOffsets, { partitions }, { timeoutMs: LOOKUP_TIMEOUT_MS })
    for (const [i, result] of body.partitions.entries()) if (result.error === null) ends.set(keys[i]!, result)
  }
}
