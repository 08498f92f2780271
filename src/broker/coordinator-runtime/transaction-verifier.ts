// Before a transaction's first write to a partition, the partition's leader has the transaction coordinator confirm that the partition is
// part of the transaction, or add it (KIP-890). This file sends those requests, batched for each coordinator.

import { fromWireError, type RequestOf, type WireError } from '../../formats/protocol/api.ts'
import { verifyTransactions } from '../../formats/protocol/peer/transactions.ts'
import { type ErrorName, VltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import {
  checkTransactionalId,
  type TransactionalProducerIdentity,
  type TransactionVersion,
} from '../../model/transactions.ts'
import { type FoundCoordinator, TRANSACTION_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import { PeerRequestBatcher, type Peers } from '../cluster/peers.ts'
import type { TransactionVerification } from '../partition/verification-guards.ts'

/**
 * The initial timeout of a request, which is longer than the coordinator may keep the request waiting. The timeout grows while responses
 * are slow. Brokers publish due timers in transactions that start over after each timeout, so a timeout that stayed too short would stall
 * the timers.
 */
const VERIFY_TIMEOUT_MS = 3_000

/** The responses that are about the transaction. Any other error means that the coordinator could not decide. */
const COORDINATOR_VERDICTS: ReadonlySet<ErrorName> = new Set([
  'PRODUCER_FENCED',
  'INVALID_PRODUCER_ID_MAPPING',
  'TRANSACTION_ABORTABLE',
  'POLICY_VIOLATION',
  'CONCURRENT_TRANSACTIONS',
])

export type VerifyRequest = RequestOf<typeof verifyTransactions>['partitions'][number]

export class TransactionVerifier implements TransactionVerification {
  readonly #peers: Peers
  readonly #batcher: PeerRequestBatcher<VerifyRequest, WireError | null>

  constructor(peers: Peers) {
    const timeout = { timeoutMs: VERIFY_TIMEOUT_MS, isAdaptive: true }
    this.#peers = peers
    this.#batcher = new PeerRequestBatcher({
      send: async (brokerId, partitions) =>
        (await peers.toBroker(brokerId, verifyTransactions, { partitions }, timeout)).body.errors,
    })
  }

  /** @throws VltavaError one of COORDINATOR_VERDICTS, COORDINATOR_NOT_AVAILABLE, INVALID_REQUEST */
  async verify(
    { transactionalId, producerId, producerEpoch }: TransactionalProducerIdentity,
    { topicId, partition }: TopicPartition,
    version: TransactionVersion,
  ): Promise<void> {
    // An entry outside the schema would fail the entries of other producers in the same request.
    checkTransactionalId(transactionalId)
    if (!Number.isSafeInteger(producerId) || producerId < 0 || producerEpoch < 0)
      throw new VltavaError(
        'INVALID_PRODUCER_ID_MAPPING',
        'A transactional write needs the producer id and epoch of its transactional id.',
      )
    let coordinator: FoundCoordinator | null = null
    try {
      coordinator = this.#peers.coordinatorOf(TRANSACTION_COORDINATOR_TOPIC, transactionalId)
      const error = await this.#batcher.send(coordinator.brokerId, {
        transactionalId,
        producerId,
        producerEpoch,
        topicId,
        partition,
        version,
        coordinatorEpoch: coordinator.leaderEpoch,
      })
      if (error !== null) throw fromWireError(error)
    } catch (error) {
      if (!(error instanceof VltavaError) || COORDINATOR_VERDICTS.has(error.code)) throw error
      throw unavailableError(
        transactionalId,
        coordinator === null
          ? `Its partition of ${TRANSACTIONS_TOPIC} has no leader.`
          : `Broker ${coordinator.brokerId}: ${error.code}.`,
      )
    }
  }
}

function unavailableError(transactionalId: string, reason: string): VltavaError {
  return new VltavaError(
    'COORDINATOR_NOT_AVAILABLE',
    `The coordinator of ${JSON.stringify(transactionalId)} did not confirm the transaction, so nothing was written. ${reason}`,
  )
}
