import type { Socket } from 'node:net'
import { PassThrough, Writable } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { type CorkMode, WsFrameWriter } from '../../../../src/io/net/node/ws-frames.ts'

/** @param calls gets the number of frames in each system call. */
function writerOf(gathering: CorkMode, calls: number[]): WsFrameWriter {
  const socket = new Writable({
    writev(chunks, done) {
      calls.push(chunks.length)
      done()
    },
  })
  return new WsFrameWriter(socket as Socket, 'none', gathering)
}

describe('ws frame writer', () => {
  it.each([
    ['small ones', [20, 100, 100, 4_096, 100], [4 + 4_416]],
    ['small ones around large ones', [20, 5_000, 100, 100, 5_000, 100], [4 + 20, 5_000, 200, 5_000, 100]],
    ['a large one first', [5_000, 100, 100], [4, 5_000, 200]],
    ['more small ones than one copy may hold', Array<number>(20).fill(4_096), [10 + 65_536, 16_384]],
  ])('parts: %s -> small neighbours are copied together, in order', async (_what, sizes, expected) => {
    const written: Buffer[] = []
    const socket = new Writable({
      write(chunk, _encoding, done) {
        written.push(chunk)
        done()
      },
    })
    const parts = sizes.map((size, i) => new Uint8Array(size).fill(i))
    new WsFrameWriter(socket as Socket, 'none', 'turn').write(parts)
    await setImmediate()
    expect(written.map(({ length }) => length)).toEqual(expected)
    const message = Buffer.concat(parts)
    expect(Buffer.concat(written).subarray(-message.length).equals(message)).toBe(true)
  })

  it.each([0, 1, 2, 3, 200, 70_000])(
    'a random key, and a second part of %i bytes -> a masked copy, with a new key each time',
    async (size) => {
      const socket = new PassThrough({ highWaterMark: 2 ** 20 })
      const writer = new WsFrameWriter(socket as Writable as Socket, 'random-key', 'turn')
      const parts = [Uint8Array.of(1, 2, 3), Uint8Array.from({ length: size }, (_, i) => i)]
      const message = Buffer.concat(parts)
      const keys = new Set<string>()
      for (let count = 0; count < 2; count++) {
        writer.write(parts)
        await setImmediate()
        const frame: Buffer = socket.read()
        const key = frame.subarray(-message.length - 4, -message.length)
        keys.add(key.toString('hex'))
        expect(message.equals(frame.subarray(-message.length).map((byte, i) => byte ^ key[i % 4]!))).toBe(
          true,
        )
      }
      expect(keys.size).toBe(2)
    },
  )

  it('a node writes in several callbacks of a turn -> one call', async () => {
    const calls: number[] = []
    const writer = writerOf('turn', calls)
    const write = (): void => writer.write([Uint8Array.of(1)])
    await Promise.all([setImmediate().then(write), setImmediate().then(write)])
    await setImmediate()
    expect(calls).toEqual([2])
  })

  it('a client writes while promises hold the event loop -> the frames leave meanwhile, in one call', async () => {
    const calls: number[] = []
    const writer = writerOf('microtask', calls)
    await Promise.resolve()
    writer.write([Uint8Array.of(1)])
    writer.write([Uint8Array.of(2)])
    await Promise.resolve()
    expect(calls).toEqual([2])
  })
})
