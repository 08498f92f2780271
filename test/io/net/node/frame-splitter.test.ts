import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { FrameSplitter } from '../../../../src/io/net/node/frame-splitter.ts'

const MAX_BYTES = 12

function cut(reads: readonly Buffer[]): (Uint8Array | 'bad size')[] {
  const cutter = new FrameSplitter(MAX_BYTES)
  const found: (Uint8Array | 'bad size')[] = []
  for (const read of reads)
    cutter.push(read, { onFrame: (frame) => found.push(frame), onBadSize: () => found.push('bad size') })
  expect(cutter.partialFrameSizeBytes).toBe(0)
  return found
}

describe('FrameSplitter', () => {
  it('reads of any sizes -> the same frames, up to the first that is too large', () => {
    const frames = fc.array(
      fc.uint8Array({ maxLength: MAX_BYTES + 1, size: 'max' }).map((bytes) => Buffer.from(bytes)),
    )
    const property = fc.property(
      frames,
      fc.infiniteStream(fc.integer({ min: 1, max: 20 })),
      (sent, sizes) => {
        const stream = Buffer.concat(sent.flatMap((frame) => [Buffer.of(0, 0, 0, frame.length), frame]))
        const reads: Buffer[] = []
        for (let at = 0; at < stream.length; at += reads.at(-1)!.length)
          reads.push(stream.subarray(at, at + sizes.next().value))
        const badAt = sent.findIndex(({ length }) => length > MAX_BYTES)
        expect(cut(reads)).toEqual(badAt < 0 ? sent : [...sent.slice(0, badAt), 'bad size'])
      },
    )
    fc.assert(property, { seed: 20, numRuns: 500 })
  })

  it('a frame within one read -> is not copied', () => {
    const read = Buffer.of(0, 0, 0, 1, 7)
    const frames = cut([read])
    read[4] = 8
    expect(frames).toEqual([Buffer.of(8)])
  })
})
