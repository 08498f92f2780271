// A leader's question to the transaction coordinator before a transaction's first write to a partition (KIP-890).

import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, TopicPartition } from '../../model/ids.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import {
  checkTransactionalId,
  type TransactionalProducerIdentity,
  type TransactionVersion,
} from '../../model/transactions/transaction.ts'
import type { RequestChannel } from '../../net/connection.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { verifyTransactions } from '../../protocol/transactions/peer-apis.ts'
import { PeerRequestBatcher } from '../cluster/peer-request-batcher.ts'
import type { TransactionVerification } from '../partition/verification-guards.ts'
import {
  findCoordinatorTopic,
  partitionForCoordinatorKey,
  TRANSACTION_COORDINATOR_TOPIC,
} from './coordinator-topic.ts'

/** Longer than the coordinator holds a request. A retry waits for the same write, so a slow disk still makes progress. */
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

export interface TransactionVerifierOptions {
  readonly newestImage: () => ClusterImage
  readonly connect: (brokerId: NodeId) => Promise<RequestChannel>
}

export class TransactionVerifier implements TransactionVerification {
  readonly #newestImage: () => ClusterImage
  readonly #batcher: PeerRequestBatcher<VerifyRequest>

  constructor({ newestImage, connect }: TransactionVerifierOptions) {
    this.#newestImage = newestImage
    this.#batcher = new PeerRequestBatcher(async (brokerId, partitions) => {
      const connection = await connect(brokerId)
      const { body } = await connection.request(
        verifyTransactions,
        { partitions },
        { timeoutMs: VERIFY_TIMEOUT_MS },
      )
      return body.errors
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
    const partitions =
      findCoordinatorTopic(this.#newestImage(), TRANSACTION_COORDINATOR_TOPIC)?.partitions ?? []
    const coordinator = partitions[partitionForCoordinatorKey(transactionalId, partitions.length)]
    if (coordinator === undefined || coordinator.leader === null)
      throw unavailableError(transactionalId, `Its partition of ${TRANSACTIONS_TOPIC} has no leader.`)
    const { leader, leaderEpoch: coordinatorEpoch } = coordinator
    try {
      await this.#batcher.send(leader, {
        transactionalId,
        producerId,
        producerEpoch,
        topicId,
        partition,
        version,
        coordinatorEpoch,
      })
    } catch (error) {
      if (!(error instanceof VltavaError) || COORDINATOR_VERDICTS.has(error.code)) throw error
      throw unavailableError(transactionalId, `Broker ${leader}: ${error.code}.`)
    }
  }
}

function unavailableError(transactionalId: string, reason: string): VltavaError {
  return new VltavaError(
    'COORDINATOR_NOT_AVAILABLE',
    `The coordinator of ${JSON.stringify(transactionalId)} did not confirm the transaction, so nothing was written. ${reason}`,
  )
}
