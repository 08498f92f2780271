import { expect, test } from 'vitest'
import { baseOffsetOf } from '../../../../src/formats/record/batch-format.ts'
import { emptyBatch } from '../../../../src/formats/record/special-batches.ts'
import { emptyRange } from '../../../../src/model/object-storage/remote-log.ts'
import { cpu, TIME_MS, utf8 } from '../../../formats/record/batches.ts'
import { DIRECTORY, KIB, MIB, StoredLog } from './stored-log.ts'

const empty = (baseOffset: number, nextOffset: number): Uint8Array =>
  emptyBatch({ baseOffset, nextOffset, leaderEpoch: 0 }, cpu)

test('writeObject: a size limit -> ends with the batch that reaches it, with the producer state of that offset', async () => {
  const log = new StoredLog().produce(20, { valueBytes: 100 * KIB })
  const seen: number[] = []
  const { entry } = await log.write({
    maxBytes: 1_150 * KIB,
    onBatch: (bytes, at) => seen.push(baseOffsetOf(bytes, at)),
    producerState: (endOffset) => utf8(`${seen.length} batches up to ${endOffset}`),
  })
  expect(entry).toMatchObject({ baseOffset: 0, endOffset: 12, maxTimestampMs: TIME_MS })
  expect(seen).toEqual([...Array(12).keys()])
  expect(Buffer.concat(log.batches.slice(0, 12)).equals(log.bucket.peek(DIRECTORY + entry.name)!)).toBe(true)
  expect(await log.run(log.reader.producerState(log.objects, entry))).toEqual(utf8('12 batches up to 12'))
})

test('OBJ-01: writeObject: the same offsets again in one leader epoch -> other keys', async () => {
  const log = new StoredLog().produce(1)
  await log.write()
  const { entry } = await log.write()
  expect(log.bucket.keys()).toHaveLength(4)
  expect(await log.reader.producerState(log.objects, entry)).toBeNull()
})

test('writeObject: both bounds inside batches -> takes the first whole and leaves the last out', async () => {
  const log = new StoredLog().produce(3, { timestamps: [1, 2, 3] })
  log.range = emptyRange(1)
  const written = await log.write({ endOffset: 7 })
  expect(written.entry).toMatchObject({ baseOffset: 0, endOffset: 6 })
  expect(await log.update({ append: [written] })).toMatchObject({ startOffset: 1, endOffset: 6 })
  await expect(log.write({ endOffset: 7 })).rejects.toMatchObject({ code: 'OFFSET_NOT_AVAILABLE' })
})

test('OBJ-18: writeObject: an empty batch across a border -> each object has its part', async () => {
  const log = new StoredLog().produce(1)
  log.batches.push(empty(1, 100))
  await log.produce(1).update({ append: [await log.write({ endOffset: 40 })] })
  await log.upload()
  log.batches.splice(1, 1, empty(1, 40), empty(40, 100))
  expect(await log.isReadable()).toBe(true)
  expect(await log.read(50, { endOffset: 60 })).toMatchObject({ batches: [empty(40, 60)], nextOffset: 60 })
})

test('OBJ-20: writeObject: any byte of a batch is damaged -> CORRUPT_MESSAGE, and nothing is stored', async () => {
  const log = new StoredLog().produce(3)
  const { length } = log.batches[0]!
  for (let position = length; position < 2 * length; position++) {
    const bytes = Buffer.concat(log.batches)
    bytes[position]! ^= 1
    await expect(log.write({ read: () => [bytes] }), `byte ${position - length}`).rejects.toMatchObject({
      code: 'CORRUPT_MESSAGE',
    })
  }
  expect(log.bucket.keys()).toEqual([])
})

test('writeObject: the source has a gap or ends early -> an error instead of a shorter object', async () => {
  const log = new StoredLog().produce(3)
  await expect(log.write({ endOffset: 4 })).rejects.toMatchObject({ code: 'OFFSET_NOT_AVAILABLE' })
  log.batches.splice(1, 1)
  await expect(log.write()).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' })
})

test.each([
  ['is compacted', () => empty(3, 4)],
  ['loses a bit', (batch: Uint8Array) => batch.map((byte, i) => (i === 500 ? byte ^ 1 : byte))],
])('OBJ-20: writeObject: a batch %s after it was verified -> nothing is stored', async (_what, change) => {
  const log = new StoredLog().produce(12, { valueBytes: 100 * KIB })
  const abortedIn = (): [] => {
    log.batches[3] = change(log.batches[3]!)
    return []
  }
  await expect(log.write({ abortedIn })).rejects.toThrow('changed during their upload')
  expect(log.bucket.keys()).toEqual([])
})

test('OBJ-27: writeObject: a large source in memory -> throttled in pieces, with other work between them', async () => {
  const log = new StoredLog().produce(30, { valueBytes: 100 * KIB })
  const totals = { scan: 0, checksum: 0, send: 0 }
  let bytesInTurn = 0
  const { entry } = await log.write({
    throttle(bytes, pass) {
      totals[pass] += bytes
      bytesInTurn += bytes
      expect(bytesInTurn).toBeLessThan(MIB)
      log.clock.afterPendingIo(() => {
        bytesInTurn = 0
      })
    },
  })
  expect(totals).toMatchObject({ scan: entry.sizeBytes, send: entry.sizeBytes })
})
