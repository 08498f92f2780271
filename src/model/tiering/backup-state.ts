// What the cluster metadata holds about one backup. Its contents are described by its manifest in the store.
import { type Infer, oneOf, struct, text } from '../../schema/schema.ts'

export const backupIdSchema = text(100)

export const backupStateSchema = struct({
  /** Unique in its cluster. */
  backupId: backupIdSchema,
  /** No object is collected while a backup is running. A backup keeps its objects until it is removed from the metadata. */
  status: oneOf(['running', 'complete', 'failed', 'deleting']),
})

export type BackupState = Infer<typeof backupStateSchema>
