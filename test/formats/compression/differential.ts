// Compares the WebAssembly decoder with the decoders that define what a leader accepts: the strict ones, and zlib.
import { crc32, type Gunzip, gunzipSync } from 'node:zlib'
import { type CodecName, isCodecError } from '../../../src/base/cpu.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { createStrictCodec } from '../../../src/formats/compression/strict-codecs.ts'
import { createWasmDecoder } from '../../../src/formats/compression/wasm-decoder.ts'
import { mutate, resizeFirstBlock, smallFrames } from './mutations.ts'

/** As in src/formats/compression/assembly/copy.ts. */
const OVERRUN_BYTES = 64

type Decoder = (bytes: Uint8Array, maxBytes: number) => Uint8Array | null

export function referenceDecoder(codec: CodecName): Decoder {
  const strict = codec === 'gzip' ? { expand: gunzipWhole } : createStrictCodec(codec)
  return (bytes, maxBytes) => {
    try {
      return strict.expand(bytes, maxBytes)
    } catch (thrown) {
      if (codec === 'gzip' || isCodecError(thrown)) return null
      throw thrown
    }
  }
}

function gunzipWhole(bytes: Uint8Array, maxOutputLength: number): Uint8Array | null {
  const result: unknown = gunzipSync(bytes, { maxOutputLength, info: true, chunkSize: 2048 })
  const { buffer, engine } = result as { readonly buffer: Uint8Array; readonly engine: Gunzip }
  return engine.bytesWritten === bytes.length ? buffer : null
}

/**
 * Throws if WebAssembly accepts a mutated frame that the reference refuses or reads differently, or writes beyond its limit.
 * @returns how many frames it accepted.
 */
export function compareOnMutations(codec: CodecName, seed: number, rounds: number): number {
  const random = seededRandom(seed)
  const gzipTrailer = Buffer.alloc(8)
  const decode = createWasmDecoder((bytes) => {
    gzipTrailer.writeUint32LE(crc32(bytes))
    gzipTrailer.writeUint32LE(bytes.length, 4)
    return gzipTrailer.readUint32LE()
  })!
  const reference = referenceDecoder(codec)
  const frames = smallFrames(codec, random)
  const pick = (): Uint8Array => frames[random.below(frames.length)]!
  const canary = Buffer.alloc(16, 0xa5)
  let acceptedCount = 0
  for (let round = 0; round < rounds; round++) {
    // Decoding the original leaves tables and bytes in the memory that would fit the mutant.
    const original = pick()
    const { buffer, byteOffset, length } = decode(codec, original, 2 ** 20)!
    const frame = mutate(original, pick(), random)
    const maxBytes = random.below(4) > 0 ? 2 ** 20 : Math.max(1, length - random.below(1 << random.below(10)))
    const fail = (problem: string): Error =>
      new Error(`Round ${round} with a limit of ${maxBytes} ${problem}: ${frame.toString('hex')}`)
    const outputEnd = byteOffset - original.length + frame.length + maxBytes
    const beyondLimit = new Uint8Array(buffer, outputEnd + OVERRUN_BYTES, canary.length)
    beyondLimit.set(canary)
    if (random.below(4) === 0) resizeFirstBlock(codec, frame)
    let result = decode(codec, frame, maxBytes)
    if (result === null && codec === 'gzip' && frame.length > 8) {
      // Otherwise the checksum would hide a decoder that tolerates too much.
      frame.set(gzipTrailer, frame.length - 8)
      result = decode(codec, frame, maxBytes)
    }
    if (!canary.equals(beyondLimit)) throw fail('wrote beyond it')
    if (result === null) continue
    const expected = reference(frame, maxBytes)
    if (expected === null) throw fail('accepted too much')
    if (Buffer.compare(result, expected) !== 0) throw fail('gave other bytes')
    acceptedCount++
  }
  return acceptedCount
}
