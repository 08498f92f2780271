// A consumer's membership in its group. Each heartbeat reports the subscribed topics and the owned partitions to the coordinator, and its
// response has the member's assignment. This class passes that on, and tells its listener when the membership is lost. That is so after any
// non-retriable error. A member that the group has removed (`isFenced`) then joins again, and any other such error is fatal.

import { messageWithCauses } from '../../base/errors.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { type AwaitedOffsets, groupHeartbeat, leaveGroup } from '../../formats/protocol/groups.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { VltavaError } from '../../model/errors.ts'
import { COORDINATOR_TIMEOUT_MS, type Coordinator } from '../cluster/coordinator.ts'
import { HeartbeatLoop } from '../cluster/heartbeat-loop.ts'
import { nextRetryState, type RetryState } from '../cluster/retry.ts'
import type { GroupContext } from './group-context.ts'
import { type AssignedPartition, groupByTopic } from './owned-partition.ts'

interface MembershipListener {
  subscribedTopics(): readonly string[]
  /** The partitions that the consumer reads, is about to read, or has not released yet. */
  ownedPartitions(): Iterable<AssignedPartition>
  onAssignment(partitions: readonly AssignedPartition[], missingTopics: readonly string[]): void
  /** Called after every non-retriable error of a heartbeat. After this call, `ownedPartitions` must return nothing. */
  onMembershipLost(): void
  /**
   * Other clients can wait until the group has committed an offset, and the coordinator then tells the member. This call replaces the list
   * of such offsets.
   */
  onOffsetsAwaited(offsets: AwaitedOffsets): void
  readonly rebalanceTimeoutMs: number
}

export function isFenced({ code }: VltavaError): boolean {
  return code === 'UNKNOWN_MEMBER_ID' || code === 'FENCED_MEMBER_EPOCH'
}

export class Membership {
  readonly groupId: string
  readonly memberId: string
  readonly coordinator: Coordinator
  readonly #context: GroupContext
  readonly #listener: MembershipListener
  readonly #heartbeats: HeartbeatLoop<ResponseOf<typeof groupHeartbeat>>
  /** 0 while the consumer is not a member, so that its next heartbeat is a join. */
  memberEpoch = 0
  /**
   * The current series of failed heartbeats; null after a success. The consumer reads it to report lasting errors before its first join.
   */
  retryState: RetryState | null = null
  /** When the last heartbeat that succeeded was sent. */
  #confirmedAtMs = Number.NEGATIVE_INFINITY
  #timeoutMs = COORDINATOR_TIMEOUT_MS
  /** A slow network or disk extends the heartbeat timeout only up to this limit, so that the next heartbeat is sent in time. */
  #heartbeatTimeoutCapMs = Number.POSITIVE_INFINITY

  constructor(context: GroupContext, groupId: string, listener: MembershipListener) {
    // When a static member leaves, the group keeps its partitions for one session timeout, for a member with the same instance id.
    const willReturn = context.options.instanceId !== null
    this.#heartbeats = new HeartbeatLoop(context.client, groupId, {
      timeoutMs: () => this.#timeoutMs,
      hasJoined: () => this.memberEpoch !== 0,
      heartbeat: (connection, timeoutMs) => this.#heartbeat(connection, timeoutMs),
      leave: ({ send }) => send(leaveGroup, { groupId, memberId: this.memberId, willReturn }),
      onResponse: (response) => this.#handleResponse(response),
      onFailure: (error) => this.#handleFailure(error),
      onOffsetsAwaited: (offsets) => listener.onOffsetsAwaited(offsets),
    })
    this.groupId = groupId
    this.memberId = this.#heartbeats.memberId
    this.coordinator = this.#heartbeats.coordinator
    this.#context = context
    this.#listener = listener
  }

  start(): void {
    this.#heartbeats.start(this.#context.fail)
  }

  heartbeatNow(): void {
    this.#heartbeats.heartbeatNow()
  }

  /**
   * Whether a heartbeat that was sent at `sinceMs` or later has succeeded, which proves that the consumer was still a member after that
   * time. If not, it sends one, so that the caller can ask again later.
   */
  confirm(sinceMs: number): boolean {
    if (this.#confirmedAtMs >= sinceMs) return true
    this.heartbeatNow()
    return false
  }

  /** Stops the heartbeats and leaves the group. Never rejects. */
  async leave(): Promise<void> {
    await this.#heartbeats.leave()
    this.memberEpoch = 0
  }

  async #heartbeat(connection: Connection, timeoutMs: number): Promise<ResponseOf<typeof groupHeartbeat>> {
    const { client, options } = this.#context
    const { instanceId, assignor } = options
    const request = {
      groupId: this.groupId,
      memberId: this.memberId,
      memberEpoch: this.memberEpoch,
      instanceId,
      clientId: client.settings.clientId,
      rack: client.settings.rack,
      topics: this.#listener.subscribedTopics(),
      assignor,
      rebalanceTimeoutMs: this.#listener.rebalanceTimeoutMs,
      owned: groupByTopic(this.#listener.ownedPartitions()),
    }
    // Clear the awaited offsets. After each heartbeat, the coordinator repeats those that are still awaited.
    this.#listener.onOffsetsAwaited([])
    // Transfer time on a slow network does not count against a request's `timeoutMs`, but does against its `limitMs`.
    const limitMs = this.#heartbeatTimeoutCapMs
    const times = { timeoutMs: Math.min(timeoutMs, limitMs), limitMs }
    const sentAtMs = this.#context.clock.monotonicMs()
    const { body } = await connection.request(groupHeartbeat, request, times)
    this.#confirmedAtMs = sentAtMs
    return body
  }

  #handleResponse(response: ResponseOf<typeof groupHeartbeat>): void {
    this.retryState = null
    this.memberEpoch = response.memberEpoch
    // If the coordinator hangs, time out early enough to reach the next coordinator before the session expires.
    this.#timeoutMs = Math.min(COORDINATOR_TIMEOUT_MS, Math.ceil(response.sessionTimeoutMs / 3))
    this.#heartbeatTimeoutCapMs = Math.ceil(response.sessionTimeoutMs / 2)
    const partitions = response.assignment.flatMap(({ topic, topicId, partitions: indexes }) =>
      indexes.map((partition) => ({ topic, topicId, partition })),
    )
    this.#listener.onAssignment(partitions, response.missingTopics)
  }

  /** Returns the number of consecutive failures. Rethrows the error if neither retrying nor rejoining the group can fix it. */
  #handleFailure(error: VltavaError): number {
    const { clock, log } = this.#context
    this.retryState = nextRetryState(this.retryState, error, clock.monotonicMs())
    const { failures } = this.retryState
    log.debug('heartbeat-failed', { group: this.groupId, failures, code: error.code })
    if (!error.retriable) {
      log.warn('membership-lost', { group: this.groupId, code: error.code, detail: messageWithCauses(error) })
      this.memberEpoch = 0
      this.#listener.onMembershipLost()
      if (!isFenced(error)) throw error
    }
    // The parts of the consumer that wait for a condition check it again.
    this.#context.changeNotifier.notify()
    return failures
  }
}
