// Finds the log end offsets that commits are validated against, from a local replica or else from the leader. This is only a
// sanity check, so an unresponsive leader delays a commit only briefly.

import type { LogEnd, LogEndsByPartition, OffsetToCommit } from '../../groups/group.ts'
import { partitionOf } from '../../metadata/cluster-image.ts'
import { type NodeId, type PartitionKey, partitionKey, partitionOfKey } from '../../model/ids.ts'
import { listOffsets } from '../../protocol/list-offsets.ts'
import { PeerRequestBatcher } from '../cluster/peer-request-batcher.ts'
import type { LeaderQueryOptions } from '../requests/lag-meter.ts'

/** The timeout of one lookup. An offset commit waits for at most two: the one already in flight, and its own. */
const LOOKUP_TIMEOUT_MS = 400

export class LogEndLookup {
  readonly #options: LeaderQueryOptions
  readonly #batcher = new PeerRequestBatcher<PartitionKey, LogEnd | undefined>({
    send: (leaderId, keys) => this.#fetchLogEnds(leaderId, keys),
    inFlightMax: 1,
    itemsMax: Number.POSITIVE_INFINITY,
  })

  constructor(options: LeaderQueryOptions) {
    this.#options = options
  }

  /** Returns the log end offsets of the partitions whose offset to commit may be beyond the log end. Never rejects. */
  find(offsets: readonly OffsetToCommit[]): LogEndsByPartition | Promise<LogEndsByPartition> {
    const { registry } = this.#options
    const ends = new Map<PartitionKey, LogEnd>()
    const lookups: Promise<unknown>[] = []
    for (const entry of offsets) {
      const key = partitionKey(entry.topicId, entry.partition)
      const hosted = registry.find(key)
      if (entry.offset <= (hosted?.log.logEndOffset ?? 0)) continue
      const leaderId = partitionOf(registry.appliedImage, entry)?.leader ?? null
      if (hosted?.leader)
        ends.set(key, { logEndOffset: hosted.log.logEndOffset, leaderEpoch: hosted.leader.leaderEpoch })
      else if (leaderId !== null)
        lookups.push(this.#batcher.send(leaderId, key).then((end) => end && ends.set(key, end)))
    }
    return lookups.length === 0 ? ends : Promise.allSettled(lookups).then(() => ends)
  }

  async #fetchLogEnds(leaderId: NodeId, requested: readonly PartitionKey[]): Promise<(LogEnd | undefined)[]> {
    const keys = [...new Set(requested)]
    // Ask for `earliest`: every response includes the log end offset, and a new leader may reject `latest`.
    const partitions = keys.map((key) => ({
      ...partitionOfKey(key),
      currentLeaderEpoch: -1,
      spec: { type: 'earliest' } as const,
    }))
    const timeout = { timeoutMs: LOOKUP_TIMEOUT_MS, limitMs: LOOKUP_TIMEOUT_MS }
    const { body } = await this.#options.peers.toBroker(leaderId, listOffsets, { partitions }, timeout)
    const ends = new Map(body.partitions.map((end, i) => [keys[i], end.error === null ? end : undefined]))
    return requested.map((key) => ends.get(key))
  }
}
