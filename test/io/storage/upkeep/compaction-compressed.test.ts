import { describe, expect, it, vi } from 'vitest'
import { concatBytes } from '../../../../src/base/bytes.ts'
import type { Compress } from '../../../../src/base/cpu.ts'
import { compressBatch } from '../../../../src/formats/record/batch-compression.ts'
import { compressionOf, HEADER_BYTES } from '../../../../src/formats/record/batch-format.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { decodeCompaction } from '../../../../src/io/storage/state/compaction-state.ts'
import { BAD_BATCHES, CODECS, sampleBatch } from '../../../formats/compression/samples.ts'
import { cpu, openTestLog } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import {
  batchesOf,
  COMPACTING,
  compact,
  keyedBatch,
  type Pair,
  produce,
  recordsIn,
  shown,
} from './compaction-fixtures.ts'

/** A log with these batches in sealed segments. */
async function logOf(batches: readonly Uint8Array[], segmentBytes = 100): Promise<PartitionLog> {
  const settings = { ...COMPACTING, segmentBytes, deleteRetentionMs: 0 }
  const { log } = await openTestLog(memoryDisk(), { tailCacheBytes: 0, settings })
  for (const batch of batches) await log.appendAsLeader(batch, 1).written
  await produce(log, [[['end', '.'.repeat(segmentBytes)]]])
  return log
}

const gzipOf = (pairs: readonly Pair[]): Uint8Array => compressBatch(keyedBatch(pairs), 'gzip', cpu)

describe('compaction of compressed batches', () => {
  it.each(CODECS)(
    '%s -> older records go, in the batch and before it, and the rest is compressed',
    async (codec) => {
      const log = await logOf([keyedBatch([['k3', 'old']]), sampleBatch(codec), keyedBatch([['k0', null]])])
      const before = await shown(log)
      await compact(log)
      expect(await shown(log)).toEqual(before.slice(22))
      const [rest] = await batchesOf(log, 22)
      expect(compressionOf(rest!.bytes, 0)).toBe(cpu.codec(codec).compress === null ? 'gzip' : codec)
    },
  )

  it.each(BAD_BATCHES)(
    'one of release 0.1.0 that %s -> it stays, and so do tombstones behind it',
    async (_what, _code, make) => {
      const log = await logOf([make(), keyedBatch([['a', null]])])
      await compact(log)
      await produce(log, [[['b', '1']], [['b', '2']]])
      await compact(log)
      const [first] = await log.read({ offset: 0, endOffset: 1, maxBytes: 10_000, atLeastOneBatch: true })
      expect([...first!.subarray(16)]).toEqual([...make().subarray(16)])
      expect(recordsIn(await batchesOf(log, 1))[0]).toMatchObject({ offset: 1, key: 'a', value: null })
    },
  )

  it('the rest takes as many bytes as the whole did -> the older record goes all the same', async () => {
    const batch = gzipOf([
      ['a', 'x'.repeat(500)],
      ['a', 'y'.repeat(500)],
    ])
    const gzip = cpu.codec('gzip') as { compress: Compress }
    const { compress } = gzip
    // A file name in the header fills the member up to the former size.
    const spy = vi.spyOn(gzip, 'compress').mockImplementation((bytes) => {
      const member = compress(bytes)
      const name = cpu.encodeUtf8('\0'.padStart(batch.length - HEADER_BYTES - member.length, 'n'))
      member[3] = 8
      return concatBytes([member.subarray(0, 10), name, member.subarray(10)])
    })
    const log = await logOf([batch])
    const outcome = await compact(log).finally(() => spy.mockRestore())
    expect(outcome).toMatchObject({ bytesBefore: batch.length, bytesAfter: batch.length })
    expect((await shown(log))[0]).toMatch(/^1 a=y/)
  })

  it('SEC-14: small batches that expand a lot -> a pause after each, in both passes', async () => {
    const log = await logOf(
      Array.from({ length: 8 }, () => gzipOf([['a', 'x'.repeat(300_000)]])),
      10_000,
    )
    let pauses = 0
    await compact(log, { pause: async () => void pauses++ })
    expect(pauses).toBe(16)
  })

  it('the marks of release 0.1.0, which left them out -> the whole log is dirty', () => {
    const marks = { compactedBelow: 9, cleanedBelow: 9, cleanings: [[9, 1_000]] }
    expect(decodeCompaction(marks)).toMatchObject({ compactedBelow: 9, cleanedBelow: 0, cleanings: [] })
    expect(decodeCompaction({ ...marks, readsCompressed: true })).toMatchObject({ cleanedBelow: 9 })
  })
})
