// Keeps the share partitions that this broker leads, and the sessions of the queues' members (ADR 60). A *host* (`SharePartitionHost`) runs
// one share partition: it loads the state from the group's coordinator, hands out records, and stores the changes there. A *session*
// (`MemberSession`) is one member at this broker. Hosts and sessions are created on first use.

import { settledWithin } from '../../base/async/waiting.ts'
import { RateLimitedLog } from '../../base/log.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import { partitionKey, type TopicPartition } from '../../model/ids.ts'
import { budgetBytes, type MemoryUse } from '../../model/memory-budgets.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { FetchConnection, ResponseMemoryBudget } from '../fetch/response-memory-budget.ts'
import { memberKey } from '../groups/member-connection-tracker.ts'
import type { ListOffsetsHandler } from '../requests/list-offsets.ts'
import { MemberSession, type ShareMember } from './member-session.ts'
import { RetentionLosses } from './retention-losses.ts'
import type { LoadedSharePartition, PartitionBlockage, ShareContext, ShareCounts } from './share-context.ts'
import { ShareReadBudget } from './share-log-reader.ts'
import { SharePartitionHost } from './share-partition-host.ts'
import { type SharePartitionId, ShareStateClient } from './share-state-client.ts'
import { SharedWrites } from './shared-writes.ts'

/** How long a shutdown waits for delayed writes. Without them, the next leaders would repeat finished jobs. */
const SHUTDOWN_WAIT_MS = 500
/** While workers fetch, idle share partitions ask their coordinators this often whether anything has changed. */
const IDLE_CHECK_INTERVAL_MS = 10_000

export class ShareManager {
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

  constructor(feature: FeatureContext, budget: ResponseMemoryBudget, listOffsets: ListOffsetsHandler) {
    const { environment, peers, settings } = feature
    const { memoryMaxBytes } = environment.process
    this.losses = new RetentionLosses(environment.clock)
    this.#context = {
      ...feature,
      budget,
      listOffsets,
      newLockId: () => ++this.#lockCount,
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

  /**
   * The member's session on this connection, which ends when the connection closes. A session of the member on another connection is
   * replaced, and its locks pass to the new one.
   * @throws VltavaError INVALID_GROUP_ID, SHARE_SESSION_LIMIT_REACHED
   */
  open({ groupId, memberId }: ShareMember, connection: FetchConnection): MemberSession {
    const { settings } = this.#context
    const key = memberKey(groupId, memberId)
    const earlier = this.#sessions.get(key)
    if (earlier?.connection === connection) return earlier
    checkGroupId(groupId)
    if (earlier === undefined && this.#sessions.size >= settings.groups.shareSessionsMax)
      throw new VltavaError(
        'SHARE_SESSION_LIMIT_REACHED',
        `This broker has ${this.#sessions.size} share sessions. Stop other workers, or raise group.share.max.share.sessions.`,
      )
    const session = new MemberSession(
      this.#context,
      memberId,
      connection,
      (partition) => this.#hostOf(groupId, partition),
      () => this.#sessions.delete(key),
    )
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
    const leader = this.#context.registry.find(partitionKey(topicId, partition))?.leader ?? null
    if (leader !== null && !this.#context.tasks.isStopped) this.#hostOf(groupId, { topicId, partition })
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
    if (stored.length > 0) await settledWithin(this.#context.environment.clock, stored, SHUTDOWN_WAIT_MS)
    if (uncounted.length > 0)
      await settledWithin(
        this.#context.environment.clock,
        uncounted,
        this.#context.settings.groups.commitTimeoutMs,
      )
  }

  stop(): void {
    for (const host of this.#hosts.values()) host.end(stoppingError())
  }

  /** All partitions ask at once, so that their checks share one request to each coordinator. */
  #checkIdlePartitions(): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    if (nowMs < this.#idleCheckedAtMs + IDLE_CHECK_INTERVAL_MS) return
    this.#idleCheckedAtMs = nowMs
    for (const host of this.#hosts.values()) host.checkIfIdle()
  }

  #sharedWritesOf(groupId: string): SharedWrites {
    const writes =
      this.#sharedWrites.get(groupId) ??
      new SharedWrites(this.#context.environment.clock, () => this.#sharedWrites.delete(groupId))
    this.#sharedWrites.set(groupId, writes)
    return writes
  }

  #hostOf(groupId: string, { topicId, partition }: TopicPartition): SharePartitionHost {
    if (this.#context.tasks.isStopped) throw stoppingError()
    const hosted = this.#context.registry.require(partitionKey(topicId, partition))
    const role = hosted.requireLeader()
    const key = memberKey(groupId, hosted.key)
    const known = this.#hosts.get(key)
    if (known !== undefined) return known
    const host = new SharePartitionHost(this.#context, { groupId, topicId, partition }, hosted, role, () =>
      this.#hosts.delete(key),
    )
    this.#hosts.set(key, host)
    return host
  }
}

function stoppingError(): VltavaError {
  return new VltavaError('NOT_LEADER_OR_FOLLOWER', 'The broker is stopping.')
}
