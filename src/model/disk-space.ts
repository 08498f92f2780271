// What the placement of replicas knows about the disks of the brokers.
import { boolean, integer, struct } from '../base/schema.ts'

export interface DiskReport {
  readonly spareBytes: number
  readonly isLow: boolean
}

export const diskReportSchema = struct({
  /** How much can be written before the broker refuses records. */
  spareBytes: integer(0, Number.MAX_SAFE_INTEGER),
  /** Whether the disk usage has passed the warning threshold. */
  isLow: boolean(),
})
