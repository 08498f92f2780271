import { expect, test } from 'vitest'
import { decodeIndex, encodeIndex } from '../../../src/core/object-storage/data-object.ts'
import {
  decodeManifest,
  encodeManifest,
  type Manifest,
  type ManifestEntry,
  summarize,
} from '../../../src/core/object-storage/manifest.ts'
import { seal, unseal } from '../../../src/core/object-storage/object-encoding.ts'
import { parseObjectName } from '../../../src/core/object-storage/object-names.ts'
import { cpu, errorOf, utf8 } from '../../formats/record/batches.ts'

const STEM = '00000000000000000005-2-v3-0123456789abcdef'
const OBJECT = { name: `${STEM}.manifest`, location: 'memory://store/key' }
const ENTRY: ManifestEntry = {
  name: `${STEM}.log`,
  level: 0,
  baseOffset: 5,
  endOffset: 2 ** 40,
  sizeBytes: 61,
  objectCount: 1,
  maxTimestampMs: -1,
  writtenAtMs: 9,
  indexBytes: 77,
  producerStateBytes: 8,
}
const MANIFEST: Manifest = { entries: [ENTRY], epochs: [{ epoch: 2, startOffset: 5 }] }
const CONTEXT = { expected: summarize(OBJECT.name, [ENTRY]), cpu }

/** Follows docs/reference/storage-format.md, without the product's encoders. */
function documentedBytes(integers: readonly number[], text = '', version = 1): Uint8Array {
  const table = Buffer.alloc(8 * integers.length)
  for (const [i, value] of integers.entries()) table.writeBigInt64BE(BigInt(value), 8 * i)
  const bytes = Buffer.concat([Uint8Array.of(version), table, utf8(text), Buffer.alloc(4)])
  bytes.writeUInt32BE(cpu.crc32c(Buffer.concat([utf8(OBJECT.name), bytes.subarray(0, -4)])), bytes.length - 4)
  return new Uint8Array(bytes)
}

test('manifest: version 1 -> the documented bytes', () => {
  const bytes = documentedBytes([1, 2, 5, 1, 0, 5, 2 ** 40, 61, 1, -1, 9, 77, 8], ENTRY.name)
  expect(encodeManifest(OBJECT.name, MANIFEST, cpu)).toEqual(bytes)
  expect(decodeManifest(OBJECT, bytes, CONTEXT)).toEqual(MANIFEST)
})

test('index: version 1 -> the documented bytes, valid only for an object of that size', () => {
  const bytes = documentedBytes([1, 61, 2 ** 40, -1, 0xfedcba98, 1, 7, 3, 6])
  const index = {
    baseOffset: 5,
    blocks: [{ endPosition: 61, endOffset: 2 ** 40, maxTimestampMs: -1, checksum: 0xfedcba98 }],
    aborted: [{ producerId: 7, firstOffset: 3, lastOffset: 6 }],
  }
  expect(encodeIndex(OBJECT.name, index, cpu)).toEqual(bytes)
  expect(decodeIndex(OBJECT, bytes, { entry: ENTRY, cpu })).toEqual(index)
  expect(() => decodeIndex(OBJECT, bytes, { entry: { ...ENTRY, sizeBytes: 62 }, cpu })).toThrow(
    'does not match its manifest',
  )
})

test.each<[string, Partial<Manifest>]>([
  ['an invalid object name', { entries: [] }],
  ['an invalid object name', { entries: [{ ...ENTRY, name: `../${ENTRY.name}` }] }],
  [
    'a gap or an overlap',
    {
      entries: [
        { ...ENTRY, endOffset: 7 },
        { ...ENTRY, baseOffset: 8 },
      ],
    },
  ],
  ['an invalid entry', { entries: [{ ...ENTRY, level: 1 }] }],
  ['the level 2 instead of 1', { entries: [CONTEXT.expected] }],
  ['the endOffset 9', { entries: [{ ...ENTRY, endOffset: 9 }] }],
  ['leader epochs that do not ascend', { epochs: [...MANIFEST.epochs, { epoch: 1, startOffset: 6 }] }],
])('OBJ-20: manifest: a valid checksum but %s -> REMOTE_OBJECT_DAMAGED', (problem, change) => {
  const bytes = encodeManifest(OBJECT.name, { ...MANIFEST, ...change }, cpu)
  expect(errorOf(() => decodeManifest(OBJECT, bytes, CONTEXT))).toMatchObject({
    code: 'REMOTE_OBJECT_DAMAGED',
    message: expect.stringContaining(problem),
  })
})

test('envelope: another name, a later version or a wrong row count -> says which', () => {
  expect(() => unseal(OBJECT, seal('other', utf8('body'), cpu), cpu)).toThrow('wrong checksum')
  expect(() => unseal(OBJECT, documentedBytes([], '', 2), cpu)).toThrow('Upgrade Vltava')
  expect(() => decodeManifest(OBJECT, documentedBytes([2 ** 50]), CONTEXT)).toThrow('ends within a table')
})

test('object name: of tiering, of a backup or foreign -> its writer, or null', () => {
  expect(parseObjectName(ENTRY.name)).toEqual({ baseOffset: 5, leaderEpoch: 2, version: 3 })
  expect(parseObjectName(ENTRY.name.replace('v3', 'b'))).toMatchObject({ version: 'backup' })
  expect(parseObjectName(`${ENTRY.name}.bak`)).toBeNull()
})
