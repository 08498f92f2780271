import { integer, text } from '../../../base/schema.ts'
import { TRANSACTIONAL_ID_MAX_CHARACTERS } from '../../../model/limits.ts'

export const transactionalIdSchema = text(TRANSACTIONAL_ID_MAX_CHARACTERS)
export const producerIdSchema = integer(0, Number.MAX_SAFE_INTEGER)
export const producerEpochSchema = integer(0, 32_767)

/** Errors of every request to a transaction coordinator. Find the coordinator again, and repeat the request. */
export const TRANSACTION_COORDINATOR_ERRORS = [
  'NOT_COORDINATOR',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
] as const
