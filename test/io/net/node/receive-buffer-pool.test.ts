import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { ReceiveBufferPool } from '../../../../src/io/net/node/receive-buffer-pool.ts'

const SIZE = 64 * 1024

/** A message with a header and two partitions, and all that must happen before its buffer is reused. */
function received(pool: ReceiveBufferPool) {
  const message = pool.take(SIZE).fill(1)
  const [cached, read] = [pool.lend(message), pool.lend(message)]
  const steps = [
    () => pool.handOver(message, SIZE - 10),
    () => pool.onWritten(message.subarray(10, 500)),
    () => pool.onWritten(message.subarray(500)),
    () => pool.endLoan(cached),
    () => pool.endLoan(read),
  ]
  return { message, cached, read, steps }
}

function released(pool: ReceiveBufferPool): Buffer {
  const { message, steps } = received(pool)
  for (const step of steps) step()
  return message
}

describe('the pool of receive buffers', () => {
  it('the reports in any order -> reused only after the last, and old views become empty', async () => {
    const random = seededRandom(1)
    for (let round = 0; round < 40; round++) {
      const pool = new ReceiveBufferPool(SIZE)
      const { message, steps } = received(pool)
      while (steps.length > 0) {
        steps.splice(random.below(steps.length), 1)[0]!()
        pool.take(SIZE).fill(2)
        expect(message).toEqual(Buffer.alloc(SIZE, 1))
        await nextTurn()
      }
      expect(pool.take(SIZE)).toEqual(Buffer.alloc(SIZE, 1))
      expect(message.length).toBe(0)
    }
  })

  it('a loan ended twice, or through another view -> the other loans still hold', async () => {
    const pool = new ReceiveBufferPool(SIZE)
    const { message, cached, read, steps } = received(pool)
    for (const step of steps.slice(0, -1)) step()
    for (const view of [cached, message, read.subarray()]) pool.endLoan(view)
    await nextTurn()
    expect(pool.memory.usedBytes).toBe(0)
  })

  it('the buffer of an in-process client -> never taken', async () => {
    const pool = new ReceiveBufferPool(SIZE)
    const own = new Uint8Array(SIZE)
    pool.handOver(own, SIZE)
    pool.onWritten(own)
    pool.endLoan(pool.lend(own))
    await nextTurn()
    expect([pool.memory.usedBytes, own.length]).toEqual([0, SIZE])
  })

  it('moved batches -> their messages are spare at once, and the result after its write', async () => {
    const pool = new ReceiveBufferPool(4 * SIZE)
    const parts = [1, 2].map((byte) => pool.take(SIZE).fill(byte))
    const expected = Buffer.concat(parts)
    for (const part of parts) pool.handOver(part, SIZE)
    const joined = pool.move(parts.map((part) => pool.move([part])))
    await nextTurn()
    expect([pool.memory.usedBytes, joined]).toEqual([2 * SIZE, expected])
    pool.onWritten(joined)
    await nextTurn()
    expect(pool.memory.usedBytes).toBe(joined.length + parts[0]!.length + parts[1]!.length)
  })

  it('more spares than the budget -> the oldest are freed', async () => {
    const pool = new ReceiveBufferPool(2 * SIZE)
    const messages = [released(pool), released(pool), released(pool)]
    await nextTurn()
    expect(pool.memory).toEqual({ usedBytes: 2 * SIZE, limitBytes: 2 * SIZE })
    expect(messages.map(({ length }) => length)).toEqual([0, SIZE, SIZE])
  })

  it.each([
    [SIZE + 1, false],
    [SIZE, true],
    [53_000, true],
    [52_000, false],
  ])('a spare of 64 KiB, and a message of %i bytes -> reused: %s', async (sizeBytes, isReused) => {
    const pool = new ReceiveBufferPool(2 * SIZE)
    const spare = released(pool)
    await nextTurn()
    expect([pool.take(sizeBytes).length, spare.length === 0]).toEqual([sizeBytes, isReused])
  })
})
