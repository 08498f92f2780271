// Frames with one peculiarity each, built around the records of a batch, and what Kafka 4.4's broker and Java consumer make of them.
import { gzipSync } from 'node:zlib'
import { viewOf } from '../../../src/base/bytes.ts'
import type { CodecName } from '../../../src/base/cpu.ts'
import { xxhash32 } from '../../../src/formats/compression/lz4.ts'
import { xxhash64Low } from '../../../src/formats/compression/strict-codecs.ts'
import { type BatchFields, withCompression } from '../../../src/formats/record/batch-format.ts'
import { rawBatch } from '../record/batches.ts'

type Bytes = Uint8Array
type Part = Bytes | string | readonly number[]

/** The value of the one record. It is a run, so that any part of it can be written as a match. */
const FRAME_VALUE: Bytes = Buffer.alloc(70_000, 'x')
/** The length, attributes, deltas, null key and value length of that record; its last byte is the count of headers. */
const HEAD = join('f0c508', '00000001', 'e0c508')
export const FRAME_RECORDS: Bytes = join(HEAD, FRAME_VALUE, '00')
const ALL = FRAME_RECORDS
const [FRONT, BACK] = [ALL.subarray(0, 40_000), ALL.subarray(40_000)]

export function frameBatch(codec: CodecName, frame: Bytes, fields: Partial<BatchFields> = {}): Bytes {
  return rawBatch(frame, { attributes: withCompression(0, codec), ...fields })
}

function join(...parts: readonly Part[]): Bytes {
  return Buffer.concat(
    parts.map((part) => (typeof part === 'string' ? Buffer.from(part, 'hex') : Uint8Array.from(part))),
  )
}

function little(value: number, count: number): Bytes {
  return Uint8Array.from({ length: count }, (_, i) => Math.floor(value / 256 ** i))
}

const hash32 = (bytes: Bytes): Bytes => little(xxhash32(viewOf(bytes), 0, bytes.length), 4)
const hash64 = (bytes: Bytes): Bytes => little(xxhash64Low(bytes), 4)
const SKIPPABLE = '502a4d18020000000102'

const lz4 = (descriptor: Part, ...blocks: readonly Part[]): Bytes =>
  join('04224d18', descriptor, [hash32(join(descriptor))[1]!], ...blocks, '00000000')
const lz4Raw = (bytes: Bytes): Bytes => join(little(2 ** 31 + bytes.length, 4), bytes)
const lz4Extra = (count: number): Bytes =>
  count < 15 ? join() : join('ff'.repeat(Math.floor((count - 15) / 255)), [(count - 15) % 255])
/** One compressed block. Each pair is a count of literals and the length of the match after them; the rest are literals. */
function lz4Block(bytes: Bytes, ...sequences: readonly (readonly [number, number])[]): Bytes {
  const parts: Part[] = []
  let at = 0
  for (const [literals, match] of sequences) {
    const token = (Math.min(literals, 15) << 4) | Math.min(match - 4, 15)
    parts.push([token], lz4Extra(literals), bytes.subarray(at, at + literals), '0100', lz4Extra(match - 4))
    at += literals + match
  }
  const rest = bytes.subarray(at)
  const block = join(...parts, [Math.min(rest.length, 15) << 4], lz4Extra(rest.length), rest)
  return join(little(block.length, 4), block)
}
const LZ4_RAW = join(lz4Raw(FRONT), lz4Raw(BACK))
const FULL = ALL.subarray(0, 65_536)
const AFTER_FULL = lz4Raw(ALL.subarray(65_536))

const zstd = (header: Part, ...rest: readonly Part[]): Bytes => join('28b52ffd', header, ...rest)
const zstdBlock = (type: number, bytes: Bytes, isLast: boolean): Bytes =>
  join(little(Number(isLast) + 2 * type + 8 * bytes.length, 3), bytes)
/** Raw blocks of 1 KiB, which fit the smallest window. */
function zstdRaw(bytes: Bytes, isLast = true): Bytes {
  const blocks: Bytes[] = []
  for (let at = 0; at < bytes.length; at += 1024)
    blocks.push(zstdBlock(0, bytes.subarray(at, at + 1024), isLast && at + 1024 >= bytes.length))
  return join(...blocks)
}
/** The records, with the `count` bytes from 40,000 on in a compressed block. */
const zstdAround = (header: string, count: number, block: string): Bytes =>
  zstd(header, zstdRaw(FRONT, false), zstdBlock(2, join(block), false), zstdRaw(BACK.subarray(count)))
