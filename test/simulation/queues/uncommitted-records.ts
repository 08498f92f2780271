// Whether a replica may still commit records, although no producer is connected.
import type { Partition } from '../../../src/broker/partition/partition.ts'

/** Includes appends that wait for the disk, for example during a segment roll. The log end offset does not show them yet. */
export function hasUncommittedRecords({
  log,
  highWatermark,
}: Pick<Partition, 'log' | 'highWatermark'>): boolean {
  return log.endOffsetWithQueued > highWatermark
}
