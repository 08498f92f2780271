// Finds out about the logs of partitions for the group coordinator: their ends, against which it checks the offsets that consumers commit,
// and the leader epochs to store with those offsets. It uses a local replica, or else asks the leader. An unresponsive leader delays a
// commit only briefly.

import { AdaptiveTimeout } from '../../base/async/deadlines.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import type { CommitEpoch, EpochReport } from '../../core/groups/committed-offsets.ts'
import type { LogEnd, LogEndsByPartition, OffsetToCommit } from '../../core/groups/group.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import { listOffsets } from '../../formats/protocol/fetch.ts'
import {
  type LeaderEpoch,
  type NodeId,
  type Offset,
  type PartitionKey,
  partitionKey,
  type TopicPartition,
} from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { PeerRequestBatcher } from '../cluster/peers.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'

/** The wait for one lookup at a near leader. An offset commit waits for at most two: the one already in flight, and its own. */
const LOOKUP_WAIT_MS = 400
/** The request stays open after `LOOKUP_WAIT_MS`, because only a late response tells a distant leader from a dead one. */
const REQUEST_TIMEOUT_MS = 5_000

interface Query extends TopicPartition {
  readonly endOfEpoch: LeaderEpoch | undefined
}

export class LogEndLookup {
  readonly #context: FeatureContext
  readonly #waitsByLeader = new Map<NodeId, AdaptiveTimeout>()
  readonly #batcher = new PeerRequestBatcher<Query, EpochReport | undefined>({
    send: (leaderId, queries) => this.#fetchInTime(leaderId, queries),
    inFlightMax: 1,
    itemsMax: PARTITIONS_PER_REQUEST_MAX,
  })

  constructor(context: FeatureContext) {
    this.#context = context
  }

  /** The log ends of the partitions whose offset may be beyond the end, except those whose leader does not respond. Never rejects. */
  find(offsets: readonly OffsetToCommit[]): LogEndsByPartition | Promise<LogEndsByPartition> {
    const { registry } = this.#context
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
    const leaderId = partitionOf(this.#context.registry.appliedImage, query)?.leader ?? null
    return leaderId === null ? undefined : await this.#batcher.send(leaderId, query).catch(() => undefined)
  }

  /** Gives undefined for every query if the leader responds too late. The wait grows with that leader's recent response times. */
  async #fetchInTime(leaderId: NodeId, queries: readonly Query[]): Promise<(EpochReport | undefined)[]> {
    const { clock } = this.#context.environment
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
    const { body } = await this.#context.peers.toBroker(leaderId, listOffsets, request, timeout)
    const ends = new Map(
      body.partitions.map((end, i) => [queryKey(partitions[i]!), end.error === null ? end : undefined]),
    )
    return queries.map((query) => ends.get(queryKey(query)))
  }
}

function queryKey({ topicId, partition, endOfEpoch }: Query): string {
  return `${topicId}/${partition}/${endOfEpoch}`
}

const FRESH_METADATA_WAIT_MS = 400

type Position = TopicPartition & { readonly offset: Offset }

interface FoundEpoch extends CommitEpoch {
  /** False if neither the leader nor the controller responded. The epoch may then be too low, which can repeat records. */
  readonly isConfirmed: boolean
}

/**
 * Some offsets are committed without a leader epoch, as by a reset or by kafkajs. The coordinator stores the partition's current epoch with
 * them, so that it can rewind the group if an unclean election later loses those records (ADR 97). This class finds that epoch.
 *
 * This broker's metadata alone is not enough. If it lags behind a clean election, the epoch is too low, and the group would be rewound
 * without need. So the epoch is confirmed by a replica that has committed the offset, or else by the controller.
 */
export class CommitEpochs {
  readonly #context: FeatureContext
  readonly #lookup: LogEndLookup

  constructor(context: FeatureContext, lookup: LogEndLookup) {
    this.#context = context
    this.#lookup = lookup
  }

  /**
   * Returns the epoch to store with each position, in their order; -1 for an unknown partition. It checks the local replica first, then
   * asks the partition's leader, and refreshes the metadata if neither confirms the offset. Never rejects.
   */
  async find(positions: readonly Position[]): Promise<FoundEpoch[]> {
    const { environment, registry, freshImage } = this.#context
    const isLocal = positions.map((position) => this.#isCommittedLocally(position))
    const reports = await Promise.all(
      positions.map(async (position, i) => (isLocal[i] ? undefined : await this.#lookup.report(position))),
    )
    const isCommitted = positions.map(
      ({ offset }, i) => isLocal[i] || offset <= (reports[i]?.highWatermark ?? 0),
    )
    let isFresh = false
    if (isCommitted.includes(false)) {
      const refresh = freshImage().then(() => {
        isFresh = true
      })
      await settledWithin(environment.clock, [refresh], FRESH_METADATA_WAIT_MS)
    }
    return positions.map((position, i) => {
      const report = reports[i]
      const knownEpoch = partitionOf(registry.appliedImage, position)?.leaderEpoch ?? -1
      const leaderEpoch = Math.max(knownEpoch, report?.leaderEpoch ?? -1)
      // Only the log end of the current leader counts. An offset beyond it does not refer to that leader's records.
      const isBeyondEnd = report?.leaderEpoch === leaderEpoch && position.offset > report.logEndOffset
      return { leaderEpoch, isBeyondEnd, isConfirmed: isFresh || isCommitted[i]! }
    })
  }

  /**
   * Whether the epoch in this broker's metadata can be used without asking another node. That is so if a replica on this broker has
   * committed the records before the offset, and its log has no newer epoch than the metadata. It is also true for offset 0 and for an
   * unknown partition.
   */
  #isCommittedLocally(position: Position): boolean {
    const { registry } = this.#context
    const { topicId, partition, offset } = position
    const knownEpoch = partitionOf(registry.appliedImage, position)?.leaderEpoch
    if (offset <= 0 || knownEpoch === undefined) return true
    const hosted = registry.find(partitionKey(topicId, partition))
    return !!hosted && offset <= hosted.highWatermark && hosted.log.epochs.latestEpoch <= knownEpoch
  }
}
