import { expect } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { FrameReadBuffers } from '../../../../src/io/net/node/ws-payloads.ts'
import { clientFrame } from './raw-socket.ts'

/** Reads the stream as a socket does. @returns the chunks that were passed on. */
export function read(
  reads: FrameReadBuffers,
  stream: Buffer,
  readBytes = (): number => stream.length,
): Buffer[] {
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

export function framed(): FrameReadBuffers {
  const reads = new FrameReadBuffers()
  reads.startParsingFrames()
  return reads
}

export function checkRandomCuts(seedCount: number): void {
  for (let seed = 0; seed < seedCount; seed++) {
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
}
