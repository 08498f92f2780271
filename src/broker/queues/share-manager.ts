// Keeps the share partitions that this broker leads, and the sessions of the queues' members (ADR 60). A *host* (`SharePartitionHost`) runs
// one share partition: it loads the state from the group's coordinator, hands out records, and stores the changes there. A *session*
// (`MemberSession`) is one member at this broker. Hosts and sessions are created on first use.

import { settledWithin } from '../../base/async/settled-within.ts'
import { totalBytes } from '../../base/bytes.ts'
import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import { lengthOf } from '../../core/queues/record-ranges.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import { partitionKey, type TopicPartition } from '../../model/ids.ts'
import { budgetBytes, type MemoryUse } from '../../model/memory-budgets.ts'
import type { BrokerCounters, TopicCounters } from '../common/broker-counters.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { FetchConnection, ResponseMemoryBudget } from '../fetch/response-memory-budget.ts'
import { memberKey } from '../groups/member-connection-tracker.ts'
import { MemberSession } from './member-session.ts'
import { RetentionLosses } from './retention-losses.ts'
import { ShareReadBudget } from './share-log-reader.ts'
import { type ShareContext, SharePartitionHost } from './share-partition-host.ts'
import type {
  LoadedSharePartition,
  PartitionBlockage,
  ShareCounts,
  ShareFetchRequest,
  ShareFetchResult,
  ShareMember,
  ShareSessions,
} from './share-sessions-api.ts'
import { type SharePartitionId, ShareStateClient } from './share-state-client.ts'
import { SharedWrites } from './shared-writes.ts'

/** How long a shutdown waits for delayed writes. Without them, the next leaders would repeat finished jobs. */
const SHUTDOWN_WAIT_MS = 500
/** While workers fetch, idle share partitions ask their coordinators this often whether anything has changed. */
const IDLE_CHECK_INTERVAL_MS = 10_000

export interface ShareManagerOptions extends FeatureContext {
  readonly listOffsets: ShareContext['listOffsets']
  readonly budget: ResponseMemoryBudget
  readonly counters: BrokerCounters
}

export class ShareManager implements ShareSessions {
  readonly counts: ShareCounts = {
    delivered: 0,
    accepted: 0,
    released: 0,
    rejected: 0,
    cancelled: 0,
    locksLost: 0,
    deadLetters: 0,
    discarded: 0,
    lostToRetention: 0,
    stateWrites: 0,
    stateBytes: 0,
  }
  readonly losses: RetentionLosses
  readonly #options: ShareManagerOptions
  readonly #context: ShareContext
  readonly #sessions = new Map<string, MemberSession>()
  readonly #hosts = new Map<string, SharePartitionHost>()
  /**
   * Lets the partitions of a queue store their states together, by delaying writes that are not urgent. By group, while it has a loaded
   * partition.
   */
  readonly #sharedWrites = new Map<string, SharedWrites>()
  #lockCount = 0
  #idleCheckedAtMs = Number.NEGATIVE_INFINITY
  #isShuttingDown = false

