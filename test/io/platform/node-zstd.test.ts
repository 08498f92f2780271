// Node has zstd from 22.15 on. Older versions run these tests on our own decoders alone.
import zlib from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { concatBytes, equalBytes } from '../../../src/base/bytes.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { createNodeClientCpu, createNodeCpu, tryNativeZstd } from '../../../src/io/platform/node/node-cpu.ts'
import { createWebCpu } from '../../../src/io/platform/web/web-cpu.ts'
import { sample } from '../../formats/compression/samples.ts'

const MIB = 1024 * 1024
const HAS_NATIVE = 'zstdDecompressSync' in zlib
const PLAIN = zlib.gunzipSync(sample('tool.gzip'))
const FRAME = sample('tool.zstd')
const client = createNodeClientCpu().codec('zstd')
const fromHex = (hex: string): Uint8Array => Buffer.from(hex.replaceAll(' ', ''), 'hex')

describe('zstd in the Node client', () => {
  it.each(['tool.zstd', 'stream.zstd'])('%s -> read natively where Node has zstd', (name) => {
    expect(tryNativeZstd(sample(name), PLAIN.length) !== null).toBe(HAS_NATIVE)
    expect(equalBytes(client.expand(sample(name), PLAIN.length), PLAIN)).toBe(true)
  })

  it.each([
    ['a wrong content checksum', FRAME.map((byte, i) => (i === FRAME.length - 1 ? ~byte : byte)), PLAIN],
    ['a window of 16 MiB', fromHex('28b52ffd 0070 09000061'), fromHex('61')],
    ['a second frame', concatBytes([FRAME, FRAME]), concatBytes([PLAIN, PLAIN])],
    ['a skippable frame first', concatBytes([fromHex('502a4d18 01000000 00'), FRAME]), PLAIN],
    ['600 empty blocks', fromHex(`28b52ffd 0058 ${'000000'.repeat(600)} 09000061`), fromHex('61')],
  ])('%s -> read by our own decoders', (_what, bytes, plain) => {
    expect(tryNativeZstd(bytes, MIB)).toBeNull()
    expect(equalBytes(client.expand(bytes, MIB), plain)).toBe(true)
  })

  it.each([
    ['one byte over the limit', FRAME, PLAIN.length - 1, 'too-large'],
    ['9 MiB of zeros', sample('zeros.zstd'), 8 * MIB, 'too-large'],
    ['a content size of 1 TiB', fromHex('28b52ffd e0 0000000000010000 09000061'), MIB, 'broken'],
    ['a truncated frame', sample('stream.zstd').subarray(0, -20), MIB, 'broken'],
    ['trailing bytes', concatBytes([FRAME, new Uint8Array(21)]), MIB, 'broken'],
  ])('SEC-14: %s -> a CodecError', (_what, bytes, maxBytes, kind) => {
    expect(() => client.expand(bytes, maxBytes)).toThrow(expect.objectContaining({ kind }))
  })

  it('a changed byte -> a broker accepts only what a browser reads, and the client reads the same bytes', () => {
    const [broker, browser] = [createNodeCpu().codec('zstd'), createWebCpu().codec('zstd')]
    const random = seededRandom(28)
    const frame = sample('stream.zstd')
    let accepted = 0
    for (let i = 0; i < 300; i++) {
      const changed = frame.slice()
      changed[random.below(frame.length)] = random.below(256)
      let validated: Uint8Array
      try {
        validated = broker.expand(changed, MIB)
      } catch {
        continue
      }
      accepted++
      expect(equalBytes(browser.expand(changed, MIB), validated)).toBe(true)
      expect(equalBytes(client.expand(changed, MIB), validated)).toBe(true)
    }
    expect(accepted).toBeGreaterThan(0)
  })
})
