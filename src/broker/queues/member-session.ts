// One member of one queue (share group) at this broker: its parked fetches, and the share partitions in which it may hold locks.
//
// When a session ends, its locks end in one of two ways. With `release`, as after a lost connection, each delivery counts as an attempt.
// With `return`, as after an orderly close, it does not. Only a session that is replaced by a new one of its member can pass its locks on.
//
// A lock is a member's exclusive right to a job. It lasts until the member acknowledges the job, its session ends or the lock expires.
// A *host* is the object that serves one share partition at its leader.

import { totalBytes } from '../../base/bytes.ts'
import type { ShareAcknowledgement } from '../../core/queues/deliveries.ts'
import { lengthOf } from '../../core/queues/record-ranges.ts'
import type { CancelledJobs } from '../../formats/protocol/queues.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { PartitionMap, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { SHARE_FETCHES_PER_SESSION_MAX, SHARE_PRIORITIES_MAX } from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import type { TopicCounters } from '../common/broker-counters.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { FetchWindow } from '../fetch/fetch-sessions.ts'
import type { FetchConnection } from '../fetch/response-memory-budget.ts'
import { MemberDemand, PartitionRotation } from './fetch-turns.ts'
import type { ShareContext } from './share-context.ts'
import {
  type FetchTarget,
  failedPartition,
  ShareFetch,
  type ShareFetchPartitionResult,
  type ShareFetchRequest,
  type ShareFetchResult,
} from './share-fetch.ts'
import { noLocksError, type SharePartitionHost } from './share-partition-host.ts'

export interface ShareMember {
  readonly groupId: string
  readonly memberId: string
}

/**
 * A host that this session uses. The queue may have been reset since the host last wrote its state to the coordinator. So the session gets
 * no records until the coordinator has confirmed a new write, whose number is `sessionWrite`.
 */
type Attachment = Pick<FetchTarget, 'host' | 'sessionWrite'>

export class MemberSession {
  readonly connection: FetchConnection
  /** The time in which the broker may *push*: repeat the member's fetch on its behalf, and send further responses. */
  readonly window: FetchWindow
  /** Tells the member that jobs which it holds were cancelled. null for Kafka's protocol, which cannot notify a member. */
  onCancelled: ((jobs: CancelledJobs) => void) | null = null
  readonly #context: ShareContext
  readonly #memberId: string
  /** Loads the share partition if needed. Throws unless this broker leads the partition, and has the memory. */
  readonly #hostOf: (partition: TopicPartition) => SharePartitionHost
  readonly #onClosed: () => void
  readonly #attachments = new PartitionMap<Attachment>()
  readonly #hosts = new Set<SharePartitionHost>()
  readonly #fetches = new Set<ShareFetch>()
  /** How busy this member is. The hosts use it to divide their records among the members. */
  readonly #demand = new MemberDemand()
  /**
   * A rotation chooses the partition with which a fetch begins. There is one for each priority, since the member sends separate fetches for
   * each.
   */
  readonly #rotations: PartitionRotation[] = []
  #removeCloseListener: () => void = () => {}
  #isClosed = false

