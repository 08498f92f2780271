// Lets one replay at a time work on a dead-letter topic. The lock is a static membership in the topic's *progress group*, the consumer
// group whose committed offsets record how far replays have come. Every replay joins it under the same instance id. So the coordinator
// refuses a second replay while the first is connected, admits one at once after a crash, and fences the commits of a replay that was
// replaced.
import { deferred } from '../../base/async/deferred.ts'
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { settledWithin } from '../../base/async/settled-within.ts'
import { randomId } from '../../base/random.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { groupHeartbeat, leaveGroup } from '../../formats/protocol/groups/membership.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { topicProgressGroup } from '../../model/queues/progress-groups.ts'
import { type Attempt, Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { Coordinator } from '../cluster/coordinator.ts'
import { transactionStep } from '../transactions/transactional-producer.ts'

const INSTANCE_ID = 'replay'
/** How long `release` tries to leave the group. Failing that, the coordinator removes the member by itself. */
const LEAVE_TIMEOUT_MS = 2_000
/** The heartbeat interval while the coordinator has not assigned all partitions yet. */
const ASSIGNMENT_POLL_MS = 100

type Heartbeat = ResponseOf<typeof groupHeartbeat>

export class ReplayLock {
  readonly #context: ClientContext
  readonly #topic: TopicView
  readonly #groupId: string
  readonly #memberId: string
  readonly #coordinator: Coordinator
  readonly #sleeper: InterruptibleSleep
  readonly #acquired = deferred<void>()
  readonly #onLost: (error: VltavaError) => void
  #lastHeartbeat: Heartbeat | null = null
  #stopWatchingConnection: (() => void) | null = null
  #heartbeatLoop: Promise<void> = Promise.resolve()

  /** @param onLost called if the lock cannot be acquired, or is lost later */
  constructor(context: ClientContext, topic: TopicView, onLost: (error: VltavaError) => void) {
    const id = randomId(context.environment.random)
    this.#context = context
    this.#topic = topic
    this.#groupId = topicProgressGroup(topic.name)
    this.#memberId = id
    this.#coordinator = new Coordinator(context, this.#groupId, { create: true })
    this.#sleeper = new InterruptibleSleep(context.environment.clock)
    this.#onLost = onLost
  }

  /**
   * Joins the group, and resolves once all partitions of the topic are assigned to this member. Heartbeats keep the lock until `release`.
   */
  acquire(): Promise<void> {
    this.#heartbeatLoop = this.#runHeartbeatLoop().catch((thrown: unknown) => {
      const error = this.explain(thrown)
      this.#acquired.reject(error)
      if (!this.#sleeper.isStopped) this.#onLost(error)
    })
    return this.#acquired.promise
  }

  /**
   * The member as which a replay commits offsets in the topic's progress group. A replay also commits in a further group for each source,
   * which is the topic and group that a letter failed in. It is no member of those groups, so the result is null for them.
   */
  memberIn(groupId: string): { readonly memberId: string; readonly memberEpoch: number } | null {
    return groupId === this.#groupId
      ? { memberId: this.#memberId, memberEpoch: this.#lastHeartbeat!.memberEpoch }
      : null
  }

  /** Never rejects. */
  async release(): Promise<void> {
    this.#sleeper.stop()
    await settledWithin(this.#context.environment.clock, [this.#leave()], LEAVE_TIMEOUT_MS)
    this.#stopWatchingConnection?.()
    this.#coordinator.close()
  }

  async #leave(): Promise<void> {
    const call = new Call(this.#context, LEAVE_TIMEOUT_MS)
    // Wait for a join in flight, which could otherwise undo the leave.
    if (this.#lastHeartbeat === null) await this.#heartbeatLoop
    if (this.#lastHeartbeat === null) return
    const request = { groupId: this.#groupId, memberId: this.#memberId, willReturn: false }
    await call.send(leaveGroup, request, this.#coordinator)
  }

  async #runHeartbeatLoop(): Promise<void> {
    let assigning: Call | null = null
    while (!this.#sleeper.isStopped) {
      const response = await transactionStep(this.#context).exchange(this.#coordinator, (attempt) =>
        this.#heartbeat(attempt),
      )
      assigning ??= transactionStep(this.#context)
      this.#lastHeartbeat = response
      const isAssigned = (response.assignment[0]?.partitions.length ?? 0) >= this.#topic.partitions.length
      if (isAssigned) this.#acquired.resolve()
      else if (response.missingTopics.length > 0 || assigning.isExpired) {
        const detail = `Group "${this.#groupId}" did not get the partitions of "${this.#topic.name}". The topic must exist, and only replays may use that group.`
        throw new VltavaError('STALE_MEMBER_EPOCH', detail)
      }
      await this.#sleeper.sleep(isAssigned ? response.heartbeatIntervalMs : ASSIGNMENT_POLL_MS)
    }
  }

  async #heartbeat({ connection, send }: Attempt): Promise<Heartbeat> {
    if (this.#sleeper.isStopped) throw new VltavaError('CLOSED')
    // A disconnected member can be replaced, so reconnect at once. This also ends the replay when its client is closed.
    this.#stopWatchingConnection?.()
    this.#stopWatchingConnection = connection.onClose(() => this.#sleeper.wake())
    const { clientId, rack, requestTimeoutMs } = this.#context.settings
    const { memberEpoch = 0, assignment = [] } = this.#lastHeartbeat ?? {}
    const request = {
      groupId: this.#groupId,
      memberId: this.#memberId,
      memberEpoch,
      instanceId: INSTANCE_ID,
      clientId,
      rack,
      topics: [this.#topic.name],
      assignor: null,
      rebalanceTimeoutMs: requestTimeoutMs,
      owned: assignment.map(({ topicId, partitions }) => ({ topicId, partitions })),
    }
    return await send(groupHeartbeat, request)
  }

  /** Restates the errors that mean another replay has the lock. */
  explain(thrown: unknown): VltavaError {
    const cause = toVltavaError(thrown)
    const { name } = this.#topic
    if (cause.code === 'UNRELEASED_INSTANCE_ID') {
      const detail = `Another replay of "${name}" is running. Wait until it ends; "vltava group describe ${this.#groupId}" shows its host.`
      return new VltavaError(cause.code, detail, { cause, retriable: true })
    }
    if (!/^(FENCED_INSTANCE_ID|FENCED_MEMBER_EPOCH|UNKNOWN_MEMBER_ID|PRODUCER_FENCED)$/.test(cause.code))
      return cause
    const detail = `This replay of "${name}" lost contact with the cluster, and another may have taken over. Run it again.`
    return new VltavaError(cause.code, detail, { cause })
  }
}
