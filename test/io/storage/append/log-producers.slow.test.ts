// Deduplication in a log on a disk: across restarts, truncation, retention, compaction and repair.

import { describe, expect, it } from 'vitest'
import { ProducerBudget } from '../../../../src/core/log/producer-state.ts'
import { posixError } from '../../../../src/io/storage/files/file-system.ts'
import type { FileOperation, MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { decodeProducers } from '../../../../src/io/storage/state/producer-snapshot.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { nextTurn } from '../../../support/promises.ts'
import {
  batchOf,
  LOG_PATH,
  readFile,
  recordsOf,
  segmentPath,
  stamped,
  textsOf,
  writeFile,
} from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { GatedDisk } from './gated-disk.ts'
import { batchAt, copyOf, fiveBatches, open, send, specOf } from './producer-fixtures.ts'

const SNAPSHOT = `${LOG_PATH}/producer-state`

describe('the producers of a log', () => {
  it.each<[string, (disk: MemoryFileSystem) => unknown]>([
    ['sound', () => {}],
    ['missing', (disk) => disk.remove(SNAPSHOT)],
    ['damaged', (disk) => expect(disk.flip(SNAPSHOT, 90, 1)).toBe(true)],
  ])(
    'TXN-03, STO-35: power loss, and the snapshot is %s -> retries before and behind it are known',
    async (_name, spoil) => {
      const disk = memoryDisk()
      await (await fiveBatches(disk)).close()
      await send(await open(disk), 5)
      const after = disk.afterPowerLoss()
      await spoil(after)
      const log = await open(after)
      expect([await send(log, 1), await send(log, 5), await send(log, 6)]).toEqual([
        'duplicate of 1 in 1',
        'duplicate of 5 in 1',
        'new at 6',
      ])
    },
  )

  it.each([
    ['is shorter', 3, 0],
    ['has other records there', 3, 4],
    ['has no record of its epoch', 0, 6],
  ])(
    'STO-35: an old snapshot, and the log %s -> lost batches are no duplicates',
    async (_name, cutAt, others) => {
      const disk = memoryDisk()
      await (await fiveBatches(disk)).close()
      const snapshot = await readFile(disk, SNAPSHOT)
      const log = await open(disk)
      await log.truncateTo(cutAt)
      for (let sequence = 0; sequence < others; sequence++)
        await send(log, sequence, { leaderEpoch: 2, producerId: 8 })
      await log.close()
      await writeFile(disk, SNAPSHOT, snapshot)
      expect(await send(await open(disk), cutAt, { leaderEpoch: 3 })).toBe(`new at ${cutAt + others}`)
    },
  )

  it('a segment is rolled -> a snapshot at its end, and a startup replays only the batches after it', async () => {
    const disk = memoryDisk()
    const log = await open(disk)
    for (let sequence = 0; sequence < 5; sequence++) {
      await send(log, sequence)
      await nextTurn()
    }
    expect(JSON.parse(new TextDecoder().decode(disk.peek(SNAPSHOT)!)).data.endOffset).toBe(4)
    const read = new Set<string>()
    const onOperation = ({ kind, path }: FileOperation): undefined => {
      if (kind === 'read' && path.endsWith('.log')) read.add(path)
    }
    const reopened = await open(disk.afterPowerLoss({}, { onOperation }))
    expect([...read]).toEqual([segmentPath(4)])
    expect([await send(reopened, 0), await send(reopened, 4)]).toEqual([
      'duplicate of 0 in 1',
      'duplicate of 4 in 1',
    ])
  })

  it.each([
    ['still covers the deleted batches -> it stays', false, 'duplicate of 1 in 1'],
    ['has distrusted batches -> it is removed', true, 'new at 9'],
  ])('the disk is full at a roll and a trim, and the last snapshot %s', async (_name, distrusts, retry) => {
    const gated = new GatedDisk()
    const before = await fiveBatches(gated.disk)
    await send(before, 5)
    await before.close()
    const log = await open(gated.disk)
    gated.fail({ kind: 'write', path: 'producer-state.tmp' }, posixError('ENOSPC', SNAPSHOT), 100)
    for (const sequence of [0, 1, 2]) await send(log, sequence, { producerId: 8 })
    await nextTurn()
    if (distrusts) log.producers.forgetUncommitted(0, 6)
    await log.deleteRecordsBefore(6)
    expect(await send(await open(gated.disk.afterPowerLoss()), 1)).toBe(retry)
  })

  it('STO-17: one descriptor is left, and a truncation undoes a roll -> the directory does not fail', async () => {
    const gated = new GatedDisk()
    const log = await fiveBatches(gated.disk)
    await nextTurn()
    gated.disk.descriptorsMax = 1
    gated.hold({ kind: 'write', path: 'producer-state.tmp' })
    await Promise.all([log.truncateTo(3), nextTurn().then(() => gated.open())])
    expect(await send(log, 3)).toBe('new at 3')
  })

  it('a truncation below the only snapshot -> batches that retention has deleted stay known, which no replay could achieve', async () => {
    const log = await fiveBatches(memoryDisk())
    await log.deleteRecordsBefore(2)
    await log.truncateTo(3)
    expect([await send(log, 1), await send(log, 3)]).toEqual(['duplicate of 1 in 1', 'new at 3'])
  })

  it.each<[string, (log: PartitionLog) => Promise<void>]>([
    ['begins anew', (log) => log.truncateFullyAndStartAt(5)],
    [
      'deletes batches that were never committed',
      (log) => {
        log.producers.forgetUncommitted(3, 5)
        return log.deleteRecordsBefore(5)
      },
    ],
  ])(
    'a follower %s at the end of its snapshot -> no retry counts as stored, also after a restart',
    async (_name, change) => {
      const disk = memoryDisk()
      await (await fiveBatches(disk)).close()
      await change(await open(disk))
      expect(await send(await open(disk.afterPowerLoss()), 4)).toBe('new at 5')
    },
  )

  it('TXN-04: retention has deleted the batch -> its first offset, also after a restart; a new replica takes any sequence', async () => {
    const disk = memoryDisk()
    await (await fiveBatches(disk)).deleteRecordsBefore(5)
    const log = await open(disk.afterPowerLoss())
    expect(await send(log, 2)).toBe('duplicate of 2 in 1')
    expect(await send(await copyOf(log), 77)).toBe('new at 5')
  })

  it('TXN-03: compaction has removed the records -> a replica that copies the log still knows the last five batches', async () => {
    const log = await fiveBatches(memoryDisk())
    for (let sequence = 0; sequence < 4; sequence++) await send(log, sequence, { producerId: 8 })
    const run = {
      highWatermark: 9,
      nowMs: () => 9_000,
      keyMapBytes: 2 ** 20,
      pause: async () => {},
      isStopped: () => false,
    }
    await log.compaction.run({ ...run, seed: [1, 2] })
    const copy = await copyOf(log)
    for (let sequence = 0; sequence < 5; sequence++) {
      expect(recordsOf(await batchAt(copy, sequence))).toEqual([])
      expect(await send(copy, sequence)).toBe(`duplicate of ${sequence} in 1`)
    }
  })

  it('a start cannot read a batch -> its repair brings it back, for good', async () => {
    const disk = memoryDisk()
    await fiveBatches(disk)
    const after = disk.afterKill()
    await after.remove(SNAPSHOT)
    after.flip(segmentPath(2), 65, 1)
    await (await open(after)).close()
    const log = await open(after)
    const bytes = stamped({ ...specOf(2), offset: 2, leaderEpoch: 1 })
    await log.repair.repair(log.health.corruptRanges[0]!, async () => ({ bytes, compactedBelow: 0 }))
    const reopened = await open(after.afterPowerLoss())
    expect([await send(reopened, 2), await send(reopened, 5)]).toEqual(['duplicate of 2 in 1', 'new at 5'])
  })

  it('a retry comes while the write of the original fails -> both fail, and the next retry is appended', async () => {
    const faults: Error[] = []
    const log = await fiveBatches(
      memoryDisk({ onOperation: ({ kind }) => (kind === 'write' ? faults.pop() : undefined) }),
    )
    faults.push(posixError('ENOSPC', LOG_PATH))
    const both = await Promise.allSettled([send(log, 5), send(log, 5)])
    expect(both.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
    expect(await send(log, 5)).toBe('new at 5')
    expect(await textsOf(log)).toEqual(['0', '1', '2', '3', '4', '5'])
  })

  it('TXN-05: idle time adds up across a restart -> the producer expires', async () => {
    const disk = memoryDisk()
    const clock = new ManualClock()
    const before = await fiveBatches(disk, { clock })
    clock.advance(600)
    await before.close()
    const { producers } = await open(disk, { clock })
    await producers.checkpoint(1_000)
    expect(producers.state.entries.size).toBe(1)
    clock.advance(401)
    await producers.checkpoint(1_000)
    expect(producers.state.entries.size).toBe(0)
  })

  it('SEC-43: a producer is evicted and its batch deleted -> its retry is refused, also after a restart', async () => {
    const disk = memoryDisk()
    const log = await fiveBatches(disk, { producerBudget: new ProducerBudget(0) })
    for (let producerId = 8; producerId <= 28; producerId++) await send(log, 0, { producerId })
    await log.deleteRecordsBefore(26)
    await expect(send(log, 4)).rejects.toMatchObject({ code: 'UNKNOWN_PRODUCER_ID', definite: false })
    const restartedBudget = new ProducerBudget(0)
    const restarted = await open(disk.afterPowerLoss(), { producerBudget: restartedBudget })
    await expect(send(restarted, 4)).rejects.toMatchObject({ code: 'UNKNOWN_PRODUCER_ID' })
    expect(await send(restarted, 0, { producerId: 28 })).toBe('duplicate of 25 in 1')
    expect(restartedBudget.usedBytes).toBeGreaterThan(0)
    await restarted.close()
    expect(restartedBudget.usedBytes).toBe(0)
  })

  it('a snapshot of 0.2.0, which has no timestamps -> the time of the start stands in for them', () => {
    const data = {
      endOffset: 4,
      leaderEpoch: 1,
      producers: [
        [
          [7, 0, 2, 30],
          [0, 2, 2, 1],
        ],
      ],
    }
    const batches = [{ baseSequence: 0, count: 2, baseOffset: 2, leaderEpoch: 1 }]
    expect([...decodeProducers(data, 10, 5_000)!.entries]).toEqual([
      [7, { epoch: 0, nextSequence: 2, batches, seenAtMs: -20, maxTimestampMs: 5_000 }],
    ])
  })

  it('a long log -> it has a snapshot without a stop; without that file a start reads only the last 64 MiB', async () => {
    const disk = memoryDisk()
    const log = await open(disk, { settings: {} })
    for (let producerId = 0; producerId < 11; producerId++) {
      await log.appendAsLeader(batchOf({ ...specOf(0, producerId), paddingBytes: 7 * 2 ** 20 }), 1).written
    }
    await log.close({ flush: false })
    await disk.remove(SNAPSHOT)
    const { producers } = await open(disk, { settings: {}, recoveryPoint: 11 })
    expect([...producers.state.entries].map(([producerId]) => producerId)).toEqual([
      1, 2, 3, 4, 5, 6, 7, 8, 9, 10,
    ])
  })
})
