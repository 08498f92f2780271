// Commits a member's processed offsets: plainly (`OffsetCommitter`), or in a transaction (`TransactionalOffsets`). `EarlyCommits` decides
// when a commit cannot wait for its interval.
//
// Each `OwnedPartition` has a commit target, the offset that the next commit sends for it. Its phase is `released` once this member of the
// consumer group has given it up. An error is definite if the commit certainly had no effect.
import { queueMicrotask } from '../../base/async/microtask.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { fromWireError } from '../../formats/protocol/api.ts'
import { type AwaitedOffsets, commitPositions } from '../../formats/protocol/groups.ts'
import type { Connection } from '../../io/net/connection.ts'
import { type EpochPosition, toVltavaError, VltavaError } from '../../model/errors.ts'
import { indefinite } from '../cluster/call.ts'
import { nextRetryState, type RetryState } from '../cluster/retry.ts'
import type { OpenTransaction } from '../transactions/open-transaction.ts'
import type { Assignment } from './assignment.ts'
import type { GroupContext } from './group-context.ts'
import { isFenced, type Membership } from './membership.ts'
import { describePartition, type OwnedPartition, type TopicPosition } from './owned-partition.ts'

/** Timeout of a partition's final commit: longer than a failover, yet short enough for a shutdown. */
export const FINAL_COMMIT_TIMEOUT_MS = 10_000

/** Longer than the default `offsets.commit.timeout.ms`, so that the coordinator's own error arrives first. */
const COMMIT_TIMEOUT_MS = 8_000

/** However many clients wait, a member makes at most 200 early commits a second. */
const EARLY_COMMIT_GAP_MS = 5

interface CommitResult {
  readonly owned: OwnedPartition
  readonly position: EpochPosition
  readonly error: VltavaError | null
}

const isUncommitted = ({ hasUncommittedOffset }: OwnedPartition): boolean => hasUncommittedOffset

/**
 * Only one commit is in flight at a time, and each attempt carries the latest offsets, so a retry cannot move an offset backwards (TXN-15).
 */
export class OffsetCommitter {
  readonly #context: GroupContext
  readonly #membership: Membership
  readonly #assignment: Assignment
  #autoCommitTimer: Timer | null = null
  /** Sequence numbers of the latest requested commit and of the latest one that got a response. */
  #lastRequestedCommitNumber = 0
  #lastCompletedCommitNumber = 0
  retryState: RetryState | null = null
  #isClosed = false

  constructor(context: GroupContext, membership: Membership, assignment: Assignment) {
    this.#context = context
    this.#membership = membership
    this.#assignment = assignment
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
      const cause = this.retryState?.error ?? new VltavaError('REQUEST_TIMED_OUT')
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
        this.retryState = null
        this.#lastCompletedCommitNumber = sequence
        changeNotifier.notify()
      } catch (thrown) {
        const error = toVltavaError(thrown)
        this.retryState = nextRetryState(this.retryState, error, clock.monotonicMs())
        const { failures } = this.retryState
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
    const refusal = this.retryState === null ? error : indefinite(error)
    owned.commitError = isReassigned ? notOwnedError(owned) : refusal
    if (isReassigned) this.#membership.heartbeatNow()
  }
}

export function notOwnedError(owned: OwnedPartition): VltavaError {
  const detail = `This consumer no longer holds ${describePartition(owned)}. Its next owner repeats the records since the last commit.`
  // The error is not definite, because an earlier attempt of this commit may have succeeded.
  return new VltavaError('STALE_MEMBER_EPOCH', detail, { definite: false })
}

export type Positions = Map<OwnedPartition, EpochPosition>

/**
 * Commits a member's offsets in a transaction. Two checks keep a zombie's output from committing:
 *
 * - The coordinator accepts the offsets only from the partitions' owner. Retries keep the member epoch of the first attempt, since a member
 *   that has rejoined may own the same partitions again.
 * - Once the offsets are pending, the partitions must still be owned. Whoever acquires them later waits for the outcome (KIP-447).
 */
export class TransactionalOffsets {
  /** Forgets all progress since the committed offsets, and reads on from them. */
  readonly reloadPartitions: () => void
  readonly #context: GroupContext
  readonly #membership: Membership
  readonly #assignment: Assignment
  #open: { readonly tx: OpenTransaction; readonly positions: Positions } | null = null

