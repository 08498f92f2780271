import { describe, expect, it } from 'vitest'
import { BufferPool } from '../../../src/client/producer/accumulator.ts'

describe('buffer pool', () => {
  it.each([
    [0, 512],
    [512, 512],
    [513, undefined],
    [2_048, undefined],
    [2_049, 4_096],
    [4_096, 4_096],
    [4_097, undefined],
  ])(
    'take: a batch of %i bytes -> a buffer of %s, also after others were released',
    (expectedBytes, length) => {
      const pool = new BufferPool(4_096)
      expect(pool.take(expectedBytes)?.length).toBe(length)
      for (const buffer of [pool.take(100)!, pool.take(4_000)!]) pool.release(buffer)
      expect(pool.take(expectedBytes)?.length).toBe(length)
    },
  )

  it('an idle producer -> keeps 256 KiB of small buffers, and no full one', () => {
    const pool = new BufferPool(4_096)
    const takeMany = (): readonly Uint8Array[] => [
      pool.take(4_000)!,
      ...Array.from({ length: 600 }, () => pool.take(100)!),
    ]
    const released = new Set(takeMany())
    for (const buffer of released) pool.release(buffer)
    pool.dropFullBuffers()
    const reused = takeMany().filter((buffer) => released.has(buffer))
    expect(reused.map(({ length }) => length)).toEqual(Array.from({ length: 512 }, () => 512))
  })
})
