import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { batchOf, joined, openTestLog, type TestLogOptions } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

/** Two batches fill a segment. */
export async function open(disk: MemoryFileSystem, options: TestLogOptions = {}): Promise<PartitionLog> {
  const settings = { segmentBytes: 150, cleanupCompacts: true }
  return (await openTestLog(disk, { settings, toleratesCorruption: true, ...options })).log
}

export const specOf = (sequence: number, producerId = 7) =>
  ({ text: `${sequence}`, key: 'k', producer: [producerId, 0, sequence] }) as const

/** @returns such as "new at 3", or "duplicate of 3 in 1" with the leader epoch of the original. */
export async function send(
  log: PartitionLog,
  sequence: number,
  { leaderEpoch = 1, producerId = 7 } = {},
): Promise<string> {
  const appended = log.appendAsLeader(batchOf(specOf(sequence, producerId)), leaderEpoch)
  await appended.written
  await log.flush()
  return appended.isDuplicate
    ? `duplicate of ${appended.baseOffset} in ${appended.leaderEpoch}`
    : `new at ${appended.baseOffset}`
}

export async function fiveBatches(
  disk: MemoryFileSystem,
  options: TestLogOptions = {},
): Promise<PartitionLog> {
  const log = await open(disk, options)
  for (let sequence = 0; sequence < 5; sequence++) await send(log, sequence)
  return log
}

/** A follower that has never seen the client. */
export async function copyOf(leader: PartitionLog): Promise<PartitionLog> {
  const follower = await open(memoryDisk())
  await follower.truncateFullyAndStartAt(leader.logStartOffset)
  while (follower.logEndOffset < leader.logEndOffset) {
    await follower.appendAsFollower(joined(await batchAt(leader, follower.logEndOffset))).written
  }
  return follower
}

export async function batchAt(log: PartitionLog, offset: number): Promise<Uint8Array[]> {
  return await log.read({ offset, endOffset: log.logEndOffset, maxBytes: 1, atLeastOneBatch: true })
}
