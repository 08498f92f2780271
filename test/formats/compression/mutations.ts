// Seeded input for differential tests of decoders: small valid frames of many shapes, and changes to them.
import { gzipSync } from 'node:zlib'
import type { CodecName } from '../../../src/base/cpu.ts'
import type { Random } from '../../../src/base/random.ts'
import { createPortableCodec } from '../../../src/formats/compression/portable-codecs.ts'
import { sample } from './samples.ts'

/** Skewed literals, matches and runs in random proportions, so that compressors use each of their encodings. */
export function shapedBytes(random: Random, length: number): Buffer {
  const bytes = Buffer.alloc(length)
  const symbolsCount = 2 << random.below(8)
  const literalsMax = 2 << random.below(9)
  const matchMax = 2 << random.below(9)
  for (let at = 0, distance = 1; at < length; ) {
    for (let left = random.below(literalsMax) + Number(at === 0); left > 0; left--)
      bytes[at++] = random.below(1 + random.below(1 + random.below(symbolsCount)))
    if (random.below(3) > 0) distance = 1 + random.below(Math.min(at, 2 << random.below(20)))
    for (let left = random.below(matchMax); left > 0; left--, at++) bytes[at] = bytes[at - distance]!
  }
  return bytes
}

export function smallFrames(codec: CodecName, random: Random): readonly Uint8Array[] {
  if (codec === 'zstd') return storedZstdFrames()
  return Array.from({ length: 200 }, () => {
    const plain = shapedBytes(random, random.below(16 << random.below(9)))
    if (codec === 'gzip')
      return gzipSync(plain, {
        level: random.below(10),
        strategy: random.below(5),
        memLevel: 3 + random.below(6),
      })
    const frame = createPortableCodec(codec).compress!(plain)
    if (codec === 'lz4' || random.below(3) > 0) return frame
    const size = Uint8Array.of(0, 0, frame.length >> 8, frame.length)
    return Buffer.concat([sample('xerial.snappy').subarray(0, 16), size, frame, size, frame])
  })
}

/** Stored, because Node 20 cannot write them. */
function storedZstdFrames(): readonly Uint8Array[] {
  const bytes = Buffer.from(sample('shapes.zstd'))
  const frames: Uint8Array[] = []
  for (let at = 0; at < bytes.length; at += 2 + frames.at(-1)!.length)
    frames.push(bytes.subarray(at + 2, at + 2 + bytes.readUint16LE(at)))
  return frames
}

/** One change or a few. Most are near the start or the end, where the headers, tables and end marks are. */
export function mutate(frame: Uint8Array, donor: Uint8Array, random: Random): Buffer {
  let bytes = Buffer.from(frame)
  do {
    const depth = random.below(Math.min(bytes.length + 1, 16 << random.below(8)))
    const at = random.below(3) > 0 ? depth : bytes.length - depth
    const end = Math.min(bytes.length, at + 1 + random.below(6))
    const kind = random.below(12)
    if (kind < 4) bytes[at]! ^= 1 << random.below(8)
    else if (kind < 6) bytes[at]! += random.below(2) === 0 ? 1 : -1
    else if (kind < 8) bytes[at] = random.below(256)
    else if (kind === 8) bytes.fill(255 * random.below(2), at, end)
    else if (kind === 9) bytes.set(donor.subarray(at, end), at)
    else if (kind === 10) bytes = Buffer.concat([bytes.subarray(0, at), bytes.subarray(end)])
    else bytes = Buffer.concat([bytes.subarray(0, end), bytes.subarray(at)])
  } while (random.below(3) === 0)
  return bytes
}

/** Makes the first block span the frame, so that a change of length reaches the block's decoder. */
export function resizeFirstBlock(codec: CodecName, frame: Buffer): void {
  if (frame.length < 15) return
  if (codec === 'lz4') frame.writeUint32LE(frame.length - 15, 7)
  if (codec === 'zstd') frame.writeUintLE(8 * (frame.length - 9) + 5, 6, 3)
}
