import { describe, expect, it } from 'vitest'
import { CorruptLogError } from '../../../src/io/storage/segment/batch-scan.ts'
import type { TopicPartition } from '../../../src/model/ids.ts'
import { GatedDisk, type OperationPattern } from './append/gated-disk.ts'
import { sweepCrashes } from './crash-sweep.ts'
import { CREATE, fill, names, OTHER_TOPIC_ID, openDirectory, P0, P1 } from './directory-fixtures.ts'
import { batchOf, stamped, TOPIC_ID } from './fixtures.ts'
import { LARGE, openJournaled } from './journal/journal-fixtures.ts'
import { memoryDisk } from './memory-disk.ts'

const PARTITIONS = [P0, P1, { topicId: OTHER_TOPIC_ID, partition: 0 }]

const noSpace = (): Error => Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' })

describe('log directory: logs that are created together', () => {
  it.each([1, 50])('%i logs -> four fsyncs in all, and four file calls for each', async (count) => {
    const gated = new GatedDisk()
    const { directory } = await openDirectory(gated.disk)
    gated.operations.length = 0
    await Promise.all(
      Array.from({ length: count }, (_, partition) =>
        directory.openPartition({ topicId: TOPIC_ID, partition }, CREATE),
      ),
    )
    expect(gated.count({ kind: 'sync' }) + gated.count({ kind: 'syncDirectory' })).toBe(4)
    expect(gated.operations).toHaveLength(9 + 4 * count)
  })

  it('a crash at any point -> no log looks lost, each used log is listed, and flushed records remain', async () => {
    await sweepCrashes({
      state: () => new Map<TopicPartition, number>(),
      async run(disk, flushedOffsets) {
        const { directory } = await openDirectory(disk)
        await Promise.all(
          PARTITIONS.map(async (partition) => {
            const log = await directory.openPartition(partition, CREATE)
            flushedOffsets.set(partition, 0)
            if (partition === P1) return
            await log.appendAsLeader(batchOf({ text: 'a' }), 0).written
            await log.flush()
            flushedOffsets.set(partition, 1)
          }),
        )
        await directory.close({ cleanBrokerEpoch: 1 })
      },
      async check(disk, flushedOffsets) {
        const { directory } = await openDirectory(disk)
        for (const partition of PARTITIONS) {
          if (directory.wasLogCreatedHere(partition)) expect(directory.partitions()).toContainEqual(partition)
          else expect(flushedOffsets.has(partition)).toBe(false)
          const log = await directory.openPartition(partition, CREATE)
          expect(log.logEndOffset).toBeGreaterThanOrEqual(flushedOffsets.get(partition) ?? 0)
          expect(log.health.mayHaveLostLastRecords).toBe(false)
        }
      },
    })
  })

  it.each<[OperationPattern, TopicPartition[]]>([
    [{ kind: 'makeDirectory', path: '/1' }, [P1]],
    [{ kind: 'open', path: '/1/00000000000000000000.log' }, [P1]],
    [{ kind: 'write', path: 'recovery-points.tmp' }, PARTITIONS],
  ])(
    'no space for %o -> only the affected logs fail, and a retry lists them durably',
    async (call, failed) => {
      const gated = new GatedDisk()
      const { directory } = await openDirectory(gated.disk)
      gated.fail(call, noSpace())
      const outcomes = await Promise.allSettled(
        PARTITIONS.map((each) => directory.openPartition(each, CREATE)),
      )
      expect(PARTITIONS.filter((_, i) => outcomes[i]!.status === 'rejected')).toEqual(failed)
      for (const partition of failed) await directory.openPartition(partition, CREATE)
      const { directory: next } = await openDirectory(gated.disk.afterPowerLoss())
      expect(next.partitions()).toEqual(PARTITIONS)
      expect(PARTITIONS.filter((partition) => next.wasLogCreatedHere(partition))).toEqual(PARTITIONS)
    },
  )
})

describe('log directory: a log without files', () => {
  it.each([
    ['leader', 0],
    ['leader', LARGE],
    ['follower', 0],
    ['follower', LARGE],
  ])(
    'a %s flushes its first record, padded by %i bytes -> it survives a power loss',
    async (role, paddingBytes) => {
      const disk = memoryDisk()
      const { directory, open } = await openJournaled(disk)
      const log = await open(P0)
      const batch = stamped({ text: 'a', paddingBytes, offset: 0, leaderEpoch: 0 })
      if (role === 'leader') {
        await log.beginEpoch(0)
        log.appendAsLeader(batch, 0, { mode: 'replicate-first' })
      } else log.appendAsFollower(batch)
      await log.flush()
      expect(directory.journal.stats.rounds).toBe(paddingBytes === LARGE ? 0 : 1)
      const next = await openJournaled(disk.afterPowerLoss())
      expect((await next.open(P0)).logEndOffset).toBe(1)
    },
  )

  it('it had flushed records -> it is reported as corrupt, not opened as new', async () => {
    const disk = memoryDisk()
    const { directory } = await openDirectory(disk)
    await fill(directory, ['a'])
    await directory.close({ cleanBrokerEpoch: 1 })
    const path = directory.topicDirectories.pathOf(P0)
    for (const name of await names(disk, path)) await disk.remove(`${path}/${name}`)
    const { directory: next } = await openDirectory(disk)
    await expect(next.openPartition(P0, CREATE)).rejects.toThrow(CorruptLogError)
  })
})
