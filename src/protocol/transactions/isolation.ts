// Fields that the APIs for reading share.
import { offsetSchema } from '../../model/id-schemas.ts'
import { ISOLATION_LEVELS } from '../../model/transactions/transaction.ts'
import { type Infer, integer, oneOf, optional, struct } from '../../schema/schema.ts'

/** Absent means read_committed, so that clients from before transactions never see an aborted record. */
export const isolationSchema = optional(oneOf(ISOLATION_LEVELS))

/** It has no transactional id: partitions do not know it, and permission on a topic must not reveal it. */
export const openTransactionSchema = struct({
  /** The producer of the transaction. */
  producerId: integer(0, Number.MAX_SAFE_INTEGER),
  /** The offset of the transaction's first record in this partition. */
  firstOffset: offsetSchema,
  /** Milliseconds since that record was written. */
  ageMs: integer(0, Number.MAX_SAFE_INTEGER),
})

export type OpenTransactionReport = Infer<typeof openTransactionSchema>
