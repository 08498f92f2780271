// The `msgpack` codec. It has a file of its own, so that a bundle which does not use it can leave out the library msgpackr.
//
// A *loss* is a part of a value that MessagePack cannot store. Encoding first walks the value and collects its losses, and `prependKey`
// adds a child's key to the paths of those that were found in that child. `withSchema` then judges them. Without a schema, it refuses lost
// `contents`, but accepts a `method` that is left out, and an undefined array `item` that becomes null. With a schema, a loss matters only
// if the schema reads that part or passes it on (`checkLosses`).
// biome-ignore lint/style/noRestrictedImports: This file is the one place of its layer that knows the package.
import { Packr } from 'msgpackr/pack'
import { toStringTag } from '../../../base/type-checks.ts'
import { isWellFormed, LONE_SURROGATE } from '../../../base/unicode.ts'
import type { Codec } from './codec.ts'
import {
  addLoss,
  addLostType,
  checkLosses,
  hasHiddenContents,
  isData,
  isNativeError,
  Nesting,
  prependKey,
  type StandardSchema,
  type ValueCheck,
  withSchema,
} from './schema-codecs.ts'

/** Plain MessagePack that any language reads: no record extension, and undefined properties are left out, as in JSON. */
const PACKR_OPTIONS = {
  useRecords: false,
  variableMapSize: true,
  encodeUndefinedAsNil: true,
  skipValues: [undefined],
  copyBuffers: true,
} as const

const TIMESTAMP_TYPE = 0xff

/** The size of what follows each marker from 0xca (float 32) to 0xd3 (int 64). */
const NUMBER_BYTES = [4, 8, 1, 2, 4, 8, 1, 2, 4, 8] as const

/** msgpackr reads longer strings with a TextDecoder, which drops a leading byte-order mark. */
const BOM_KEPT_MAX_BYTES = 64

/** The codec for MessagePack, which is smaller than JSON and keeps dates, bytes and 64-bit bigints. Checks values as `json` does. */
export function msgpack<Input, Value>(schema: StandardSchema<Input, Value>): Codec<Value, Input>
/**
 * The codec for MessagePack whose type is declared but not checked, as in `msgpack<Order>()`.
 * @example
 * ```ts
 * import { createClient, msgpack } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const readings = client.topic('readings', { value: msgpack<{ at: Date; celsius: number }>() })
 * await readings.send({ at: new Date(), celsius: 21.5 })
 * ```
 */
export function msgpack<Value = unknown>(): Codec<Value>
export function msgpack(schema?: StandardSchema): Codec<unknown> {
  const packr = new Packr(PACKR_OPTIONS)
  const parse = (bytes: Uint8Array): unknown => {
    rejectExtensions(bytes)
    // msgpackr adds a property to the array that it reads, and checks it with `instanceof`, so it gets a view of its own.
    const view = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
    try {
      return packr.unpack(view)
    } catch (thrown) {
      if (!String(thrown).includes('call stack')) throw thrown
      throw new TypeError('it is nested too deeply for the call stack; read it with bytes()')
    }
  }
  const serialize = (value: unknown, check: ValueCheck): Uint8Array => {
    // This counts the depth of the walk, and throws if the value is nested too deeply.
    check.nesting = new Nesting()
    return packr.pack(toPackable(value, check))
  }
  return withSchema<Uint8Array>({ name: 'msgpack', serialize, parse }, schema, checkLosses)
}

/**
 * Refuses extension types before msgpackr decodes the data. msgpackr turns its own extension types into generated code, regular expressions
 * and shared references, and cannot be told not to. Records come from other programs, so the standard timestamp is the only extension that
 * may reach it (SEC-13).
 *
 * It walks the markers in order, which needs no stack. A value that is cut off is left for the decoder to report.
 */
function rejectExtensions(bytes: Uint8Array): void {
  let position = 0
  const readLength = (sizeBytes: number): number => {
    let length = 0
    for (let i = 0; i < sizeBytes; i++) length = length * 256 + (bytes[position++] ?? 0)
    return length
  }
  const extensionBytes = (length: number): number => {
    const type = bytes[position]
    if (type === TIMESTAMP_TYPE) return 1 + length
    throw new TypeError(`the MessagePack extension type ${type} is not supported; write a codec for it`)
  }
  // The bytes to skip after a marker, which is the first byte of a value and gives its type. Items have markers of their own.
  const payloadBytes = (marker: number): number => {
    if (marker < 0xa0 || marker >= 0xe0) return 0
    if (marker < 0xc0) return marker - 0xa0
    if (marker === 0xc1) throw new TypeError('the byte 0xc1 is not valid MessagePack')
    if (marker < 0xc4) return 0
    if (marker < 0xc7) return readLength(1 << (marker - 0xc4))
    if (marker < 0xca) return extensionBytes(readLength(1 << (marker - 0xc7)))
    if (marker < 0xd4) return NUMBER_BYTES[marker - 0xca]!
    if (marker < 0xd9) return extensionBytes(1 << (marker - 0xd4))
    if (marker < 0xdc) return readLength(1 << (marker - 0xd9))
    // The count of an array or a map, in 16 or 32 bits.
    return marker % 2 === 0 ? 2 : 4
  }
  while (position < bytes.length) {
    const skippedBytes = payloadBytes(bytes[position++]!)
    position += skippedBytes
  }
}

