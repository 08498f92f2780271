import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { memoryDisk } from '../memory-disk.ts'
import { open, replicate } from './transaction-fixtures.ts'

/** Everything is flushed, and covered by the snapshot. */
export async function logOf(batches: readonly Uint8Array[], disk = memoryDisk()): Promise<PartitionLog> {
  const log = await open(disk)
  await replicate(log, batches)
  await log.flush()
  await log.transactions.maintain()
  await log.producers.saveNow()
  return log
}
