// The state that all producers, consumers and admin calls of one client share: the way to the cluster, and what the client has learned
// about it.

import { AdaptiveTimeout } from '../../base/async/deadlines.ts'
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import { metadataChanged } from '../../formats/protocol/cluster-metadata.ts'
import { type AwaitedOffsets, groupChanged, offsetsAwaited } from '../../formats/protocol/groups.ts'
import { type CancelledJobs, jobsCancelled } from '../../formats/protocol/queues.ts'
import { Router } from '../../io/net/router.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { PartitionIndex, TopicId } from '../../model/ids.ts'
import { FETCH_SESSIONS_PER_CONNECTION_MAX } from '../../model/limits.ts'
import { SharedAbortListeners } from '../common/abort.ts'
import type { ResolvedClientSettings } from '../common/client-options.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import { AnyBrokerSender } from './any-broker.ts'
import { type ClientInit, resolveBootstrap } from './bootstrap.ts'
import { ClusterView, type MetadataChange } from './cluster-view.ts'
import { Connections } from './connections.ts'
import { MetadataCache } from './metadata-cache.ts'
import { TopicWarnings } from './topic-warnings.ts'

/** What a client uses of its connections. A broker's health check lends the broker's own connections in this shape. */
export type ConnectionPool = Pick<
  Connections,
  'dial' | 'connectedTo' | 'isBackingOff' | 'close' | 'longPolls' | 'recoveryCountOf'
>

export interface ClientContext {
  readonly environment: ClientEnvironment
  readonly settings: ResolvedClientSettings
  readonly connections: ConnectionPool
  readonly commitTimes: CommitTimes
  readonly lastPositions: LastPositions
  readonly anyBroker: AnyBrokerSender
  readonly metadata: MetadataCache
  /** For the waits of all calls. It stops when the client closes. */
  readonly backoffSleeper: InterruptibleSleep
  readonly fetchSessionIds: FetchSessionIds
  readonly abortListeners: SharedAbortListeners
  readonly warnings: TopicWarnings
  readonly groupMemberListeners: Map<string, MemberListener>
  /** Notified of leader changes, so that a request to a deposed coordinator does not wait for its timeout. */
  readonly transactionCoordinators: Set<Pick<MemberListener, 'applyMetadataChange'>>
}

/** Receives the notifications that brokers push to a group member. */
export interface MemberListener {
  applyMetadataChange(change: MetadataChange): void
  heartbeatNow(): void
  onOffsetsAwaited(offsets: AwaitedOffsets): void
  onJobsCancelled(jobs: CancelledJobs): void
}

/** @param pool replaces the client's own connections */
export function createClientContext(init: ClientInit, pool?: ConnectionPool): ClientContext {
  const { settings } = init
  const { environment, bootstrapUrls } = resolveBootstrap(init)
  const { clock, random, log } = environment
  const view = new ClusterView()
  const router = new Router(log)
  const connections = pool ?? new Connections(environment, settings, view, router)
  const anyBroker = new AnyBrokerSender({ clock, random, connections, view, bootstrapUrls })
  const metadata = new MetadataCache(environment, settings, anyBroker, view)
  const context: ClientContext = {
    environment,
    settings,
    connections,
    anyBroker,
    metadata,
    backoffSleeper: new InterruptibleSleep(clock),
    commitTimes: new CommitTimes(clock),
    lastPositions: new LastPositions(),
    fetchSessionIds: new FetchSessionIds(),
    abortListeners: new SharedAbortListeners(),
    groupMemberListeners: new Map(),
    transactionCoordinators: new Set(),
    warnings: new TopicWarnings(log),
  }
  routeNotifications(router, context)
  return context
}

/** Passes the notifications that brokers push to the parts of the client that they concern. */
function routeNotifications(router: Router, context: ClientContext): void {
  const { metadata, groupMemberListeners: members, transactionCoordinators } = context
  router.handle(metadataChanged, ({ body }) => {
    metadata.applyMetadataChange(body)
    for (const member of members.values()) member.applyMetadataChange(body)
    for (const coordinator of transactionCoordinators) coordinator.applyMetadataChange(body)
    return null
  })
  router.handle(groupChanged, ({ body }) => {
    members.get(body.memberId)?.heartbeatNow()
    return null
  })
  router.handle(jobsCancelled, ({ body }) => {
    members.get(body.memberId)?.onJobsCancelled(body)
    return null
  })
  router.handle(offsetsAwaited, ({ body }) => {
    members.get(body.memberId)?.onOffsetsAwaited(body.offsets)
    return null
  })
}

