// Finds out how far replicas have compacted. A tombstone or a transaction marker may be removed only once all replicas have compacted past
// it (ADR 58). Only partitions with expired tombstones or markers are polled. Nothing is stored: each poll replaces the last one.
//
// `mayHaveReplacedRecords` looks at this broker's own compaction instead, to tell whether an old value may still be on its disk.
import { AssertionError } from '../../base/assert.ts'
import { hostsOf, isBrokerUnfenced, partitionOf } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { compactionProgress } from '../../formats/protocol/peer/replication.ts'
import { isEmptyBatch, maxTimestampOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { SegmentRemovedError } from '../../io/storage/files/file-pool.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import {
  type LeaderEpoch,
  type NodeId,
  type Offset,
  type PartitionKey,
  partitionKey,
} from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'

const REQUEST_TIMEOUT_MS = 5_000

type Request = RequestOf<typeof compactionProgress>

/** A broker whose replicas keep this one from removing expired tombstones or markers. */
export interface RemovalBlocker {
  readonly brokerId: NodeId
  /** `behind` is routine: the broker responds, but has not compacted that far yet. */
  readonly reason: 'unavailable' | 'behind'
  readonly partitions: number
}

interface PartitionPoll {
  readonly request: Request['partitions'][number]
  cleanedByAllBelow: Offset
}

export class CompactionPeers {
  readonly #context: HostingContext
  #lastPolls: ReadonlyMap<PartitionKey, PartitionPoll> = new Map()
  #blockers: readonly RemovalBlocker[] = []

  constructor(context: HostingContext) {
    this.#context = context
  }

  get blockers(): readonly RemovalBlocker[] {
    return this.#blockers
  }

  /** The offset below which all replicas had compacted at the last poll; 0 if that is unknown. */
  cleanedByAllBelow(key: PartitionKey): Offset {
    const poll = this.#lastPolls.get(key)
    if (poll === undefined) return 0
    // A poll is valid only in its leader epoch. A change of the replicas raises that epoch, so a new replica is not overlooked.
    const isCurrent = confirmedEpoch(this.#context.registry.find(key)) === poll.request.leaderEpoch
    return isCurrent ? poll.cleanedByAllBelow : 0
  }

  /** Asks the other brokers about the partitions that wait for them. `nowMs` is the wall time, or null while that is not trusted. */
  async poll(nowMs: number | null): Promise<void> {
    const { registry, nodeId } = this.#context
    const polls = new Map<PartitionKey, PartitionPoll>()
    const pollsByBroker = new Map<NodeId, PartitionPoll[]>()
    for (const hosted of registry.hostedPartitions) {
      // The offset to which the other replicas must compact before this log can remove what has expired; null if nothing waits for them.
      const wantedBelow = hosted.log.compaction.awaitsRemovalBelow(nowMs)
      if (wantedBelow === null) continue
      const image = partitionOf(registry.appliedImage, hosted)
      if (image === null || image.leaderEpoch !== confirmedEpoch(hosted)) continue
      const { topicId, partition, key } = hosted
      const request = { topicId, partition, leaderEpoch: image.leaderEpoch, wantedBelow }
      const poll = { request, cleanedByAllBelow: wantedBelow }
      polls.set(key, poll)
      for (const brokerId of hostsOf(registry.appliedImage, image)) {
        if (brokerId === nodeId) continue
        if (!pollsByBroker.has(brokerId)) pollsByBroker.set(brokerId, [])
        pollsByBroker.get(brokerId)!.push(poll)
      }
    }
    const blockers = await Promise.all([...pollsByBroker].map(([id, shared]) => this.#pollBroker(id, shared)))
    this.#blockers = blockers.filter(({ partitions }) => partitions > 0)
    this.#lastPolls = polls
  }

  /** Call when polling ends. */
  clear(): void {
    this.#blockers = []
    this.#lastPolls = new Map()
  }

  /** Responds to another broker's poll, and asks the logs here to compact as far as that broker wants. */
  handle({ partitions }: Request): ResponseOf<typeof compactionProgress> {
    const cleanedBelow = partitions.map(({ topicId, partition, leaderEpoch, wantedBelow }) => {
      const hosted = this.#context.registry.find(partitionKey(topicId, partition))
      if (hosted === null || confirmedEpoch(hosted) !== leaderEpoch) return 0
      hosted.log.compaction.requestCleaningBelow(wantedBelow)
      return hosted.log.compaction.reportedCleanedBelow
    })
    return { cleanedBelow }
  }

  async #pollBroker(brokerId: NodeId, polls: readonly PartitionPoll[]): Promise<RemovalBlocker> {
    let reason: RemovalBlocker['reason'] = 'behind'
    let offsets: readonly Offset[] = []
    try {
      offsets = await this.#requestProgress(brokerId, polls)
    } catch (thrown) {
      if (thrown instanceof AssertionError) throw thrown
      reason = 'unavailable'
      this.#logUnavailable(brokerId, polls.length, toVltavaError(thrown))
    }
    let partitions = 0
    for (const [i, poll] of polls.entries()) {
      const cleanedBelow = offsets[i] ?? 0
      poll.cleanedByAllBelow = Math.min(poll.cleanedByAllBelow, cleanedBelow)
      if (cleanedBelow < poll.request.wantedBelow) partitions++
    }
    return { brokerId, reason, partitions }
  }

  async #requestProgress(brokerId: NodeId, polls: readonly PartitionPoll[]): Promise<readonly Offset[]> {
    const { registry, peers } = this.#context
    const broker = registry.appliedImage.brokers.get(brokerId)
    if (broker === undefined || !isBrokerUnfenced(broker))
      throw new VltavaError('BROKER_FENCED', `Broker ${brokerId} is down.`)
    let offsets: readonly Offset[] = []
    for (let start = 0; start < polls.length; start += PARTITIONS_PER_REQUEST_MAX) {
      const partitions = polls.slice(start, start + PARTITIONS_PER_REQUEST_MAX).map(({ request }) => request)
      const { body } = await peers.toBroker(
        brokerId,
        compactionProgress,
        { partitions },
        { timeoutMs: REQUEST_TIMEOUT_MS },
      )
      offsets = offsets.concat(body.cleanedBelow)
    }
    return offsets
  }

  #logUnavailable(brokerId: NodeId, partitions: number, { code }: VltavaError): void {
    if (this.#blockers.some((known) => known.brokerId === brokerId && known.reason === 'unavailable')) return
    this.#context.environment.log.warn('compaction-held-back', {
      brokerId,
      partitions,
      code,
      next: `expired tombstones and transaction markers stay until broker ${brokerId} returns, or its replicas are reassigned`,
    })
  }
}

