// Keeps one consumer in its group: it joins, sends heartbeats and leaves. It never waits for the user's code, so a slow
// handler does not cost the membership.

import { settledWithin } from '../../base/async/settled-within.ts'
import { Sleeper } from '../../base/async/sleeper.ts'
import { toBase64Url } from '../../base/bytes.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { Connection } from '../../net/connection.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import type { metadataChanged } from '../../protocol/cluster-metadata.ts'
import { groupHeartbeat, leaveGroup } from '../../protocol/groups/membership.ts'
import type { MemberListener } from '../cluster/client-context.ts'
import { COORDINATOR_ATTEMPT_MS, Coordinator } from '../cluster/coordinator.ts'
import { type ConsumerParts, type Trouble, troubleAfter } from './consumer-parts.ts'
import { type AssignedPartition, partitionSetOf } from './held-partition.ts'

/** How long `close` tries to leave. The coordinator also removes a member that just stays away. */
const LEAVE_MS = 2_000

export interface MembershipListener {
  /** The partitions that the consumer reads, is about to read, or has not given up yet. */
  owned(): Iterable<AssignedPartition>
  onAssignment(partitions: readonly AssignedPartition[], missingTopics: readonly string[]): void
  /** The group has removed the member. After the call it must own nothing. */
  onLost(): void
  /** The longest time to give up a partition, in milliseconds. */
  readonly rebalanceTimeoutMs: number
}

export function isFenced({ code }: VltavaError): boolean {
  return code === 'UNKNOWN_MEMBER_ID' || code === 'FENCED_MEMBER_EPOCH'
}

export class Membership implements MemberListener {
  readonly groupId: string
  readonly memberId: string
  readonly coordinator: Coordinator
  readonly #parts: ConsumerParts
  readonly #listener: MembershipListener
  readonly #sleeper: Sleeper
  #memberEpoch = 0
  #trouble: Trouble | null = null
  #timeoutMs = COORDINATOR_ATTEMPT_MS
  /** On a slow link the next heartbeat must leave in time, even while the response to the last one is still queued. */
  #limitMs = Number.POSITIVE_INFINITY
  /** Whether something happened that the heartbeat in flight may have missed. */
  #isDue = false
  #watched: { readonly connection: Connection; readonly stop: () => void } | null = null
  #running: Promise<void> = Promise.resolve()

  constructor(parts: ConsumerParts, groupId: string, listener: MembershipListener) {
    const { clock, random } = parts.context.environment
    const id = new Uint8Array(16)
    random.fill(id)
    this.groupId = groupId
    this.memberId = toBase64Url(id)
    this.coordinator = new Coordinator(parts.context, groupId, { create: true })
    this.#parts = parts
    this.#listener = listener
    this.#sleeper = new Sleeper(clock)
  }

  /** 0 while the consumer is no member. */
  get memberEpoch(): number {
    return this.#memberEpoch
  }

  get trouble(): Trouble | null {
    return this.#trouble
  }

  start(): void {
    this.#parts.context.members.set(this.memberId, this)
    this.#running = this.#run().catch(this.#parts.fail)
  }

  heartbeatNow(): void {
    this.#isDue = true
    this.#sleeper.wake()
  }

  applyHint(hint: RequestOf<typeof metadataChanged>): void {
    if (this.coordinator.applyHint(hint)) this.heartbeatNow()
  }

  /** Never rejects. */
  async leave(): Promise<void> {
    const { members, environment } = this.#parts.context
    this.#sleeper.stop()
    if (this.#watched !== null) await settledWithin(environment.clock, [this.#sendLeave()], LEAVE_MS)
    this.#watched?.stop()
    this.#memberEpoch = 0
    this.coordinator.close()
    members.delete(this.memberId)
  }

  async #sendLeave(): Promise<void> {
    const { context, options } = this.#parts
    const deadlineMs = context.calls.deadlineMs(LEAVE_MS)
    // A join in flight could undo the leave.
    if (this.#memberEpoch === 0) await this.#running
    const body = { groupId: this.groupId, memberId: this.memberId, willReturn: options.instanceId !== null }
    await this.coordinator.ask(
      (connection, timeoutMs) => connection.request(leaveGroup, body, { timeoutMs }),
      deadlineMs,
    )
  }

  async #run(): Promise<void> {
    while (!this.#sleeper.isStopped) {
      this.#isDue = false
      try {
        const answer = await this.coordinator.once(
          (connection) => this.#heartbeat(connection),
          this.#timeoutMs,
        )
        if (answer === null || this.#sleeper.isStopped) return
        this.#answered(answer)
        if (!this.#isDue) await this.#sleeper.sleep(answer.heartbeatIntervalMs)
      } catch (thrown) {
        if (!this.#sleeper.isStopped) await this.#failed(toVltavaError(thrown))
      }
    }
  }

  /** @returns null if the consumer has closed meanwhile. */
  async #heartbeat(connection: Connection): Promise<ResponseOf<typeof groupHeartbeat> | null> {
    if (this.#sleeper.isStopped) return null
    if (this.#watched?.connection !== connection) {
      this.#watched?.stop()
      this.#watched = { connection, stop: connection.onClose(() => this.heartbeatNow()) }
    }
    const { topics, instanceId, assignor } = this.#parts.options
    const request = {
      groupId: this.groupId,
      memberId: this.memberId,
      memberEpoch: this.#memberEpoch,
      instanceId,
      clientId: this.#parts.context.settings.clientId,
      rack: this.#parts.context.settings.rack,
      topics,
      assignor,
      rebalanceTimeoutMs: this.#listener.rebalanceTimeoutMs,
      owned: partitionSetOf(this.#listener.owned()),
    }
    const times = { timeoutMs: this.#timeoutMs, limitMs: this.#limitMs }
    return (await connection.request(groupHeartbeat, request, times)).body
  }

  #answered(answer: ResponseOf<typeof groupHeartbeat>): void {
    this.#trouble = null
    this.#memberEpoch = answer.memberEpoch
    // A frozen coordinator must be given up while the session at its successor still lasts.
    this.#timeoutMs = Math.min(COORDINATOR_ATTEMPT_MS, Math.ceil(answer.sessionTimeoutMs / 3))
    this.#limitMs = Math.ceil(answer.sessionTimeoutMs / 2)
    const partitions = answer.assignment.flatMap(({ topic, topicId, partitions: indexes }) =>
      indexes.map((partition) => ({ topic, topicId, partition })),
    )
    this.#listener.onAssignment(partitions, answer.missingTopics)
  }

  /** @throws VltavaError that joining again does not solve. */
  async #failed(error: VltavaError): Promise<void> {
    const { clock, log } = this.#parts.context.environment
    this.#trouble = troubleAfter(this.#trouble, error, clock.monotonicMs())
    const { failures } = this.#trouble
    log.debug('heartbeat-failed', { group: this.groupId, failures, code: error.code })
    if (!error.retriable) {
      log.warn('membership-lost', { group: this.groupId, code: error.code, detail: messageWithCauses(error) })
      this.#memberEpoch = 0
      this.#listener.onLost()
      if (!isFenced(error)) throw error
    }
    this.#parts.changes.notify()
    if (failures > 1) await this.coordinator.pause(failures - 1)
  }
}
