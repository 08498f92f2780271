// A consumer's group membership: joins, sends heartbeats and leaves. It never waits for application code, so a slow handler
// cannot get the member evicted.

import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { settledWithin } from '../../base/async/settled-within.ts'
import { toBase64Url } from '../../base/bytes.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { Connection } from '../../net/connection.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import type { metadataChanged } from '../../protocol/cluster-metadata.ts'
import { groupHeartbeat, leaveGroup } from '../../protocol/groups/membership.ts'
import type { MemberListener } from '../cluster/client-context.ts'
import { COORDINATOR_TIMEOUT_MS, Coordinator } from '../cluster/coordinator.ts'
import { type GroupContext, nextRetryState, type RetryState } from './group-context.ts'
import { type AssignedPartition, groupByTopic } from './owned-partition.ts'

/** How long `close` tries to leave the group. Failing that, the coordinator removes the member by itself. */
const LEAVE_TIMEOUT_MS = 2_000

export interface MembershipListener {
  subscribedTopics(): readonly string[]
  /** The partitions that the consumer reads, is about to read, or has not released yet. */
  ownedPartitions(): Iterable<AssignedPartition>
  onAssignment(partitions: readonly AssignedPartition[], missingTopics: readonly string[]): void
  /** Called when the group has removed the member. After this call, `ownedPartitions` must return nothing. */
  onMembershipLost(): void
  readonly rebalanceTimeoutMs: number
}

export function isFenced({ code }: VltavaError): boolean {
  return code === 'UNKNOWN_MEMBER_ID' || code === 'FENCED_MEMBER_EPOCH'
}

export class Membership implements MemberListener {
  readonly groupId: string
  readonly memberId: string
  readonly coordinator: Coordinator
  readonly #context: GroupContext
  readonly #listener: MembershipListener
  readonly #heartbeatSleeper: InterruptibleSleep
  #memberEpoch = 0
  #retryState: RetryState | null = null
  #timeoutMs = COORDINATOR_TIMEOUT_MS
  /** A slow network extends the heartbeat timeout only up to this limit, so that the next heartbeat is sent in time. */
  #heartbeatTimeoutCapMs = Number.POSITIVE_INFINITY
  /** Whether to send the next heartbeat as soon as the one in flight completes, without waiting for the heartbeat interval. */
  #isHeartbeatDue = false
  #heartbeatConnection: { readonly connection: Connection; readonly stop: () => void } | null = null
  #heartbeatLoop: Promise<void> = Promise.resolve()

  constructor(context: GroupContext, groupId: string, listener: MembershipListener) {
    const { clock, random } = context.client.environment
    const id = new Uint8Array(16)
    random.fill(id)
    this.groupId = groupId
    this.memberId = toBase64Url(id)
    this.coordinator = new Coordinator(context.client, groupId, { create: true })
    this.#context = context
    this.#listener = listener
    this.#heartbeatSleeper = new InterruptibleSleep(clock)
  }

  get memberEpoch(): number {
    return this.#memberEpoch
  }

  get retryState(): RetryState | null {
    return this.#retryState
  }

  start(): void {
    this.#context.client.groupMemberListeners.set(this.memberId, this)
    this.#heartbeatLoop = this.#runHeartbeatLoop().catch(this.#context.fail)
  }

  heartbeatNow(): void {
    this.#isHeartbeatDue = true
    this.#heartbeatSleeper.wake()
  }

  applyMetadataChange(change: RequestOf<typeof metadataChanged>): void {
    if (this.coordinator.applyMetadataChange(change)) this.heartbeatNow()
  }

