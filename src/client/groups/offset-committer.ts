// Commits a member's processed offsets. Only one commit is in flight at a time, and each attempt carries the latest offsets, so a
// retry cannot move an offset backwards (TXN-15).
//
// Each `OwnedPartition` has a commit target, the offset that the next commit sends for it. Its phase is `released` once this member of the
// consumer group has given it up. An error is definite if the commit certainly had no effect.
import { queueMicrotask } from '../../base/async/microtask.ts'
import type { Timer } from '../../base/clock.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { commitPositions } from '../../formats/protocol/groups/positions.ts'
import type { Connection } from '../../io/net/connection.ts'
import { type EpochPosition, toVltavaError, VltavaError } from '../../model/errors.ts'
import { indefinite } from '../cluster/call.ts'
import type { Assignment } from './assignment.ts'
import { type GroupContext, nextRetryState, type RetryState } from './group-context.ts'
import { isFenced, type Membership } from './membership.ts'
import { describePartition, type OwnedPartition, type TopicPosition } from './owned-partition.ts'

/** Timeout of a partition's final commit: longer than a failover, yet short enough for a shutdown. */
export const FINAL_COMMIT_TIMEOUT_MS = 10_000

/** Longer than the default `offsets.commit.timeout.ms`, so that the coordinator's own error arrives first. */
const COMMIT_TIMEOUT_MS = 8_000

interface CommitResult {
  readonly owned: OwnedPartition
  readonly position: EpochPosition
  readonly error: VltavaError | null
}

const isUncommitted = ({ hasUncommittedOffset }: OwnedPartition): boolean => hasUncommittedOffset

export class OffsetCommitter {
  readonly #context: GroupContext
  readonly #membership: Membership
  readonly #assignment: Assignment
  #autoCommitTimer: Timer | null = null
  /** Sequence numbers of the latest requested commit and of the latest one that got a response. */
  #lastRequestedCommitNumber = 0
  #lastCompletedCommitNumber = 0
  #retryState: RetryState | null = null
  #isClosed = false

  constructor(context: GroupContext, membership: Membership, assignment: Assignment) {
    this.#context = context
    this.#membership = membership
    this.#assignment = assignment
  }

  get retryState(): RetryState | null {
    return this.#retryState
  }