/** No literals, and one match of 3 bytes at the distance 2^bits - 3. */
const zstdMatch = (bits: number): string =>
  Buffer.from(join('00015400', [bits], '00', little(2 ** bits, (bits >> 3) + 1))).toString('hex')

const snappyRaw = (bytes: Bytes): Bytes =>
  join(
    [bytes.length | 128, (bytes.length >> 7) | 128, bytes.length >> 14],
    'f8',
    little(bytes.length - 1, 3),
    bytes,
  )
const xerial = (version = '00000001'): Bytes => join('82534e4150505900', version, '00000001')
const chunk = (bytes: Bytes): Bytes => join(little(bytes.length, 4).reverse(), bytes)
const [FRONT_CHUNK, BACK_CHUNK] = [chunk(snappyRaw(FRONT)), chunk(snappyRaw(BACK))]

const times = (count: number, bytes: Bytes): Bytes => Buffer.alloc(count * bytes.length, bytes)

type Frame = readonly [codec: CodecName, name: string, bytes: Bytes]

/** Kafka accepts these. */
export const READABLE_FRAMES: readonly Frame[] = [
  ['lz4', 'raw blocks', lz4('6040', LZ4_RAW)],
  ['lz4', 'blocks of 4 MiB', lz4('6070', lz4Block(ALL))],
  ['lz4', 'a content size', lz4(join('6840', little(ALL.length, 8)), LZ4_RAW)],
  ['lz4', 'block checksums', lz4('7040', lz4Raw(FRONT), hash32(FRONT), lz4Raw(BACK), hash32(BACK))],
  ['lz4', 'a content checksum', join(lz4('6440', LZ4_RAW), hash32(ALL))],
  ['lz4', 'a skippable frame at the end', join(lz4('6040', LZ4_RAW), SKIPPABLE)],
  ['lz4', 'an empty second frame', join(lz4('6040', LZ4_RAW), lz4('4040'))],
  ['lz4', 'an empty raw block at the end', lz4('6040', LZ4_RAW, '00000080')],
  ['lz4', 'an empty compressed block at the end', lz4('6040', LZ4_RAW, lz4Block(join()))],
  ['lz4', 'five literals after the last match', lz4('6040', lz4Block(FRONT, [20, 39_975]), lz4Raw(BACK))],
  [
    'lz4',
    'a late match in a block that is not full',
    lz4('6040', lz4Block(FRONT, [39_991, 4]), lz4Raw(BACK)),
  ],
  [
    'lz4',
    'a match 12 bytes before the end of a full block',
    lz4('6040', lz4Block(FULL, [20, 65_484], [20, 4]), AFTER_FULL),
  ],
  ['zstd', 'a window of 1 KiB', zstd('0000', zstdRaw(ALL))],
  ['zstd', 'a window of 128 MiB', zstd('0088', zstdRaw(ALL))],
  ['zstd', 'a single segment', zstd(join('a0', little(ALL.length, 4)), zstdBlock(0, ALL, true))],
  ['zstd', 'the dictionary id 0', zstd('015800', zstdRaw(ALL))],
  ['zstd', 'a checksum', zstd('0458', zstdRaw(ALL), hash64(ALL))],
  [
    'zstd',
    'two frames with checksums',
    join(zstd('0458', zstdRaw(FRONT), hash64(FRONT)), zstd('0458', zstdRaw(BACK), hash64(BACK))),
  ],
  ['zstd', 'an empty frame first', join(zstd('2000', '010000'), zstd('0058', zstdRaw(ALL)))],
  ['zstd', 'skippable frames around', join(SKIPPABLE, zstd('0058', zstdRaw(ALL)), SKIPPABLE)],
  ['zstd', 'a match inside the window', zstdAround('0000', 3, zstdMatch(10))],
  ['zstd', 'Huffman codes of weight 1', zstdAround('0058', 2, huffmanLiterals(1))],
  ['snappy', 'one raw block', snappyRaw(ALL)],
  ['snappy', 'xerial chunks', join(xerial(), FRONT_CHUNK, BACK_CHUNK)],
  ['snappy', 'an empty chunk', join(xerial(), FRONT_CHUNK, chunk(join('00')), BACK_CHUNK)],
  ['snappy', 'version 0 in the first header', join(xerial('00000000'), FRONT_CHUNK, BACK_CHUNK)],
  ['snappy', 'two xerial streams', join(xerial(), FRONT_CHUNK, xerial(), xerial(), BACK_CHUNK)],
  ['gzip', 'one member', gzipSync(ALL)],
  ['gzip', 'three members, one empty', join(gzipSync(FRONT), gzipSync(''), gzipSync(BACK))],
]