export function closeClientContext({ metadata, backoffSleeper, connections }: ClientContext): Promise<void> {
  metadata.close()
  backoffSleeper.stop()
  return connections.close()
}

/** Allocates fetch session ids, which must be unique among the consumers that share a connection. */
export class FetchSessionIds {
  readonly #usedIds = new Set<number>()

  /** Returns null if no fetch session id is free; the consumer then fetches without a session. */
  acquire(): number | null {
    for (let id = 1; id <= FETCH_SESSIONS_PER_CONNECTION_MAX; id++) {
      if (this.#usedIds.has(id)) continue
      this.#usedIds.add(id)
      return id
    }
    return null
  }

  release(id: number | null): void {
    if (id !== null) this.#usedIds.delete(id)
  }
}

/**
 * Tracks how long the controller and the coordinators have recently taken to commit a change and respond. On a slow cluster, the timeouts
 * of such requests grow with that time. All calls of a client share it, so that a new call need not time out first to learn it.
 */
export class CommitTimes {
  readonly #clock: Clock
  /** Sets the timeout of each attempt, and also learns from the attempts that time out. */
  readonly #attempts: AdaptiveTimeout
  /** Learns only from the attempts that succeed. */
  readonly #responses: AdaptiveTimeout

  constructor(clock: Clock) {
    this.#clock = clock
    this.#attempts = new AdaptiveTimeout(clock)
    this.#responses = new AdaptiveTimeout(clock)
  }

  /** Makes one attempt, with a timeout of at least `minMs`. */
  async attempt<T>(minMs: number, request: (timeoutMs: number) => Promise<T>): Promise<T> {
    const startedAtMs = this.#clock.monotonicMs()
    const response = await this.#attempts.run(minMs, request)
    this.#responses.recordSince(startedAtMs)
    return response
  }

  /** Enough time for this many requests in a row. Only successful ones count, so an outage extends no deadline. */
  timeForMs(requestCount: number): number {
    return requestCount * this.#responses.atLeast(0)
  }
}

/**
 * Beyond this many topics, the oldest is forgotten. Only a client that keeps creating topics gets this far, and its first topics are then
 * usually deleted.
 */
const TOPICS_MAX = 10_000

/** The latest log position that this client has written or read by key in each partition. A topic's `get()` returns nothing older. */
class LastPositions {
  readonly #byTopic = new Map<TopicId, Map<PartitionIndex, EpochPosition>>()

  get(topicId: TopicId, partition: PartitionIndex): EpochPosition | undefined {
    return this.#byTopic.get(topicId)?.get(partition)
  }

  advance(topicId: TopicId, partition: PartitionIndex, position: EpochPosition): void {
    if (position.offset === 0) return
    let positions = this.#byTopic.get(topicId)
    if (positions === undefined) {
      if (this.#byTopic.size === TOPICS_MAX) this.#byTopic.delete(this.#byTopic.keys().next().value!)
      positions = new Map()
      this.#byTopic.set(topicId, positions)
    }
    const last = positions.get(partition)
    // The epoch decides first, because offsets are used again after an unclean election.
    if (last === undefined || (position.leaderEpoch - last.leaderEpoch || position.offset - last.offset) > 0)
      positions.set(partition, position)
  }

  /** Forgets a position whose record the log has lost. If a newer position has replaced it meanwhile, that one stays. */
  forget(topicId: TopicId, partition: PartitionIndex, lost: EpochPosition): void {
    if (this.get(topicId, partition) === lost) this.#byTopic.get(topicId)!.delete(partition)
  }
}

/** How often an operator has rebuilt the cluster from one surviving node, as far as the client has learned. */
export function knownRecoveryCount({ connections, metadata }: ClientContext): number {
  return connections.recoveryCountOf(metadata.view.clusterId)
}