  constructor(options: ShareManagerOptions) {
    const { environment, peers, settings } = options
    const { memoryMaxBytes } = environment.process
    this.#options = options
    this.losses = new RetentionLosses(environment.clock)
    this.#context = {
      ...options,
      warnings: new RateLimitedLog(environment),
      stateClient: new ShareStateClient(peers, settings.groups.commitTimeoutMs),
      sharedWritesOf: (groupId) => this.#sharedWritesOf(groupId),
      checkIdlePartitions: () => this.#checkIdlePartitions(),
      readBudget: new ShareReadBudget(budgetBytes('share_reads', memoryMaxBytes)),
      counts: this.counts,
      notifyMember: (groupId, jobs) => this.find({ groupId, memberId: jobs.memberId })?.onCancelled?.(jobs),
      losses: this.losses,
      persistsDeliveries: () => settings.persistsDeliveries && !this.#isShuttingDown,
      memory: { usedBytes: 0, limitBytes: budgetBytes('share_partitions', memoryMaxBytes) },
    }
  }

  get sessionCount(): number {
    return this.#sessions.size
  }

  get memory(): MemoryUse {
    return this.#context.memory
  }

  get readMemory(): MemoryUse {
    return this.#context.readBudget
  }

  /** Returns the member's session on this connection. A new session replaces the one that the member had on another connection. */
  open({ groupId, memberId }: ShareMember, connection: FetchConnection): MemberSession {
    const { environment, budget, settings, registry } = this.#options
    const key = memberKey(groupId, memberId)
    const earlier = this.#sessions.get(key)
    if (earlier?.connection === connection) return earlier
    checkGroupId(groupId)
    if (earlier === undefined && this.#sessions.size >= settings.groups.shareSessionsMax)
      throw new VltavaError(
        'SHARE_SESSION_LIMIT_REACHED',
        `This broker has ${this.#sessions.size} share sessions. Stop other workers, or raise group.share.max.share.sessions.`,
      )
    const session = new MemberSession({
      groupId,
      memberId,
      connection,
      budget,
      clock: environment.clock,
      memory: this.#context.memory,
      hostOf: (partition) => this.#hostOf(groupId, partition),
      requireLeader: ({ topicId, partition }) =>
        void registry.require(partitionKey(topicId, partition)).requireLeader(),
      newLockId: () => ++this.#lockCount,
      onFetched: (request, result) => this.#countTraffic(request, result),
      onClosed: () => this.#sessions.delete(key),
    })
    this.#sessions.set(key, session)
    session.start(earlier)
    return session
  }

  find({ groupId, memberId }: ShareMember): MemberSession | undefined {
    return this.#sessions.get(memberKey(groupId, memberId))
  }

  findHost({ groupId, topicId, partition }: SharePartitionId): SharePartitionHost | undefined {
    return this.#hosts.get(memberKey(groupId, partitionKey(topicId, partition)))
  }

  *loadedPartitions(): Iterable<LoadedSharePartition> {
    for (const host of this.#hosts.values()) {
      const described = host.describe()
      if (described !== null) yield { ...host.id, ...described }
    }
  }

  /** Why partitions of the queue deliver none of their waiting records. */
  blockagesOf(groupId: string): PartitionBlockage[] {
    return [...this.#hosts.values()].flatMap((host) =>
      host.id.groupId === groupId ? (host.blockage ?? []) : [],
    )
  }

  /** Loads a share partition, if this broker leads its partition. Without sessions, it is unloaded once its dead letters are written. */
  load({ groupId, topicId, partition }: SharePartitionId): void {
    const leader = this.#options.registry.find(partitionKey(topicId, partition))?.leader ?? null
    if (leader !== null && !this.#options.tasks.isStopped) this.#hostOf(groupId, { topicId, partition })
  }

  /** Resolves once each queue has stored what it has finished in the partition so far. @throws VltavaError */
  async storeChanges(partition: TopicPartition): Promise<void> {
    const writes = this.hostsOf(partition).flatMap((host) => host.loaded?.stateWriter.whenStored() ?? [])
    for (const error of await Promise.all(writes)) if (error) throw error
  }

  hostsOf({ topicId, partition }: TopicPartition): SharePartitionHost[] {
    return [...this.#hosts.values()].filter(({ id }) => id.topicId === topicId && id.partition === partition)
  }

  startDelayedWrites(groupId: string): void {
    this.#sharedWrites.get(groupId)?.startDelayed()
  }

  /** A permit is the coordinator's permission to deliver one job of a queue that has a concurrency limit or a rate limit. */
  onPermitsOffered(id: SharePartitionId): void {
    this.findHost(id)?.controls?.onPermitsOffered()
  }

  onImage(): void {
    for (const host of this.#hosts.values()) host.controls?.onImage()
  }

  /**
   * Stores the delayed writes. If deliveries are stored, it also stores that those in progress do not count, so that the stop costs no job
   * an attempt.
   */
  async storeBeforeShutdown(): Promise<void> {
    this.#isShuttingDown = true
    const uncounted = [...this.#hosts.values()].flatMap((host) => host.stopPersistingDeliveries() ?? [])
    const stored = [...this.#sharedWrites.values()].flatMap((writes) => writes.endDelays())
    if (stored.length > 0) await settledWithin(this.#options.environment.clock, stored, SHUTDOWN_WAIT_MS)
    if (uncounted.length > 0)
      await settledWithin(
        this.#options.environment.clock,
        uncounted,
        this.#options.settings.groups.commitTimeoutMs,
      )
  }

  stop(): void {
    for (const host of this.#hosts.values()) host.end(stoppingError())
  }

  #countTraffic(request: ShareFetchRequest, result: ShareFetchResult): void {
    if (request.isPush && result.partitions.length === 0) return
    for (const partition of request.partitions) {
      const counters = this.#countersOf(partition)
      if (counters !== null) counters.fetchRequests++
    }
    for (const partition of result.partitions) {
      const counters = this.#countersOf(partition)
      if (counters === null) continue
      // A batch may also hold the records of other members.
      for (const range of partition.acquired) counters.messagesOut += lengthOf(range)
      counters.bytesOut += totalBytes(partition.batches)
      if (partition.error !== null) counters.failedFetchRequests++
    }
  }

  /** Requests for partitions that are not hosted here must not create counters. */
  #countersOf({ topicId, partition }: TopicPartition): TopicCounters | null {
    const { registry, counters } = this.#options
    return registry.find(partitionKey(topicId, partition)) === null ? null : counters.topic(topicId)
  }

  /** All partitions ask at once, so that their checks share one request to each coordinator. */
  #checkIdlePartitions(): void {
    const nowMs = this.#options.environment.clock.monotonicMs()
    if (nowMs < this.#idleCheckedAtMs + IDLE_CHECK_INTERVAL_MS) return
    this.#idleCheckedAtMs = nowMs
    for (const host of this.#hosts.values()) host.checkIfIdle()
  }

  #sharedWritesOf(groupId: string): SharedWrites {
    const writes =
      this.#sharedWrites.get(groupId) ??
      new SharedWrites(this.#options.environment.clock, () => this.#sharedWrites.delete(groupId))
    this.#sharedWrites.set(groupId, writes)
    return writes
  }

  #hostOf(groupId: string, { topicId, partition }: TopicPartition): SharePartitionHost {
    if (this.#options.tasks.isStopped) throw stoppingError()
    const hosted = this.#options.registry.require(partitionKey(topicId, partition))
    const role = hosted.requireLeader()
    const key = memberKey(groupId, hosted.key)
    const known = this.#hosts.get(key)
    if (known !== undefined) return known
    const host = new SharePartitionHost(this.#context, {
      id: { groupId, topicId, partition },
      role,
      hosted,
      highWatermarkWaiters: hosted.highWatermarkWaiters,
      onEnded: () => this.#hosts.delete(key),
    })
    this.#hosts.set(key, host)
    return host
  }
}

function stoppingError(): VltavaError {
  return new VltavaError('NOT_LEADER_OR_FOLLOWER', 'The broker is stopping.')
}
