import { VltavaError } from '../../model/errors.ts'
import { type NodeId, partitionKey, type TopicPartition } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import type { PendingResponse } from '../../net/pending-response.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { wireErrorOf } from '../../protocol/error-schema.ts'
import { type flushedNote, highWatermarkNote, type replicaFetch } from '../../protocol/replica-fetch.ts'
import { UNKNOWN } from '../../replication/follower-progress.ts'
import type { FollowerContacts } from '../cluster/follower-contacts.ts'
import type { BrokerCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { partitionErrorOf } from '../common/partition-error.ts'
import type { MovingThrottle } from '../following/moving-throttle.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import {
  type FetchAnswer,
  NO_BOUNDS,
  type PartitionBounds,
  type PartitionData,
  type PartitionReads,
  type PartitionResponse,
  type ReadLimit,
  type ReadPosition,
  recordsOf,
  refusalOf,
} from './answer-fetch.ts'
import { FetchSessions } from './fetch-sessions.ts'
import type { ResponseBudget } from './response-budget.ts'

type Request = RequestOf<typeof replicaFetch> & { readonly minBytes: number }
type PartitionRequest = Request['partitions'][number]

/** Where a follower stands in a partition, as it stated once. */
interface FollowerPosition extends TopicPartition, ReadPosition {
  readonly replicaId: NodeId
  readonly brokerEpoch: number
  readonly stated: PartitionRequest
  /** null where this broker does not lead, or refused the position: then `refusal` is the answer. */
  readonly role: LeaderRole | null
  readonly refusal: PartitionData | null
  /** A follower serves no reads until its first position in a leader epoch is accepted, so that answer does not wait. */
  readonly isFirst: boolean
}

export interface FollowerFetchOptions {
  readonly environment: BrokerEnvironment
  readonly registry: PartitionRegistry
  readonly counters: BrokerCounters
  readonly budget: ResponseBudget
  readonly contacts: FollowerContacts
  /** Limits what this broker sends to replicas that a reassignment adds. */
  readonly throttle: MovingThrottle
}

/** Serves followers. The connection proves which node fetches; a message never says it (SEC-30). */
export class FollowerFetch implements PartitionReads<Request, FollowerPosition, Connection> {
  readonly sessions: FetchSessions<Request, FollowerPosition, Connection>
  readonly #options: FollowerFetchOptions

  constructor(options: FollowerFetchOptions) {
    this.#options = options
    const { clock } = options.environment
    // Peers are few and trusted, and each has one session.
    this.sessions = new FetchSessions({
      clock,
      reads: this,
      budget: options.budget,
      servesFollowers: true,
      maxBytes: Number.POSITIVE_INFINITY,
    })
  }

  handle(
    request: RequestOf<typeof replicaFetch>,
    connection: Connection,
    response?: PendingResponse,
  ): FetchAnswer | Promise<FetchAnswer> {
    this.#options.contacts.heard(connection.identity!.nodeId, request.diskFull)
    return this.sessions.answer({ ...request, minBytes: 1 }, connection, response)
  }

  flushed(note: RequestOf<typeof flushedNote>, replicaId: NodeId): void {
    const { contacts, registry } = this.#options
    contacts.heard(replicaId, note.diskFull)
    for (const { topicId, partition, leaderEpoch, flushedOffset } of note.partitions) {
      const role = registry.find(partitionKey(topicId, partition))?.leader ?? null
      role?.followerFlushed({ replicaId, brokerEpoch: note.brokerEpoch, leaderEpoch, flushedOffset })
    }
  }

  /** Tells the leader role what the follower holds. It counts once, when it arrives, however long the fetch parks. */
  takePosition(stated: PartitionRequest, { brokerEpoch }: Request, connection: Connection): FollowerPosition {
    const { topicId, partition, maxBytes } = stated
    const replicaId = connection.identity!.nodeId
    const taken = (
      role: LeaderRole | null,
      refusal: PartitionData | null,
      isFirst = false,
    ): FollowerPosition => ({
      topicId,
      partition,
      maxBytes,
      replicaId,
      brokerEpoch,
      stated,
      role,
      refusal,
      isFirst,
    })
    try {
      const role = this.#options.registry
        .require(partitionKey(topicId, partition), 'background')
        .requireLeader()
      const { fetchOffset, flushedOffset, lastFetchedEpoch, currentLeaderEpoch, logStartOffset } = stated
      const isFirst = role.core.logStartOf(replicaId) === UNKNOWN
      const result = role.followerFetched({
        replicaId,
        brokerEpoch,
        fetchOffset,
        flushedOffset,
        lastFetchedEpoch,
        currentLeaderEpoch,
        logStartOffset,
        isDamaged: stated.damaged,
      })
      if (result.kind === 'accepted') return taken(role, null, isFirst)
      if (result.kind === 'error') {
        return taken(null, refusalOf({ error: wireErrorOf(new VltavaError(result.code)) }, boundsOf(role)))
      }
      const diverging = { epoch: result.epoch, endOffset: result.endOffset }
      return taken(null, refusalOf({ diverging }, boundsOf(role)))
    } catch (thrown) {
      return taken(null, refusalOf({ error: partitionErrorOf(thrown) }, NO_BOUNDS))
    }
  }

