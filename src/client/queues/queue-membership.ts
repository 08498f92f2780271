// A queue consumer's membership in its share group. It sends heartbeats to the group's coordinator, and the first of them joins the group.
// The heartbeats carry the worker's topics and the options that it requests for the queue, such as its retries. There is no assignment of
// partitions, because every worker fetches from all leaders.
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { type CancelledJobs, leaveQueue, queueHeartbeat } from '../../formats/protocol/queues.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { VltavaError } from '../../model/errors.ts'
import { SHARE_POLICY_CONFLICTS_MAX } from '../../model/limits.ts'
import type { QueuePolicyConflict } from '../../model/queues/queue-policy.ts'
import type { CoordinatorPosition } from '../../model/recovery.ts'
import { COORDINATOR_TIMEOUT_MS } from '../cluster/coordinator.ts'
import { HeartbeatLoop } from '../cluster/heartbeat-loop.ts'
import { nextRetryState, type RetryState } from '../cluster/retry.ts'
import type { QueueContext, QueueMember, QueueTerms } from './queue-context.ts'

/** How long the coordinator may take to learn of a dead-letter topic that the worker has just created. */
const DEAD_LETTER_TOPIC_WAIT_MS = 5_000

/** Beyond this many conflicts the oldest is forgotten, and may be logged again. */
const LOGGED_CONFLICTS_MAX = 10 * SHARE_POLICY_CONFLICTS_MAX

export class QueueMembership {
  readonly member: QueueMember
  readonly #context: QueueContext
  readonly #heartbeats: HeartbeatLoop<ResponseOf<typeof queueHeartbeat>>
  readonly #loggedConflicts = new Set<string>()
  /** null until the heartbeats start. */
  #terms: QueueTerms | null = null
  /**
   * Whether the coordinator has confirmed a heartbeat. It stays true while later heartbeats fail, because the partition
   * leaders hand out and lock jobs without checking membership.
   */
  hasJoined = false
  /**
   * Where the coordinator's log ended when it confirmed the subscription. Each heartbeat sends this position back, so that the coordinator
   * can tell whether a recovery of the cluster, forced by an operator, has lost the subscription. The queue then starts no later than at
   * the first record that was written after the recovery.
   */
  #joinedAt: CoordinatorPosition | undefined
  /** The current series of failed heartbeats; null if the last heartbeat succeeded. */
  retryState: RetryState | null = null
  #topicMissingSinceMs: number | null = null

  constructor(context: QueueContext, onJobsCancelled: (jobs: CancelledJobs) => void) {
    const { client, options } = context
    this.#context = context
    this.#heartbeats = new HeartbeatLoop(client, options.group, {
      timeoutMs: () => COORDINATOR_TIMEOUT_MS,
      hasJoined: () => this.hasJoined,
      heartbeat: (connection, timeoutMs) => this.#heartbeat(connection, timeoutMs),
      leave: ({ send }) => send(leaveQueue, this.member),
      onResponse: (response) => this.#handleResponse(response),
      onJobsCancelled,
      onFailure: (error) => this.#handleFailure(error),
    })
    this.member = { groupId: options.group, memberId: this.#heartbeats.memberId }
  }

  /** Starts the heartbeats. A second call does nothing. */
  start(terms: QueueTerms): void {
    if (this.#terms !== null) return
    this.#terms = terms
    this.#heartbeats.start(this.#context.fail)
  }

  heartbeatNow(): void {
    this.#heartbeats.heartbeatNow()
  }

  /** Stops the heartbeats, and leaves the group. Never rejects. */
  leave(): Promise<void> {
    return this.#heartbeats.leave()
  }

  async #heartbeat(connection: Connection, timeoutMs: number): Promise<ResponseOf<typeof queueHeartbeat>> {
    const { topics, options, leftOut } = this.#terms!
    const request = {
      ...this.member,
      clientId: this.#context.client.settings.clientId,
      topics: topics.map(({ topic, from, deadLetterTopic }) => ({ topic, from, deadLetterTopic })),
      options,
      joinedAt: this.#joinedAt,
      leftOut,
    }
    return (await connection.request(queueHeartbeat, request, { timeoutMs })).body
  }

  #handleResponse({ conflicts = [], coordinatorPosition }: ResponseOf<typeof queueHeartbeat>): void {
    for (const conflict of conflicts) this.#warnOnce(conflict)
    // Update `#joinedAt` if this heartbeat may have created the subscription: at the join, after a forced recovery, or after failed
    // heartbeats, during which the queue may have been deleted.
    const mayHaveSubscribed = !this.hasJoined || this.retryState !== null
    if (mayHaveSubscribed || this.#joinedAt?.recoveryCount !== coordinatorPosition?.recoveryCount)
      this.#joinedAt = coordinatorPosition
    this.hasJoined = true
    this.retryState = null
    this.#topicMissingSinceMs = null
    this.#context.wake()
  }

  /** All workers of a queue share one policy, so the queue may use another value than a worker has requested, such as another rate limit. */
  #warnOnce({ topic, option, requested, effective, clientId }: QueuePolicyConflict): void {
    const { log, options } = this.#context
    // Without the topic, because a worker requests the same for all of its topics and their retry topics.
    const key = JSON.stringify([option, requested, effective])
    if (this.#loggedConflicts.has(key)) return
    this.#loggedConflicts.add(key)
    for (const oldest of this.#loggedConflicts)
      if (this.#loggedConflicts.size > LOGGED_CONFLICTS_MAX) this.#loggedConflicts.delete(oldest)
    const detail =
      `A worker of client "${clientId}" has requested ${requested} for ${option}, but the queue uses ${effective}. Give all workers the ` +
      'same options, or keep workers from changing the policy with "vltava queue pin".'
    log.warn('queue-options-conflict', { group: options.group, topic, option, requested, effective, detail })
  }

  /**
   * Throws if retrying cannot help, which ends the heartbeats. A missing topic is retried for `DEAD_LETTER_TOPIC_WAIT_MS`.
   * @returns the number of consecutive failures
   */
  #handleFailure(error: VltavaError): number {
    const { clock, log, options } = this.#context
    const nowMs = clock.monotonicMs()
    this.retryState = nextRetryState(this.retryState, error, nowMs)
    const { failures } = this.retryState
    log.debug('heartbeat-failed', { group: options.group, failures, code: error.code })
    if (error.code === 'UNKNOWN_TOPIC_OR_PARTITION') {
      this.#topicMissingSinceMs ??= nowMs
      if (nowMs - this.#topicMissingSinceMs >= DEAD_LETTER_TOPIC_WAIT_MS) throw error
    } else if (!error.retriable) {
      throw error
    }
    this.#context.wake()
    return failures
  }
}