/**
 * Prepares a value for msgpackr, which writes some types incorrectly. For a Float32Array or a DataView it would leave part of its
 * uninitialized buffer in the record, and it writes a subclass of Map, or a Date of another realm, as an empty object.
 * @param check collects the losses, each with its path in the value. Its `isConverted` is set if a consumer may get some part in another
 * form, such as a Set as an array.
 * @returns the value itself, or a copy if a part needs converting. A type that cannot be stored becomes null.
 */
function toPackable(value: unknown, check: ValueCheck): unknown {
  if (typeof value === 'string') checkString(value, check)
  else if (typeof value === 'object' && value !== null) {
    if (Array.isArray(value)) return toPackableArray(value, check)
    if (Object.getPrototypeOf(value) === Object.prototype) return toPackableObject(value, false, check)
    check.isConverted = true
    return toPackableInstance(value, check)
  } else if (value === undefined) check.isConverted = true
  else if (typeof value === 'function' || typeof value === 'symbol') {
    addLostType(check, value)
    return null
  }
  return value
}

function checkString(text: string, check: ValueCheck): void {
  if (!isWellFormed(text)) check.losses.push({ kind: 'contents', message: LONE_SURROGATE, path: [] })
  else if (text[0] === '\ufeff' && new TextEncoder().encode(text).length > BOM_KEPT_MAX_BYTES)
    addLoss(check, 'a long text that starts with a byte-order mark')
}

/** A property name that would read back differently counts as a loss of the object that has it. */
function checkKey(key: string, check: ValueCheck): void {
  // msgpackr reads it as `__proto_`.
  if (key === '__proto__') addLoss(check, 'the key __proto__')
  else checkString(key, check)
}

function toPackableArray(items: readonly unknown[], check: ValueCheck): readonly unknown[] {
  let copy: unknown[] | null = null
  check.nesting?.enter()
  for (let i = 0; i < items.length; i++) {
    const item = items[i]
    const earlierCount = check.losses.length
    if (item === undefined) addLoss(check, 'undefined in an array', 'item')
    const packable = toPackable(item, check)
    prependKey(check, earlierCount, i)
    if (Object.is(packable, item)) continue
    copy ??= [...items]
    copy[i] = packable
  }
  check.nesting?.leave()
  return copy ?? items
}

function toPackableObject(object: object, isInstance: boolean, check: ValueCheck): object {
  let copy: Record<string, unknown> | null = null
  check.nesting?.enter()
  for (const key in object) {
    const child = (object as Record<string, unknown>)[key]
    // This skips the methods and the inherited properties of a class instance.
    if (isInstance && !isData(object, key, child)) continue
    const earlierCount = check.losses.length
    if (typeof child === 'function') addLostType(check, child, 'method')
    const packable = typeof child === 'function' ? undefined : toPackable(child, check)
    prependKey(check, earlierCount, key)
    checkKey(key, check)
    if (Object.is(packable, child)) continue
    copy ??= { ...object }
    copy[key] = packable
  }
  check.nesting?.leave()
  return copy ?? object
}

function toPackableInstance(value: object, check: ValueCheck): unknown {
  const { toJSON } = value as { readonly toJSON?: unknown }
  const tag = toStringTag(value)
  if (typeof toJSON === 'function' && !hasBuiltInToJson(value, tag)) {
    const converted: unknown = toJSON.call(value)
    if (converted !== value) return toPackable(converted, check)
  }
  switch (tag) {
    case '[object Date]':
      return new Date((value as Date).getTime())
    case '[object Set]':
      return toPackableArray([...(value as Set<unknown>)], check)
    case '[object Map]':
      return toPackableMap(value as Map<unknown, unknown>, check)
    case '[object ArrayBuffer]':
      return new Uint8Array(value as ArrayBuffer)
    case '[object Uint8Array]':
    case '[object Uint8ClampedArray]':
    case '[object DataView]': {
      const view = value as ArrayBufferView
      return view instanceof Uint8Array ? view : new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
    }
  }
  if (ArrayBuffer.isView(value)) return Array.from(value as Float64Array)
  // An object has hidden contents if its own properties do not hold its data, as with a Promise or a WeakMap.
  if (!isNativeError(value) && !hasHiddenContents(value)) return toPackableObject(value, true, check)
  addLostType(check, value)
  return null
}

/** MessagePack has types of its own for dates and Buffers, so only a `toJSON` that a subclass defines counts. */
function hasBuiltInToJson(value: object, tag: string): boolean {
  if (tag === '[object Object]') return false
  let owner = value
  while (!Object.hasOwn(owner, 'toJSON')) owner = Object.getPrototypeOf(owner) as object
  // Recognize Date and Buffer by their methods, because a test sandbox has two copies of each class.
  return Object.hasOwn(owner, 'getTime') || Object.hasOwn(owner, 'readUInt8')
}

/** A Map is read as an object, so its keys must stay distinct as text. */
function toPackableMap(map: ReadonlyMap<unknown, unknown>, check: ValueCheck): Map<unknown, unknown> {
  const copy = new Map<unknown, unknown>()
  const names = new Set<string>()
  check.nesting?.enter()
  for (const [key, child] of map) {
    if (Object(key) === key || typeof key === 'symbol' || key === undefined) {
      addLoss(check, `a Map key of the type ${typeof key}`)
      break
    }
    const name = String(key as string | number | bigint | boolean | null)
    const earlierCount = check.losses.length
    copy.set(key, toPackable(child, check))
    prependKey(check, earlierCount, name)
    checkKey(name, check)
    if (names.has(name)) addLoss(check, 'two Map keys that are the same as text')
    names.add(name)
  }
  check.nesting?.leave()
  return copy
}
