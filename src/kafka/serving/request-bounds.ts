// Enforces value limits that the broker's handlers assume; Vltava's own request schemas check them, Kafka's do not.
import { VltavaError } from '../../model/errors.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { checkTransactionalId, type TransactionalProducerIdentity } from '../../model/transactions.ts'

export function clamp(value: number, min: number, max: number): number {
  return Math.max(min, Math.min(value, max))
}

/** Throws INVALID_REQUEST for more partitions than any broker hosts. */
export function checkPartitionsCount(partitionsByTopic: readonly (readonly unknown[])[]): void {
  const count = partitionsByTopic.reduce((sum, partitions) => sum + partitions.length, 0)
  if (count <= PARTITIONS_PER_REQUEST_MAX) return
  throw new VltavaError(
    'INVALID_REQUEST',
    `The request names ${count} partitions; at most ${PARTITIONS_PER_REQUEST_MAX} are allowed.`,
  )
}

/** Checks the producer of a Kafka request against the bounds of the native schemas. No coordinator assigns an id or epoch outside them. */
export function checkProducerIdentity({
  transactionalId,
  producerId,
  producerEpoch,
}: TransactionalProducerIdentity): TransactionalProducerIdentity {
  checkTransactionalId(transactionalId)
  if (Number.isSafeInteger(producerId) && producerId >= 0 && producerEpoch >= 0)
    return { transactionalId, producerId, producerEpoch }
  throw new VltavaError(
    'INVALID_PRODUCER_ID_MAPPING',
    `No producer has the id ${producerId} with the epoch ${producerEpoch}. Send InitProducerId first.`,
  )
}
