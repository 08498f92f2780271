import { struct } from '../base/schema.ts'
import { leaderEpochSchema, offsetSchema } from './id-schemas.ts'

/** Where a leader epoch begins in a log. Two logs are compared by their lists of these. */
export const epochEntrySchema = struct({
  /** The leader epoch. */
  epoch: leaderEpochSchema,
  /** The offset of the epoch's first record. */
  startOffset: offsetSchema,
})
