import { expect, it } from 'vitest'
import { concatBytes } from '../../../../src/base/bytes.ts'
import { posixError } from '../../../../src/io/storage/files/file-system.ts'
import { walkBatches } from '../../../../src/io/storage/inspect/batch-walk.ts'
import { cpu, stamped } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

it('walkBatches: large batches, an offset gap, a bad checksum and garbage -> every byte is reported once', async () => {
  const batch = (offset: number, paddingBytes = 0): Uint8Array =>
    stamped({ text: 'a', offset, leaderEpoch: 1, paddingBytes })
  const flipped = batch(10)
  flipped[65]! ^= 1
  const garbage = new Uint8Array(100).fill(7)
  const parts = [batch(0, 3 * 2 ** 20), batch(1, 2 * 2 ** 20), batch(9), flipped, garbage, batch(12), garbage]
  const bytes = concatBytes(parts)
  const disk = memoryDisk()
  disk.plant('/segment', bytes)
  const handle = await disk.open('/segment', 'read')
  const found: unknown[] = []
  for await (const item of walkBatches(handle, cpu, { position: 0, endPosition: bytes.length })) {
    found.push(item.kind === 'batch' ? [item.baseOffset, item.isCrcRight] : item.endPosition - item.position)
  }
  expect(found).toEqual([[0, true], [1, true], [9, true], [10, false], 100, [12, true], 100])
})

/** Walks a file whose reads fail if they touch `unreadableAt`. */
async function walk(bytes: Uint8Array, unreadableAt = bytes.length) {
  const result = { problems: 0, readBytes: 0, error: null as unknown }
  const read = async (target: Uint8Array, position: number): Promise<number> => {
    const part = bytes.subarray(position, position + target.length)
    if (position + part.length > unreadableAt) throw posixError('EIO', '/segment')
    target.set(part)
    result.readBytes += part.length
    return part.length
  }
  try {
    for await (const item of walkBatches({ read }, cpu, { position: 0, endPosition: bytes.length })) {
      if (item.kind === 'garbage' || !item.isCrcRight) result.problems++
    }
  } catch (error) {
    result.error = error
  }
  return result
}

function batchesOf(count: number, paddingBytes: number): Uint8Array[] {
  return Array.from({ length: count }, (_, offset) =>
    stamped({ text: 'a', offset, leaderEpoch: 1, paddingBytes }),
  )
}

it('walkBatches: a bad checksum, and an unreadable sector 3 MiB later -> it is reported before the error', async () => {
  const bytes = concatBytes(batchesOf(40, 100_000))
  bytes[65]! ^= 1
  expect(await walk(bytes, 3 * 2 ** 20)).toMatchObject({ problems: 1, error: { code: 'EIO' } })
})

it('walkBatches: every other header is corrupt -> each costs a small read', async () => {
  const batches = batchesOf(1_000, 4_000)
  for (let i = 0; i < batches.length; i += 2) batches[i]!.fill(0, 0, 61)
  const bytes = concatBytes(batches)
  const { problems, readBytes } = await walk(bytes)
  expect(problems).toBe(500)
  expect(readBytes / bytes.length).toBeLessThan(10)
})
