// A local log that continues objects.

import { describe, expect, it } from 'vitest'
import { lacksRemoteEpochs } from '../../../../src/core/log/remote-part.ts'
import { writeBaseOffsetAndEpoch } from '../../../../src/formats/record/batch-format.ts'
import {
  decodeProducerState,
  ProducerTracker,
} from '../../../../src/io/object-storage/log/producer-tracker.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { LocalStart } from '../../../../src/io/storage/partition-log/log-truncation.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import type { RemoteRange } from '../../../../src/model/object-storage/remote-log.ts'
import { sweepCrashes } from '../crash-sweep.ts'
import { CREATE, openDirectory, P0, PATH } from '../directory-fixtures.ts'
import { batchOf, cpu, seededRandom, TOPIC_ID } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import {
  abort,
  abortedOf,
  data,
  plain,
  replicate,
  stableOffset,
} from '../transactions/transaction-fixtures.ts'
import { findingsOf } from '../transactions/verify-findings.ts'

const DIRECTORY = `${PATH}/topics/${TOPIC_ID}/0`
const RANGE: RemoteRange = {
  manifest: 'm',
  startOffset: 0,
  endOffset: 4,
  sizeBytes: 1,
  objectCount: 1,
  lastEpoch: 2,
}
const EPOCHS = [
  { epoch: 1, startOffset: 0 },
  { epoch: 2, startOffset: 2 },
]

const idempotent = (): Uint8Array => batchOf({ text: 'v', producer: [7, 0, 0] })
/** Producer 2 has aborted, and the transaction of producer 1 is open. */
const tieredBatches = (): Uint8Array[] => [data(2), abort(2), idempotent(), data(1)]

function localStart(): LocalStart {
  const owner = { cpu, directory: 'own/' }
  const tracker = new ProducerTracker({ ...owner, previous: null, wallMs: 0, expirationMs: 1_000 })
  for (const [baseOffset, batch] of tieredBatches().entries()) {
    writeBaseOffsetAndEpoch(batch, 0, { baseOffset, leaderEpoch: baseOffset < 2 ? 1 : 2 })
    tracker.apply(batch, 0)
  }
  const producerSnapshot = decodeProducerState(tracker.encode(4), owner)!.snapshot
  return { offset: 4, epochs: [...EPOCHS, { epoch: 9, startOffset: 4 }], producerSnapshot }
}

/** Shared, because each takeover of the directory's lock needs another lock id. */
const random = seededRandom(35)

async function open(disk: MemoryFileSystem): Promise<PartitionLog> {
  const { directory } = await openDirectory(disk, { random })
  const settings = { ...CREATE.settings, segmentBytes: 100 }
  return directory.openPartition(P0, { create: true, settings, remoteRange: RANGE })
}

async function filled(disk: MemoryFileSystem): Promise<PartitionLog> {
  const log = await open(disk)
  for (const batch of tieredBatches()) await replicate(log, [batch], log.logEndOffset < 2 ? 1 : 2)
  await log.flush()
  return log
}

async function expectStateOfObjects(log: PartitionLog): Promise<void> {
  expect([log.logStartOffset, log.logEndOffset, log.epochs.entries]).toEqual([0, 4, EPOCHS])
  expect(log.appendAsLeader(idempotent(), 3)).toMatchObject({ isDuplicate: true, baseOffset: 2 })
  await replicate(log, [plain()], 3)
  expect(stableOffset(log)).toBeLessThanOrEqual(4)
  await replicate(log, [abort(1)], 3)
  expect([stableOffset(log), await abortedOf(log, 4)]).toEqual([6, ['1: 3-5']])
}

describe('local deletion', () => {
  it('OBJ-08: a crash at every operation -> log start, epochs and producers stay', async () => {
    await sweepCrashes({
      prepare: async (disk) => (await filled(disk)).close(),
      state: () => ({ localStart: 0 }),
      async run(disk, state) {
        await (await open(disk)).deleteUploadedBefore(4)
        state.localStart = 4
      },
      async check(disk, state) {
        const log = await open(disk)
        expect(log.localLogStartOffset).toBeGreaterThanOrEqual(state.localStart)
        await expectStateOfObjects(log)
      },
      randomLosses: 1,
    })
  })

  it('beyond the end of the objects -> the log start stays, and the gap is an error', async () => {
    const log = await filled(memoryDisk())
    await replicate(log, [plain(), plain()], 3)
    await log.deleteRecordsBefore(5)
    expect([log.logStartOffset, log.hasGap]).toEqual([0, true])
    expect(() => log.read({ offset: 4, endOffset: 6, maxBytes: 100, atLeastOneBatch: true })).toThrow(
      /neither in the object store/,
    )
    await expect(log.offsetForTimestamp({ timestampMs: 0, endOffset: 6 })).rejects.toMatchObject({
      code: 'CORRUPT_MESSAGE',
    })
  })

  it('OBJ-17: the epochs file is lost afterwards -> the epochs of the objects can be added again, durably', async () => {
    const disk = memoryDisk()
    const first = await filled(disk)
    await first.deleteRecordsBefore(3)
    await first.close()
    await disk.remove(`${DIRECTORY}/leader-epochs`)
    const restarted = disk.afterKill()
    const log = await open(restarted)
    expect(lacksRemoteEpochs(log)).toBe(true)
    await log.prependEpochs(EPOCHS, 4)
    expect(lacksRemoteEpochs(log)).toBe(false)
    await expectStateOfObjects(await open(restarted.afterPowerLoss()))
  })
})

describe('a start after the objects', () => {
  it('OBJ-17: a crash at every operation -> the log is at the new start only with its state', async () => {
    await sweepCrashes({
      async prepare(disk) {
        const log = await open(disk)
        await replicate(log, [plain(), plain()], 0)
        await log.deleteRecordsBefore(1)
        await log.close()
      },
      state: () => ({ isDone: false }),
      async run(disk, state) {
        await (await open(disk)).startAfterObjects(localStart())
        state.isDone = true
      },
      async check(disk, { isDone }) {
        const log = await open(disk)
        if (!isDone && log.logEndOffset < 4) {
          expect(log.epochs.latestEpoch).toBeLessThanOrEqual(0)
          expect(log.producers.state.entries.size).toBe(0)
          await log.startAfterObjects(localStart())
        }
        await expectStateOfObjects(log)
      },
      randomLosses: 1,
    })
  })

  it.each(['leader-epochs', 'producer-state', 'has-transactions'])(
    'no space for %s -> the log is empty, and a retry succeeds',
    async (name) => {
      let isFull = false
      const disk = memoryDisk({
        onOperation({ kind, path }) {
          if (isFull && kind === 'open' && path.includes(name))
            throw Object.assign(new Error('no space'), { code: 'ENOSPC' })
          return undefined
        },
      })
      const log = await open(disk)
      isFull = true
      await expect(log.startAfterObjects(localStart())).rejects.toMatchObject({ code: 'STORAGE_ERROR' })
      expect([log.logEndOffset, log.epochs.entries, log.producers.state.isEmpty]).toEqual([0, [], true])
      isFull = false
      await log.startAfterObjects(localStart())
      await expectStateOfObjects(await open(disk.afterPowerLoss()))
    },
  )

  it('log verify, with a transaction across the local start -> no finding', async () => {
    const disk = memoryDisk()
    const log = await open(disk)
    await log.startAfterObjects(localStart())
    expect(await findingsOf(disk, DIRECTORY)).toEqual([])
    await replicate(log, [data(1, { sequence: 1 }), abort(1)], 3)
    await log.close()
    expect(await findingsOf(disk, DIRECTORY)).toEqual([])
  })
})