  /** Stops the heartbeats and leaves the group. Never rejects. */
  async leave(): Promise<void> {
    const { client, clock } = this.#context
    this.#heartbeatSleeper.stop()
    if (this.#heartbeatConnection !== null) await settledWithin(clock, [this.#sendLeave()], LEAVE_TIMEOUT_MS)
    this.#heartbeatConnection?.stop()
    this.#memberEpoch = 0
    this.coordinator.close()
    client.groupMemberListeners.delete(this.memberId)
  }

  async #sendLeave(): Promise<void> {
    const { client, options } = this.#context
    const deadlineMs = client.calls.deadlineMs(LEAVE_TIMEOUT_MS)
    // Wait for an in-flight join, which could otherwise undo the leave.
    if (this.#memberEpoch === 0) await this.#heartbeatLoop
    const body = { groupId: this.groupId, memberId: this.memberId, willReturn: options.instanceId !== null }
    await this.coordinator.send(
      (connection, timeoutMs) => connection.request(leaveGroup, body, { timeoutMs }),
      deadlineMs,
    )
  }

  async #runHeartbeatLoop(): Promise<void> {
    while (!this.#heartbeatSleeper.isStopped) {
      this.#isHeartbeatDue = false
      try {
        const response = await this.coordinator.sendOnce(
          (connection) => this.#heartbeat(connection),
          this.#timeoutMs,
        )
        if (response === null || this.#heartbeatSleeper.isStopped) return
        this.#handleResponse(response)
        if (!this.#isHeartbeatDue) await this.#heartbeatSleeper.sleep(response.heartbeatIntervalMs)
      } catch (thrown) {
        if (!this.#heartbeatSleeper.isStopped) await this.#handleFailure(toVltavaError(thrown))
      }
    }
  }

  async #heartbeat(connection: Connection): Promise<ResponseOf<typeof groupHeartbeat> | null> {
    if (this.#heartbeatSleeper.isStopped) return null
    if (this.#heartbeatConnection?.connection !== connection) {
      this.#heartbeatConnection?.stop()
      this.#heartbeatConnection = { connection, stop: connection.onClose(() => this.heartbeatNow()) }
    }
    const { client, options } = this.#context
    const { instanceId, assignor } = options
    const request = {
      groupId: this.groupId,
      memberId: this.memberId,
      memberEpoch: this.#memberEpoch,
      instanceId,
      clientId: client.settings.clientId,
      rack: client.settings.rack,
      topics: this.#listener.subscribedTopics(),
      assignor,
      rebalanceTimeoutMs: this.#listener.rebalanceTimeoutMs,
      owned: groupByTopic(this.#listener.ownedPartitions()),
    }
    const times = { timeoutMs: this.#timeoutMs, limitMs: this.#heartbeatTimeoutCapMs }
    return (await connection.request(groupHeartbeat, request, times)).body
  }

  #handleResponse(response: ResponseOf<typeof groupHeartbeat>): void {
    this.#retryState = null
    this.#memberEpoch = response.memberEpoch
    // If the coordinator hangs, time out early enough to reach the next coordinator before the session expires.
    this.#timeoutMs = Math.min(COORDINATOR_TIMEOUT_MS, Math.ceil(response.sessionTimeoutMs / 3))
    this.#heartbeatTimeoutCapMs = Math.ceil(response.sessionTimeoutMs / 2)
    const partitions = response.assignment.flatMap(({ topic, topicId, partitions: indexes }) =>
      indexes.map((partition) => ({ topic, topicId, partition })),
    )
    this.#listener.onAssignment(partitions, response.missingTopics)
  }

  /** Handles a failed heartbeat. Rethrows the error if neither retrying nor rejoining the group can fix it. */
  async #handleFailure(error: VltavaError): Promise<void> {
    const { clock, log } = this.#context
    this.#retryState = nextRetryState(this.#retryState, error, clock.monotonicMs())
    const { failures } = this.#retryState
    log.debug('heartbeat-failed', { group: this.groupId, failures, code: error.code })
    if (!error.retriable) {
      log.warn('membership-lost', { group: this.groupId, code: error.code, detail: messageWithCauses(error) })
      this.#memberEpoch = 0
      this.#listener.onMembershipLost()
      if (!isFenced(error)) throw error
    }
    this.#context.changeNotifier.notify()
    if (failures > 1) await this.coordinator.backOff(failures - 1)
  }
}