  constructor(
    context: ShareContext,
    memberId: string,
    connection: FetchConnection,
    hostOf: (partition: TopicPartition) => SharePartitionHost,
    onClosed: () => void,
  ) {
    this.#context = context
    this.#memberId = memberId
    this.#hostOf = hostOf
    this.#onClosed = onClosed
    this.connection = connection
    this.window = new FetchWindow(context.environment.clock)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Takes over the locks of the member's earlier session, if there is one. */
  start(earlier: MemberSession | undefined): void {
    if (earlier !== undefined) {
      // A host's `endError` is null while it serves, and afterwards says why it has ended.
      for (const host of earlier.#hosts) if (host.endError === null) this.#attach(host)
      earlier.#end(null)
    }
    this.#removeCloseListener = this.connection.onClose(() => this.close('release'))
  }

  /**
   * Starts a fetch. That ends any push, and with `freeSlots` 0 also the parked fetches of the same priority, because the member can start
   * no more jobs. It resolves with no partitions at the timeout, or when the session closes.
   */
  fetch(request: ShareFetchRequest, response: PendingResponse | null): Promise<ShareFetchResult> {
    if (this.#isClosed) return Promise.resolve({ partitions: [], hasMore: false })
    for (const earlier of this.#fetches) if (earlier.isPush) earlier.complete()
    if (request.freeSlots === 0) for (const earlier of this.#fetches) earlier.withdraw(request.priority)
    // At the limit of fetches, end the oldest one. It has no records, or it would not be parked.
    for (const oldest of this.#fetches)
      if (this.#fetches.size >= SHARE_FETCHES_PER_SESSION_MAX) oldest.complete()
    const targets: FetchTarget[] = []
    const failed: ShareFetchPartitionResult[] = []
    const { partitions } = request
    const rotation = this.#rotationOf(request)
    const { first } = rotation
    for (let i = 0; i < partitions.length; i++) {
      const partition = partitions[(first + i) % partitions.length]!
      try {
        const { host, sessionWrite } = this.#attachmentFor(partition)
        // `fetchWrite` is the number of the host's next state write. Records go out only shortly after a confirmed write, so that a deposed
        // leader stops delivering. If the last write is too old, the fetch waits for this one.
        targets.push({ request: partition, host, sessionWrite, fetchWrite: host.onFetch(request.priority) })
      } catch (thrown) {
        failed.push(failedPartition(partition, toPartitionError(thrown)))
      }
    }
    return new Promise((resolve) => {
      // `deliveryWrites` store the deliveries of a queue that persists them. If one fails, its partition in `result` becomes an error.
      const onComplete = (result: ShareFetchResult, deliveryWrites: readonly Promise<void>[]): void => {
        this.#fetches.delete(fetch)
        const finish = (): ShareFetchResult => {
          this.#countTraffic(request, result)
          return result
        }
        resolve(deliveryWrites.length === 0 ? finish() : Promise.all(deliveryWrites).then(finish))
      }
      const fetch = new ShareFetch(this.#context, {
        connection: this.connection,
        response,
        memberId: this.#memberId,
        demand: this.#demand,
        request,
        targets,
        rotation,
        failed,
        onComplete,
      })
      this.#fetches.add(fetch)
      fetch.start()
    })
  }

  /**
   * Applies all of the acknowledgements now, or none. They must ascend without overlap. Resolves once they are stored, and never rejects.
   * A session that never fetched the partition has no locks there.
   * @param mayWait whether the write that stores accepted jobs may be delayed briefly, so that later acknowledgements can share it
   * @returns null, or INVALID_RECORD_STATE, INVALID_REQUEST, NOT_LEADER_OR_FOLLOWER, UNKNOWN_TOPIC_ID, BROKER_FENCED, REQUEST_TIMED_OUT
   */
  acknowledge(
    partition: TopicPartition,
    acknowledgements: readonly ShareAcknowledgement[],
    mayWait = false,
  ): Promise<VltavaError | null> {
    const host = this.#attachments.get(partition.topicId, partition.partition)?.host
    if (host !== undefined && !this.#isClosed)
      return host.acknowledge(this.#memberId, acknowledgements, mayWait)
    try {
      this.#context.registry.require(partitionKey(partition.topicId, partition.partition)).requireLeader()
      return Promise.resolve(noLocksError())
    } catch (thrown) {
      return Promise.resolve(toVltavaError(thrown))
    }
  }

  /** null if the session has not fetched from the partition. */
  lockDurationMs({ topicId, partition }: TopicPartition): number | null {
    return this.#attachments.get(topicId, partition)?.host.policy?.lockDurationMs ?? null
  }

  close(how: 'release' | 'return'): void {
    if (this.#isClosed) return
    this.#end(how)
    this.#onClosed()
  }

  /** If `how` is null, the locks stay for the member's next session. */
  #end(how: 'release' | 'return' | null): void {
    this.#isClosed = true
    this.window.close()
    this.#removeCloseListener()
    for (const fetch of this.#fetches) fetch.complete()
    for (const host of this.#hosts) this.#detach(host, how)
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
    const { registry, counters } = this.#context
    return registry.find(partitionKey(topicId, partition)) === null ? null : counters.topic(topicId)
  }

  #rotationOf({ priority = 0 }: ShareFetchRequest): PartitionRotation {
    const index = Math.min(priority, SHARE_PRIORITIES_MAX)
    this.#rotations[index] ??= new PartitionRotation()
    return this.#rotations[index]
  }

  #attachmentFor(partition: TopicPartition): Attachment {
    const known = this.#attachments.get(partition.topicId, partition.partition)
    if (known?.host.endError === null) return known
    if (known !== undefined) this.#detach(known.host, null)
    const { memory } = this.#context
    if (memory.usedBytes >= memory.limitBytes)
      throw new VltavaError(
        'SHARE_SESSION_LIMIT_REACHED',
        `The share partitions of this broker use up their memory budget of ${memory.limitBytes} bytes. Stop other workers, or give the brokers more memory.`,
      )
    return this.#attach(this.#hostOf(partition))
  }

  #attach(host: SharePartitionHost): Attachment {
    const attachment = { host, sessionWrite: host.attachSession() }
    this.#attachments.set(host.id, attachment)
    this.#hosts.add(host)
    host.turns.members.add(this.#demand)
    this.#context.memory.usedBytes += MEMORY_BYTES_PER_ITEM.sessionPartition
    return attachment
  }

  #detach(host: SharePartitionHost, how: 'release' | 'return' | null): void {
    this.#attachments.delete(host.id)
    this.#hosts.delete(host)
    host.turns.members.delete(this.#demand)
    host.turns.stopExpecting(this.#demand)
    this.#context.memory.usedBytes -= MEMORY_BYTES_PER_ITEM.sessionPartition
    host.detachSession(this.#memberId, how)
  }
}
