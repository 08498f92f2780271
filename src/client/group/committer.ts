// Stores the processed positions of a member. One commit is in flight at a time, and each attempt carries the newest
// positions, so a repeated one cannot take a position back (TXN-15).

import { queueMicrotask } from '../../base/async/microtask.ts'
import type { Timer } from '../../base/clock.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { type EpochPosition, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Connection } from '../../net/connection.ts'
import { errorOfWire } from '../../protocol/error-schema.ts'
import { commitPositions } from '../../protocol/groups/positions.ts'
import { type ConsumerParts, type Trouble, troubleAfter } from './consumer-parts.ts'
import { describePartition, type HeldPartition, nameOf, type TopicPosition } from './held-partition.ts'
import { isFenced, type Membership } from './membership.ts'
import type { TopicFeeds } from './topic-feeds.ts'

/** How long the last commit of a partition may take: longer than a failover, and short enough for a shutdown. */
export const LAST_COMMIT_MS = 10_000

/** Longer than the default `offsets.commit.timeout.ms`, so that the coordinator's reason arrives. Heartbeats notice a frozen one. */
const ANSWER_MS = 8_000

interface Outcome {
  readonly held: HeldPartition
  readonly position: EpochPosition
  readonly error: VltavaError | null
}

const isUnstored = ({ wanted, committed }: HeldPartition): boolean => wanted !== committed

export class Committer {
  readonly #parts: ConsumerParts
  readonly #membership: Membership
  readonly #feeds: TopicFeeds
  #timer: Timer | null = null
  /** Counts the wishes to commit, and those of them that the coordinator has answered. */
  #requested = 0
  #answered = 0
  #trouble: Trouble | null = null
  #isClosed = false

  constructor(parts: ConsumerParts, membership: Membership, feeds: TopicFeeds) {
    this.#parts = parts
    this.#membership = membership
    this.#feeds = feeds
  }

  get trouble(): Trouble | null {
    return this.#trouble
  }

