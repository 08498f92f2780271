import { describe, expect, it } from 'vitest'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { detectLayout } from '../../../src/io/storage/inspect/directory-layout.ts'
import { sweepCrashes } from './crash-sweep.ts'
import { CREATE, EXISTING, names, openDirectory, P0, PATH } from './directory-fixtures.ts'
import { dumpedTexts } from './dumped-texts.ts'
import { batchOf, segmentPath, TOPIC_ID, textsOf } from './fixtures.ts'
import { memoryDisk } from './memory-disk.ts'

const TOPIC_PATH = `${PATH}/topics/${TOPIC_ID}`
const TAIL_PATH = `${TOPIC_PATH}/0.1-4.3.tail`
const TEXTS = ['a', 'b', 'c', 'd', 'e']

async function prepare(disk: MemoryFileSystem, paddingBytes = 0): Promise<void> {
  const { directory } = await openDirectory(disk)
  const settings = { ...CREATE.settings, segmentBytes: 2 * batchOf({ text: 'a', paddingBytes }).length }
  const log = await directory.openPartition(P0, { ...CREATE, settings })
  for (const text of TEXTS) await log.appendAsLeader(batchOf({ text, paddingBytes }), 3).written
  expect(log.segmentCount).toBe(3)
  await directory.close({ cleanBrokerEpoch: 1 })
}

async function open(disk: MemoryFileSystem) {
  const { directory } = await openDirectory(disk)
  const log = await directory.openPartition(P0, EXISTING)
  const { savedTails } = directory.topicDirectories
  return { directory, log, savedTails, tail: { log, offset: 1, isCancelled: () => false } }
}

async function prepared(paddingBytes = 0) {
  const disk = memoryDisk()
  await prepare(disk, paddingBytes)
  return { disk, ...(await open(disk)) }
}

describe('a saved tail', () => {
  it('a crash at any step of saving and truncating -> the log or the copy has every record', async () => {
    await sweepCrashes({
      prepare,
      state: () => null,
      async run(disk) {
        const { directory, log, tail } = await open(disk)
        await directory.saveTail(tail)
        await log.truncateTo(tail.offset)
      },
      async check(disk) {
        const { log, savedTails } = await open(disk)
        if (savedTails.files.has(TAIL_PATH))
          expect(await dumpedTexts(disk, TAIL_PATH)).toEqual(TEXTS.slice(1))
        else expect(await textsOf(log)).toEqual(TEXTS)
        expect((await detectLayout(disk, PATH)).foreign).toEqual([])
      },
    })
  })

  it('has a corrupt batch -> the second attempt copies the others', async () => {
    const { disk, directory, tail } = await prepared()
    disk.flip(segmentPath(2, 'log', `${TOPIC_PATH}/0`), batchOf({ text: 'c' }).length - 2, 1)
    await expect(directory.saveTail(tail)).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' })
    expect(await names(disk, TOPIC_PATH)).toEqual(['0'])
    await directory.saveTail(tail)
    expect(await dumpedTexts(disk, TAIL_PATH)).toEqual(['b', 'd', 'e'])
  })

  it('is cancelled -> no file stays', async () => {
    const { disk, directory, tail } = await prepared()
    let chunks = 0
    expect(await directory.saveTail({ ...tail, isCancelled: () => chunks++ > 0 })).toBeNull()
    expect(await names(disk, TOPIC_PATH)).toEqual(['0'])
  })

  it('on a full disk -> only a small one is saved', async () => {
    const { savedTails, tail } = await prepared(1_500_000)
    await expect(savedTails.save(tail, 5_000_000)).rejects.toMatchObject({ code: 'DISK_FULL' })
    expect(await savedTails.save({ ...tail, offset: 3 }, 0)).toBe(`${TOPIC_PATH}/0.3-4.3.tail`)
    expect(await savedTails.save(tail, 7_000_000)).toBe(TAIL_PATH)
  })

  it('outlasts its replica, but not its topic', async () => {
    const { disk, directory, savedTails, tail } = await prepared()
    await directory.saveTail(tail)
    await directory.deletePartition(P0)
    await savedTails.prune(() => false)
    expect(await dumpedTexts(disk, TAIL_PATH, 3)).toEqual(['d', 'e'])
    await savedTails.prune((topicId) => topicId === TOPIC_ID)
    expect(await names(disk, TOPIC_PATH)).toEqual([])
    expect(savedTails.files.size).toBe(0)
  })
})
