import { VltavaError } from '../../model/errors.ts'
import { checkTransactionalId, type TransactionalProducerIdentity } from '../../model/transactions.ts'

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
