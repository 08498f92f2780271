import { expect, it } from 'vitest'
import { concatBytes } from '../../../src/base/bytes.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { walkBatches } from '../../../src/storage/inspect/batch-walk.ts'
import { cpu, stamped } from '../fixtures.ts'

it('walkBatches: large batches, an offset gap, a bad checksum and garbage -> every byte is reported once', async () => {
  const batch = (offset: number, paddingBytes = 0): Uint8Array =>
    stamped({ text: 'a', offset, leaderEpoch: 1, paddingBytes })
  const flipped = batch(10)
  flipped[65]! ^= 1
  const garbage = new Uint8Array(100).fill(7)
  const parts = [batch(0, 3 * 2 ** 20), batch(1, 2 * 2 ** 20), batch(9), flipped, garbage, batch(12), garbage]
  const bytes = concatBytes(parts)
  const disk = new MemoryFileSystem()
  disk.plant('/segment', bytes)
  const handle = await disk.open('/segment', 'read')
  const found: unknown[] = []
  for await (const item of walkBatches({ handle, cpu, position: 0, endPosition: bytes.length })) {
    found.push(item.kind === 'batch' ? [item.baseOffset, item.isCrcRight] : item.endPosition - item.position)
  }
  expect(found).toEqual([[0, true], [1, true], [9, true], [10, false], 100, [12, true], 100])
})
