// Prepares a value for the library msgpackr, which writes some types incorrectly. For a Float32Array or a DataView it would leave part of
// its uninitialized buffer in the record, and it writes a subclass of Map, or a Date of another realm, as an empty object. Such parts are
// converted here. A part that cannot be stored at all is noted as a "loss", for which the codec may refuse the value.
import { toStringTag } from '../../../base/type-checks.ts'
import { isWellFormed, LONE_SURROGATE } from '../../../base/unicode.ts'
import {
  addLoss,
  addLostType,
  hasHiddenContents,
  isData,
  isNativeError,
  prependKey,
  type ValueCheck,
} from './value-check.ts'

/** msgpackr reads longer strings with a TextDecoder, which drops a leading byte-order mark. */
const BOM_KEPT_MAX_BYTES = 64

/**
 * Returns the value itself, or a copy if a part needs converting. A type that cannot be stored becomes null.
 * @param check collects the losses, each with its path in the value. Its `isConverted` is set if a consumer may get some part in another
 * form, such as a Set as an array.
 */
export function toPackable(value: unknown, check: ValueCheck): unknown {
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