/** Kafka refuses these, although they decompress. The last field is what our error says. */
export const UNREADABLE_FRAMES: readonly (readonly [...Frame, problem: string])[] = [
  ['lz4', 'linked blocks', lz4('4040', LZ4_RAW), 'linked'],
  ['lz4', 'two frames', join(lz4('6040', lz4Raw(FRONT)), lz4('6040', lz4Raw(BACK))), 'first frame'],
  ['lz4', 'a skippable frame first', join(SKIPPABLE, lz4('6040', LZ4_RAW)), 'skippable'],
  ['lz4', 'an empty raw block', lz4('6040', lz4Raw(FRONT), '00000080', lz4Raw(BACK)), 'empty block'],
  ['lz4', 'an empty compressed block', lz4('6040', lz4Block(join()), LZ4_RAW), 'empty block'],
  ['lz4', 'a block that grew beyond the block size', lz4('6040', lz4Block(FULL), AFTER_FULL), 'larger'],
  [
    'lz4',
    'a block that ends with a match',
    lz4('6040', lz4Block(FRONT, [20, 39_980]), lz4Raw(BACK)),
    'too close',
  ],
  [
    'lz4',
    'a match 11 bytes before the end of a full block',
    lz4('6040', lz4Block(FULL, [20, 65_485], [20, 4]), AFTER_FULL),
    'too close',
  ],
  ['zstd', 'a window of 144 MiB', zstd('0089', zstdRaw(ALL)), '128 MiB'],
  [
    'zstd',
    'a window of 256 MiB in the second frame',
    join(zstd('0058', zstdRaw(FRONT)), zstd('0090', zstdRaw(BACK))),
    '128 MiB',
  ],
  ['zstd', 'a wrong checksum', zstd('0458', zstdRaw(ALL), hash64(BACK)), 'checksum'],
  ['zstd', 'a block larger than the window', zstd('0000', zstdBlock(0, ALL, true)), 'larger'],
  ['zstd', 'a run larger than the window', zstdAround('0000', 2_000, '057d7800'), 'larger'],
  ['zstd', 'a match beyond the window', zstdAround('0000', 3, zstdMatch(15)), 'outside'],
  ['zstd', 'no Huffman code of weight 1', zstdAround('0058', 2, huffmanLiterals(2)), 'Huffman'],
  ['zstd', 'four literals in four streams', zstdAround('0058', 4, huffmanLiterals(1, 4)), 'streams'],
  [
    'snappy',
    'version 0 in a later header',
    join(xerial(), FRONT_CHUNK, xerial('00000000'), BACK_CHUNK),
    'version',
  ],
  ['snappy', '20,000 empty streams', join(times(20_000, xerial()), FRONT_CHUNK, BACK_CHUNK), 'empty'],
  ['gzip', '20,000 empty members', join(times(20_000, gzipSync('')), gzipSync(ALL)), 'empty'],
]

/** A block of only literals: two "x" in one stream, or one in each of four. The table has "w" and "x" with the same weight. */
function huffmanLiterals(weight: number, streams: 1 | 4 = 1): string {
  const table = `f7${'00'.repeat(59)}0${weight}`
  const coded = table + (streams === 1 ? '07' : '01000100010003030303')
  const header = 2 + (streams === 1 ? 2 * 16 : 4 + 4 * 16) + (coded.length / 2) * 2 ** 14
  return `${Buffer.from(little(header, 3)).toString('hex')}${coded}00`
}
