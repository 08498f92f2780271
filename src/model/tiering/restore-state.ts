// What the cluster metadata holds about one restore, so that any broker can resume it.
import { type Infer, struct, text } from '../../schema/schema.ts'
import { storeUrlSchema } from './remote-log.ts'

export const restoreIdSchema = text(100)

export const restoreStateSchema = struct({
  /** Unique among all clusters. */
  restoreId: restoreIdSchema,
  /** The store that has the backup. */
  url: storeUrlSchema,
})

export type RestoreState = Infer<typeof restoreStateSchema>
