// msgpack through msgpackr. Bundlers for browsers take small-msgpack.ts instead (the field `browser` of package.json).
// biome-ignore lint/style/noRestrictedImports: This file is the one place of its layer that knows the package.
import { Packr, RESERVE_START_SPACE } from 'msgpackr/pack'
import type { Wire } from '../../../base/schema.ts'

// `useRecords: false` makes each message decodable on its own. Integers from 2^32 on are written as float64, which is exact up to
// 2^53. A received int64 becomes a number if that is exact, else a bigint, which every schema rejects.
const PACKR_OPTIONS = {
  useRecords: false,
  encodeUndefinedAsNil: true,
  useToJSON: false,
  int64AsType: 'auto',
} as const

const packr = new Packr(PACKR_OPTIONS)

/** Encodes a value, leaving `reservedBytes` (0 to 255) in front for the caller to fill. The result's ArrayBuffer is shared. */
export function pack(value: Wire, reservedBytes = 0): Uint8Array {
  return packr.pack(value, RESERVE_START_SPACE | reservedBytes)
}

/** Decodes bytes that passed `scanStructure`. Decoded byte strings are views on them. */
export function unpack(bytes: Uint8Array): unknown {
  return packr.unpack(bytes)
}
