// The errors with which a transaction rejects.
import type { ErrorName } from '../../model/error-codes.ts'
import { VltavaError } from '../../model/errors.ts'
import { stripPeriod } from '../common/options.ts'

/** Errors that no retry of the request overcomes, while a new transaction may succeed. */
const CURED_BY_NEW_EPOCH: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'DELIVERY_TIMEOUT',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_PRODUCER_ID_MAPPING',
  'INVALID_TXN_STATE',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'PRODUCER_FENCED',
  'TRANSACTION_ABORTABLE',
  'UNKNOWN_PRODUCER_ID',
])

/** For a transaction that certainly did not commit. A cause that the application must fix keeps its code. */
export function notCommittedError(cause: VltavaError): VltavaError {
  if (cause.code === 'TRANSACTION_ABORTED' || cause.code === 'ABORTED') return cause
  const retriable = cause.retriable || CURED_BY_NEW_EPOCH.has(cause.code)
  const code = retriable && cause.code !== 'BOOTSTRAP_UNREACHABLE' ? 'TRANSACTION_ABORTED' : cause.code
  const detail = `The transaction was aborted, so none of its writes count. Cause: ${cause.message}`
  return new VltavaError(code, detail, { cause, retriable, definite: true })
}

export function outcomeUnknownError(transactionalId: string, reason: string, cause: unknown): VltavaError {
  const detail =
    `The commit of transactional id "${transactionalId}" was not confirmed: ${stripPeriod(reason)}. ` +
    'The transaction takes effect entirely or not at all; find out which before you repeat it.'
  return new VltavaError('TRANSACTION_OUTCOME_UNKNOWN', detail, { cause })
}

export function timedOutError(timeoutMs: number, cause: VltavaError | null): VltavaError {
  const remedy =
    cause === null ? 'Shorten it, or raise the timeout.' : `A send was being retried after: ${cause.message}`
  const detail = `The transaction was aborted, because it exceeded its timeout of ${timeoutMs} ms. ${remedy}`
  return new VltavaError('TRANSACTION_ABORTED', detail, { retriable: true, cause: cause ?? undefined })
}

export function automaticIdDeniedError(cause: VltavaError): VltavaError {
  const detail = `${cause.message} The client generated this id, so grant write on its prefix, which the option transactionalIdPrefix sets.`
  return new VltavaError(cause.code, detail, { cause })
}

export function fencedError(transactionalId: string, cause: VltavaError): VltavaError {
  const detail = `Another producer has taken the transactional id "${transactionalId}", so this client can no longer use it. Stop this instance, or give each instance its own id.`
  return new VltavaError('PRODUCER_FENCED', detail, { cause })
}