  scheduleAutoCommit(): void {
    const { options, clock } = this.#context
    if (this.#autoCommitTimer !== null || !options.autoCommit || this.#isClosed) return
    this.#autoCommitTimer = clock.setTimer(options.autoCommitIntervalMs, () => {
      this.#autoCommitTimer = null
      this.autoCommitNow()
    })
  }

  /**
   * Starts a commit of the processed offsets. Without `autoCommit` it does nothing, since only the application knows what it has finished.
   */
  autoCommitNow(): void {
    if (!this.#context.options.autoCommit || this.#isClosed) return
    // Skip partitions being assigned or revoked: `onAssigned` may still seek, and `onRevoked` may still fail.
    this.#requestCommit(this.#assignment.partitions().filter(({ phase }) => phase === 'reading'))
  }

  /** Commits the processed offsets. Throws the coordinator's rejection; on timeout the latest error, while retries go on. */
  async commit(partitions: readonly OwnedPartition[], timeoutMs: number): Promise<void> {
    await this.#awaitCommit(this.#requestCommit(partitions), timeoutMs)
  }

  /** Commits when partitions are revoked or `consumer.run()` ends. Never rejects: a failed commit only causes redelivery. */
  async commitFinal(partitions: readonly OwnedPartition[]): Promise<void> {
    const { options, log } = this.#context
    try {
      // Without `autoCommit`, start no commit: only wait for one that the application started and did not await.
      if (options.autoCommit) await this.commit(partitions, FINAL_COMMIT_TIMEOUT_MS)
      else await this.#awaitCommit(partitions.filter(isUncommitted), FINAL_COMMIT_TIMEOUT_MS)
    } catch (thrown) {
      log.warn('last-commit-failed', {
        group: options.group,
        detail: messageWithCauses(toVltavaError(thrown)),
      })
    }
  }

  close(): void {
    this.#isClosed = true
    this.#autoCommitTimer?.cancel()
  }

  /** Sets the commit targets to the processed offsets, and starts the commit loop if needed. Returns the partitions that need a commit. */
  #requestCommit(partitions: readonly OwnedPartition[]): readonly OwnedPartition[] {
    for (const owned of partitions) owned.updateCommitTarget()
    const uncommitted = partitions.filter(isUncommitted)
    if (uncommitted.length === 0) return uncommitted
    const isIdle = this.#lastCompletedCommitNumber === this.#lastRequestedCommitNumber
    this.#lastRequestedCommitNumber++
    if (isIdle) this.#runCommitLoop().catch(this.#context.fail)
    return uncommitted
  }

  async #awaitCommit(uncommitted: readonly OwnedPartition[], timeoutMs: number): Promise<void> {
    if (uncommitted.length === 0) return
    const sequence = this.#lastRequestedCommitNumber
    const isDone = (): boolean =>
      this.#lastCompletedCommitNumber >= sequence || uncommitted.every(({ phase }) => phase === 'released')
    if (!(await this.#context.changeNotifier.until(isDone, timeoutMs))) {
      const detail = `The coordinator of group "${this.#membership.groupId}" did not answer the commit within ${timeoutMs} ms.`
      const cause = this.#retryState?.error ?? new VltavaError('REQUEST_TIMED_OUT')
      throw new VltavaError(cause.code, `${detail} ${cause.message}`, { cause, definite: false })
    }
    const errors = uncommitted.flatMap((owned) => {
      const isLost = owned.phase === 'released' && owned.hasUncommittedOffset
      return owned.commitError ?? (isLost ? notOwnedError(owned) : [])
    })
    const [first] = errors
    if (first === undefined) return
    // The coordinator judges each partition separately, so it may have stored the other offsets.
    const areAllRefused = errors.length === uncommitted.length && errors.every(({ definite }) => definite)
    throw first.definite && !areAllRefused ? indefinite(first) : first
  }

  async #runCommitLoop(): Promise<void> {
    const { clock, log, changeNotifier } = this.#context
    const membership = this.#membership
    while (this.#lastCompletedCommitNumber < this.#lastRequestedCommitNumber && !this.#isClosed) {
      const sequence = this.#lastRequestedCommitNumber
      try {
        this.#applyCommitResults(
          await membership.coordinator.sendOnce((connection, timeoutMs) =>
            this.#send(connection, Math.max(timeoutMs, COMMIT_TIMEOUT_MS)),
          ),
        )
        this.#retryState = null
        this.#lastCompletedCommitNumber = sequence
        changeNotifier.notify()
      } catch (thrown) {
        const error = toVltavaError(thrown)
        this.#retryState = nextRetryState(this.#retryState, error, clock.monotonicMs())
        const { failures } = this.#retryState
        log.debug('commit-retry', { group: membership.groupId, failures, code: error.code })
        await membership.coordinator.backOff(failures)
      }
    }
  }

  /** Sends the latest offsets with the current member epoch. Throws only retriable errors. */
  async #send(connection: Connection, timeoutMs: number): Promise<readonly CommitResult[]> {
    const { groupId, memberId, memberEpoch } = this.#membership
    const due = this.#assignment
      .partitions()
      .filter(isUncommitted)
      .map((owned) => ({ owned, position: owned.commitTarget! }))
    if (due.length === 0) return []
    const positions = due.map(({ owned, position: { offset, leaderEpoch } }) => {
      const { topicId, partition } = owned
      // The coordinator ignores a lower offset as a stale commit, unless `rewind` is set. It is set for an offset below one that this
      // member has sent or committed before, as after a seek.
      return { topicId, partition, offset, leaderEpoch, rewind: owned.recordCommitSent(offset) }
    })
    try {
      const request = {
        groupId,
        member: { memberId, memberEpoch },
        initial: false,
        positions,
        transaction: null,
      }
      const { body } = await connection.request(commitPositions, request, { timeoutMs })
      if (body.positions.length !== due.length) {
        const detail = `The answer is about ${body.positions.length} positions, not ${due.length}.`
        throw new VltavaError('PROTOCOL_VIOLATION', detail, { definite: false })
      }
      return body.positions.map(({ error }, i) => ({
        ...due[i]!,
        error: error === null ? null : fromWireError(error),
      }))
    } catch (thrown) {
      const error = toVltavaError(thrown)
      if (error.retriable) throw error
      return due.map((one) => ({ ...one, error }))
    }
  }

  /** Records each partition's commit result, then throws if one of them is a retriable error. */
  #applyCommitResults(outcomes: readonly CommitResult[]): void {
    const committed: TopicPosition[] = []
    let retriable: VltavaError | null = null
    for (const { owned, position, error } of outcomes) {
      if (error === null) {
        owned.commitSucceeded(position)
        committed.push({ ...owned.topicPartition, ...position })
      } else if (error.retriable && error.code !== 'UNKNOWN_TOPIC_ID') {
        retriable = error
      } else {
        this.#handleRejection(owned, error)
      }
    }
    const { onCommitted } = this.#context.options
    // Defer the user's callback, so that it cannot throw into the commit loop.
    if (onCommitted !== null && committed.length > 0) queueMicrotask(() => onCommitted(committed))
    if (retriable !== null) throw retriable
  }

  #handleRejection(owned: OwnedPartition, error: VltavaError): void {
    const { log } = this.#context
    const { groupId: group } = this.#membership
    const isReassigned = isFenced(error) || error.code === 'STALE_MEMBER_EPOCH'
    if (owned.commitError === null)
      log.warn('commit-refused', { group, ...owned.topicPartition, code: error.code, detail: error.message })
    // If this was a retry, the attempt before it may have stored the offset, so the error must not claim that nothing happened.
    const refusal = this.#retryState === null ? error : indefinite(error)
    owned.commitError = isReassigned ? notOwnedError(owned) : refusal
    if (isReassigned) this.#membership.heartbeatNow()
  }
}

export function notOwnedError(owned: OwnedPartition): VltavaError {
  const detail = `This consumer no longer holds ${describePartition(owned)}. Its next owner repeats the records since the last commit.`
  // The error is not definite, because an earlier attempt of this commit may have succeeded.
  return new VltavaError('STALE_MEMBER_EPOCH', detail, { definite: false })
}