  /** A position may have moved. */
  progressed(): void {
    const { context, options } = this.#parts
    if (this.#timer !== null || !options.autoCommit || this.#isClosed) return
    this.#timer = context.environment.clock.setTimer(options.autoCommitIntervalMs, () => {
      this.#timer = null
      // `onAssigned` may still seek, and `onRevoked` may still fail.
      this.#request(this.#feeds.all().filter(({ phase }) => phase === 'reading'))
    })
  }

  /**
   * Commits the positions that are processed now.
   * @throws VltavaError the coordinator's refusal; after the timeout the newest error, while the attempts go on.
   */
  async commit(partitions: readonly HeldPartition[], timeoutMs: number): Promise<void> {
    await this.#stored(this.#request(partitions), timeoutMs)
  }

  /** The automatic commit when the reading of partitions ends. Never rejects: a failure only repeats records. */
  async commitLast(partitions: readonly HeldPartition[]): Promise<void> {
    const { context, options } = this.#parts
    try {
      // Without `autoCommit`, only a commit that the user did not await is left.
      if (options.autoCommit) await this.commit(partitions, LAST_COMMIT_MS)
      else await this.#stored(partitions.filter(isUnstored), LAST_COMMIT_MS)
    } catch (thrown) {
      context.environment.log.warn('last-commit-failed', {
        group: options.group,
        detail: messageWithCauses(toVltavaError(thrown)),
      })
    }
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /** @returns the partitions that need a commit. */
  #request(partitions: readonly HeldPartition[]): readonly HeldPartition[] {
    for (const held of partitions) held.wantProcessed()
    const unstored = partitions.filter(isUnstored)
    if (unstored.length === 0) return unstored
    const isIdle = this.#answered === this.#requested
    this.#requested++
    if (isIdle) this.#run().catch(this.#parts.fail)
    return unstored
  }

  /** Waits for the answer to the newest wish. */
  async #stored(unstored: readonly HeldPartition[], timeoutMs: number): Promise<void> {
    if (unstored.length === 0) return
    const wish = this.#requested
    const isOver = (): boolean => this.#answered >= wish || unstored.every(({ phase }) => phase === 'gone')
    if (!(await this.#parts.changes.until(isOver, timeoutMs))) {
      const detail = `The coordinator of group "${this.#membership.groupId}" did not answer the commit within ${timeoutMs} ms.`
      const cause = this.#trouble?.error ?? new VltavaError('REQUEST_TIMED_OUT')
      throw new VltavaError(cause.code, `${detail} ${cause.message}`, { cause, definite: false })
    }
    for (const held of unstored) {
      if (held.refusal !== null) throw held.refusal
      if (held.phase === 'gone' && isUnstored(held)) throw givenAway(held)
    }
  }

  async #run(): Promise<void> {
    const { context, changes } = this.#parts
    const { coordinator, groupId } = this.#membership
    const { clock, log } = context.environment
    while (this.#answered < this.#requested && !this.#isClosed) {
      const wish = this.#requested
      try {
        this.#take(await coordinator.once((connection) => this.#send(connection)))
        this.#trouble = null
        this.#answered = wish
        changes.notify()
      } catch (thrown) {
        const error = toVltavaError(thrown)
        this.#trouble = troubleAfter(this.#trouble, error, clock.monotonicMs())
        log.debug('commit-retry', { group: groupId, failures: this.#trouble.failures, code: error.code })
        await coordinator.pause(this.#trouble.failures)
      }
    }
  }

  /** Reads the positions and the epoch in the turn in which it sends them. @throws VltavaError that is retriable */
  async #send(connection: Connection): Promise<readonly Outcome[]> {
    const { groupId, memberId, memberEpoch } = this.#membership
    const due = this.#feeds
      .all()
      .filter(isUnstored)
      .map((held) => ({ held, position: held.wanted! }))
    if (due.length === 0) return []
    const positions = due.map(({ held, position: { offset, leaderEpoch } }) => {
      held.highestSent = Math.max(held.highestSent, offset)
      return {
        topicId: held.topicId,
        partition: held.partition,
        offset,
        leaderEpoch,
        rewind: offset < held.highestSent,
      }
    })
    try {
      const request = { groupId, member: { memberId, memberEpoch }, initial: false, positions }
      const { body } = await connection.request(commitPositions, request, { timeoutMs: ANSWER_MS })
      if (body.positions.length !== due.length) {
        const detail = `The answer is about ${body.positions.length} positions, not ${due.length}.`
        throw new VltavaError('PROTOCOL_VIOLATION', detail)
      }
      return body.positions.map(({ error }, i) => ({
        ...due[i]!,
        error: error === null ? null : errorOfWire(error),
      }))
    } catch (thrown) {
      const error = toVltavaError(thrown)
      if (error.retriable) throw error
      return due.map((one) => ({ ...one, error }))
    }
  }

  /** @throws VltavaError of a partition that another attempt may store. */
  #take(outcomes: readonly Outcome[]): void {
    const stored: TopicPosition[] = []
    let passing: VltavaError | null = null
    for (const { held, position, error } of outcomes) {
      if (error === null) {
        held.stored(position)
        stored.push({ ...nameOf(held), ...position })
      } else if (error.retriable && error.code !== 'UNKNOWN_TOPIC_ID') {
        passing = error
      } else {
        this.#refused(held, error)
      }
    }
    const { onCommitted } = this.#parts.options
    // Called apart from the loop, so that an error it throws surfaces as an uncaught one.
    if (onCommitted !== null && stored.length > 0) queueMicrotask(() => onCommitted(stored))
    if (passing !== null) throw passing
  }

  #refused(held: HeldPartition, error: VltavaError): void {
    const { log } = this.#parts.context.environment
    const { groupId: group } = this.#membership
    const isGivenAway = isFenced(error) || error.code === 'STALE_MEMBER_EPOCH'
    if (held.refusal === null)
      log.warn('commit-refused', { group, ...nameOf(held), code: error.code, detail: error.message })
    held.refusal = isGivenAway ? givenAway(held) : error
    if (isGivenAway) this.#membership.heartbeatNow()
  }
}

export function givenAway(held: HeldPartition): VltavaError {
  const detail = `This consumer no longer holds ${describePartition(held)}. Its next owner repeats the records since the last commit.`
  // An earlier attempt of the commit may have been stored.
  return new VltavaError('STALE_MEMBER_EPOCH', detail, { definite: false })
}