/** The leader epoch in which the log is known to be a prefix of the leader's. Without one, its offsets may mean other records. */
export function confirmedEpoch(hosted: Partition | null): LeaderEpoch | null {
  if (hosted === null) return null
  const { leader, follower } = hosted
  if (leader !== null) return leader.leaderEpoch
  return follower?.stateMachine.matchesLeader === true ? follower.leaderEpoch : null
}

/**
 * The erasure of a key replaces its timers (delayed records) and queue states by new records, but their old values stay on the disk until
 * compaction. This function tells whether a replica of the timer topic or the offsets topic may still store such a value.
 *
 * It relies on the timestamps: no record of these topics has one that is later than its append, by its leader's clock. A timer's timestamp
 * can be much earlier.
 *
 * Resolves to false only if this replica is known to have compacted every record that was written up to the wall time. It looks at the
 * first batch that is not compacted yet: if that has a timestamp after `untilMs`, it was appended after that time, and so was the rest of
 * the log. The result says nothing about the journal, or about records that are yet to be written if that time is in the future.
 */
export async function mayHaveReplacedRecords(partition: Partition, untilMs: number): Promise<boolean> {
  const { log } = partition
  // The epoch is null unless this log is known to be a prefix of the leader's. If it changes during a read, the log may have changed.
  const leaderEpoch = confirmedEpoch(partition)
  if (leaderEpoch === null || log.health.corruptRanges.length > 0) return true
  try {
    // A log that was copied from a compacted one can begin with empty batches, which have no timestamp.
    for (let offset = log.compaction.reportedCleanedBelow; offset < log.logEndOffset; ) {
      const [batch] = await log.read({
        offset,
        endOffset: log.logEndOffset,
        maxBytes: 1,
        atLeastOneBatch: true,
      })
      if (batch === undefined || confirmedEpoch(partition) !== leaderEpoch) return true
      if (!isEmptyBatch(batch, 0)) return maxTimestampOf(batch, 0) <= untilMs
      offset = nextOffsetOf(batch, 0)
    }
    return !hasAllRecords(partition)
  } catch (error) {
    if (error instanceof VltavaError || error instanceof SegmentRemovedError) return true
    throw error
  }
}

/** Whether the replica is up to date. A follower that has yet to copy a tombstone has a fully compacted log, and still has the value. */
function hasAllRecords({ isCutOff, leader, follower, log }: Partition): boolean {
  if (isCutOff) return false
  if (follower === null) return leader !== null
  const { logEndOffset } = log
  return (
    logEndOffset >= follower.stateMachine.leaderHighWatermark &&
    follower.replica.unavailableError(logEndOffset) === null
  )
}
