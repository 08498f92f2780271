import { expect, test } from 'vitest'
import { copyRange } from '../../../../src/io/object-storage/log/object-writer.ts'
import { PartitionObjects } from '../../../../src/io/object-storage/log/partition-objects.ts'
import { verifyObject } from '../../../../src/io/object-storage/log/range-check.ts'
import { MemoryObjectStore } from '../../../../src/io/object-storage/store/memory-store.ts'
import { cpu, utf8 } from '../../../formats/record/batches.ts'
import { toArray } from '../../../support/promises.ts'
import { DAMAGED, DIRECTORY, MIB, StoredLog, UNAVAILABLE } from './stored-log.ts'

/** Seven objects under three manifests, and nothing else. */
async function storedLog(): Promise<StoredLog> {
  const log = new StoredLog().produce(7)
  const append = []
  for (let baseOffset = 0; baseOffset < 7; baseOffset++)
    append.push(await log.write({ baseOffset, maxBytes: 1, producerState: () => utf8('producers') }))
  await log.update({ append })
  return log
}

function restoreIntoNewStore(log: StoredLog): MemoryObjectStore {
  const store = new MemoryObjectStore({ clock: log.clock })
  log.objects = new PartitionObjects({
    store,
    directory: 'new/',
    source: { store: log.store, directory: DIRECTORY, leaderEpoch: 1 },
  })
  log.tag = { leaderEpoch: 1, version: 2 }
  return store
}

async function verify(log: StoredLog): Promise<void> {
  log.resetReader()
  for (const entry of await log.run(toArray(log.reader.dataObjects(log.objects, log.range))))
    await log.run(verifyObject({ objects: log.objects, cpu }, entry))
}

const copy = (log: StoredLog): Promise<void> => log.run(copyRange({ objects: log.objects, cpu }, log.range))

test('OBJ-26: verifyObject: any object is missing, short or damaged -> names it', async () => {
  const log = await storedLog()
  expect(log.bucket.keys()).toHaveLength(17)
  for (const key of log.bucket.keys()) {
    const intact = log.bucket.peek(key)!
    const error = { ...DAMAGED, message: expect.stringContaining(key) }
    log.bucket.remove(key)
    await expect(verify(log)).rejects.toMatchObject(error)
    log.bucket.set(key, intact.subarray(1))
    await expect(verify(log)).rejects.toMatchObject(error)
    log.bucket.set(key, intact.with(-6, intact.at(-6)! ^ 1))
    await expect(verify(log)).rejects.toMatchObject(error)
    log.bucket.set(key, intact)
  }
  await verify(log)
})

test('copyRange: interrupted, while the partition grows and is trimmed -> resumes, and the source is no longer needed', async () => {
  const log = await (await storedLog()).produce(5, { valueBytes: MIB }).upload()
  const sourceKeys = log.bucket.keys()
  const store = restoreIntoNewStore(log)
  const written: string[] = []
  store.bucket.onChange = (key) => {
    if (written.push(key) === 8) store.bucket.faults.outage = 'down'
  }
  await expect(copy(log)).rejects.toMatchObject(UNAVAILABLE)
  store.bucket.heal()
  await log.produce(2).upload({ maxBytes: 1 })
  await log.update({ startOffset: 1 })
  expect(await log.isReadable()).toBe(true)
  await copy(log)

  expect(new Set(written).size).toBe(written.length)
  expect(log.bucket.keys()).toEqual(sourceKeys)
  log.objects = new PartitionObjects({ store, directory: 'new/' })
  log.resetReader()
  expect(await log.isReadable()).toBe(true)
  await verify(log)
})

test('OBJ-20: copyRange: a damaged object in the source -> is not copied', async () => {
  const log = await storedLog()
  const key = log.keys('.log')[4]!
  log.bucket.flipBit(key)
  const store = restoreIntoNewStore(log)
  await expect(copy(log)).rejects.toMatchObject(DAMAGED)
  expect(store.bucket.peek(key.replace(DIRECTORY, 'new/'))).toBeNull()
})
