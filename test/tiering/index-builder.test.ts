import { expect, test } from 'vitest'
import { seededRandom } from '../../src/base/random.ts'
import { IndexBuilder } from '../../src/tiering/index-builder.ts'
import { batchOf, cpu, TIME_MS } from '../record/batches.ts'

test.each([1, 2, 3])(
  'IndexBuilder: small and large batches, seed %i -> the CRC up to each block, in about one pass',
  (seed) => {
    const random = seededRandom(seed)
    const batches = Array.from({ length: 30 }, (_, baseOffset) => {
      const value = new Uint8Array(random.below([100, 40_000, 200_000][random.below(3)]!))
      random.fill(value)
      return batchOf([{ key: null, value, timestampMs: TIME_MS }], { baseOffset, leaderEpoch: 0 })
    })
    let checkedBytes = 0
    const builder = new IndexBuilder({
      ...cpu,
      crc32c(bytes, previous) {
        checkedBytes += bytes.length
        return cpu.crc32c(bytes, previous)
      },
    })
    for (let at = 0; at < batches.length; at += 7) builder.add(Buffer.concat(batches.slice(at, at + 7)))
    const object = Buffer.concat(batches)
    expect(builder.sizeBytes).toBe(object.length)
    for (const { endPosition, checksum } of builder.blocks)
      expect(checksum).toBe(cpu.crc32c(object.subarray(0, endPosition)))
    expect(checkedBytes).toBeLessThan(1.2 * object.length)
  },
)
