// Finds the log end offsets of partitions for the group coordinator, which checks the offsets that consumers commit against them. It takes
// them from a local replica, or else asks the leader. An unresponsive leader delays a commit only briefly.

import { AdaptiveTimeout } from '../../base/async/adaptive-timeout.ts'
import { settledWithin } from '../../base/async/settled-within.ts'
import type { EpochReport } from '../../core/groups/committed-offsets.ts'
import type { LogEnd, LogEndsByPartition, OffsetToCommit } from '../../core/groups/group.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import { listOffsets } from '../../formats/protocol/list-offsets.ts'
import {
  type LeaderEpoch,
  type NodeId,
  type PartitionKey,
  partitionKey,
  type TopicPartition,
} from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { PeerRequestBatcher, type Peers } from '../cluster/peers.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

/** The wait for one lookup at a near leader. An offset commit waits for at most two: the one already in flight, and its own. */
const LOOKUP_WAIT_MS = 400
/** The request stays open after `LOOKUP_WAIT_MS`, because only a late response tells a distant leader from a dead one. */
const REQUEST_TIMEOUT_MS = 5_000

interface Query extends TopicPartition {
  readonly endOfEpoch: LeaderEpoch | undefined
}

/** What a component needs to query a partition's leader, whether that is this broker or another. */
export interface LeaderQueryOptions {
  readonly environment: BrokerEnvironment
  readonly registry: Pick<PartitionRegistry, 'find' | 'appliedImage'>
  readonly peers: Peers
}

export class LogEndLookup {
  readonly #options: LeaderQueryOptions
  readonly #waitsByLeader = new Map<NodeId, AdaptiveTimeout>()
  readonly #batcher = new PeerRequestBatcher<Query, EpochReport | undefined>({
    send: (leaderId, queries) => this.#fetchInTime(leaderId, queries),
    inFlightMax: 1,
    itemsMax: PARTITIONS_PER_REQUEST_MAX,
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
      if (hosted?.leader && !hosted.isCutOff)
        ends.set(key, { logEndOffset: hosted.log.logEndOffset, leaderEpoch: hosted.leader.leaderEpoch })
      else if (leaderId !== null) lookups.push(this.report(entry).then((end) => end && ends.set(key, end)))
    }
    return lookups.length === 0 ? ends : Promise.allSettled(lookups).then(() => ends)
  }

  /** Queries the leader, with `epoch` also for the end of that epoch. Resolves to undefined if no leader responds. */
  async report(
    { topicId, partition }: TopicPartition,
    epoch: LeaderEpoch = -1,
  ): Promise<EpochReport | undefined> {
    const query = { topicId, partition, endOfEpoch: epoch < 0 ? undefined : epoch }
    const leaderId = partitionOf(this.#options.registry.appliedImage, query)?.leader ?? null
    return leaderId === null ? undefined : await this.#batcher.send(leaderId, query).catch(() => undefined)
  }

  /** Gives undefined for every query if the leader responds too late. The wait grows with that leader's recent response times. */
  async #fetchInTime(leaderId: NodeId, queries: readonly Query[]): Promise<(EpochReport | undefined)[]> {
    const { clock } = this.#options.environment
    const wait = this.#waitsByLeader.get(leaderId) ?? new AdaptiveTimeout(clock)
    this.#waitsByLeader.set(leaderId, wait)
    const startedAtMs = clock.monotonicMs()
    let reports: (EpochReport | undefined)[] = queries.map(() => undefined)
    const fetching = this.#fetchLogEnds(leaderId, queries).then((received) => {
      wait.recordSince(startedAtMs)
      reports = received
    })
    await settledWithin(clock, [fetching], wait.atLeast(LOOKUP_WAIT_MS))
    return reports
  }

  async #fetchLogEnds(leaderId: NodeId, queries: readonly Query[]): Promise<(EpochReport | undefined)[]> {
    // Ask for `earliest`: every response includes the log end offset, and a new leader may reject `latest`.
    const partitions = [...new Map(queries.map((query) => [queryKey(query), query])).values()].map(
      (query) => ({
        ...query,
        currentLeaderEpoch: -1,
        spec: { type: 'earliest' } as const,
      }),
    )
    const request = { partitions, isolation: 'read_uncommitted' } as const
    const timeout = { timeoutMs: REQUEST_TIMEOUT_MS, limitMs: REQUEST_TIMEOUT_MS }
    const { body } = await this.#options.peers.toBroker(leaderId, listOffsets, request, timeout)
    const ends = new Map(
      body.partitions.map((end, i) => [queryKey(partitions[i]!), end.error === null ? end : undefined]),
    )
    return queries.map((query) => ends.get(queryKey(query)))
  }
}

function queryKey({ topicId, partition, endOfEpoch }: Query): string {
  return `${topicId}/${partition}/${endOfEpoch}`
}