  constructor(
    context: GroupContext,
    membership: Membership,
    assignment: Assignment,
    reloadPartitions: () => void,
  ) {
    this.#context = context
    this.#membership = membership
    this.#assignment = assignment
    this.reloadPartitions = reloadPartitions
  }

  /** The processed positions that differ from the committed ones. */
  uncommittedPositions(): Positions {
    const positions: Positions = new Map()
    for (const owned of this.#assignment.partitions())
      if (owned.hasUncommittedProgress) positions.set(owned, owned.processedPosition!)
    return positions
  }

  /** A commit beside an open transaction would move the offsets past output that may still abort. */
  requireNoOtherThan(tx: OpenTransaction | null): void {
    if (this.#open === null || this.#open.tx === tx) return
    const detail =
      'commit: an open transaction holds offsets of this consumer. Await it before the next commit.'
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }

  /** @param onFailure `reload` if the transaction's output cannot be sent again, so that its records must be processed again */
  add(tx: OpenTransaction, positions: Positions, onFailure: 'reload' | 'keep'): Promise<void> {
    const { groupId, memberId, memberEpoch, coordinator } = this.#membership
    const all = this.#open?.positions ?? this.#join(tx, onFailure)
    const entries = [...positions].map(([owned, position]) => {
      all.set(owned, position)
      const { topicId, partition } = owned
      // `rewind` allows the committed offset to decrease, as after a seek.
      return { topicId, partition, ...position, rewind: owned.recordCommitSent(position.offset) }
    })
    return tx.commitGroupOffsets(
      { groupId, member: { memberId, memberEpoch }, positions: entries },
      coordinator,
    )
  }

  #join(tx: OpenTransaction, onFailure: 'reload' | 'keep'): Positions {
    const positions: Positions = new Map()
    this.#open = { tx, positions }
    tx.addListener({
      beforeCommit: () => {
        for (const owned of positions.keys()) if (owned.phase === 'released') throw notOwnedError(owned)
      },
      onEnd: (isCommitted) => {
        this.#open = null
        if (isCommitted) this.#markCommitted(positions)
        else if (onFailure === 'reload') this.reloadPartitions()
      },
    })
    return positions
  }

  #markCommitted(positions: Positions): void {
    const { onCommitted } = this.#context.options
    for (const [owned, position] of positions) {
      owned.commitTarget = position
      owned.commitSucceeded(position)
    }
    if (onCommitted === null || positions.size === 0) return
    const committed = [...positions].map(([owned, position]) => ({ ...owned.topicPartition, ...position }))
    queueMicrotask(() => onCommitted(committed))
  }
}

/**
 * Shortens the wait of a client that wants to know when a group has processed a certain record (ADR 76). That client waits for the group's
 * committed offset, which normally moves only once in each commit interval. So the coordinator tells the member which offsets are awaited,
 * and the member commits as soon as it has processed the records before one of them.
 */
export class EarlyCommits {
  readonly #clock: Clock
  readonly #assignment: Assignment
  readonly #commit: () => void
  #awaited: AwaitedOffsets = []
  #checkTimer: Timer | null = null
  #notBeforeMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, assignment: Assignment, commit: () => void) {
    this.#clock = clock
    this.#assignment = assignment
    this.#commit = commit
  }

  setAwaited(offsets: AwaitedOffsets): void {
    this.#awaited = offsets
    this.onProgress()
  }

  /** Called for every record, so it only schedules a check. */
  onProgress(): void {
    if (this.#awaited.length === 0 || this.#checkTimer !== null) return
    const waitMs = this.#notBeforeMs - this.#clock.monotonicMs()
    const check = (): void => this.#check()
    this.#checkTimer = waitMs > 0 ? this.#clock.setTimer(waitMs, check) : this.#clock.afterPendingIo(check)
  }

  close(): void {
    this.#awaited = []
    this.#checkTimer?.cancel()
  }

  #check(): void {
    this.#checkTimer = null
    const unreached = this.#awaited.filter((awaited) => {
      const owned = this.#assignment.find(awaited)
      return owned?.phase !== 'reading' || (owned.processedPosition?.offset ?? -1) < awaited.offset
    })
    if (unreached.length === this.#awaited.length) return
    this.#awaited = unreached
    this.#notBeforeMs = this.#clock.monotonicMs() + EARLY_COMMIT_GAP_MS
    this.#commit()
  }
}
