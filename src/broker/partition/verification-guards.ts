// Tracks which transactions may write to a partition, during one leadership. A batch that is appended after its transaction's
// marker would open a transaction that no marker ever ends (TX-01). So each transaction needs a *guard* to write. The guard is created
// before the coordinator is asked, the marker invalidates it, and the append checks it with no await in between (TX-02).
// A marker is the control batch that commits or aborts a transaction in one partition.
import { VltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import type {
  TransactionalProducerIdentity,
  TransactionMarker,
  TransactionVersion,
} from '../../model/transactions.ts'

export interface TransactionVerification {
  /** Resolves once the coordinator has stored the partition as part of the producer's open transaction. */
  verify(
    producer: TransactionalProducerIdentity,
    partition: TopicPartition,
    version: TransactionVersion,
  ): Promise<void>
}

export interface VerificationGuard {
  /** Settles with the coordinator's response; null once the coordinator has confirmed the transaction. */
  readonly verification: Promise<void> | null
  /** Call it immediately before the append. Throws TRANSACTION_ABORTABLE if the transaction has ended. */
  requireValid(): void
}

interface Guard extends VerificationGuard {
  readonly producer: TransactionalProducerIdentity
  verification: Promise<void> | null
}

export class VerificationGuards {
  /** A confirmed guard stays until its marker, which the coordinator is certain to send. */
  readonly #guardsByProducerId = new Map<number, readonly Guard[]>()

  /**
   * Returns the guard that all writes of a transaction share; only the first one calls `verify`. The transactional id must match
   * too, because the ACL covers that id and not the producer id (SEC-34).
   */
  acquire(producer: TransactionalProducerIdentity, verify: () => Promise<void>): VerificationGuard {
    const { transactionalId, producerId, producerEpoch } = producer
    const guards = this.#guardsOf(producerId)
    const existing = guards.find(
      (each) =>
        each.producer.producerEpoch === producerEpoch && each.producer.transactionalId === transactionalId,
    )
    if (existing !== undefined) return existing
    const guard: Guard = {
      producer,
      verification: verify().then(
        () => {
          guard.verification = null
        },
        (error: unknown) => {
          this.#remove(producerId, (each) => each === guard)
          throw error
        },
      ),
      requireValid: () => {
        if (this.#guardsOf(producerId).includes(guard)) return
        throw new VltavaError(
          'TRANSACTION_ABORTABLE',
          `The transaction of ${JSON.stringify(transactionalId)} ended before this write. Begin a new one.`,
        )
      },
    }
    this.#guardsByProducerId.set(producerId, [...guards, guard])
    return guard
  }

  /**
   * Invalidates the guards of the transaction that the marker ends, and of earlier ones. In transaction version 2 (KIP-890), a marker has
   * the epoch of the next transaction, whose first write may already be waiting, so the guard of that epoch stays.
   */
  onMarker({ producerId, producerEpoch }: TransactionMarker, version: TransactionVersion): void {
    const endedEpoch = version === 2 ? producerEpoch - 1 : producerEpoch
    this.#remove(producerId, ({ producer }) => producer.producerEpoch <= endedEpoch)
  }

  #guardsOf(producerId: number): readonly Guard[] {
    return this.#guardsByProducerId.get(producerId) ?? []
  }

  #remove(producerId: number, matches: (guard: Guard) => boolean): void {
    const kept = this.#guardsOf(producerId).filter((guard) => !matches(guard))
    if (kept.length === 0) this.#guardsByProducerId.delete(producerId)
    else this.#guardsByProducerId.set(producerId, kept)
  }
}
