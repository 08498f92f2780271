// Commits a member's offsets in a transaction. Two checks keep a zombie's output from committing:
//
// - The coordinator accepts the offsets only from the partitions' owner. Retries keep the member epoch of the first attempt, since
//   a member that has rejoined may own the same partitions again.
// - Once the offsets are pending, the partitions must still be owned. Whoever acquires them later waits for the outcome (KIP-447).
import { queueMicrotask } from '../../base/async/microtask.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { OpenTransaction } from '../transactions/open-transaction.ts'
import type { Assignment } from './assignment.ts'
import type { GroupContext } from './group-context.ts'
import type { Membership } from './membership.ts'
import { notOwnedError } from './offset-committer.ts'
import type { OwnedPartition } from './owned-partition.ts'

export interface TransactionalOffsetsOptions {
  readonly membership: Membership
  readonly assignment: Assignment
  /** Forgets all progress since the committed offsets, and reads on from them. */
  readonly reloadPartitions: () => void
}

export type Positions = Map<OwnedPartition, EpochPosition>

export class TransactionalOffsets {
  readonly #context: GroupContext
  readonly #options: TransactionalOffsetsOptions
  #open: { readonly tx: OpenTransaction; readonly positions: Positions } | null = null

  constructor(context: GroupContext, options: TransactionalOffsetsOptions) {
    this.#context = context
    this.#options = options
  }

  /** The processed positions that differ from the committed ones. */
  uncommittedPositions(): Positions {
    const positions: Positions = new Map()
    for (const owned of this.#options.assignment.partitions())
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
    const { groupId, memberId, memberEpoch, coordinator } = this.#options.membership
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
        else if (onFailure === 'reload') this.#options.reloadPartitions()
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