  roleOf({ role }: FollowerPosition): LeaderRole | null {
    return role
  }

  parkOn({ topicId, partition }: FollowerPosition): readonly ParkedFetches[] {
    const hosted = this.#options.registry.find(partitionKey(topicId, partition))
    return hosted === null ? [] : [hosted.writtenFetches, hosted.committedFetches]
  }

  hasRecords({ role, stated }: FollowerPosition): boolean {
    return role !== null && stated.fetchOffset < role.log.logEndOffset
  }

  /** The follower is alive and holds what it held, so a replica that left the ISR may rejoin it (REP-39). */
  heardAgain({ role, replicaId, brokerEpoch, stated }: FollowerPosition): void {
    if (role === null) return
    const { leaderEpoch } = role
    role.followerFlushed({ replicaId, brokerEpoch, leaderEpoch, flushedOffset: stated.flushedOffset })
  }

  noteHighWatermarks(
    moved: readonly { readonly position: FollowerPosition; readonly highWatermark: number }[],
    connection: Connection,
  ): void {
    if (!connection.isOpen) return
    const partitions = moved.map(({ position: { topicId, partition, stated }, highWatermark }) => ({
      topicId,
      partition,
      leaderEpoch: stated.currentLeaderEpoch,
      highWatermark,
    }))
    connection.notify(highWatermarkNote, { partitions })
  }

  answered(position: FollowerPosition, { batchesBytes }: PartitionResponse): void {
    const { throttle, registry, counters } = this.#options
    const { topicId, partition } = position
    if (throttle.isOn) throttle.charge(position, batchesBytes)
    // Partitions that are not hosted here must not make counters grow.
    if (registry.find(partitionKey(topicId, partition)) === null) return
    counters.topic(topicId).replicationBytesOut += batchesBytes
  }

  read(position: FollowerPosition, limit: ReadLimit): PartitionData | Promise<PartitionData> {
    const { role, refusal, stated } = position
    if (role === null) return refusal!
    if (role.hasEnded) return ended()
    const { log } = role
    const found = (batches: readonly Uint8Array[]): PartitionData => {
      if (role.hasEnded) return ended()
      // A request to delete records waits until the follower has deleted them too.
      const mustDelete = stated.logStartOffset < log.logStartOffset
      return recordsOf(batches, boundsOf(role), mustDelete || position.isFirst)
    }
    // With the bounds, because the records at this offset may just have been deleted.
    const failed = (thrown: unknown): PartitionData =>
      refusalOf({ error: partitionErrorOf(thrown) }, boundsOf(role))
    const maxBytes = this.#throttled(position, role, limit.maxBytes)
    if (stated.fetchOffset >= log.logEndOffset || maxBytes <= 0) return found([])
    try {
      const batches = log.read({
        offset: stated.fetchOffset,
        endOffset: log.logEndOffset,
        maxBytes,
        atLeastOneBatch: limit.atLeastOneBatch,
      })
      return batches instanceof Promise ? batches.then(found, failed) : found(batches)
    } catch (thrown) {
      return failed(thrown)
    }
  }

  /**
   * How many of these bytes a replica that a reassignment adds may get now. Without budget it gets the bounds alone, and the
   * throttle wakes its fetch later.
   */
  #throttled(position: FollowerPosition, role: LeaderRole, maxBytes: number): number {
    const { throttle, registry } = this.#options
    // Produces already wait for a replica that is about to join the ISR; the image shows it a moment later.
    if (!throttle.isOn || role.core.isr.maximalIsr.includes(position.replicaId)) return maxBytes
    if (throttle.waitMs(position) === 0) return throttle.limitBytes(position, maxBytes)
    const hosted = registry.find(partitionKey(position.topicId, position.partition))
    if (hosted !== null) throttle.wakeLater(hosted.writtenFetches)
    return 0
  }
}

function boundsOf({ log, highWatermark }: LeaderRole): PartitionBounds {
  const { logStartOffset, compaction } = log
  return { highWatermark, logStartOffset, compactedBelow: compaction.compactedBelow }
}

function ended(): PartitionData {
  return refusalOf({ error: partitionErrorOf(new VltavaError('NOT_LEADER_OR_FOLLOWER')) }, NO_BOUNDS)
}
