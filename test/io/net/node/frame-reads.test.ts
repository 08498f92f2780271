import { describe, expect, it } from 'vitest'
import { FrameReadBuffers } from '../../../../src/io/net/node/ws-payloads.ts'
import { checkRandomCuts, framed, read } from './frame-reads-fixtures.ts'
import { clientFrame } from './raw-socket.ts'

describe('frame reads', () => {
  it('frames of all kinds, cut anywhere -> the same bytes, which later reads leave alone', () =>
    checkRandomCuts(15))

  it('a large frame -> its head at once, its payload in a buffer of its own when the last byte is there', () => {
    const reads = framed()
    const frame = clientFrame(0x82, new Uint8Array(1_000_000))
    expect(read(reads, frame.subarray(0, -1))).toEqual([frame.subarray(0, 14)])
    expect(read(reads, frame.subarray(-1)).map(({ buffer }) => buffer.byteLength)).toEqual([1_000_000])
  })

  it.each([
    ['of the same size', 100_000, 0, true],
    ['slightly smaller', 90_000, 0, true],
    ['much smaller', 50_000, 0, false],
    ['larger', 100_001, 0, false],
    ['after many small ones', 100_000, 32, false],
  ])(
    'a recycled payload, then two frames %s -> it is used at most once',
    (_name, bytes, smallFrames, isUsed) => {
      const reads = framed()
      const receive = (length: number, fill: number): Buffer =>
        read(reads, clientFrame(0x82, new Uint8Array(length).fill(fill))).at(-1)!
      const first = receive(100_000, 1)
      reads.recycle(first.subarray(10))
      reads.recycle(first)
      reads.recycle(new Uint8Array(bytes))
      for (let i = 0; i < smallFrames; i++) receive(10, 0)
      const later = [receive(bytes, 2), receive(bytes, 3)]
      expect(later.map(({ buffer }) => buffer === first.buffer)).toEqual([isUsed, false])
      expect(later.map((payload) => [payload.length, new Set(payload).size])).toEqual([
        [bytes, 1],
        [bytes, 1],
      ])
    },
  )

  it('a head that announces more than a message may have -> passed on for ws to refuse, without an allocation', () => {
    const reads = framed()
    const { nextReadBuffer: target } = reads
    const stream = Buffer.from([0x82, 127, 0, 0, 0, 0, 2, 0, 0, 0, 1, 2, 3])
    expect(read(reads, stream)).toEqual([stream])
    expect(reads.nextReadBuffer).toBe(target)
  })

  it('before the frames begin -> nothing is held back', () => {
    const stream = Buffer.from('HTTP/1.1 101')
    expect(read(new FrameReadBuffers(), stream)).toEqual([stream])
  })
})
