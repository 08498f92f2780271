// Stops the retention of a topic with `retention.wait.for.queues` at its first unfinished job (ADR 84). To find that job, it polls the
// group coordinators for the topic's slowest queue. If it has to keep expired records, it remembers that as a hold, for the health check.
// Nothing is stored: a new leader polls again.

import { operand, shellQuote } from '../../base/display.ts'
import { type QueueProgress, slowerQueue } from '../../core/queues/queue-progress.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { WAIT_FOR_QUEUES } from '../../model/queues/queue-policy.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { QueueRetentionLimit } from '../upkeep/retention-check.ts'
import { pollSlowestQueues } from './queue-progress-poll.ts'
import type { ShareManager } from './share-manager.ts'

/**
 * How long a poll's result allows a deletion. A reset or a new queue moves the limit back, so a deletion that had to wait, as for the
 * object store, polls again.
 */
const POLL_VALID_MS = 1_000

/** Why a topic keeps records past its retention, and what an operator can do about it (JOB-05). */
type HoldCause =
  | { readonly reason: 'unfinished'; readonly groupId: string }
  | { readonly reason: 'no-queue'; readonly groupId: null }
  | { readonly reason: 'unknown'; readonly groupId: null; readonly error: string }

type RetentionHold = HoldCause & { readonly topic: string; readonly recordCount: number }

interface Poll {
  /** null if the topic has no queue, or the poll has failed. */
  readonly slowest: QueueProgress | null
  readonly error: string | null
  readonly atMs: number
}

interface PartitionHold {
  readonly cause: HoldCause
  readonly expiredBelow: Offset
  /** The configs under which the records have expired. */
  readonly settings: LeaderRole['log']['settings']
}

export class QueueRetention implements QueueRetentionLimit {
  readonly #context: FeatureContext
  readonly #shares: ShareManager
  readonly #polls = new WeakMap<LeaderRole, Poll>()
  readonly #holds = new WeakMap<LeaderRole, PartitionHold>()
  /** The last poll, if it has failed. */
  #failedPoll: Poll | null = null

  constructor(context: FeatureContext, shares: ShareManager) {
    this.#context = context
    this.#shares = shares
  }

  /** As of the last retention check, summed over the partitions that this broker leads. */
  get holds(): readonly RetentionHold[] {
    const sums = new Map<string, RetentionHold>()
    for (const { leader, log } of this.#context.registry.hostedPartitions) {
      const hold = leader && this.#holds.get(leader)
      if (!hold || hold.settings !== log.settings || hold.expiredBelow <= log.logStartOffset) continue
      const { cause } = hold
      const topic = leader.limits.topicName!
      const key = `${topic}/${cause.reason}/${cause.groupId}`
      const recordCount = (sums.get(key)?.recordCount ?? 0) + hold.expiredBelow - log.logStartOffset
      sums.set(key, { ...cause, topic, recordCount })
    }
    return [...sums.values()]
  }

  async poll(roles: readonly LeaderRole[]): Promise<void> {
    let found: readonly (QueueProgress | null)[] = []
    let error: string | null = null
    try {
      found = await pollSlowestQueues(this.#context, roles)
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      error = thrown.message
    }
    const atMs = this.#context.environment.clock.monotonicMs()
    this.#failedPoll = error === null ? null : { slowest: null, error, atMs }
    for (const [i, role] of roles.entries()) this.#polls.set(role, { slowest: found[i] ?? null, error, atMs })
  }

  /**
   * Lowers `expiredBelow`, the offset up to which retention would delete, to the first unfinished job. Returns 0 if the topic has no queue,
   * or the poll has failed.
   */
  async deletableBelow(role: LeaderRole, expiredBelow: Offset): Promise<Offset> {
    const { log } = role
    const { settings } = log
    if (this.#needsPoll(role)) {
      // After a failed poll, reuse its failure. A coordinator that hangs then costs one timeout for each retention check, and not for each
      // partition.
      if (this.#failedPoll === null) await this.poll([role])
      else this.#polls.set(role, this.#failedPoll)
    }
    const { slowest: stored, error } = this.#polls.get(role)!
    const slowest = stored && slowerQueue(stored, this.#slowestLoadedQueue(role))
    const offset = Math.min(expiredBelow, slowest?.finishedBelow ?? 0)
    if (offset === expiredBelow) this.#holds.delete(role)
    else this.#holds.set(role, { cause: holdCause(slowest, error), expiredBelow, settings })
    return offset
  }

  /**
   * Whether there is no poll yet, or the last one is too old for the deletion that it would allow. An old poll that allows none is good
   * enough.
   */
  #needsPoll(role: LeaderRole): boolean {
    const poll = this.#polls.get(role)
    if (poll === undefined) return true
    const allowsDeletion = (poll.slowest?.finishedBelow ?? 0) > role.log.logStartOffset
    return allowsDeletion && this.#context.environment.clock.monotonicMs() - poll.atMs > POLL_VALID_MS
  }

  /**
   * The slowest of the share partitions that this leader has in memory. The poll misses a queue that was created or reset meanwhile, and
   * whose workers have begun.
   */
  #slowestLoadedQueue(role: LeaderRole): QueueProgress | null {
    let slowest: QueueProgress | null = null
    for (const { groupId, topicId, partition, status } of this.#shares.loadedPartitions())
      if (partition === role.partition && topicId === role.topicId)
        slowest = slowerQueue(slowest, { groupId, finishedBelow: status.startOffset })
    return slowest
  }
}

function holdCause(slowest: QueueProgress | null, error: string | null): HoldCause {
  if (slowest !== null) return { reason: 'unfinished', groupId: slowest.groupId }
  return error === null ? { reason: 'no-queue', groupId: null } : { reason: 'unknown', groupId: null, error }
}

/** The texts have no counts, so that the findings of all leaders of a topic merge. */
export function holdFinding(hold: RetentionHold): NodeFinding {
  const { topic } = hold
  const common = { code: 'queue-holding-records', topics: [topic] } as const
  const keeps = `Topic ${topic} keeps records past its retention, because`
  if (hold.reason === 'unfinished')
    return {
      ...common,
      message: `${keeps} queue ${JSON.stringify(hold.groupId)} has not finished them`,
      advice:
        'Start or add workers, or resume the queue, before the disks fill up. If nobody needs its jobs any more, delete the queue.',
      command: `queue describe ${operand(shellQuote(hold.groupId))}`,
      groups: [hold.groupId],
      subject: { queue: hold.groupId },
    }
  if (hold.reason === 'no-queue')
    return {
      ...common,
      message: `${keeps} it waits for queues and has none`,
      advice: `Start a worker before the disks fill up. If nobody needs these records, set ${WAIT_FOR_QUEUES}=false on the topic, and retention deletes them.`,
      command: `topic describe ${operand(shellQuote(topic))}`,
    }
  return {
    ...common,
    message: `${keeps} the progress of its queues is unknown`,
    advice: `The next retention check tries again. It needs the controller and every group coordinator, and the last one failed: ${hold.error}`,
  }
}
