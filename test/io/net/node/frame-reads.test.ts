import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { FrameReadBuffers } from '../../../../src/io/net/node/frame-reads.ts'
import { clientFrame } from './raw-socket.ts'

/** Reads the stream as a socket does. @returns the chunks that were passed on. */
function read(reads: FrameReadBuffers, stream: Buffer, readBytes = (): number => stream.length): Buffer[] {
  const chunks: Buffer[] = []
  for (let position = 0; position < stream.length; ) {
    const bytes = stream.copy(reads.nextReadBuffer, 0, position, position + readBytes())
    expect(bytes).toBeGreaterThan(0)
    position += bytes
    const chunk = reads.takeBytesToForward(bytes)
    if (chunk !== null) chunks.push(chunk)
  }
  return chunks
}

function framed(): FrameReadBuffers {
  const reads = new FrameReadBuffers()
  reads.startParsingFrames()
  return reads
}

describe('frame reads', () => {
  it('frames of all kinds, cut anywhere -> the same bytes, which later reads leave alone', () => {
    for (let seed = 0; seed < 100; seed++) {
      const random = seededRandom(seed)
      const oneOf = (values: readonly number[]): number => values[random.u32() % values.length]!
      const frames = Array.from({ length: 12 }, () => {
        const payload = new Uint8Array(oneOf([0, 1, 125, 126, 16_376, 16_384, 70_000]))
        random.fill(payload)
        return clientFrame(oneOf([0x82, 0x02, 0x80, 0x89]), payload)
      })
      const stream = Buffer.concat(frames)
      const chunks = read(framed(), stream, () => oneOf([1, 1, 2, 7, 130, 20_000]))
      expect(Buffer.concat(chunks).equals(stream), `seed ${seed}`).toBe(true)
    }
  })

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
